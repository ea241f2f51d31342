import { formatToken, MeridianError, rangesOverlap } from '@meridian/topology'
import type { KeyRange, ShardId, Token } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { byStart, holds, overlapping } from '../../db/key-sets.ts'
import { changing, openingsSql, readFence, removeSql, versionSql } from './change.ts'
import { compile } from './compile.ts'
import { drain, giveNotice } from './drain.ts'
import type { DrainOptions } from './drain.ts'
import { withForced } from './forced.ts'
import { EARLIEST, LEASES } from './lease-groups.ts'
import { wantedFor, writeLeases } from './leases.ts'
import { parseToken } from './mirror.ts'
import type { FenceMirror, ShardRow } from './mirror.ts'
import { rangeOf, tryToOpen } from './open.ts'
import type { StoredRange } from './open.ts'
import { mayHaveWriters } from './writers.ts'

// The operations by which the agent, Meridian's process beside a database, controls which tenants may be written there.
// Triggers (the fence) admit a write only if the tenant's shard, a range of tenant keys, is open and its lease has not
// ended.
//
// Example of a move: the old owner freezes the shard, which refuses new writers and drains (waits for) running ones. It
// then writes a barrier, the last position that the new owner must replicate. The new owner opens the shard with a higher
// fencing token (generation, epoch), and the old one removes it. So the two never accept writes at the same time.

export type { DrainOptions } from './drain.ts'
export { unclaimedRanges } from './open.ts'
export { writingMs } from './writing-ms.ts'

/** A shard that this database has opened. */
export interface FencedShard {
  readonly id: ShardId
  readonly range: KeyRange
  readonly token: Token
  /** A frozen shard lets only running writers commit, and a closed one nobody. A crash or a promotion closes every shard. */
  readonly state: 'open' | 'frozen' | 'closed'
  /** The time left of the lease, by the database's clock; 0 if the lease has ended. */
  readonly leaseLeftMs: number
}

/** A shard as the agent plans with it. `isOpen` ignores the lease. */
export interface FenceRow extends KeyRange {
  readonly shard: ShardId
  readonly token: string
  readonly isOpen: boolean
}

/** What is left of the lease, in milliseconds. It is called after the database's clock was read, so delays shorten the lease. */
export type LeaseLeft = () => number

/** How long the fence must be unchanged before it is compiled into a function, which every session then has to parse again. */
const QUIET_MS = 3_000

/** The shards that this database has opened and not removed, in the order of their keys. It reads the fence of any release. */
export async function fencedShards(db: Database): Promise<FencedShard[]> {
  const found = await rows<StoredRange & Omit<FencedShard, 'range' | 'token'> & { token: string }>(
    db,
    `select id, start_key, end_key, token,
       case meridian.gauge('meridian.open_', gate) when opening then 'open' when -opening then 'frozen' else 'closed' end as state,
       greatest(0, meridian.gauge('meridian.until_', gate) - meridian.now_ms())::float8 as "leaseLeftMs"
     from meridian.shard where id is not null order by start_key`,
  )
  return found.map(({ id, token, state, leaseLeftMs, ...keys }) => ({
    id,
    range: rangeOf(keys),
    token: parseToken(token),
    state,
    leaseLeftMs,
  }))
}

const fenceRows = new WeakMap<readonly ShardRow[], readonly FenceRow[]>()

/**
 * Reads the shards, sorted by key. On one connection it fetches only changes, and returns the same array while there are
 * none.
 */
export async function readFenceRows(db: Database): Promise<readonly FenceRow[]> {
  return fenceRowsOf(await readFence(db))
}

/** Returns the same array for as long as no shard changes. */
export function fenceRowsOf({ shards }: FenceMirror): readonly FenceRow[] {
  const found =
    fenceRows.get(shards) ??
    shards.map(({ id, start, end, token, state }) => ({
      start,
      end,
      shard: id,
      token: formatToken(token),
      isOpen: state === 'open',
    }))
  fenceRows.set(shards, found)
  return found
}

/**
 * Admits writes to the ranges under these tokens. Frozen shards reopen. Open shards that they split or merge, and cover whole, are
 * replaced while their transactions go on. Other shards in the way are frozen and removed first. In an adopted database no
 * write fails meanwhile.
 *
 * @param options.resumes transactions also go on if only the epoch rises, as after a freeze that was called off
 * @throws MeridianError TOKEN_STALE if a shard was opened with a higher token; INVALID_ARGUMENT if two overlap.
 */
export async function openShards(
  db: Database,
  shards: readonly Pick<FencedShard, 'id' | 'range' | 'token'>[],
  leaseLeft: (id: ShardId) => number,
  options: DrainOptions & { readonly resumes?: boolean } = {},
): Promise<void> {
  const sorted = shards.map(({ id, range: { start, end }, token }) => ({ id, start, end, token })).toSorted(byStart)
  const overlapped = sorted.find((shard, at) => at > 0 && rangesOverlap(sorted[at - 1] ?? shard, shard))
  if (overlapped !== undefined)
    throw new MeridianError('INVALID_ARGUMENT', `shard ${overlapped.id} overlaps another that is to open`)
  // Try to open, freeze and drain the rows that are in the way, and try again. `drained` maps the unique number of each such
  // row (its opening) to the fence's version at which it was drained.
  const drained = new Map<number, number>()
  for (;;) {
    const toDrain = (
      await changing(db, (fence) => tryToOpen(db, fence, sorted, leaseLeft, drained, options.resumes === true))
    ).map(({ id }) => id)
    if (toDrain.length === 0) return
    const fence = await shut(db, toDrain, 'frozen')
    const staysOwner = rowsWithIds(fence, toDrain).every((row) =>
      overlapping(sorted, row).some(
        (shard) => shard.id === row.id && holds([shard], row) && shard.token.generation === row.token.generation,
      ),
    )
    await drain(db, fence, rowsWithIds(fence, toDrain), options, staysOwner)
    for (const { opening } of rowsWithIds(fence, toDrain)) drained.set(opening, fence.version)
  }
}

/** {@link openShards} for one shard. */
export function openShard(
  db: Database,
  shard: Pick<FencedShard, 'id' | 'range' | 'token'>,
  leaseLeft: LeaseLeft,
  options: DrainOptions = {},
): Promise<void> {
  return openShards(db, [shard], leaseLeft, options)
}

/**
 * Sets the end of the lease of every shard that is open or frozen; undefined leaves one as it is. A lease may be set shorter
 * than it is, to share a sequence: call this every second. It also compiles a fence that has been unchanged for `quietMs`.
 * A shard that an operator has opened with `force-open` keeps its lease until that order ends.
 */
export function renewLeases(
  db: Database,
  leaseLeft: (id: ShardId, fence: FenceMirror) => number | undefined,
  quietMs = QUIET_MS,
): Promise<void> {
  return changing(db, async (before) => {
    const renew = (fence: FenceMirror): Promise<void> => {
      const leftMs = withForced(fence, (id) => leaseLeft(id, fence))
      const leased = fence.shards.filter(({ state }) => state !== 'closed')
      return writeLeases(
        db,
        fence,
        leased.map((row) => wantedFor(fence, [row], leftMs(row))),
      )
    }
    const needsCompiling = (fence: FenceMirror): boolean =>
      !fence.isCompiled && Math.abs(fence.nowMs - fence.changedMs) >= quietMs
    await renew(before)
    if (!needsCompiling(before)) return
    const renewed = await readFence(db)
    if (!needsCompiling(renewed)) return
    await compile(db, renewed)
    // The compiled function takes effect only with the next write of the leases.
    await renew(await readFence(db))
  })
}

/** Sets the end of the lease of these shards. @returns those that are open or frozen; open the others again. */
export async function renewLease(db: Database, ids: readonly ShardId[], leaseLeft: LeaseLeft): Promise<ShardId[]> {
  const [asked, renewed] = [new Set(ids), new Set<ShardId>()]
  await renewLeases(db, (id) => {
    if (!asked.has(id)) return undefined
    renewed.add(id)
    return leaseLeft()
  })
  return [...renewed]
}

/**
 * Ends the lease of every shard, and waits for running transactions as {@link freezeShard} does. When it returns, no row of
 * a shard commits until its next lease. The shards stay open.
 */
export async function endLeases(db: Database, options: DrainOptions = {}): Promise<void> {
  const ended = await changing(db, async (fence) => {
    await db.query(`${versionSql(fence.version + 1, ['narrowed'])}
      select setval('meridian.lease_' || n, 0) from generate_series(${EARLIEST}, ${LEASES}) n`)
    return fence
  })
  await drain(db, ended, ended.shards, { ...options, keepsReaders: false })
}

/**
 * Refuses new transactions, and waits for those that run. When it returns, no row of the shard commits until the next
 * {@link openShard}: the barrier may be written, and no proxy sends a statement.
 * Renew the lease on another connection meanwhile.
 *
 * @returns how many sessions it had to end.
 * @throws MeridianError RANGE_BUSY if a transaction cannot be ended, such as a prepared one. The shard stays frozen.
 */
export async function freezeShard(db: Database, id: ShardId, options: DrainOptions = {}): Promise<number> {
  const fence = await shut(db, [id], 'frozen')
  return drain(db, fence, rowsWithIds(fence, [id]), options)
}

/**
 * {@link freezeShard} for several shards. First the proxies get time to finish their transactions.
 *
 * @throws MeridianError RANGE_BUSY also if one is gone: another shard may have its keys open.
 */
export async function freezeShards(db: Database, ids: readonly ShardId[], options: DrainOptions = {}): Promise<number> {
  const before = await readFence(db)
  const spent = await giveNotice(
    db,
    before,
    rowsWithIds(before, ids).filter(({ state }) => state === 'open'),
    options,
  )
  const fence = await shut(db, ids, 'frozen')
  const frozen = rowsWithIds(fence, ids)
  if (frozen.length < new Set(ids).size) throw new MeridianError('RANGE_BUSY', 'a shard was replaced before its freeze')
  return drain(db, fence, frozen, { ...options, spent })
}

/** Refuses new transactions and the commits of running ones. It does not wait: before a barrier, use {@link freezeShard}. */
export function closeShard(db: Database, id: ShardId): Promise<void> {
  return closeShards(db, [id])
}

/** {@link closeShard} for several shards. It skips those under `force-open`, which may have run after the agent's decision. */
export async function closeShards(db: Database, ids: readonly ShardId[]): Promise<void> {
  await shut(db, ids, 'closed', true)
}

/** Closes the shard, waits as {@link freezeShard} does, and forgets it. Its keys stay closed, and its rows stay. */
export function removeShard(db: Database, id: ShardId, options: DrainOptions = {}): Promise<void> {
  return removeShards(db, [id], options)
}

export async function removeShards(db: Database, ids: readonly ShardId[], options: DrainOptions = {}): Promise<void> {
  const closed = await shut(db, ids, 'closed')
  await drain(db, closed, rowsWithIds(closed, ids), options)
  await changing(db, async (fence) => {
    // Skip a shard that was reopened during the drain. `row.shut` is the version at which it last stopped being open.
    const drained = rowsWithIds(fence, ids).filter((row) => row.state === 'closed' && (row.shut ?? 0) <= closed.version)
    if (drained.length > 0) await db.query(versionSql(fence.version + 1, []) + removeSql(fence.version + 1, drained))
  })
}

function rowsWithIds({ shards }: FenceMirror, ids: readonly ShardId[]): ShardRow[] {
  const wanted = new Set(ids)
  return shards.filter(({ id }) => wanted.has(id))
}

/**
 * Freezes or closes shards, without waiting for their writers. Returns the fence after the change. With `sparesForced`, shards
 * that an operator has opened with `force-open` are skipped.
 */
function shut(
  db: Database,
  ids: readonly ShardId[],
  state: 'frozen' | 'closed',
  sparesForced = false,
): Promise<FenceMirror> {
  return changing(db, async (fence) => {
    const spared = new Set(sparesForced ? fence.forced?.openings : [])
    const shards = rowsWithIds(fence, ids).filter(
      (row) => row.state !== state && row.state !== 'closed' && !spared.has(row.opening),
    )
    if (shards.length === 0) return fence
    const version = fence.version + 1
    // `narrowed` makes the triggers refuse new writers, and `revoked` makes running ones check their shard again at the commit.
    const revokes = state === 'closed' && (await mayHaveWriters(db, fence, shards))
    // A crash closes every shard, so this need not wait for the disk.
    await db.query(`set local synchronous_commit = off; ${versionSql(version, revokes ? ['narrowed', 'revoked'] : ['narrowed'])}
      update meridian.shard set state = '${state}', version = ${version}, shut = coalesce(shut, ${version})
      where opening = any(${openingsSql(shards)})`)
    return readFence(db)
  })
}
