import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { tenantsIn } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { FENCE_LOCKS, LAYOUT_LOCKS, SHARD_LOCKS, SHARED_LOCKS, TENANT_LOCKS, tenantLockSql } from './locks.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'

// Finds the running transactions that may have written to given shards (ranges of tenants), so that a move waits for those
// and no others. The fence's triggers make each writer hold a shared advisory lock: on its tenant, on a whole shard, or on
// the whole fence. The second key of the first two kinds is the shard's opening, a number that is higher for each new
// shard.

/** The most tenants of a shard whose lock keys are computed. In a larger shard, any tenant's lock counts as a match. */
const LISTED_MAX = 64n

/** An advisory lock in `pg_locks`. `kind` is its first key, and `key` its second. */
export interface HeldLock {
  readonly kind: number
  readonly key: number
  /** Null for a prepared transaction. */
  readonly pid: number | null
  readonly transaction: string
}

/** Reads the shared advisory locks of this database, which include those of writers and proxies. */
export const heldLocks = (db: Database): Promise<HeldLock[]> =>
  rows(
    db,
    `select classid as kind, objid as key, pid, virtualtransaction as transaction from pg_locks where ${SHARED_LOCKS}`,
  )

const isOfTenant = ({ kind }: HeldLock): boolean => (kind & ~TENANT_LOCKS.mask) === TENANT_LOCKS.first
const hasOpening = (lock: HeldLock): boolean => isOfTenant(lock) || lock.kind === SHARD_LOCKS

/**
 * Maps the lock of each running writer to those of `shards` that it may have written. The keys of an opening that a split
 * or a merge has replaced are no longer known, so such a lock is matched by the hash of its tenant.
 * @param fence must have been read while the shards had their present openings
 */
export async function writersOf(
  db: Database,
  fence: FenceMirror,
  shards: readonly ShardRow[],
): Promise<Map<HeldLock, readonly ShardRow[]>> {
  const locks = await heldLocks(db)
  const present = new Set(locks.some(hasOpening) ? fence.shards.map(({ opening }) => opening) : [])
  const byOpening = Map.groupBy(shards, ({ opening }) => opening)
  const needsTenants = locks.some((lock) => isOfTenant(lock) && !present.has(lock.key))
  const kinds = needsTenants ? await tenantLocks(db, fence.keyType, shards) : []
  const written = (lock: HeldLock): readonly ShardRow[] => {
    const { kind, key } = lock
    // Here `key` is the fence's version that the writer saw. It may have written any shard that was not yet shut then.
    if (kind === FENCE_LOCKS) return shards.filter(({ shut }) => key < (shut ?? Infinity))
    // A writer of keys that had no shard when it began (an older layout) may have written any shard.
    if (!hasOpening(lock)) return kind === LAYOUT_LOCKS && key < fence.layout ? shards : []
    if (present.has(key)) return byOpening.get(key) ?? []
    return shards.filter(
      ({ opening }, at) => key < opening && (kind === SHARD_LOCKS || (kinds[at]?.includes(kind) ?? true)),
    )
  }
  return new Map(locks.map((lock) => [lock, written(lock)] as const).filter(([, some]) => some.length > 0))
}

export const mayHaveWriters = async (db: Database, fence: FenceMirror, shards: readonly ShardRow[]): Promise<boolean> =>
  shards.some(({ state }) => state === 'open') || (shards.length > 0 && (await writersOf(db, fence, shards)).size > 0)

/** For each shard the first keys of its tenants' locks; null if they are many. */
async function tenantLocks(db: Database, type: KeyType, shards: readonly ShardRow[]): Promise<(number[] | null)[]> {
  const found = await rows<{ kinds: number[] | null }>(
    db,
    `select (select array_agg(${tenantLockSql(type)}) from (select value::${type} as tenant from json_array_elements_text(list)) t) as kinds
     from json_array_elements($1) with ordinality as shard (list, n) order by n`,
    [JSON.stringify(shards.map((shard) => fewTenants(type, shard)))],
  )
  return found.map(({ kinds }) => kinds)
}

/** Lists all possible tenants of a small shard. The list is empty if there are too many. */
function fewTenants(type: KeyType, shard: ShardRow): string[] {
  const { low, high } = tenantsIn(type, shard) ?? {}
  if (low === undefined || high === undefined) return []
  if (type === 'text') return high === `${low}\u0001` ? [low] : []
  const numberOf = (tenant: string): bigint => BigInt(type === 'uuid' ? `0x${tenant.replaceAll('-', '')}` : tenant)
  const count = numberOf(high) - numberOf(low)
  return Array.from({ length: count > LISTED_MAX ? 0 : Number(count) }, (_, at) => {
    const tenant = numberOf(low) + BigInt(at)
    return type === 'uuid' ? tenant.toString(16).padStart(32, '0') : String(tenant)
  })
}
