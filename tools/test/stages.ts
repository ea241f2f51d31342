import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, relative } from 'node:path'

import { findPostgres, MAJOR_MIN } from '../../packages/postgres/src/db/local/programs.ts'
import { messageOf } from '../../packages/topology/src/errors.ts'
import { generateConsoleTypes } from '../api/console-types.ts'
import { countAudit } from './audit-report.ts'
import { runProgram } from './program.ts'
import type { Tally, TimedTest } from './tally.ts'
import { countReport } from './vitest-report.ts'

export interface StageContext {
  /** The checkout, absolute. */
  readonly root: string
  readonly signal: AbortSignal
  /** More variables for the tests. */
  readonly env?: Readonly<Record<string, string>>
  /** Limits a resumed stage to these of its test files, relative to the checkout. */
  readonly files?: readonly string[]
}

export interface StageOutcome extends Tally {
  readonly tests: readonly TimedTest[]
  readonly complaints: readonly string[]
}

export interface Stage {
  readonly name: string
  readonly purpose: string
  /** Of a stage that runs in several lanes. */
  readonly part?: string
  /**
   * The stages of a lane run one after another. Those with real servers wait much of their time, so they have their own.
   * A stage of `any` takes the first lane that has no earlier stage left.
   */
  readonly lane?: 'servers' | 'clusters' | 'any'
  /** Earlier stages of other lanes, whose end it awaits. See {@link titleOf}. */
  readonly after?: readonly string[]
  /** Without it, the stage always runs. */
  readonly needs?: '--full' | '--all'
  readonly run: (context: StageContext) => Promise<StageOutcome>
  /** Lists the stage's test files, relative to the checkout. A stage that is one program has none. */
  readonly listFiles?: (root: string) => Promise<readonly string[]>
}

type Work = Pick<Stage, 'run' | 'listFiles'>

export const titleOf = ({ name, part }: Pick<Stage, 'name' | 'part'>): string =>
  part === undefined ? name : `${name} ${part}`

/** The stages that can be the last of their lane in `--full`. */
const FULL = ['sim', 'int postgres', 'world', 'int database', 'int other', 'int proxy']

/** In the order in which they run: the fast and simple ones first. */
export const STAGES: readonly Stage[] = [
  { name: 'format', purpose: 'sources are formatted', run: check('oxfmt', '--check', '.') },
  {
    name: 'lint',
    purpose: 'no floating promise, no forgotten case, no import cycle',
    run: checkTyped('oxlint', '--type-aware'),
  },
  { name: 'unused', purpose: 'no unused file, export or dependency', run: checkTyped('knip', '--no-progress') },
  { name: 'types', purpose: 'the source type-checks; tests need no types', run: checkTyped('tsc', '-b', '.', 'tools') },
  {
    name: 'proto',
    purpose: 'the protocol is well-formed, breaks no release, and its code is current',
    run: checkProto,
  },
  { name: 'unit', purpose: 'unit and property tests', ...projects('unit', 'unit-alone', 'unit-pure') },
  {
    name: 'main',
    purpose: 'a move, a takeover and a migration, through proxies',
    lane: 'clusters',
    ...projects('main'),
  },
  full('audit', 'no package of the program has a severe known vulnerability', { run: auditPackages }),
  full('model', 'the models hold, and each of their mutants is refuted', { run: checkModels }),
  full('sim', 'clusters and agents in virtual time', projects('unit-sim')),
  intPart('postgres', 'regions with real PostgreSQL', 'tests/int/postgres/', 'servers'),
  full('world', 'whole regions on real processes', projects('world'), { lane: 'clusters' }),
  intPart('database', 'the package postgres against real servers', 'packages/postgres/src/', 'any'),
  full('int', 'against other real servers', projects('int-other'), { part: 'other', lane: 'any' }),
  intPart('proxy', 'the proxy against real PostgreSQL', 'packages/postgres-proxy/src/', 'any'),
  {
    name: 'oldest',
    purpose: `the agent on PostgreSQL ${MAJOR_MIN}`,
    lane: 'servers',
    after: FULL,
    needs: '--all',
    ...onOldestPostgres(
      vitest(
        ['--project', 'int'],
        [
          'tests/int/postgres',
          'packages/postgres/src/agent',
          'packages/postgres/src/streams',
          'packages/postgres/src/schema/apply/target',
        ],
      ),
    ),
  },
  long('unit', 'thousands of seeds, mutants, many ranges', 'clusters', FULL),
  long('int', 'kills, drivers, migrations, restores', 'servers', FULL),
  long('timed', 'demo, drills, the latency tax, hosts', 'clusters'),
  // A second cluster would take the processors from what `timed` measures.
  long('postgres', 'clusters with PostgreSQL', 'servers', ['long timed']),
  long('cluster', 'clusters of reference nodes, API, console', 'clusters'),
  // It compares two measured times, so it runs alone.
  long('quiet', 'the RTO of a drill beside that of an application', 'clusters', ['long postgres']),
  // Its pods need both cores.
  long('kubernetes', 'the Helm chart on a real node', 'clusters', ['long quiet']),
]

/** The stages that a word of `--only` selects: `long` selects all its parts, and `long unit` or `long-unit` selects one. */
export function stagesNamed(word: string): readonly Stage[] {
  return STAGES.filter((stage) => stage.name === word || titleOf(stage) === word.replace('-', ' '))
}

function full(name: string, purpose: string, work: Work, place: Pick<Stage, 'part' | 'lane'> = {}): Stage {
  return { name, purpose, needs: '--full', ...work, ...place }
}

/** The tests of the project `int` in one folder. */
function intPart(part: string, purpose: string, folder: string, lane: NonNullable<Stage['lane']>): Stage {
  return full('int', purpose, vitest(['--project', 'int'], [folder]), { part, lane })
}

function long(part: string, purpose: string, lane: NonNullable<Stage['lane']>, after: readonly string[] = []): Stage {
  return { name: 'long', part, purpose, lane, after, needs: '--all', ...projects(`long-${part}`) }
}

function projects(...names: readonly string[]): Work {
  return vitest(names.flatMap((name) => ['--project', name]))
}

/**
 * For use during development: checks the types and runs the tests that `filters` select.
 *
 * @param filters those of vitest: files, folders, `--changed`, `--project`
 */
export function selectedStages(filters: readonly string[]): readonly Stage[] {
  const types = STAGES.filter(({ name }) => name === 'types')
  return [...types, { name: 'tests', purpose: filters.join(' '), ...vitest(filters) }]
}

/** A stage that is one program and counts as one test. */
function check(command: string, ...args: readonly string[]): Stage['run'] {
  return async ({ root, signal }) => one((await runProgram(command, args, { cwd: root, signal })) === 0)
}

/** As `check`, for a program that reads types. */
function checkTyped(command: string, ...args: readonly string[]): Stage['run'] {
  return (context) => {
    generateConsoleTypes()
    return check(command, ...args)(context)
  }
}

/**
 * Uses the launcher, which obtains Spin. If it cannot, the stage fails and says what to do. The launcher cannot obtain
 * a C compiler. Without one, the models are not checked, and the totals say so.
 */
async function checkModels({ root, signal }: StageContext): Promise<StageOutcome> {
  if (!onPath('gcc')) {
    const complaint = 'left out: Spin writes its checkers in C, and there is no gcc on PATH'
    return { passed: 0, failed: 0, skipped: 1, tests: [], complaints: [complaint] }
  }
  return one((await runProgram(join(root, 'meridian'), ['model'], { cwd: root, signal })) === 0)
}

/** The tests of the fence and of `check` run on each version by themselves. */
function onOldestPostgres(work: Work): Work {
  const run: Stage['run'] = async (context) => {
    try {
      const oldest = findPostgres().find(({ major }) => major === MAJOR_MIN)
      if (oldest === undefined)
        throw new Error(`add PostgreSQL ${MAJOR_MIN} to MERIDIAN_POSTGRES, or unset that and install micromamba`)
      return await work.run({ ...context, env: { ...context.env, MERIDIAN_POSTGRES: oldest.bin } })
    } catch (error) {
      return { ...one(false), complaints: [messageOf(error)] }
    }
  }
  return { ...work, run }
}

const RELEASED_PROTO = 'tools/released/proto.binpb'
const AUDIT_MS_MAX = 20_000

function auditPackages({ root, signal }: StageContext): Promise<StageOutcome> {
  const pnpm = process.env['MERIDIAN_PNPM'] ?? 'pnpm'
  const args = ['audit', '--prod', '--json', '--config.fetch-retries=0']
  return new Promise((resolve) => {
    execFile(pnpm, args, { cwd: root, signal, timeout: AUDIT_MS_MAX, maxBuffer: Infinity }, (error, stdout, stderr) =>
      resolve({ ...countAudit(stdout, error?.code === 'ENOENT' ? error.message : stderr), tests: [] }),
    )
  })
}

function onPath(command: string): boolean {
  return (process.env['PATH'] ?? '').split(':').some((folder) => existsSync(join(folder, command)))
}

function one(passed: boolean): StageOutcome {
  return { passed: passed ? 1 : 0, failed: passed ? 0 : 1, skipped: 0, tests: [], complaints: [] }
}

/**
 * The `out` of buf is relative to the folder given by `-o`. So buf generates into a second tree, which is compared with
 * ours.
 */
async function checkProto({ root, signal }: StageContext): Promise<StageOutcome> {
  const lint = await runProgram('buf', ['lint', 'proto'], { cwd: root, signal })
  const breaking = await runProgram('buf', ['breaking', 'proto', '--against', RELEASED_PROTO], { cwd: root, signal })
  if (lint !== 0 || breaking !== 0) return one(false)
  return await withFolder(async (folder) => {
    const base = join(folder, 'proto')
    await mkdir(base)
    const generate = await runProgram('buf', ['generate', '-o', base], { cwd: join(root, 'proto'), signal })
    if (generate !== 0) return one(false)
    const generated = join('packages', 'protocol', 'src', 'gen')
    const same = await runProgram('diff', ['-r', generated, join(folder, generated)], { cwd: root, signal })
    if (same === 0) return one((await runProgram('node', ['tools/api/run.ts', '--check'], { cwd: root, signal })) === 0)
    return { ...one(false), complaints: [`${generated} is not what buf generates: run buf generate in proto`] }
  })
}

const NOTHING: StageOutcome = { passed: 0, failed: 0, skipped: 0, tests: [], complaints: [] }

const REPORTERS = ['default', 'json', './tools/test/file-reporter.ts'].map((name) => `--reporter=${name}`)

function vitest(options: readonly string[], paths: readonly string[] = []): Work {
  return {
    run: ({ root, signal, env = {}, files }) =>
      withFolder(async (folder) => {
        const report = join(folder, 'report.json')
        const args = ['run', ...(files ?? paths), ...options, ...REPORTERS, `--outputFile.json=${report}`]
        const exitCode = await runProgram('vitest', args, { cwd: root, signal, env })
        const counted = countReport(await readJson(report), exitCode, { maySkipAll: files !== undefined })
        const affectsNone =
          exitCode === 0 && counted.passed === 0 && options.some((each) => each.startsWith('--changed'))
        return affectsNone ? { ...NOTHING, complaints: ['no test depends on what changed'] } : counted
      }),
    listFiles: (root) =>
      withFolder(async (folder) => {
        const list = join(folder, 'files.json')
        const args = ['list', ...paths, ...options, '--filesOnly', `--json=${list}`]
        await runProgram('vitest', args, { cwd: root, signal: new AbortController().signal })
        const files = (await readJson(list)) as { readonly file: string }[] | undefined
        if (files === undefined) throw new Error(`vitest could not list the files of ${options.join(' ')}`)
        return files.map(({ file }) => relative(root, file))
      }),
  }
}

/** Undefined if the file does not exist or is not JSON. In both cases vitest did not finish. */
async function readJson(path: string): Promise<unknown> {
  try {
    return JSON.parse(await readFile(path, 'utf8'))
  } catch {
    return undefined
  }
}

async function withFolder<T>(use: (folder: string) => Promise<T>): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'meridian-test-'))
  try {
    return await use(folder)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
