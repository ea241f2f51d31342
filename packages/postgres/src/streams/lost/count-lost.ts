import type { CountLostRequest, CountLostResponse } from '@meridian/protocol'
import { isMeridianError, keyOfBytes, lastAtOrBelow, rangeContains } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { rows, transaction } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { overlapping } from '../../db/key-sets.ts'
import { homeTenant, keyOfTenant, keysOfSpan } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { KEPT_SINCE_MS, LOST_TENANTS } from '../../stored/sql/outage-sql.ts'
import { hasInItsPast } from '../../stored/state-queries.ts'
import type { DatabaseState } from '../../stored/state.ts'
import { ownOwnerships } from '../plan/copy-index.ts'
import { UNLISTED } from './list-lost.ts'

// Counts, for the report of an outage, how many transactions each tenant lost in a takeover (region failover). It runs
// at the former owner, whose quarantine, the table `meridian.lost`, lists the commits that never reached the new owner.
// A range's generation rises with each new owner, so an entry's `generation` and `superseded_by` show which takeover
// lost it.

const COLUMNS = 'generation, superseded_by, id, committed_ms, tenant'
const INCOMPLETE = 'its list is not complete: see meridian quarantine list'

/**
 * Saves the ids and tenants of quarantine entries that are about to be deleted, so that reports can still count them.
 *
 * @param condition SQL that selects the entries, with `value` as `$1`
 */
export async function keepLostCounts(db: Database, condition: string, value: unknown): Promise<void> {
  await db.query(`delete from meridian.lost_dropped where committed_ms < ${KEPT_SINCE_MS}`)
  await db.query(
    `insert into meridian.lost_dropped (${COLUMNS}) select distinct ${COLUMNS} from (${LOST_TENANTS}) lost where ${condition}`,
    [value],
  )
}

/**
 * Counts what the requested takeovers have lost. If an exact count is impossible, `unknown` says why.
 *
 * @param local must have been read before the call, so that lost transactions which it shows as listed are in the tables
 */
export async function countLost(
  db: Database,
  local: DatabaseState,
  request: CountLostRequest,
): Promise<CountLostResponse> {
  const none = { transactions: 0, ofHome: 0, tenants: [] }
  const taken = request.taken.flatMap(({ keys, generation, boot, markWallMs: wallMs }) =>
    keys ? [{ ...keysOfSpan(keys), generation: Number(generation), boot, wallMs }] : [],
  )
  // Each takeover names the last heartbeat (mark) that the new owner had received. It must be in this database's past.
  if (taken.some((mark) => hasInItsPast(local, mark) !== true))
    return { ...none, unknown: 'its database may have been restored or replaced since' }
  // This database keeps its record of having owned a range until it has listed the range's lost transactions.
  const ownerships = ownOwnerships(local.copies)
  if (taken.some((keys) => overlapping(ownerships, keys).some(({ since }) => since.generation < keys.generation)))
    return { ...none, unknown: 'it has not listed them yet' }

  const found = await transaction(
    db,
    () =>
      rows<{ before: number; after: number; tenant: string | null; ids: string[] }>(
        db,
        `select generation::float8 as before, superseded_by::float8 as after, tenant, array_agg(distinct id) as ids
         from (select ${COLUMNS} from (${LOST_TENANTS}) lost union select ${COLUMNS} from meridian.lost_dropped) every
         group by 1, 2, 3`,
      ),
    { statement_timeout: '5s' },
  )
  const all = new Set<string>()
  const byKey = new Map<Key, { readonly tenant: string; readonly transactions: number }>()
  for (const { before, after, tenant, ids } of found) {
    const isLostIn = ({ generation }: { generation: number }): boolean => before < generation && generation <= after
    // An `unlisted` entry that was stored without a known new owner has the same generation in both columns, hence the + 1.
    if (ids.includes(UNLISTED) && taken.some(({ generation }) => before < generation && generation <= after + 1))
      return { ...none, unknown: INCOMPLETE }
    const key = keyOrNone(local.keyType, tenant)
    if (tenant === null || key === undefined) {
      if (taken.some(isLostIn))
        return { ...none, unknown: 'it cannot tell the tenant of each: see meridian quarantine list' }
      continue
    }
    const keys = taken[lastAtOrBelow(taken, key)]
    if (keys === undefined || !rangeContains(keys, key) || !isLostIn(keys)) continue
    for (const id of ids) all.add(id)
    byKey.set(key, { tenant, transactions: (byKey.get(key)?.transactions ?? 0) + ids.length })
  }
  const from = keyOfBytes(request.from)
  const page = [...byKey].filter(([key]) => key >= from).toSorted(([a], [b]) => (a < b ? -1 : 1))
  return {
    unknown: '',
    transactions: all.size,
    ofHome: byKey.get(keyOfTenant(local.keyType, homeTenant(local.keyType)))?.transactions ?? 0,
    tenants: page.slice(0, request.limit).map(([, count]) => count),
  }
}

function keyOrNone(type: KeyType, tenant: string | null): Key | undefined {
  try {
    return tenant === null ? undefined : keyOfTenant(type, tenant)
  } catch (error) {
    if (isMeridianError(error)) return undefined
    throw error
  }
}
