import { randomBytes, randomInt } from 'node:crypto'
import { connectAt, EXIT_CODES, printable, tableLines } from '@meridian/cli'
import type { Cell, CommandContext, Layout } from '@meridian/cli'
import type { MeridianClient } from '@meridian/client'
import { eventsOf, hostClock, Recorder } from '@meridian/history'
import { counted, formatMs, keyspaceName, MeridianError, messageOf, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { workloadSpec } from '../file/drill-file.ts'
import type { WorkloadSpec } from '../file/drill-file.ts'
import type { DrillResult } from '../result/drill-result.ts'
import { longestGaps } from '../result/gaps.ts'
import type { Gap } from '../result/gaps.ts'
import { attemptNoun, NO_ROWS_WRITTEN } from '../result/words.ts'
import { writeKindLines } from '../result/write-kind-lines.ts'
import { writeKindsOf } from '../result/write-kinds.ts'
import { judgeWorkload } from './judge-workload.ts'
import type { JudgedWorkload } from './judge-workload.ts'
import { headLines, rangeSecond, secondLine } from './load-seconds.ts'
import { openWorkload, removeWorkload } from './open-workload.ts'
import { regionPlaces } from './region-places.ts'
import { timedWrite } from './timed-write.ts'
import type { TimedWrite } from './timed-write.ts'
import type { Workload, WorkloadOptions } from './workload.ts'

/** The history is kept in memory, so a run ends after this many events. */
const EVENTS_MAX = 500_000
/** Whoever tries faults by hand may leave a region down. */
const QUARANTINE_WAIT_MS = 15_000
const HEAD_EVERY_LINES = 30

export interface RunOptions {
  readonly kind: WorkloadSpec['kind']
  readonly writes?: WorkloadSpec['writes']
  readonly rate?: number
  /** ms */
  readonly for?: number
  readonly from?: readonly RegionId[]
  readonly history?: string
}

/** `meridian workload run` */
export async function runWorkload(
  context: CommandContext,
  options: RunOptions,
  command: readonly string[],
): Promise<void> {
  const { terminal } = context
  const spec = specOf(options, command)
  const places = await regionPlaces(context)
  const id = keyspaceName(`drill-${randomBytes(4).toString('hex')}`)
  await using recorder = new Recorder(hostClock)
  if (options.history !== undefined) await recorder.writeTo(options.history)
  const from = options.from ?? places.map(({ region }) => region)
  const seed = randomInt(2 ** 31)
  const run = { spec, id, places, from, seed, recorder, context, quarantineWaitMs: QUARANTINE_WAIT_MS }
  // The first Ctrl-C only ends the writes. The second one ends the process.
  const ending = { ...context, signal: new AbortController().signal }
  terminal.note(`preparing workload ${id} in ${places.map(({ region }) => region).join(', ')}`)
  try {
    await using workload = await openWorkload(run)
    await using connections = new AsyncDisposableStack()
    // One in each region, because any of them may be lost.
    const maps: MeridianClient[] = []
    for (const place of places)
      maps.push(connections.use(await connectAt(context, place, { need: 'nothing', follow: true })).client)
    const [fromNs, toNs] = await watch(run, workload, maps, options.for ?? Infinity)
    terminal.note('checking what is stored')
    await workload.finish(ending.signal)
    const writes = recorder.events.flatMap((event) => timedWrite(event, workload.layout) ?? [])
    const [gaps, judged] = [longestGaps(writes, fromNs, toNs), judgeWorkload(recorder.events)]
    const writeKinds = writeKindsOf(recorder.events)
    const made = { writeKinds, probed: eventsOf(recorder.events, 'drill.workload')[0]?.probes === true }
    if (terminal.json) terminal.documentLine({ ...resultJson(id, writes, gaps, judged), ...made })
    else terminal.printAll(resultLines(writes, gaps, made, judged, terminal.layout))
    if (judged.claims.some(({ verdict }) => verdict !== 'valid')) context.exitWith(EXIT_CODES.findings)
  } finally {
    await removeWorkload(ending, places, id).catch((error: unknown) => {
      terminal.note(`its data is not removed: ${messageOf(error)}; later, run: meridian workload remove ${id}`)
      context.exitWith(EXIT_CODES.findings)
    })
  }
}

function specOf({ kind, writes, rate }: RunOptions, command: readonly string[]): WorkloadSpec {
  if (writes !== undefined && kind !== 'postgres')
    throw new MeridianError('INVALID_ARGUMENT', `--writes goes with PostgreSQL: --kind postgres --writes ${writes}`)
  if (kind === (command.length === 0 ? 'command' : 'registers'))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      'a program goes with --kind command or postgres: --kind command -- PROGRAM ARGUMENTS',
    )
  const parsed = workloadSpec.safeParse({ kind, writes, rate, ...(command.length > 0 && { command }) })
  if (parsed.success) return parsed.data
  const told = parsed.error.issues.map(({ path, message }) => `${path.join('.')}: ${message}`)
  throw new MeridianError('INVALID_ARGUMENT', told.join('; '))
}

/** Starts the workload, and prints each second until the end. @returns when it began and ended, ns */
async function watch(
  run: WorkloadOptions,
  workload: Workload,
  maps: readonly MeridianClient[],
  forMs: number,
): Promise<[number, number]> {
  const { context, recorder } = run
  const { terminal, clock, signal } = context
  const { layout } = workload
  const ownerOf = (range: RegionId): string | null =>
    maps
      .flatMap(
        ({ router }) => router.map.global.ranges.find(keyspaceName(layout.keyspace), workload.keysOf(range).key) ?? [],
      )
      .toSorted((a, b) => Number(b.generation - a.generation))[0]?.owner ?? null
  const names = layout.ranges.map(({ owner }) => regionId(owner))
  const [begunMs, fromNs] = [clock.nowMs(), recorder.now()]
  let read = recorder.events.length
  workload.start()
  for (let [second, line] = [0, 0]; second * 1000 < forMs && read < EVENTS_MAX; line += 1) {
    const untilMs = begunMs + Math.min((second + 1) * 1000, forMs)
    // Interrupted during the sleep: the next line ends the loop.
    await Promise.race([clock.sleep(Math.max(0, untilMs - clock.nowMs()), signal).catch(() => {}), workload.broken])
    if (signal.aborted) break
    // On a busy machine, one line may cover several seconds.
    second = Math.max(second + 1, Math.floor((clock.nowMs() - begunMs) / 1000))
    const writes = recorder.events.slice(read).flatMap((event) => timedWrite(event, layout) ?? [])
    read = recorder.events.length
    const ranges = names.map((range) =>
      rangeSecond({ range, owner: ownerOf(range), waiting: workload.waiting(range) ?? null }, writes),
    )
    if (terminal.json) terminal.documentLine({ type: 'second', second, time: context.now().toISOString(), ranges })
    else {
      if (line % HEAD_EVERY_LINES === 0) terminal.printAll(headLines(names))
      terminal.print(secondLine(second, ranges, terminal.layout.paint))
    }
  }
  if (read >= EVENTS_MAX) terminal.note(`the history has ${counted(read, 'event')}, which is the limit of one run`)
  return [fromNs, recorder.now()]
}

function totals(writes: readonly TimedWrite[]) {
  const count = (wanted: TimedWrite['status']): number => writes.filter(({ status }) => status === wanted).length
  return { acknowledged: count('ok'), failed: count('failed'), unknown: count('unknown') }
}

function resultJson(
  id: string,
  writes: readonly TimedWrite[],
  gaps: readonly Gap[],
  { claims, notJudged, lost }: JudgedWorkload,
) {
  return {
    type: 'result',
    id,
    ...totals(writes),
    gaps: gaps.map(({ client, range, ms, open }) => ({ client, range, ms: Math.round(ms), open })),
    lost: lost.map(({ key, client, range, declared }) => ({ key, client, range, declared })),
    claims,
    notJudged,
  }
}

function resultLines(
  writes: readonly TimedWrite[],
  gaps: readonly Gap[],
  made: Pick<DrillResult, 'writeKinds' | 'probed'>,
  { claims, notJudged, lost }: JudgedWorkload,
  layout: Layout,
): string[] {
  const { acknowledged, failed, unknown } = totals(writes)
  const clients = [...new Set(gaps.map(({ client }) => client))].toSorted()
  const ranges = [...new Set(gaps.map(({ range }) => range))].toSorted()
  const cell = (client: string, range: string): string => {
    const gap = gaps.find((each) => each.client === client && each.range === range)
    return gap === undefined ? '-' : `${gap.open ? 'over ' : ''}${formatMs(gap.ms)}`
  }
  const declared = lost.filter((write) => write.declared).length
  return [
    '',
    `${counted(acknowledged, attemptNoun(made))} acknowledged, ${failed} failed, ${unknown} with an unknown outcome`,
    ...(made.probed ? [NO_ROWS_WRITTEN] : []),
    ...(lost.length === 0
      ? []
      : [`${counted(lost.length, 'acknowledged write')} lost; the quarantine lists ${declared}`]),
    '',
    `Longest time without an acknowledged ${made.probed ? 'probe' : 'write'}:`,
    ...tableLines(
      [{ title: 'client in' }, ...ranges.map((range) => ({ title: `range ${range}`, align: 'right' as const }))],
      clients.map((client) => [client, ...ranges.map((range) => cell(client, range))]),
      layout,
    ),
    '',
    ...writeKindLines(made.writeKinds, layout),
    ...tableLines(
      [{ title: 'verdict' }, { title: 'claim' }, { title: 'why', wrap: true }],
      [
        ...claims.map(({ verdict, claim, why }): Cell[] => [
          verdict === 'valid' ? verdict : { text: verdict, tone: 'bad' },
          claim,
          printable(why),
        ]),
        ...notJudged.map(({ claim, why }) => ['not judged', claim, why]),
      ],
      layout,
    ),
  ]
}
