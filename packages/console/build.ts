/**
 * Makes the static files of the console: `node packages/console/build.ts`. The launcher runs it when a source is newer
 * than the result, and installations contain the result.
 */
import { existsSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { rolldown } from 'rolldown'

const SOURCES = join(import.meta.dirname, 'src')

/**
 * @param folder is replaced: `index.html`, and `assets` with the scripts, one style sheet and the files of `src/assets`
 * @returns the modules that the scripts contain
 */
export async function buildConsole(folder: string): Promise<string[]> {
  await using build = await rolldown({
    cwd: import.meta.dirname,
    input: join(SOURCES, 'main.tsx'),
    platform: 'browser',
    moduleTypes: { '.md': 'text' },
    onLog(level, log) {
      if (log.code === 'UNRESOLVED_IMPORT') throw new Error(log.message)
      process.stderr.write(`${level}: ${log.message}\n`)
    },
  })
  await mkdir(dirname(folder), { recursive: true })
  // A server may start meanwhile, so it must never find half of the files.
  const made = await mkdtemp(join(dirname(folder), '.dist-'))
  const [next, old] = [join(made, 'next'), join(made, 'old')]
  try {
    const assets = join(next, 'assets')
    const { output } = await build.write({ dir: assets, minify: true, chunkFileNames: '[name]-[hash].js' })
    await writeFile(join(assets, 'style.css'), await styleSheet(join(SOURCES, 'style.css')))
    if (existsSync(join(SOURCES, 'assets'))) await cp(join(SOURCES, 'assets'), assets, { recursive: true })
    await cp(join(SOURCES, 'index.html'), join(next, 'index.html'))
    if (existsSync(folder)) await rename(folder, old)
    await rename(next, folder)
    return output.flatMap((each) => (each.type === 'chunk' ? each.moduleIds : []))
  } finally {
    await rm(made, { recursive: true, force: true })
  }
}

/** The file, with each line `@import 'PATH';` replaced by that file. A path without a leading dot is one of a package. */
async function styleSheet(file: string): Promise<string> {
  const parts = (await readFile(file, 'utf8')).split(/^@import '([^']+)';$/m)
  const imported = (path: string): string =>
    path.startsWith('.') ? join(dirname(file), path) : fileURLToPath(import.meta.resolve(path))
  return (await Promise.all(parts.map(async (part, at) => (at % 2 === 0 ? part : styleSheet(imported(part)))))).join('')
}

if (import.meta.main) await buildConsole(join(import.meta.dirname, 'dist'))
