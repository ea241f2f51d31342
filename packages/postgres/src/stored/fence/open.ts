import { compareTokens, formatToken, keyBytes, keyOfBytes, MeridianError, tokensEqual } from '@meridian/topology'
import type { Key, KeyRange, ShardId, Token } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { minus, overlapping } from '../../db/key-sets.ts'
import { tenantsIn } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { openingsSql, removeSql } from './change.ts'
import { wantedFor, writeLeases } from './leases.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'

// Opens shards (ranges of tenant keys) for writes, by changing their rows in `meridian.shard`, which the triggers of the
// fence check. `openShards` calls `tryToOpen` in a loop, under the fence's lock.
//
// A transaction that was admitted under an earlier ownership must not commit under a new one. So an overlapping row with
// another fencing token is first frozen and drained: it refuses new writers, and the running ones end. A split or a merge
// of open shards needs no such pause. Each new row gets an opening, a number that is never reused.

/**
 * From this many new rows on, the table is analyzed at once, so that the query plans of writers need not wait for
 * autovacuum.
 */
const ANALYZE_ROWS = 100

interface NewShard extends KeyRange {
  readonly id: ShardId
  readonly token: Token
}

export interface StoredRange {
  readonly start_key: Buffer
  readonly end_key: Buffer
}

export const rangeOf = (row: StoredRange): KeyRange => ({
  start: keyOfBytes(row.start_key),
  end: keyOfBytes(row.end_key),
})

/** Keys of an adopted database that no shard has claimed. Their rows exist only here: never delete or overwrite them. */
export async function unclaimedRanges(db: Database): Promise<KeyRange[]> {
  const found = await rows<StoredRange>(db, 'select start_key, end_key from meridian.shard where id is null order by 1')
  return found.map(rangeOf)
}

const hasSameKeys = (a: KeyRange, b: KeyRange): boolean => a.start === b.start && a.end === b.end

/**
 * Opens all the shards, or none.
 *
 * @param shards sorted by key
 * @param drained for each opening, the version of the fence at which its row was drained
 * @param resumes whether running transactions go on if only the token's epoch rises, as after a cancelled freeze
 * @returns the rows that must be frozen and drained first
 */
export async function tryToOpen(
  db: Database,
  fence: FenceMirror,
  shards: readonly NewShard[],
  leaseLeft: (id: ShardId) => number,
  drained: ReadonlyMap<number, number>,
  resumes: boolean,
): Promise<ShardRow[]> {
  const { same, replaced } = rowsInTheWay(fence, shards)
  const isLeased = (row: ShardRow): boolean => (fence.leases[row.lease] ?? 0) > fence.nowMs
  const isResumed = (row: ShardRow): boolean =>
    resumes &&
    row.state !== 'closed' &&
    isLeased(row) &&
    overlapping(shards, row).some(
      (successor) => hasSameKeys(successor, row) && successor.token.generation === row.token.generation,
    )
  const isReplaceable = (row: ShardRow): boolean => {
    if (isResumed(row)) return true
    // A frozen or closed row must have been drained since it stopped being open, which was at the version `shut`.
    if (row.state !== 'open') return (row.shut ?? 0) <= (drained.get(row.opening) ?? -1)
    // A split or a merge needs no drain: the row's keys have never left this database, and all stay open.
    return (
      isLeased(row) &&
      minus([row], shards).length === 0 &&
      !overlapping(shards, row).some((successor) => hasSameKeys(successor, row))
    )
  }
  const toDrain = [...replaced].filter((row) => !isReplaceable(row))
  if (toDrain.length > 0) return toDrain

  const opened = shards.map((shard) => {
    const from = overlapping(fence.shards, shard).filter((row) =>
      replaced.has(row) ? row.state === 'open' || isResumed(row) : row.state !== 'closed',
    )
    return { shard, row: same.get(shard.id), ...wantedFor(fence, from, leaseLeft(shard.id)) }
  })
  const others = fence.shards.filter((row) => row.state !== 'closed' && !same.has(row.id) && !replaced.has(row))
  const wanted = [...others.map((row) => wantedFor(fence, [row], undefined)), ...opened]
  const changed = opened.filter(({ row }) => row?.state !== 'open')
  if (changed.length === 0) return writeLeases(db, fence, wanted).then(() => [])

  const version = fence.version + 1
  const claim = claimSql(fence, await unclaimedRanges(db), shards)
  await writeLeases(db, fence, wanted, (leaseOf) => {
    const added = changed
      .filter(({ row }) => row === undefined)
      .map((each) => ({
        ...boundsOf(fence.keyType, each.shard),
        id: each.shard.id,
        token: formatToken(each.shard.token),
        lease: leaseOf(each),
      }))
    const reopenSql = [
      ...Map.groupBy(
        changed.filter(({ row }) => row !== undefined),
        leaseOf,
      ),
    ].map(
      ([lease, some]) => `update meridian.shard set state = 'open', shut = null, lease = ${lease}, version = ${version}
        where opening = any(${openingsSql(some.flatMap(({ row }) => row ?? []))});`,
    )
    return `${replaced.size === 0 ? '' : `select setval('meridian.replaced', ${version}); ${removeSql(version, [...replaced])}`}
      ${claim} ${reopenSql.join('')}
      insert into meridian.shard (start_key, end_key, low, high, id, token, lease, gate, opening, state, version)
        select start_key, end_key, low, high, id, token, lease, n, n, 'open', ${version}
        from (select *, nextval('meridian.openings') as n from ${recordsSql(added)}) added;
      ${added.length < ANALYZE_ROWS ? '' : 'analyze (skip_locked) meridian.shard (low, gate, opening, version, id);'}`
  })
  return []
}

/** Finds the existing rows that match a new shard exactly (`same`), and those that have to give way (`replaced`). */
function rowsInTheWay(
  fence: FenceMirror,
  shards: readonly NewShard[],
): { same: Map<ShardId, ShardRow>; replaced: Set<ShardRow> } {
  const byId = new Map(shards.map((shard) => [shard.id, shard]))
  const same = new Map<ShardId, ShardRow>()
  const replaced = new Set(shards.flatMap((shard) => overlapping(fence.shards, shard)))
  for (const row of fence.shards) {
    const shard = byId.get(row.id)
    if (shard === undefined) continue
    if (compareTokens(row.token, shard.token) > 0) {
      throw new MeridianError(
        'TOKEN_STALE',
        `shard ${shard.id} cannot open with ${formatToken(shard.token)}: this database has seen ${formatToken(row.token)}`,
      )
    }
    if (tokensEqual(row.token, shard.token) && hasSameKeys(row, shard)) {
      same.set(row.id, row)
      replaced.delete(row)
    } else replaced.add(row)
  }
  return { same, replaced }
}

/** SQL that takes the shards' keys out of the unclaimed ranges, and stores the rest under the next layout number. */
function claimSql(
  { keyType, layout }: FenceMirror,
  unclaimed: readonly KeyRange[],
  shards: readonly KeyRange[],
): string {
  if (unclaimed.every((range) => overlapping(shards, range).length === 0)) return ''
  const rest = minus(unclaimed, shards).map((range) => boundsOf(keyType, range))
  return `delete from meridian.shard where id is null;
    update meridian.installation set layout = ${layout + 1};
    insert into meridian.shard (start_key, end_key, low, high, layout)
      select start_key, end_key, low, high, ${layout + 1} from ${recordsSql(rest)};`
}

const byteaOf = (key: Key): string => `\\x${Buffer.from(keyBytes(key)).toString('hex')}`
const boundsOf = (type: KeyType, range: KeyRange): object => ({
  start_key: byteaOf(range.start),
  end_key: byteaOf(range.end),
  ...tenantsIn(type, range),
})
const recordsSql = (records: readonly object[]): string =>
  `json_populate_recordset(null::meridian.shard, ${quoteText(JSON.stringify(records))})`
