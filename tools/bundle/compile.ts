import { existsSync } from 'node:fs'
import { cp, glob, mkdtemp, rename, rm } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { dirname, join, relative, resolve } from 'node:path'
import type * as Rolldown from 'rolldown'
import type { CodeSplittingGroup, Plugin } from 'rolldown'
import { buildConsole } from '../../packages/console/build.ts'

/** That of the console: what npm installs has no packages for development. */
const { rolldown }: typeof Rolldown = createRequire(new URL('../../packages/console/', import.meta.url))('rolldown')

/** The programs that run as processes or as worker threads: source -> name in `dist`. */
const PROGRAMS: Readonly<Record<string, string>> = {
  'packages/server/src/main.ts': 'main',
  'packages/server/src/backup-task/main.ts': 'backup-task',
  'packages/deploy/src/reaper/main.ts': 'reaper',
  'packages/deploy/src/etcd-start/main.ts': 'etcd-start',
  'packages/deploy/src/nats-start/main.ts': 'nats-start',
  'packages/deploy/src/health-probe/main.ts': 'health-probe',
  'packages/deploy/src/pod-keeper/main.ts': 'pod-keeper',
  'packages/deploy/src/pod-start/main.ts': 'pod-start',
  'packages/deploy/src/pod-gate/main.ts': 'pod-gate',
  'packages/drill/src/faults/hook-guard.ts': 'hook-guard',
  'packages/postgres-proxy/src/scan/worker.ts': 'scan-worker',
}
/** For the commands that run whole clusters on one machine. This `main` replaces the one above. */
const LAB: Readonly<Record<string, string>> = {
  'tools/checkout/main.ts': 'main',
  'packages/lab/src/front/main.ts': 'front',
  'packages/lab/src/faults/preloaded.mjs': 'preloaded',
}

/**
 * Joins the sources and their packages into few files, because a process that loads hundreds of them starts slowly.
 * Stack traces name the sources with `NODE_OPTIONS=--enable-source-maps`. That is not the default: it slows each start,
 * and stops a process at its first failed call.
 *
 * @param root the checkout
 * @param home gets the folder `dist` with `main.mjs`, which expects the folder `proto` next to `dist`; and the files
 *   of the console
 * @param options.lab whether the program has the commands that run whole worlds
 * @returns the folders of the packages that are part of the program
 */
export async function compile(root: string, home: string, { lab }: { readonly lab: boolean }): Promise<Set<string>> {
  // Another run of tests may start processes from `dist` meanwhile, so it is missing only between two renames.
  const made = await mkdtemp(join(home, '.dist-'))
  const old = `${made}-old`
  try {
    const modules = await joinSources(root, made, { lab, toHome: '..', sourcemap: true })
    const dist = join(home, 'dist')
    if (existsSync(dist)) await rename(dist, old)
    await rename(made, dist)
    const inConsole = await buildConsole(join(home, 'packages/console/dist'))
    return new Set([...modules, ...inConsole].flatMap(packageOf))
  } finally {
    for (const folder of [made, old]) await rm(folder, { recursive: true, force: true })
  }
}

interface JoinOptions {
  readonly lab: boolean
  /** The path from the folder in which the program will run to the one that has `proto`. */
  readonly toHome: string
  readonly sourcemap: boolean
}

/** Writes the programs into `folder`. @returns the modules that they contain */
export async function joinSources(root: string, folder: string, options: JoinOptions): Promise<string[]> {
  const programs = Object.entries({ ...PROGRAMS, ...(options.lab ? LAB : {}) })
  const { main = '', ...helpers } = Object.fromEntries(programs.map(([source, name]) => [name, join(root, source)]))
  // Each file costs time. So what every command needs is one file, which the small programs must not share.
  const start = { name: 'start', tags: ['$initial' as const], test: (id: string) => id !== main }
  const readers = new Set<string>()
  const modules = await Promise.all([
    write(root, { main }, folder, { ...options, readers, groups: [start] }),
    write(root, helpers, folder, { ...options, readers, groups: [] }),
  ])
  for (const reader of readers) {
    for await (const file of glob('**/*.{proto,pbf,wasm}', { cwd: reader }))
      await cp(join(reader, file), join(folder, 'packages', nameOf(reader), file))
  }
  return modules.flat()
}

async function write(
  root: string,
  input: Record<string, string>,
  folder: string,
  options: JoinOptions & { readonly readers: Set<string>; readonly groups: CodeSplittingGroup[] },
): Promise<string[]> {
  await using build = await rolldown({
    cwd: root,
    input,
    platform: 'node',
    // Our modules do nothing when they load. So a command loads only those whose exports it uses, not all of an index.
    treeshake: { moduleSideEffects: [{ test: /\.ts$/, sideEffects: false }] },
    onLog(level, log) {
      // Otherwise the program would fail when it first needs that package.
      if (log.code === 'UNRESOLVED_IMPORT') throw new Error(log.message)
      process.stderr.write(`${level}: ${log.message}\n`)
    },
    plugins: [ownFiles(root, options.toHome), filesOfPackages(options.readers), httpWithoutFetch()],
  })
  const { output } = await build.write({
    dir: folder,
    sourcemap: options.sourcemap,
    // A stack trace needs only the names and lines of the sources. Their text is larger than the program.
    sourcemapExcludeSources: true,
    codeSplitting: { groups: options.groups },
    comments: { legal: true, annotation: false, jsdoc: false },
    entryFileNames: '[name].mjs',
    chunkFileNames: '[name]-[hash].mjs',
    banner: `const PACKAGES = import.meta.dirname + '/packages/'`,
  })
  return output.flatMap((each) => (each.type === 'chunk' ? each.moduleIds : []))
}

/** An `import` of `node:http` reads all its exports, and so loads Node's library for `fetch`. A `require` does not. */
function httpWithoutFetch(): Plugin {
  const id = '\0http.cjs'
  return {
    name: 'http-without-fetch',
    resolveId: {
      filter: { id: /^(node:)?http$/ },
      handler: (_source, _importer, { kind }) => (kind === 'import-statement' ? id : null),
    },
    load: { filter: { id: /^\0http\.cjs$/ }, handler: () => `module.exports = require('node:http')` },
  }
}

/** Our modules name programs and other files relative to themselves, always with `new URL(PATH, import.meta.url)`. */
function ownFiles(root: string, toHome: string): Plugin {
  const programs = { ...PROGRAMS, ...LAB }
  return {
    name: 'own-files',
    transform: {
      filter: { id: /\.ts$/, code: 'import.meta.url' },
      handler: (code, id) => ({
        code: code.replaceAll(/(?<=new URL\()'([^']+)'(?=, import\.meta\.url\))/g, (_, path: string) => {
          const file = relative(root, resolve(dirname(id), path))
          const program = programs[file]
          return program === undefined ? `'${toHome}/${file}'` : `'./${program}.mjs'`
        }),
        map: null,
      }),
    },
  }
}

/** Packages read proto files and WebAssembly from their own folder. Workers of pino would be there too, but the program has none. */
function filesOfPackages(readers: Set<string>): Plugin {
  return {
    name: 'files-of-packages',
    transform: {
      filter: { id: /node_modules/, code: '__dirname' },
      handler(code, id) {
        const [folder = ''] = packageOf(id)
        readers.add(folder)
        const here = JSON.stringify(join(nameOf(folder), relative(folder, dirname(id))))
        return { code: code.replaceAll('__dirname', `(PACKAGES + ${here})`), map: null }
      },
    },
  }
}

/** The folder of the package of a module; none for our own. */
const packageOf = (id: string): string[] => /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/.exec(id)?.slice(0, 1) ?? []
const nameOf = (folder: string): string => folder.slice(folder.lastIndexOf('/node_modules/') + '/node_modules/'.length)
