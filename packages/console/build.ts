/**
 * Makes the static files of the console: `node packages/console/build.ts`. The launcher runs it when a source is newer
 * than the result, and installations contain the result.
 */
import { existsSync, globSync } from 'node:fs'
import { cp, mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { rolldown } from 'rolldown'

const SOURCES = join(import.meta.dirname, 'src')
const MANUAL = join(import.meta.dirname, '../../docs')

/**
 * @param folder is replaced: `index.html`, and `assets` with the scripts, one style sheet, the manual and the files of `src/assets`
 * @returns the modules that the scripts contain
 */
export async function buildConsole(folder: string): Promise<string[]> {
  await using build = await rolldown({
    cwd: import.meta.dirname,
    input: join(SOURCES, 'main.tsx'),
    platform: 'browser',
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
    await cp(join(SOURCES, 'assets'), assets, { recursive: true })
    for (const page of globSync('**/*.md', { cwd: MANUAL, exclude: ['internals'] }))
      await cp(join(MANUAL, page), join(assets, 'manual', page))
    await cp(join(SOURCES, 'index.html'), join(next, 'index.html'))
    if (existsSync(folder)) await rename(folder, old)
    await rename(next, folder)
    return output.flatMap((each) => (each.type === 'chunk' ? each.moduleIds : []))
  } finally {
    await rm(made, { recursive: true, force: true })
  }
}

/** The file, with each line `@import 'PATH';` replaced by that file. */
async function styleSheet(file: string): Promise<string> {
  const parts = (await readFile(file, 'utf8')).split(/^@import '([^']+)';$/m)
  return (
    await Promise.all(parts.map(async (part, at) => (at % 2 === 0 ? part : styleSheet(join(dirname(file), part)))))
  ).join('')
}

if (import.meta.main) await buildConsole(join(import.meta.dirname, 'dist'))
