import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NOTE_START } from './endless.ts'
import { EARLIEST, LEASES } from './lease-groups.ts'
import { CHANGE_LOCK } from './locks.ts'
import { mirrorFence, VERSIONS_KEPT } from './mirror.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'
import { READ_LEASE } from './read-lease.ts'

// The steps that all changes of the fence share: lock it, read it, and raise its version. The fence is the table
// `meridian.shard` with the triggers that refuse writes outside its open shards (ranges of tenants). Each row is identified
// by a number, its opening, and admits writes only until a time that an unlogged sequence holds, its lease.

const mirrors = new WeakMap<Database, FenceMirror>()

/** Reads the fence. Only the rows that have changed since this connection's last read are fetched. */
export const readFence = (db: Database): Promise<FenceMirror> => readChanges(db, '')

/** The fence as this connection has read it last. */
export const lastFence = (db: Database): FenceMirror | undefined => mirrors.get(db)

async function readChanges(db: Database, from: string): Promise<FenceMirror> {
  const before = mirrors.get(db)
  const json = await value<string>(db, `select meridian.fence_changes(${before?.version ?? 0})::text${from}`)
  const fence = mirrorFence(before, json ?? '')
  mirrors.set(db, fence)
  return fence
}

/** Runs `work` while nobody else changes the fence. It must not wait for writers: leases are not renewed meanwhile. */
export async function changing<T>(db: Database, work: (fence: FenceMirror) => Promise<T>): Promise<T> {
  try {
    // `fence_changes` is volatile, so it takes its snapshot after the lock has been granted.
    const fence = await readChanges(db, ` from pg_advisory_lock(${CHANGE_LOCK})`)
    return await work(Object.values(fence.leases).includes(null) ? await prepare(db, fence) : fence)
  } finally {
    // A broken connection has lost the lock.
    await db.query(`select pg_advisory_unlock(${CHANGE_LOCK})`).catch(() => {})
  }
}

/**
 * What a change takes away from writers. Each kind names a sequence with the last version that did so, which even a
 * transaction with an old snapshot can read.
 *
 * - `narrowed`: new writers of a shard are refused.
 * - `revoked`: running writers may not commit either.
 * - `replaced`: a shard's row gave way to one with another opening.
 * - `regrouped`: a shard got another lease sequence.
 */
export type Loss = 'narrowed' | 'revoked' | 'replaced' | 'regrouped'

/** Turns off the fast path of the triggers, which skips most checks while the sequence `meridian.calm` has a current value. */
export const END_CALM = `select setval('meridian.calm', 0, false);`

/**
 * {@link versionSql} without notifying proxies. A commit that has notified, and waits for a standby, blocks all other
 * notifiers.
 */
export const silentVersionSql = (version: number, losses: readonly Loss[]): string => `${END_CALM}
  ${losses.map((loss) => `select setval('meridian.${loss}', ${version});`).join('')}
  update meridian.fence set version = ${version}, changed_ms = meridian.now_ms(), is_compiled = false;`

/** The first statements of a transaction that changes `meridian.shard`. The changed rows must get this version. */
export const versionSql = (version: number, losses: readonly Loss[]): string => `${silentVersionSql(version, losses)}
  notify ${READ_LEASE.channel}, 'changed';`

export const openingsSql = (shards: readonly Pick<ShardRow, 'opening'>[]): string =>
  `'{${shards.map(({ opening }) => opening).join(',')}}'::bigint[]`

/** Deletes shards, and records their openings for the readers that fetch only changes. */
export const removeSql = (version: number, shards: readonly ShardRow[]): string => `
  delete from meridian.shard where opening = any(${openingsSql(shards)});
  insert into meridian.removed_shards values (${version}, ${openingsSql(shards)});
  delete from meridian.removed_shards where version < ${version - VERSIONS_KEPT};`

/**
 * Lets leases be set again after a restart. Those from before it are cleared first, or they would count again.
 *
 * @param to with `empty`, their shards go on reading as closed, and {@link changing} still closes them later
 */
export const clearEndedLeasesSql = (to: 'zero' | 'empty'): string => `
  select setval('meridian.lease_' || n, 0, ${to === 'zero'}) from generate_series(${EARLIEST}, ${LEASES}) n where meridian.lease_end(n) is null;
  ${NOTE_START};`

/** Closes the shards whose leases a crash or a restart has ended, so that their sequences can be used again. */
async function prepare(db: Database, fence: FenceMirror): Promise<FenceMirror> {
  const version = fence.version + 1
  await db.query(`${versionSql(version, fence.shards.length > 0 ? ['narrowed', 'revoked'] : [])}
    update meridian.shard set state = 'closed', version = ${version} where state <> 'closed' and meridian.lease_end(lease) is null`)
  await db.query(clearEndedLeasesSql('zero'))
  return readFence(db)
}
