import { isDeepStrictEqual } from 'node:util'
import { formatAddress } from '../db/address.ts'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Member } from '../schema/run/login/databases.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import { observe } from '../stored/observe.ts'
import { MIGRATION_PAUSES } from '../stored/sql/migration-sql.ts'
import type { DatabaseState } from '../stored/state.ts'
import { waitSql } from '../stored/wait-sql.ts'

// Reads one database's target for point-in-time recovery. `createPoint` (`create.ts`) calls `readTarget` for each database while
// all writes are paused, so that the restored databases agree. Together the targets are a restore point.
//
// This file also proves that the pause has outlasted the target. If the home (the database that writes global rows, such as
// users) resumed early, a new user could reach another database before that database's target.
//
// A mark is a heartbeat row in logical replication (a stream), and a barrier is the mark after a database's last write. A
// database withdraws its barrier, in all its streams, before it writes again. So unchanged barriers prove that no row was written
// here, and that none has arrived.

/** Where the recovery of one database must stop. `lsn` and `time` give the same rows. */
export interface RecoveryTarget {
  /** The database's name in the cluster: the id of its node. */
  readonly database: string
  readonly address: string
  readonly systemIdentifier: string
  readonly timeline: number
  readonly lsn: string
  /** A whole second by the server's clock, in the form of {@link recoveryTime}. */
  readonly time: string
  /** The last WAL segment that recovery needs. */
  readonly walFile: string
  /** Whether `archive_mode` was on. */
  readonly wasArchiving: boolean
}

/**
 * Formats a whole second in ISO 8601, as `2027-01-03T09:30:13+00:00`. A server does not start with the suffix `Z` in
 * `recovery_target_time`, because it reads that setting before it knows the abbreviations of time zones.
 */
export const recoveryTime = (ms: number): string => `${new Date(ms).toISOString().slice(0, 19)}+00:00`

/** SQL: whether a schema change (a rollout) has begun a version of the schema here, and has not completed it. */
export const HAS_ROLLOUT = 'exists (select from meridian.schema_version, meridian.schema where version > completed)'

/**
 * SQL for the reason why no target can be taken now, or NULL. The pause holds while its record in `meridian.migration` is in
 * force, and no range of tenants (`meridian.shard`) is open for writes. A mixed transaction commits in two databases, by
 * two-phase commit, so one that is still prepared could be restored by half.
 */
const OBSTACLE = `select case
  when not ${MIGRATION_PAUSES} or exists (select from meridian.shard where state = 'open') then 'its pause has ended early'
  when exists (select from pg_prepared_xacts where database = current_database() and starts_with(gid, '${GID_PREFIX}'))
    then 'a mixed transaction is still prepared'
  when ${HAS_ROLLOUT} then 'a schema change has begun' end`

/** The barrier in the database's own last mark, and in that of each incoming stream. Null where the sender is not paused. */
const barriersOf = ({ marks }: DatabaseState): Map<string, string | null> =>
  new Map(marks.map(({ id, barrier }) => [id, barrier]))

/**
 * What must not change during the pause: the ranges that the database owns (`leading`), and its schema. A range's `generation`
 * rises with each new owner. `level` is the progress of the schema versions, `freezes` counts the changes that were made while
 * writes were paused, and `tables` is a digest of the table names.
 */
const layoutOf = ({ copies, schema, tables }: DatabaseState): unknown => ({
  owned: new Set(
    copies.flatMap((copy) => (copy.state === 'leading' ? `${copy.shard} ${copy.position.generation}` : [])),
  ),
  schema: [schema.level, schema.freezes, tables],
})

/**
 * Takes one round trip, and lasts until the server's next whole second has begun.
 *
 * @param member its state must have been read after all barriers had arrived
 * @param before the database's state before the pause
 * @throws if the target is not proven to lie inside the pause
 */
export async function readTarget(db: Database, member: Member, before: DatabaseState): Promise<RecoveryTarget> {
  const paused = member.state
  const timeMs = (Math.floor(paused.nowMs / 1_000) + 1) * 1_000
  const hasPassed = `meridian.now_ms() > ${timeMs + 1}`
  // The queries run in this order on one connection: check the pause, wait for the next full second, read the LSN and its WAL
  // file, and check the pause and the state again.
  const [earlyObstacle, , lsn, [archive], lateObstacle, after] = await Promise.all([
    value<string>(db, OBSTACLE),
    db.query(waitSql(hasPassed, 2_000)),
    // Recovery fails unless it finds a record after its target. With a transaction ID, this query writes a commit record.
    value<string>(db, `select pg_current_wal_insert_lsn()::text, pg_current_xact_id() where ${hasPassed}`),
    rows<Pick<RecoveryTarget, 'walFile' | 'wasArchiving'>>(
      db,
      `select pg_walfile_name(pg_current_wal_insert_lsn()) as "walFile", current_setting('archive_mode') <> 'off' as "wasArchiving"`,
    ),
    value<string>(db, OBSTACLE),
    observe(db),
  ])
  const obstacle = earlyObstacle ?? lateObstacle
  if (obstacle !== undefined) throw new Error(obstacle)
  if (lsn === undefined || archive === undefined) throw new Error('its clock has gone back')
  if (!isDeepStrictEqual(layoutOf(before), layoutOf(after))) throw new Error('its ranges or its schema have changed')
  if (after.marks.some(({ barrier }) => barrier === null) || !isDeepStrictEqual(barriersOf(paused), barriersOf(after)))
    throw new Error('the pause of a database that it follows has ended early')
  return {
    database: member.node,
    address: formatAddress(member.address),
    systemIdentifier: after.system,
    timeline: Number.parseInt(after.timeline, 16),
    lsn,
    time: recoveryTime(timeMs),
    ...archive,
  }
}
