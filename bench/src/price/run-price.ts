// `meridian bench price` measures what Meridian costs in CPU time, latency and pauses. It runs each part (one measurement, in
// parts/) for two releases, the previous one and this checkout, and prints a table. The results go to `price.jsonl` after each
// part. A run with `--only` or `--release` replaces only its own lines there.
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { loadavg } from 'node:os'
import { join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { HOME, STATE, wholeNumber } from '@meridian/cli'
import { makeFolder, replaceFile } from '@meridian/deploy'
import { findPostgres } from '@meridian/postgres'
import { MeridianError, messageOf } from '@meridian/topology'
import { readResults } from '../commands/render.ts'
import { checkout, RESULTS_DIR, resultsText } from '../commands/results.ts'
import { findPgBouncer } from '../postgres/pgbouncer.ts'
import { linesOf } from '../speed-line.ts'
import { measureRelease } from './measure-release.ts'
import type { Part } from './measure-release.ts'
import { measureClaims } from './parts/claims.ts'
import { measureCommit } from './parts/commit.ts'
import { measureCpu } from './parts/cpu.ts'
import { measureDistant } from './parts/distant.ts'
import { measureFence } from './parts/fence.ts'
import { measureGlobal } from './parts/global.ts'
import { measureIdle } from './parts/idle.ts'
import { measureMigration } from './parts/migration.ts'
import { measurePause } from './parts/pause.ts'
import { measureStandby } from './parts/standby.ts'
import { measureUpdate } from './parts/update.ts'
import { previousCommit, previousRelease } from './previous-release.ts'
import { missedAims, priceTable } from './price-figures.ts'
import { PARTS, RELEASES } from './price-lines.ts'
import type { Measured, PartName, PriceLine, ReleaseName } from './price-lines.ts'
import { openCluster } from './rig/cluster.ts'
import type { Cluster } from './rig/cluster.ts'
import { FULL, QUICK } from './trial.ts'
import type { Trial } from './trial.ts'

export interface PriceOptions {
  readonly json?: boolean
  readonly data?: string
  readonly only?: string
  readonly release?: string
  readonly quick?: boolean
  readonly out?: string
  readonly basePort: string
}

const run = promisify(execFile)
/** The parts that compare with PostgreSQL behind PgBouncer. */
const WITH_PLAIN: readonly PartName[] = ['cpu', 'standby']
/** Adapts a part that needs the shared three-region cluster, which starts when the first such part asks for it. */
const inCluster =
  (measure: (trial: Trial, cluster: Cluster) => Promise<Measured>): Part<Cluster>['measure'] =>
  async (trial, cluster) =>
    measure(trial, await cluster())
const MEASURES: Readonly<Record<PartName, Part<Cluster>['measure']>> = {
  fence: measureFence,
  update: measureUpdate,
  commit: measureCommit,
  idle: inCluster(measureIdle),
  cpu: inCluster(measureCpu),
  standby: inCluster(measureStandby),
  distant: inCluster(measureDistant),
  claims: inCluster(measureClaims),
  pause: inCluster(measurePause),
  migration: inCluster(measureMigration),
  global: inCluster(measureGlobal),
}

const partOf = (name: PartName): Part<Cluster> => ({ name, measure: MEASURES[name] })

/** `meridian bench price`. @returns the exit code, which is 1 if a part has failed */
export async function benchPrice(options: PriceOptions, signal: AbortSignal): Promise<number> {
  const [parts, names] = [chosen('--only', options.only, PARTS), chosen('--release', options.release, RELEASES)]
  const basePort = wholeNumber('--base-port', options.basePort, 1024, 28_000)
  await requirePrograms(parts)
  const [sizes, usualOut] = options.quick === true ? [QUICK, join(STATE, 'bench/results')] : [FULL, RESULTS_DIR]
  const [out, folder] = [options.out ?? usualOut, resolve(options.data ?? join(STATE, 'bench'), 'price')]
  for (const each of [out, folder]) await makeFolder(each)
  const file = join(out, 'price.jsonl')
  const isRepeated = ({ part, release }: PriceLine): boolean => parts.includes(part) && names.includes(release)
  const isWhole = parts.length === PARTS.length && names.length === RELEASES.length
  const earlier = !isWhole && existsSync(file) ? linesOf<PriceLine>(await readResults(file), 'price').lines : []
  const lines = earlier.filter((line) => !isRepeated(line))

  const about = { commit: checkout(), load: loadavg()[0], postgres: findPostgres()[0].major, sizes }
  const begunMs = Date.now()
  const say = (text: string): void =>
    void process.stderr.write(`${new Date(Date.now() - begunMs).toISOString().slice(14, 19)} ${text}\n`)
  say('preparing the releases')
  let text = ''
  for (const { home, ...release } of await Promise.all(names.map(prepare))) {
    const trial = {
      ...sizes,
      home,
      folder,
      basePort,
      signal,
      progress: (line: string) => say(`${release.release}, ${line}`),
    }
    for await (const outcome of measureRelease(trial, parts.map(partOf), openCluster)) {
      lines.push({ bench: 'price', ...release, ...rounded(outcome) })
      text = resultsText(about, lines)
      await replaceFile(file, text)
    }
  }
  say(`results: ${file}`)
  process.stdout.write(options.json === true ? text : `${[...missedAims(text), priceTable(text)].join('\n\n')}\n`)
  const failed = new Set(lines.flatMap((line) => (isRepeated(line) && line.rejected !== undefined ? line.part : [])))
  if (failed.size > 0) say(`Some parts have failed. Repeat them with --only ${[...failed].join()}`)
  return failed.size > 0 ? 1 : 0
}

const rounded = <T>(data: T): T =>
  JSON.parse(
    JSON.stringify(data, (_, each: unknown) => (typeof each === 'number' ? Number(each.toPrecision(4)) : each)),
  ) as T

function chosen<Name extends string>(option: string, list: string | undefined, all: readonly Name[]): Name[] {
  const given: readonly string[] = list?.split(',') ?? all
  const unknown = given.find((word) => !all.some((name) => name === word))
  if (unknown === undefined) return all.filter((name) => given.includes(name))
  throw new MeridianError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(unknown)} is unknown; ${option} takes ${all.join(', ')}`,
  )
}

/** @throws MeridianError TOOL_MISSING now, so that no part fails for this reason some minutes later */
async function requirePrograms(parts: readonly PartName[]): Promise<void> {
  const missing = (text: string): never => {
    throw new MeridianError('TOOL_MISSING', text)
  }
  if (process.platform !== 'linux') missing('this benchmark reads /proc. Run it on Linux')
  const [{ bin }] = findPostgres()
  if (!existsSync(join(bin, 'pgbench')))
    missing(`${bin} has no pgbench. Install it, or name another folder in MERIDIAN_POSTGRES`)
  if (parts.some((part) => WITH_PLAIN.includes(part)))
    findPgBouncer(PARTS.filter((part) => !WITH_PLAIN.includes(part)).join())
  if (parts.includes('fence'))
    await run('valgrind', ['--version']).catch(() =>
      missing(
        'the part fence counts instructions with Valgrind. Install the package valgrind, or choose other parts with --only',
      ),
    )
}

/** Unpacks a release if necessary. `home` is the folder of its sources. */
async function prepare(
  release: ReleaseName,
): Promise<Pick<PriceLine, 'release' | 'version' | 'commit'> & { home: string }> {
  const unavailable = (cause: unknown): never => {
    const advice = 'In a shallow clone, run git fetch --unshallow. To measure without it, add --release checkout'
    throw new MeridianError(
      'UNAVAILABLE',
      `cannot unpack the previous release: ${messageOf(cause).trim()}. ${advice}`,
      { cause },
    )
  }
  const [home, commit] =
    release === 'checkout' ? [HOME, checkout()] : [await previousRelease().catch(unavailable), previousCommit()]
  return { release, version: (await run(join(home, 'meridian'), ['--version'])).stdout.trim(), commit, home }
}
