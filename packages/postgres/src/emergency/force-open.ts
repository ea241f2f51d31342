import { silentLogger } from '@meridian/loop'
import { MeridianError } from '@meridian/topology'
import type { KeyRange, ShardId } from '@meridian/topology'
import { isLockTimeout, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteText } from '../db/quoting.ts'
import { REPAIR_SEQUENCES } from '../stored/agent-sql.ts'
import { clearEndedLeasesSql, openingsSql, readFence, silentVersionSql } from '../stored/fence/change.ts'
import { IS_RUNNING } from '../stored/fence/forced-sql.ts'
import { END_EARLIEST, END_FORCED, forcedOrders } from '../stored/fence/forced.ts'
import type { ForcedOrder } from '../stored/fence/forced.ts'
import { LEASES } from '../stored/fence/lease-groups.ts'
import type { FenceMirror, ShardRow } from '../stored/fence/mirror.ts'
import { readInstallation } from '../stored/installation.ts'
import { observe } from '../stored/observe.ts'
import type { DatabaseState } from '../stored/state.ts'
import { skipUnseenIds } from '../streams/ids/skip-unseen-ids.ts'
import { isSynchronous } from '../streams/plan/synchronous.ts'
import { presentStanding, recordBoot } from '../streams/proof/boots.ts'
import { assertForcible, hindranceOf } from './choose.ts'
import type { Hindrance } from './choose.ts'
import { countWaiting, exclusively, interruptAgent, stopWaiting } from './sessions.ts'

// `meridian postgres force-open` and `force-close`: the operator's way to keep a database writable while Meridian is
// down.
//
// The fence, a set of triggers, admits a write only if its shard (an interval of tenants) is open in `meridian.shard`
// and has a valid lease. Normally the database's agent renews the leases, so writes stop when the control plane fails.
// A force order sets the leases directly, for a limited time, and is recorded in `meridian.forced`. A lease is an
// expiry time in a sequence `meridian.lease_N`, which a group of shards shares.

const FOR_MS = { min: 1_000, max: 24 * 3_600_000 }
const ORDERS_KEPT = 10
/** `statement_timeout` does not end a wait for a standby, so no commit of ours may begin one. */
const SETTINGS = `set synchronous_commit = local; set lock_timeout = '1s'`

export interface ForceOrder {
  /** From 1 s to 24 h. */
  readonly forMs: number
  readonly reason: string
  /** The account that runs the command. */
  readonly account: string
  /** The other regions' databases, by their names in messages. Shards that they have taken over stay closed. */
  readonly others?: ReadonlyMap<string, Database>
  readonly dryRun?: boolean
}

export interface ForcedOpen {
  readonly keyspace: string
  /** When the order ends, by the database's clock. */
  readonly untilMs: number
  /** All shards of the fence. `hindrance` says why one stays closed. */
  readonly shards: readonly (KeyRange & { readonly shard: ShardId; readonly hindrance: Hindrance | undefined })[]
  /**
   * How many sessions were ended in turning synchronous replication to another region off. Undefined if it was not on.
   */
  readonly endedSessions: number | undefined
  /** `synchronous_standby_names`, if that is not Meridian's. */
  readonly foreignStandbys: string | undefined
  /** WAL that may still be written before PostgreSQL gives up the slot that lists lost transactions. Undefined: no limit. */
  readonly walRoomBytes: number | undefined
}

/**
 * Gives a lease to the shards that this database owned last, without asking the control plane. A second order replaces
 * the first. A commit that waits for a standby may hold locks, so this uses neither ALTER TABLE nor NOTIFY; proxies
 * poll twice a second.
 *
 * @throws MeridianError INVALID_ARGUMENT, CONFIG_INVALID or RANGE_BUSY if no shard may open. Nothing has changed then
 */
export function forceOpen(db: Database, order: ForceOrder): Promise<ForcedOpen> {
  const { forMs, dryRun = false } = order
  return inEmergency(db, async () => {
    if (!(forMs >= FOR_MS.min && forMs <= FOR_MS.max))
      throw new MeridianError(
        'INVALID_ARGUMENT',
        '--for: from 1s to 24h. For longer, run the command again before the end',
      )
    if (!dryRun) await db.query(REPAIR_SEQUENCES)
    const others = new Map<string, DatabaseState>()
    for (const [name, other] of order.others ?? [])
      others.set(name, await readInstallation(other).then(() => observe(other)))
    // Decide once before any session is ended, and again under the lock, because the state may change in between.
    const first = await chooseShards(db, others)
    const { local } = first
    const endedSessions = isSynchronous(local) ? await (dryRun ? countWaiting(db) : stopWaiting(db)) : undefined
    if (!dryRun) await skipLostIds(db, local)
    const { fence, hindrances } = dryRun
      ? first
      : await exclusively(db, async () => {
          // The agent may be freezing a closed shard for a move, which changes no row that we could see. It could then
          // announce the end of the shard's writes (the barrier) after we have opened it.
          if ((await readFence(db)).shards.some(({ state }) => state === 'closed')) await interruptAgent(db)
          const choice = await chooseShards(db, others)
          await open(db, choice, order)
          return choice
        })
    return {
      keyspace: local.keyspace,
      untilMs: fence.nowMs + Math.ceil(forMs),
      shards: fence.shards.map((row) => ({
        shard: row.id,
        start: row.start,
        end: row.end,
        hindrance: hindrances.get(row),
      })),
      endedSessions,
      foreignStandbys: isSynchronous(local) ? undefined : local.synchronousNames || undefined,
      walRoomBytes: await value<number>(
        db,
        `select min(safe_wal_size)::float8 from pg_replication_slots where database = current_database() and slot_name ~ '^meridian_'`,
      ),
    }
  })
}

/** Ends the running order. Writes go on only under a lease of the agent. @returns that order, if there was one */
export function forceClose(db: Database, dryRun = false): Promise<ForcedOrder | undefined> {
  return inEmergency(db, async () => {
    const running = (await forcedOrders(db)).find(({ endedMs }) => endedMs === null)
    if (running !== undefined && !dryRun) await exclusively(db, () => db.query(END_FORCED))
    return running
  })
}

async function inEmergency<T>(db: Database, work: () => Promise<T>): Promise<T> {
  await db.query(SETTINGS)
  try {
    if (await value<boolean>(db, 'select pg_is_in_recovery()'))
      throw new MeridianError(
        'UNAVAILABLE',
        'the database is a standby. Name the primary, or all members of its cluster',
      )
    await readInstallation(db)
    return await work()
  } catch (error) {
    if (!isLockTimeout(error)) throw error
    const advice = 'Look in pg_locks for the session that holds it, end that one, and run the command again'
    throw new MeridianError('RANGE_BUSY', `a lock on the schema meridian is taken. ${advice}`, { cause: error })
  }
}

/** After a promotion or a restore, does what the agent would do before it opens a range, so that no id is generated again. */
async function skipLostIds(db: Database, { standing }: DatabaseState): Promise<void> {
  // Only a promoted server is `resumed` before its start has been recorded.
  if (standing === 'unrecorded' && (await presentStanding(db)) === 'resumed') await recordBoot(db)
  await skipUnseenIds({ db, log: silentLogger })
}

interface Choice {
  readonly local: DatabaseState
  readonly fence: FenceMirror
  /** Why each shard stays closed. The value is undefined for the shards that may open. */
  readonly hindrances: ReadonlyMap<ShardRow, Hindrance | undefined>
}

/** Decides which shards may open, and throws if none may. */
async function chooseShards(db: Database, others: ReadonlyMap<string, DatabaseState>): Promise<Choice> {
  const [local, fence] = [await observe(db), await readFence(db)]
  assertForcible(local, await presentStanding(db), others)
  const hindrances = new Map(fence.shards.map((row) => [row, hindranceOf(row, local, [...others.values()])]))
  const found = new Set(hindrances.values())
  if (found.has(undefined)) return { local, fence, hindrances }
  if (found.has('taken'))
    throw new MeridianError(
      'INVALID_ARGUMENT',
      'another of these databases has taken the ranges over. Send the writes to a proxy of its region',
    )
  if (found.has('frozen'))
    throw new MeridianError(
      'RANGE_BUSY',
      'its ranges are frozen for a transfer, which may have committed. Start Meridian: it finishes or aborts the transfer',
    )
  // `unclaimed` keys have rows from before Meridian was installed, and belong to no shard yet.
  const advice = local.unclaimed.length > 0 ? 'It takes writes without a lease' : 'Name the database of the owner'
  throw new MeridianError('INVALID_ARGUMENT', `this database owns no range. ${advice}`)
}

async function open(
  db: Database,
  { fence, hindrances }: Choice,
  { forMs, reason, account }: ForceOrder,
): Promise<void> {
  const [version, untilMs] = [fence.version + 1, fence.nowMs + Math.ceil(forMs)]
  const forced = fence.shards.filter((row) => hindrances.get(row) === undefined)
  const closed = forced.filter(({ state }) => state === 'closed')
  const endOf = (lease: number): number => fence.leases[lease] ?? 0
  // The former lease group of a closed shard may have a longer lease by now, so use the group that expires first.
  const groups = Array.from({ length: LEASES }, (_, at) => at + 1)
  const earliestGroup = groups.reduce((a, b) => (endOf(b) < endOf(a) ? b : a))
  const excludesShards = forced.length < fence.shards.length
  // Shards share leases, so close each shard that must not profit from the forced lease. `narrowed` and `revoked` make new
  // and running writers notice that. In the SQL, `opening` identifies a shard's row, and `shut` is the version of the fence
  // at which it stopped being open.
  await db.query(`${silentVersionSql(version, excludesShards ? ['narrowed', 'revoked'] : [])}
    update meridian.shard set state = 'closed', version = ${version}, shut = coalesce(shut, ${version})
      where state = 'open' and id is not null and opening <> all(${openingsSql(forced)});
    update meridian.shard set state = 'open', version = ${version}, shut = null, lease = ${earliestGroup}
      where opening = any(${openingsSql(closed)});
    update meridian.forced set ended_ms = ${fence.nowMs} where ${IS_RUNNING};
    insert into meridian.forced (since_ms, until_ms, reason, who, openings)
      select greatest(${fence.nowMs}, max(since_ms) + 1), ${untilMs}, ${quoteText(reason)},
        format('%s as %s', ${quoteText(account)}::text, session_user), ${openingsSql(forced)} from meridian.forced;
    delete from meridian.forced where since_ms not in (select since_ms from meridian.forced order by 1 desc limit ${ORDERS_KEPT})`)
  // Set the leases after the commit, because `setval` takes effect at once. A longer lease from the agent stays.
  const leases = new Set(forced.map((row) => (row.state === 'closed' ? earliestGroup : row.lease)))
  const given = [...leases].filter((lease) => endOf(lease) <= Math.max(untilMs, fence.forced?.untilMs ?? 0))
  await db.query(`${clearEndedLeasesSql('empty')} ${END_EARLIEST}
    select setval('meridian.lease_' || n, ${untilMs}) from unnest('{${given.join()}}'::integer[]) n`)
}
