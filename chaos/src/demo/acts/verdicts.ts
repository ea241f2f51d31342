import { eventsOf, valueMark } from '@meridian/history'
import { judge } from '@meridian/history/checkers'
import type { Claim, JudgedClaim } from '@meridian/history/checkers'
import { inParallel } from '@meridian/loop'
import { EMPTY_KEY, formatKey } from '@meridian/topology'
import { formatCount, formatMs } from '../../report/figures.ts'
import { formatTable } from '../../report/table.ts'
import { clientIn } from '../demo-context.ts'
import type { DemoContext } from '../demo-context.ts'
import { diallingOf } from '@meridian/drill/workload/recorded-client'
import { recordStampedChanges } from '../stamped-changes.ts'
import { untilKnown } from '@meridian/drill/wait-until'

const SCANS_CONCURRENT_MAX = 6

export const VERDICTS = {
  name: 'verdicts',
  shows: 'Reads the whole keyspace once more, and judges every claim from the recorded history.',
} as const

/** Reads every row from the leaders with quorum reads. The claims about lost and duplicate writes depend on it. */
export async function readFinalState(context: DemoContext): Promise<void> {
  const { plan, keyspace, recorder, printer, clock, signal } = context
  const begunMs = clock.nowMs()
  let rows = 0
  await inParallel(plan.entries(), { concurrentMax: SCANS_CONCURRENT_MAX, signal }, async ([i, { region, start }]) => {
    const interval = { start, end: plan[i + 1]?.start ?? EMPTY_KEY }
    for await (const row of clientIn(context, region).scan(keyspace, interval, { signal })) {
      rows += 1
      const index = row.index.toString()
      recorder.record({ kind: 'row', keyspace, key: formatKey(row.key), value: valueMark(row.value), index })
      printer.progress(`${formatCount(rows)} rows read`)
    }
  })
  recorder.record({ kind: 'scan', keyspace, rows })
  printer.text(`${formatCount(rows)} rows read in ${formatMs(clock.nowMs() - begunMs)}.`)
}

/** Gives the claim `causality` messages to judge. */
export async function sendStampedChanges(context: DemoContext): Promise<void> {
  const { clients, clock, signal } = context
  const [first] = clients
  if (first === undefined) return
  const { settings } = await untilKnown(clock, signal, () => first.client.operations.settings({ signal }))
  const places = clients.map(({ region }) => ({
    region: region.id,
    servers: region.servers,
    dialling: diallingOf(region),
  }))
  await recordStampedChanges(context, places, Math.floor(settings.maxClockOffsetMs / 2))
}

/** Waits until the store witnesses have seen all commits, and dumps the stores. Never throws: a loss is recorded. */
export async function endWitnesses(context: DemoContext): Promise<void> {
  const { witnesses, recorder, printer, clock, signal } = context
  const begunMs = clock.nowMs()
  await witnesses.finish(signal)
  const [ranges, shards] = [eventsOf(recorder.events, 'g.commit').length, eventsOf(recorder.events, 'e.commit').length]
  printer.text(
    `Recorded ${formatCount(ranges)} commits of ranges and ${formatCount(shards)} of shards; read the present content of the stores in ${formatMs(clock.nowMs() - begunMs)}.`,
  )
}

export function verdictsOn(
  context: Pick<DemoContext, 'recorder' | 'printer'>,
  claims: readonly Claim[],
  played: ReadonlySet<string>,
): readonly JudgedClaim[] {
  const { recorder, printer } = context
  const verdicts = judge(claims, played, recorder.events)
  printer.lines([
    '',
    ...formatTable(
      [{ title: 'verdict' }, { title: 'claim' }],
      verdicts.map(({ verdict, says }) => [verdict, says]),
    ),
    '',
  ])
  for (const { claim, why, verdict } of verdicts) {
    printer.text(`${verdict === 'valid' ? '' : `${verdict.toUpperCase()} `}${claim}: ${why}`, 2)
  }
  return verdicts
}
