import { withTimeLimit } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { ForcedOpenOrder } from '@meridian/protocol'
import type { Store } from '@meridian/store'
import { optional, quoted, RecordCodec, text } from '@meridian/topology'
import type { KeyspaceName, Revision } from '@meridian/topology'
import { impairment } from '../region-health/impairments.ts'
import type { Impairment } from '../region-health/impairments.ts'

/** In a regional tier, by agent: the last `force-open` of its database. It is there for the audit log and the events. */
export const FORCED_PREFIX = '/forced-open/'
const ANSWER_MS_MAX = 3_000

/** Times are in RFC 3339, so they sort as text. */
interface ForcedRecord {
  readonly since: string
  readonly until: string
  readonly ended?: string
  readonly who: string
  readonly reason: string
}

const codec = new RecordCodec<ForcedRecord>('order of force-open', {
  since: text(),
  until: text(),
  ended: optional(text()),
  who: text(),
  reason: text(),
})

const timeOf = (wallMs: number): string => new Date(wallMs).toISOString()

/** One for each database. @param orders as all agents of the keyspace have told them last. Some may be silent since */
export function forcedFindings(
  keyspace: KeyspaceName,
  orders: readonly ForcedOpenOrder[],
  wallMs: number,
): Impairment[] {
  return [...Map.groupBy(orders, ({ nodeId }) => nodeId)].flatMap(([node, own]) => {
    const sinceMs = Math.max(...own.map(({ sinceWallMs }) => sinceWallMs))
    const last = own.filter(({ sinceWallMs }) => sinceWallMs === sinceMs)
    const [order] = last
    if (!order || order.untilWallMs <= wallMs || last.some(({ endedWallMs }) => endedWallMs !== undefined)) return []
    return impairment(
      'forced-open',
      `the database of ${node} is forced open until ${timeOf(order.untilWallMs)}, and writes ${keyspace} without a lease. ` +
        `By ${order.who}: ${quoted(order.reason)}. To end it: meridian postgres force-close URL`,
    )
  })
}

/**
 * Commits the start and the end of each order once, also of those that ran while no server did.
 *
 * @param orders of one database, oldest first
 * @throws MeridianError if the store does not answer
 */
export async function auditOrders(
  { regionStore: store, clock }: { readonly regionStore: Pick<Store, 'get' | 'txn'>; readonly clock: Clock },
  orders: readonly ForcedOpenOrder[],
  signal: AbortSignal,
): Promise<void> {
  if (orders[0] === undefined) return
  const key = FORCED_PREFIX + orders[0].nodeId
  const records = orders.flatMap(({ sinceWallMs, untilWallMs, endedWallMs, who, reason }): ForcedRecord[] => {
    const begun = { since: timeOf(sinceWallMs), until: timeOf(untilWallMs), who, reason }
    return endedWallMs === undefined ? [begun] : [begun, { ...begun, ended: timeOf(endedWallMs) }]
  })
  const placeOf = ({ since, ended }: ForcedRecord): string => `${since} ${ended === undefined ? 0 : 1}`
  const audit = async (late: AbortSignal): Promise<void> => {
    const stored = await store.get(key, { signal: late })
    const last = stored === undefined ? '' : placeOf(codec.decode(stored.value))
    let equals = stored?.modRevision ?? (0n as Revision)
    for (const record of records.filter((each) => placeOf(each) > last)) {
      const put = { kind: 'put', key, value: codec.encode(record) } as const
      const outcome = await store.txn({ guards: [{ kind: 'mod-revision', key, equals }], operations: [put] }, late)
      // Another server of the region is at it.
      if (!outcome.committed) return
      equals = outcome.revision
    }
  }
  await withTimeLimit(clock, ANSWER_MS_MAX, audit, signal)
}
