import { randomInt } from 'node:crypto'
import { mkdir, mkdtemp, readdir, rmdir, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { EXIT_CODES, printable, shellWord, tableLines, wholeNumber } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { makeFolder } from '@meridian/deploy'
import { codeOf, formatMs, MeridianError, messageOf } from '@meridian/topology'
import type { Labs } from '../faults/labs.ts'
import type { Drill } from '../file/drill-file.ts'
import { catalogue, readDrill } from '../file/read-drill.ts'
import type { DrillSource } from '../file/read-drill.ts'
import type { DrillResult } from '../result/drill-result.ts'
import { resultLines } from '../result/result-lines.ts'
import { refusalsOf } from '../run/preflight.ts'
import { runDrill } from '../run/run-drill.ts'
import type { DrillOrder } from '../run/run-drill.ts'
import { withWorkloadFor } from '../workload/choose-workload.ts'
import { check } from './drill-check.ts'
import { labelOf, venueOf } from './drill-venue.ts'
import { leaveLab } from './leave-lab.ts'

const SEED_MAX = 2 ** 31 - 1
/** In the report's folder, for a drill that has no file of its own. */
const DRILL_FILE = 'drill.yaml'

export interface RunOptions {
  readonly set?: readonly string[]
  readonly acceptLoss?: boolean
  readonly lab?: boolean
  readonly all?: boolean
  readonly out: string
  readonly seed?: string
  readonly basePort?: string
  readonly dryRun?: boolean
}

interface Outcome {
  readonly name: string
  readonly verdict: DrillResult['verdict'] | 'not run'
  readonly why: string
  readonly recoveryMs: number | null
  readonly folder: string
}

export async function run(context: CommandContext, given: readonly string[], options: RunOptions, labs?: Labs) {
  if ((options.all === true) === given.length > 0)
    throw new MeridianError('INVALID_ARGUMENT', 'name a drill, or use --all; see: meridian drill list')
  const names = options.all === true ? await catalogue() : given
  const [only] = names.length === 1 ? names : []
  if (options.dryRun === true) {
    if (only === undefined) throw new MeridianError('INVALID_ARGUMENT', '--dry-run checks one drill at a time')
    return check(context, only, options, labs)
  }
  const drills = await Promise.all(names.map(async (named) => ({ named, ...(await readDrill(named, options.set)) })))
  return runDrills(context, drills, options, labs)
}

export const seedOf = ({ seed }: Pick<RunOptions, 'seed'>): number =>
  seed === undefined ? randomInt(SEED_MAX) : wholeNumber('--seed', seed, 0, SEED_MAX)

/** Runs drills one after the other, and prints their results. One that is not `named` is saved beside its report. */
export async function runDrills(
  context: CommandContext,
  drills: readonly (DrillSource & { readonly named?: string })[],
  options: RunOptions,
  labs?: Labs,
): Promise<void> {
  const { terminal, signal } = context
  const isOnly = drills.length === 1
  const seed = seedOf(options)
  const basePort =
    options.basePort === undefined ? undefined : wholeNumber('--base-port', options.basePort, 1024, 60_000)
  const venue = options.lab === true || options.all === true ? 'new lab' : await venueOf(context)
  if (venue === 'new lab' && labs === undefined)
    throw new MeridianError('UNAVAILABLE', 'this program has no lab: name a cluster with --context or --server')
  const inLab = venue === 'running lab' ? labs?.faults(context.options.data) : undefined
  const acceptLoss = options.acceptLoss === true
  const isLab = venue === 'new lab' || inLab !== undefined
  const refusals = drills.flatMap(({ drill }) =>
    refusalsOf(drill, { isLab, acceptLoss, isOwnLab: venue === 'new lab' }),
  )
  if (refusals.length > 0) throw new MeridianError('INVALID_ARGUMENT', refusals.join('\n'))

  const outcomes: Outcome[] = []
  for (const { named, drill, text } of drills) {
    const folder = await reportFolder(options.out, drill, context.now())
    const command = commandOf(context, named ?? join(folder, DRILL_FILE), options, venue === 'new lab', seed)
    if (named === undefined) {
      await writeFile(join(folder, DRILL_FILE), text)
      terminal.note(`to repeat this run: ${command.map(shellWord).join(' ')}`)
    }
    const order = { drill, folder, acceptLoss, seed, command, label: labelOf(context, venue), inLab, stores: undefined }
    try {
      const result = await (venue === 'new lab' && labs
        ? inNewLab(context, order, labs, basePort)
        : runDrill(context, order))
      const { verdict, why, recoveryMs } = result
      outcomes.push({ name: drill.name, verdict, why, recoveryMs, folder })
      if (!terminal.json)
        terminal.print(
          '',
          ...resultLines(result, terminal.layout),
          '',
          printable(`Report: ${join(folder, 'report.html')}`),
        )
      else if (isOnly) terminal.document({ ...result, folder })
      // After one that has not passed, a cluster that stays needs a look first.
      if (verdict !== 'passed' && venue !== 'new lab') break
    } catch (error) {
      if ((await readdir(folder)).length === 0) await rmdir(folder)
      if (isOnly || signal.aborted || venue !== 'new lab') throw error
      for (const line of `${drill.name} did not run: ${messageOf(error)}`.split('\n')) terminal.note(line)
      outcomes.push({ name: drill.name, verdict: 'not run', why: messageOf(error), recoveryMs: null, folder })
    }
    if (signal.aborted) break
  }
  if (!isOnly) showAll(context, outcomes, drills.length)
  if (signal.aborted && !terminal.json) signal.throwIfAborted()
  if (signal.aborted || outcomes.some(({ verdict }) => verdict !== 'passed')) context.exitWith(EXIT_CODES.findings)
}

async function inNewLab(context: CommandContext, order: DrillOrder, labs: Labs, basePort: number | undefined) {
  const drill = await withWorkloadFor(context, order.drill)
  const dataDir = await mkdtemp(join(tmpdir(), 'meridian-drill-'))
  let verdict: DrillResult['verdict'] | undefined
  try {
    context.terminal.note(`starting a lab for ${drill.name}`)
    const { context: _, refusal: __, ...unnamed } = context.options
    const options = { ...unnamed, data: dataDir, servers: [], nats: [], region: undefined, tls: undefined }
    const there = { ...context, options: { ...options, login: join(dataDir, 'login.json') } }
    await using lab = await labs.start(
      { ...drill.lab, dataDir, postgres: drill.workload.kind === 'postgres', basePort },
      there,
    )
    const result = await runDrill(there, { ...order, drill, inLab: labs.faults(dataDir), stores: lab.regions })
    ;({ verdict } = result)
    return result
  } finally {
    await leaveLab(context.terminal, dataDir, order.folder, verdict)
  }
}

/** A new folder, such as `lose-region-20261227T120703Z`. */
async function reportFolder(out: string, { name }: Drill, now: Date): Promise<string> {
  const base = resolve(out, `${name}-${now.toISOString().replaceAll(/[-:]|\.\d+/g, '')}`)
  for (let number = 1; ; number += 1) {
    const folder = number === 1 ? base : `${base}-${number}`
    try {
      await makeFolder(out)
      // The logs of a deployment's drill name its tenants.
      await mkdir(folder, { mode: 0o700 })
      return folder
    } catch (cause) {
      if (codeOf(cause) === 'EEXIST') continue
      const why = `${messageOf(cause)}; name another folder for the reports with --out`
      throw new MeridianError('INVALID_ARGUMENT', why, { cause })
    }
  }
}

function commandOf(
  { options }: CommandContext,
  named: string,
  run: RunOptions,
  isNewLab: boolean,
  seed: number,
): string[] {
  const servers = options.servers.flatMap((server) => ['--server', server])
  const direct =
    servers.length > 0
      ? [...servers, ...(options.tls === undefined ? [] : ['--tls', options.tls])]
      : ['--data', options.data]
  const cluster = options.context === undefined ? direct : ['--context', options.context]
  return [
    'meridian',
    'drill',
    'run',
    named,
    ...(run.set ?? []).flatMap((setting) => ['--set', setting]),
    ...(run.acceptLoss === true ? ['--accept-loss'] : []),
    ...(isNewLab ? ['--lab'] : cluster),
    '--seed',
    String(seed),
  ]
}

function showAll({ terminal }: CommandContext, drills: readonly Outcome[], asked: number): void {
  const passed = drills.filter(({ verdict }) => verdict === 'passed').length
  terminal.show(
    () => ({ drills }),
    () => [
      '',
      ...tableLines(
        [{ title: 'drill' }, { title: 'verdict' }, { title: 'RTO', align: 'right' }, { title: 'why', wrap: true }],
        drills.map(({ name, verdict, recoveryMs, why }) => [
          name,
          { text: verdict, tone: verdict === 'passed' ? 'good' : 'bad' },
          recoveryMs === null ? '' : formatMs(recoveryMs),
          verdict === 'passed' ? '' : printable(why.replaceAll('\n', ' ')),
        ]),
        terminal.layout,
      ),
      `${passed} of ${asked} drills passed`,
    ],
  )
}
