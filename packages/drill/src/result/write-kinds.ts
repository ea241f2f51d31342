import { eventsOf } from '@meridian/history'
import type { HistoryEvent, SqlWrite } from '@meridian/history'
import { hasLostRace } from '../workload/postgres/all/error-checks.ts'
import { isWrite, WriteLedger } from '../workload/postgres/all/write-ledger.ts'
import type { Fate } from '../workload/postgres/all/write-ledger.ts'
import { timedWrite } from '../workload/timed-write.ts'
import type { Pause, WriteKindResult } from './drill-result.ts'
import { overlap } from './drill-timeline.ts'
import type { Interval } from './drill-timeline.ts'
import { NS_PER_MS } from './gaps.ts'

/** In the order of the report. */
const KINDS: readonly WriteKindResult['kind'][] = [
  'insert',
  'routed-insert',
  'transfer',
  'unique',
  'mixed',
  'global',
  'counter',
  'register',
  'restricted',
]

/** The key of `errors` for a connection that broke or did not answer. */
export const NO_SQLSTATE = 'none'

/** A write of any kind, with what has become of it. */
interface Attempt {
  readonly kind: SqlWrite | 'transfer'
  readonly region: string
  readonly range: string
  readonly t0: number
  readonly t: number
  readonly isAcknowledged: boolean
  /** It was acknowledged, or has rightly lost a race. */
  readonly isAnswered: boolean
  readonly code: string
  readonly fate: Fate
}

type Wait = Interval & { readonly open: boolean }

function transfersOf(history: readonly HistoryEvent[]): Attempt[] {
  const [layout] = eventsOf(history, 'drill.workload')
  const listed = new Set(eventsOf(history, 'txn.listed').at(-1)?.ids)
  const stored = new Map(eventsOf(history, 'txn.stored').map(({ tenant, ids }) => [tenant, new Set(ids)]))
  return eventsOf(history, 'txn').flatMap((event): Attempt[] => {
    const { id, tenant, status, t0, t, code = '' } = event
    const write = layout && timedWrite(event, layout)
    if (write === undefined) return []
    const isPresent = stored.get(tenant)?.has(id)
    const fate = isPresent === undefined ? 'unread' : isPresent ? 'present' : listed.has(id) ? 'listed' : 'absent'
    const isAcknowledged = status === 'ok'
    const { client: region, range } = write
    return [{ kind: 'transfer', region, range, t0, t, isAcknowledged, isAnswered: isAcknowledged, code, fate }]
  })
}

/**
 * How long one client waited for each answer: from the first attempt since the previous answer. So the time between two
 * writes does not count, and the time of a successful write does.
 */
function waitsOf(attempts: readonly Attempt[]): Wait[] {
  const waits: Wait[] = []
  let [since, answeredAt, last] = [Infinity, 0, 0]
  for (const { t0, t, isAnswered } of attempts.toSorted((a, b) => a.t - b.t)) {
    since = Math.min(since, Math.max(t0, answeredAt))
    last = t
    if (!isAnswered) continue
    waits.push({ from: since, to: t, open: false })
    ;[since, answeredAt] = [Infinity, t]
  }
  return since === Infinity ? waits : [...waits, { from: since, to: last, open: true }]
}

/** For each kind of write and each client region. Empty unless the workload had `writes: all`. */
export function writeKindsOf(history: readonly HistoryEvent[]): WriteKindResult[] {
  const ledger = WriteLedger.of(history)
  if (ledger === undefined) return []
  const attempts = [
    ...transfersOf(history),
    ...ledger.measured.flatMap((write): Attempt[] => {
      const { operation: kind, region, range, t0, t, status, code } = write
      const isAcknowledged = status === 'ok'
      const isAnswered = isAcknowledged || hasLostRace(write)
      return isWrite(kind)
        ? [{ kind, region, range, t0, t, isAcknowledged, isAnswered, code, fate: ledger.fateOf(write) }]
        : []
    }),
  ]
  const beganAt = eventsOf(history, 'drill.begin')[0]?.t ?? ledger.plan.t
  const msAt = (t: number): number => Math.round((t - beganAt) / NS_PER_MS)
  const longest = (waits: readonly Wait[]): Pause | null => {
    const wait = waits.reduce<Wait | null>(
      (most, each) => (most && most.to - most.from >= each.to - each.from ? most : each),
      null,
    )
    return (
      wait && { fromMs: msAt(wait.from), toMs: msAt(wait.to), ms: msAt(wait.to) - msAt(wait.from), open: wait.open }
    )
  }
  const losses = eventsOf(history, 'drill.fault').filter(({ whole }) => whole)
  const byKind = Map.groupBy(attempts, ({ kind }) => kind)
  return KINDS.flatMap((kind) => {
    const byRegion = Map.groupBy(byKind.get(kind) ?? [], ({ region }) => region)
    return ledger.plan.regions.flatMap((region): WriteKindResult[] => {
      const own = byRegion.get(region)
      if (own === undefined) return []
      const isExcused = (wait: Wait): boolean =>
        losses.some((loss) => loss.region === region && overlap(wait, { from: loss.t0, to: loss.t }))
      const waits = [...Map.groupBy(own, ({ range }) => range)].flatMap(([range, some]) => {
        const isDistant = range !== region && ledger.plan.regions.includes(range)
        return waitsOf(some).map((wait) => ({
          ...wait,
          is: isExcused(wait) ? 'excused' : isDistant ? 'distant' : 'own',
        }))
      })
      const fates = Object.groupBy(
        own.filter(({ isAcknowledged }) => isAcknowledged),
        ({ fate }) => fate,
      )
      const count = (...wanted: Fate[]): number => wanted.reduce((sum, fate) => sum + (fates[fate]?.length ?? 0), 0)
      const errors = Map.groupBy(
        own.filter(({ isAcknowledged }) => !isAcknowledged),
        ({ code }) => code || NO_SQLSTATE,
      )
      return [
        {
          kind,
          region,
          acknowledged: count('present', 'listed', 'absent', 'torn', 'unread'),
          present: count('present'),
          listed: count('listed'),
          missing: count('absent', 'torn'),
          unread: count('unread'),
          errors: Object.fromEntries([...errors].map(([code, { length }]) => [code, length])),
          pause: longest(waits.filter(({ is }) => is === 'own')),
          distantPause: longest(waits.filter(({ is }) => is === 'distant')),
          excusedPause: longest(waits.filter(({ is }) => is === 'excused')),
        },
      ]
    })
  })
}
