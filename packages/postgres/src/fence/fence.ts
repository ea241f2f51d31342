import {
  compareEnds,
  compareTokens,
  EMPTY_KEY,
  formatToken,
  keyBytes,
  keyOfBytes,
  MeridianError,
  rangesOverlap,
  token as tokenOf,
  tokensEqual,
  waitMsOf,
} from '@meridian/topology'
import type { KeyRange, ShardId, Token } from '@meridian/topology'
import { isLockTimeout, rows, transaction, value } from '../connection.ts'
import type { Database } from '../connection.ts'
import { tenantsIn } from '../keys.ts'
import type { KeyType } from '../keys.ts'
import { GATE_LOCKS, LAYOUT_LOCKS, READ_LOCKS } from './fence-sql.ts'
import { READ_LEASE } from './read-lease.ts'

/** A shard that this database has opened. */
export interface FencedShard {
  readonly id: ShardId
  readonly range: KeyRange
  readonly token: Token
  /** `closed` also after a crash or a promotion. */
  readonly state: 'open' | 'frozen' | 'closed'
  /** By the database's clock; 0 if the lease has ended. */
  readonly leaseLeftMs: number
}

/** What is left of the lease, in milliseconds. It is called after the database's clock was read, so delays shorten the lease. */
export type LeaseLeft = () => number

export interface DrainOptions {
  /** How long running transactions may go on before their sessions are ended. Default 2 s. */
  readonly graceMs?: number
  /** Proxies keep their read leases. Only for a freeze after which no other database may open the shard. */
  readonly keepsReaders?: boolean
}

interface ShardRow extends FencedShard {
  readonly gate: number
  readonly opening: string
}

const GRACE_MS = 2_000
/** After the grace: how long a proxy gets to roll a transaction back. */
const ABORT_MS = 1_000
/** After that: how long ended sessions get to let go of the lock, and how often. */
const ENDING_MS = 500
const ENDINGS_MAX = 20

/** The shards that this database has opened and not removed, in the order of their keys. */
export async function fencedShards(db: Database): Promise<FencedShard[]> {
  return (await gates(db)).map(({ gate: _gate, opening: _opening, ...shard }) => shard)
}

/**
 * Admits writes to the range under this token. It also thaws a frozen shard. Shards that overlap it, and the same shard
 * under another token, are frozen and removed first. In an adopted database no write fails meanwhile.
 *
 * @throws MeridianError TOKEN_STALE if the shard was opened with a higher token.
 */
export async function openShard(
  db: Database,
  shard: Pick<FencedShard, 'id' | 'range' | 'token'>,
  leaseLeft: LeaseLeft,
  options: DrainOptions = {},
): Promise<void> {
  const isSame = (other: ShardRow): boolean =>
    other.id === shard.id &&
    tokensEqual(other.token, shard.token) &&
    other.range.start === shard.range.start &&
    other.range.end === shard.range.end
  const inTheWay = async (): Promise<ShardRow[]> => {
    const found = (await gates(db)).filter((other) => other.id === shard.id || rangesOverlap(other.range, shard.range))
    const newer = found.find((other) => other.id === shard.id && compareTokens(other.token, shard.token) > 0)
    if (newer === undefined) return found
    throw new MeridianError(
      'TOKEN_STALE',
      `shard ${shard.id} cannot open with ${formatToken(shard.token)}: this database has seen ${formatToken(newer.token)}`,
    )
  }
  for (let isOpen = false; !isOpen;) {
    const drained = new Set<string>()
    for (const other of await inTheWay()) {
      if (isSame(other)) continue
      await freeze(db, other, options)
      drained.add(other.opening)
    }
    isOpen = await transaction(db, async () => {
      await db.query('lock table meridian.shard in exclusive mode')
      const others = await inTheWay()
      const same = others.find(isSame)
      // Another connection has opened one meanwhile.
      if (same === undefined && others.some((other) => other.state === 'open' || !drained.has(other.opening)))
        return false
      const { gate, opening } = same ?? (await replace(db, others, shard))
      await db.query(`select setval('meridian.until_${gate}', $1), setval('meridian.open_${gate}', $2)`, [
        await leaseEnd(db, leaseLeft),
        opening,
      ])
      return true
    })
  }
}

/** Sets the end of the lease of these shards, in two round trips. @returns those that are open or frozen; open the others again. */
export async function renewLease(db: Database, ids: readonly ShardId[], leaseLeft: LeaseLeft): Promise<ShardId[]> {
  const renewed = await rows<{ id: ShardId }>(
    db,
    `select id, setval('meridian.until_' || gate, $2) from meridian.shard
     where id = any($1) and meridian.gauge('meridian.open_', gate) <> 0`,
    [ids, await leaseEnd(db, leaseLeft)],
  )
  return renewed.map(({ id }) => id)
}

/**
 * Ends the lease of every shard, and waits for running transactions as {@link freezeShard} does. When it returns, no row of
 * a shard commits until its next lease. The shards stay open.
 */
export async function endLeases(db: Database, options: DrainOptions = {}): Promise<void> {
  const ended = await transaction(db, async () => {
    // A shard that is being opened has read its lease already.
    await db.query('lock table meridian.shard in exclusive mode')
    return rows<Pick<ShardRow, 'gate' | 'opening'>>(
      db,
      `select gate, opening, setval('meridian.until_' || gate, 0) from meridian.shard where id is not null`,
    )
  })
  for (const { gate } of ended) await drain(db, GATE_LOCKS, gate, options)
  await endReadLeases(db, ended)
  await retireLayouts(db, options)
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
  const shard = (await gates(db)).find((each) => each.id === id)
  if (shard === undefined) return 0
  return (await freeze(db, shard, options)) + (await retireLayouts(db, options))
}

/** Refuses new transactions and the commits of running ones. It does not wait: before a barrier, use {@link freezeShard}. */
export async function closeShard(db: Database, id: ShardId): Promise<void> {
  await db.query(`select setval('meridian.open_' || gate, 0) from meridian.shard where id = $1`, [id])
}

/** Closes the shard, waits as {@link freezeShard} does, and forgets it. Its keys stay closed, and its rows stay. */
export async function removeShard(db: Database, id: ShardId, options: DrainOptions = {}): Promise<void> {
  await closeShard(db, id)
  await freezeShard(db, id, options)
  await db.query('delete from meridian.shard where id = $1', [id])
}

/** Keys of an adopted database that no shard has claimed. Their rows exist only here: never delete or overwrite them. */
export async function unclaimedRanges(db: Database): Promise<KeyRange[]> {
  const found = await rows<StoredRange>(db, 'select start_key, end_key from meridian.shard where id is null order by 1')
  return found.map(rangeOf)
}

/** Makes these the only keys that admit writes without a shard. Call it in a transaction. */
export async function setUnclaimed(db: Database, ranges: readonly KeyRange[]): Promise<void> {
  await db.query('delete from meridian.shard where id is null')
  const layout = await value<number>(db, 'update meridian.installation set layout = layout + 1 returning layout')
  for (const range of ranges) {
    await db.query('insert into meridian.shard (start_key, end_key, low, high, layout) values ($1, $2, $3, $4, $5)', [
      ...(await boundsOf(db, range)),
      layout,
    ])
  }
}

interface StoredRange {
  readonly start_key: Buffer
  readonly end_key: Buffer
}

const rangeOf = (row: StoredRange): KeyRange => ({ start: keyOfBytes(row.start_key), end: keyOfBytes(row.end_key) })

async function boundsOf(db: Database, range: KeyRange): Promise<unknown[]> {
  const type = await value<KeyType>(db, 'select key_type from meridian.installation')
  const tenants = type === undefined ? undefined : tenantsIn(type, range)
  return [keyBytes(range.start), keyBytes(range.end), tenants?.low, tenants?.high]
}

async function gates(db: Database): Promise<ShardRow[]> {
  type Row = StoredRange & { id: ShardId; gate: number; opening: string; token: string; state: string; left: string }
  const found = await rows<Row>(
    db,
    `select id, start_key, end_key, gate, opening, token, meridian.gauge('meridian.open_', gate) as state,
            greatest(0, meridian.gauge('meridian.until_', gate) - meridian.now_ms()) as left
     from meridian.shard where id is not null order by start_key`,
  )
  return found.map((row) => {
    const [generation = '', epoch = ''] = row.token.slice(1).split('.e')
    return {
      id: row.id,
      range: rangeOf(row),
      token: tokenOf(BigInt(generation), BigInt(epoch)),
      state: row.state === row.opening ? 'open' : row.state === `-${row.opening}` ? 'frozen' : 'closed',
      leaseLeftMs: Number(row.left),
      gate: row.gate,
      opening: row.opening,
    }
  })
}

async function leaseEnd(db: Database, leaseLeft: LeaseLeft): Promise<number> {
  const nowMs = Number(await value<string>(db, 'select meridian.now_ms()'))
  return nowMs + Math.floor(Math.max(0, leaseLeft()))
}

/** Puts the shard in the place of drained ones and of unclaimed keys. Gates are reused, so no sequence is ever dropped. */
async function replace(
  db: Database,
  drained: readonly ShardRow[],
  { id, range, token }: Pick<FencedShard, 'id' | 'range' | 'token'>,
): Promise<Pick<ShardRow, 'gate' | 'opening'>> {
  await db.query('delete from meridian.shard where gate = any($1)', [drained.map(({ gate }) => gate)])
  const unclaimed = await unclaimedRanges(db)
  if (unclaimed.some((each) => rangesOverlap(each, range))) {
    await setUnclaimed(
      db,
      unclaimed.flatMap((each) => without(each, range)),
    )
  }
  const taken = new Set((await gates(db)).map(({ gate }) => gate))
  let gate = 1
  while (taken.has(gate)) gate += 1
  if ((await value(db, 'select to_regclass($1)', [`meridian.open_${gate}`])) === undefined) {
    await db.query(`create unlogged sequence meridian.open_${gate} minvalue ${-(2n ** 63n)} start 0;
                    create unlogged sequence meridian.until_${gate} minvalue 0;
                    grant select on meridian.open_${gate}, meridian.until_${gate} to public`)
  }
  const opening = await value<string>(
    db,
    `insert into meridian.shard (start_key, end_key, low, high, id, gate, token, opening)
     values ($1, $2, $3, $4, $5, $6, $7, nextval('meridian.openings')) returning opening`,
    [...(await boundsOf(db, range)), id, gate, formatToken(token)],
  )
  return { gate, opening: opening ?? '' }
}

function without(range: KeyRange, cut: KeyRange): KeyRange[] {
  if (!rangesOverlap(range, cut)) return [range]
  return [
    ...(range.start < cut.start ? [{ start: range.start, end: cut.start }] : []),
    ...(cut.end !== EMPTY_KEY && compareEnds(cut.end, range.end) < 0 ? [{ start: cut.end, end: range.end }] : []),
  ]
}

async function freeze(db: Database, { gate, opening }: ShardRow, options: DrainOptions): Promise<number> {
  await db.query(
    `select setval('meridian.open_${gate}', -$1::bigint) where meridian.gauge('meridian.open_', ${gate}) = $1`,
    [opening],
  )
  const ended = await drain(db, GATE_LOCKS, gate, options)
  if (options.keepsReaders !== true) await endReadLeases(db, [{ opening }])
  return ended
}

/** See {@link READ_LEASE}. The shards must admit no new ones. */
async function endReadLeases(db: Database, shards: readonly Pick<ShardRow, 'opening'>[]): Promise<void> {
  const held = await rows<{ opening: number }>(
    db,
    `select opening, pg_notify($2, 'release ' || opening) from unnest($1::integer[]) as opening
     where not pg_try_advisory_xact_lock(${READ_LOCKS}, opening)`,
    [shards.map(({ opening }) => opening), READ_LEASE.channel],
  )
  for (const { opening } of held) {
    // After one whole wait, all have run out.
    if (!(await isReleased(db, READ_LOCKS, opening, waitMsOf(READ_LEASE.ms)))) return
  }
}

/** Asks the proxies to roll back the transactions that have the lock: their clients then get 40001. False if there is no proxy. */
async function askToAbort(db: Database, kind: number, key: number): Promise<boolean> {
  const asked = await rows(
    db,
    `select pg_notify($3, 'abort ' || pid) from pg_locks held where ${OUR_LOCKS} and objid = $2 and pid is not null
       and exists (select from pg_locks where locktype = 'advisory' and classid = ${READ_LOCKS} and database = held.database)`,
    [kind, key, READ_LEASE.channel],
  )
  return asked.length > 0
}

/** Waits for the present holders of the lock. */
async function isReleased(db: Database, kind: number, key: number, waitMs: number): Promise<boolean> {
  try {
    // Two statements in one message are one transaction.
    await db.query(`set local lock_timeout = ${waitMs}; select pg_advisory_xact_lock(${kind}, ${key})`)
    return true
  } catch (error) {
    if (isLockTimeout(error)) return false
    throw error
  }
}

/** Ends the time of transactions that still see claimed keys as unclaimed. They hold no gate. */
async function retireLayouts(db: Database, options: DrainOptions): Promise<number> {
  const floor = await transaction(db, async () => {
    // The lock keeps two of these calls in order, so the floor never sinks.
    await db.query('lock table meridian.shard in exclusive mode')
    return value<string>(db, `select setval('meridian.layout_floor', layout) from meridian.installation`)
  })
  const held = await rows<{ layout: number }>(
    db,
    `select distinct objid::int as layout from pg_locks where ${OUR_LOCKS} and objid::int < $2`,
    [LAYOUT_LOCKS, floor],
  )
  let ended = 0
  for (const { layout } of held) ended += await drain(db, LAYOUT_LOCKS, layout, options)
  return ended
}

const OUR_LOCKS = `locktype = 'advisory' and classid = $1 and objsubid = 2 and granted and mode = 'ShareLock'
  and database = (select oid from pg_database where datname = current_database())`

/** Waits until nobody has the lock who had it before. */
async function drain(db: Database, kind: number, key: number, { graceMs = GRACE_MS }: DrainOptions): Promise<number> {
  const ended = new Set<number>()
  for (let round = 0; ; round++) {
    const waitMs = round === 0 ? Math.max(1, Math.ceil(graceMs)) : ENDING_MS
    if (await isReleased(db, kind, key, waitMs)) return ended.size
    if (round === 0 && (await askToAbort(db, kind, key)) && (await isReleased(db, kind, key, ABORT_MS))) return 0
    // Only a superuser may end the session of a superuser.
    const holders = await rows<{ pid: number | null; ended: boolean | null }>(
      db,
      `select l.pid, case when not r.rolsuper or current_setting('is_superuser')::boolean then pg_terminate_backend(l.pid) end as ended
       from (select pid from pg_locks where ${OUR_LOCKS} and objid = $2) l
       left join pg_stat_activity a on a.pid = l.pid left join pg_roles r on r.oid = a.usesysid`,
      [kind, key],
    )
    for (const holder of holders) if (holder.ended === true && holder.pid !== null) ended.add(holder.pid)
    const stuck = holders.filter((holder) => holder.ended === null)
    if (round === ENDINGS_MAX || (round > 0 && stuck.length > 0)) {
      const who = holders.map(({ pid }) => (pid === null ? 'a prepared transaction' : `process ${pid}`))
      throw new MeridianError(
        'RANGE_BUSY',
        `the freeze waits for ${who.join(', ')}, which it cannot end. End it by hand`,
      )
    }
  }
}

/** A shard as the agent plans with it. `isOpen` ignores the lease. */
export interface Gate extends KeyRange {
  readonly shard: ShardId
  readonly token: string
  readonly isOpen: boolean
}

export async function readGates(db: Database): Promise<readonly Gate[]> {
  return (await gates(db)).map(({ id, range, token, state }) => ({
    ...range,
    shard: id,
    token: formatToken(token),
    isOpen: state === 'open',
  }))
}

export async function openShards(
  db: Database,
  shards: readonly Pick<FencedShard, 'id' | 'range' | 'token'>[],
  leaseLeft: (id: ShardId) => number,
): Promise<void> {
  for (const shard of shards) await openShard(db, shard, () => leaseLeft(shard.id))
}

export async function freezeShards(db: Database, ids: readonly ShardId[], options: DrainOptions = {}): Promise<number> {
  let ended = 0
  for (const id of ids) ended += await freezeShard(db, id, options)
  return ended
}

export async function closeShards(db: Database, ids: readonly ShardId[]): Promise<void> {
  for (const id of ids) await closeShard(db, id)
}

export async function removeShards(db: Database, ids: readonly ShardId[]): Promise<void> {
  for (const id of ids) await removeShard(db, id)
}

export async function renewLeases(db: Database, leaseLeft: (id: ShardId) => number | undefined): Promise<void> {
  for (const { id } of await gates(db))
    if (leaseLeft(id) !== undefined) await renewLease(db, [id], () => leaseLeft(id) ?? 0)
}
