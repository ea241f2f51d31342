import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { ADAPT_TO_RESTORED_CATALOG } from '../../stored/catalog-references.ts'
import { durably } from '../../stored/durably.ts'
import { RETENTION_SLOT_SQL } from '../../stored/names.ts'
import { BOOT_ID_SQL, IS_UNJUDGED } from '../../stored/sql/proof-sql.ts'
import type { Standing } from '../../stored/state.ts'
import { lacksSighted, lostWritesSince } from './sighting.ts'
import type { Sighting } from './sighting.ts'

// Notices that a database may have been restored from a backup, before it accepts writes again. Otherwise an owner restored to
// 11:00 would write on, although its standby in another region has commits up to 12:00.
//
// A boot is one run of the PostgreSQL server, and has a row in `meridian.boot`. The agent, the process that manages the database,
// calls `recordBoot` whenever it connects. A boot's standing is the state of the check for a restore:
//
// 1. It begins as `started` after what looks like a plain restart, or as `restored` if the replication slots are gone, or
//    the agent has seen a later state. `lost_writes` records what is proven about that start.
// 2. The agent then asks the other databases, and sets `behind` if writes are lost, or else `resumed`.
// 3. Only `resumed` permits writes. To rejoin is the operator's decision to put a restored database back into service.
//
// The promotion of a physical standby is no restore, and keeps the standing. A mark is a heartbeat row in `meridian.mark`, and
// the one with `term = ''` is this database's own.

/** Evidence of what has happened since the last recorded boot. The query returns no row if that boot still runs. */
interface Signs {
  /** The id and the standing of the last recorded boot. */
  readonly id: string
  readonly standing: Standing
  readonly lostWrites: boolean | null
  /** The time of the last heartbeat or write check of an agent that this database has. It counts as the end of that boot. */
  readonly lastMs: string
  /** The replication slots are gone. Backups, dumps and promotions do not carry them over. */
  readonly lostSlots: boolean
  /** The system identifier has changed, as after `pg_upgrade` or the restore of a dump. */
  readonly isOtherSystem: boolean
  /** The tables have other OIDs than in the last recorded boot, so they were restored from a dump. */
  readonly hasNewOids: boolean
  /** The server was a running physical standby when the last mark (heartbeat row) was written. */
  readonly isPromoted: boolean
  /** The server is on a new timeline, and its configuration names a recovery target. */
  readonly hasRecovered: boolean
  /** How far the timeline has advanced. Each promotion, and each recovery from an archive, adds at least 1. */
  readonly newTimelines: number
}

const SYSTEM = '(select system_identifier::text from pg_control_system())'
/**
 * Reads {@link Signs} from the last recorded boot, the one without an end, if its id is not that of the running server. The
 * retention slot stands for all slots: it is Meridian's slot without a subscriber, which every agent creates.
 *
 * - A boot's id is the server's start time, a space, and the OID of `meridian.boot`. The id `''` is the placeholder from the
 *   installation, before any boot was recorded.
 * - `lostSlots` counts only if the database has had ranges of tenants (`meridian.copy`). A new database has no slots yet.
 * - `isPromoted`: the timeline is new, and the last heartbeat is later than the start of this server, so it was a standby.
 */
const SIGNS = `
  select id, standing, last_ms as "lastMs", to_jsonb(boot) -> 'lost_writes' as "lostWrites",
    coalesce(('x' || meridian.timeline())::bit(32)::int - ('x' || timeline)::bit(32)::int, 0) as "newTimelines",
    exists (select from meridian.copy where document is not null) and not exists (select from pg_replication_slots where slot_name = ${RETENTION_SLOT_SQL}) as "lostSlots",
    (system <> ${SYSTEM}) is true as "isOtherSystem",
    id <> '' and split_part(id, ' ', 2) <> split_part(${BOOT_ID_SQL}, ' ', 2) as "hasNewOids",
    (timeline <> meridian.timeline() and last_ms > extract(epoch from pg_postmaster_start_time()) * 1000) is true as "isPromoted",
    (timeline <> meridian.timeline()) is true
      and exists (select from pg_settings where name ~ '^recovery_target(_lsn|_name|_time|_xid)?$' and setting <> '') as "hasRecovered"
  from meridian.boot, greatest(
    (select (extract(epoch from probed_at) * 1000)::bigint from meridian.agent),
    (select wall_ms from meridian.mark where term = ''), 0) last_ms
  where ended_ms is null and id <> ${BOOT_ID_SQL}`

/** A physical standby has its primary's system identifier, so with another one, the new timeline does not come from a promotion. */
const isPromotion = ({ isPromoted, isOtherSystem }: Signs): boolean => isPromoted && !isOtherSystem

function standingOf(signs: Signs): Standing {
  const { standing, lostSlots } = signs
  // `standing` is that of the previous boot. Another restart does not clear the suspicion of a restore.
  if (standing === 'behind' || standing === 'restored') return standing
  // A promotion inside the region is no restore. Whoever operates that failover chooses how much it may lose.
  if (isPromotion(signs)) return standing
  return lostSlots ? 'restored' : 'started'
}

/** What {@link recordBoot} has found, or would find now. */
export async function presentStanding(db: Database): Promise<Standing> {
  const [signs] = await rows<Signs>(db, SIGNS)
  if (signs !== undefined) return standingOf(signs)
  return (await value<Standing>(db, 'select standing from meridian.boot where ended_ms is null')) ?? 'unrecorded'
}

/** The evidence that the database was restored, as long as no agent and no {@link rejoin} has recorded this start. */
export async function unrecordedRestore(db: Database): Promise<'recovery target' | 'lost slots' | undefined> {
  const [signs] = await rows<Signs>(db, SIGNS)
  if (signs === undefined || isPromotion(signs)) return undefined
  if (signs.hasRecovered) return 'recovery target'
  return signs.lostSlots ? 'lost slots' : undefined
}

/**
 * Whether the operator has called this boot a restore, or nothing shows that a new boot is none.
 *
 * @param hasSeen the calling agent has served an earlier boot, with which it can compare this one
 */
export async function mayBeRestored(db: Database, hasSeen: boolean): Promise<boolean> {
  const [signs] = await rows<Signs>(db, SIGNS)
  if (signs !== undefined) return !hasSeen && signs.id !== '' && !isPromotion(signs)
  return (await value(db, 'select rejoins from meridian.boot where ended_ms is null')) === true
}

/**
 * Makes the agent advance the sequences past the ids of lost commits, which the database would otherwise generate again.
 * `ids_checked` lists the databases whose ids it has passed, so this empties the list. The loss begins at the end of the last
 * boot that took writes.
 */
const CHECK_IDS = `update meridian.restore set ids_checked = '{}', id_floors = null, ids_unseen_ms = least(ids_unseen_ms, meridian.now_ms(),
  (select nullif(max(ended_ms), 0) from meridian.boot where standing = 'resumed'))`

const WAS_SHUT_DOWN = 'select exists (select from meridian.uncrashed where xmin = xact)'
const AWAIT_CRASH = 'delete from meridian.uncrashed; insert into meridian.uncrashed values (pg_current_xact_id()::xid)'

/**
 * Records where the last boot ended, unless this start of the server has its row. Other databases compare that end with what they
 * have replicated from this one, to find the commits that it has lost. Call it before any mark is written, because a mark names
 * its boot, and the time of the last mark counts as the previous boot's end.
 *
 * @param sighting what the calling agent has last seen of this database
 */
export function recordBoot(db: Database, sighting?: Sighting): Promise<void> {
  return durably(db, async () => {
    await db.query('lock table meridian.boot in exclusive mode')
    const [signs] = await rows<Signs>(db, SIGNS)
    const lacks = await lacksSighted(db, sighting)
    if (signs !== undefined) await beginBoot(db, signs, lacks === false)
    if (lacks === true) await noteLostWrites(db)
    await db.query(AWAIT_CRASH)
  })
}

/**
 * A start has lost nothing if the server has the files of a clean shutdown, or has recovered in place up to all that the agent has
 * seen. The files may be those of an earlier shutdown, but then the region has seen a later registration, and refuses them.
 */
async function beginBoot(db: Database, signs: Signs, hasAllSighted: boolean): Promise<void> {
  const { id, lastMs, lostSlots, isOtherSystem, hasNewOids, newTimelines } = signs
  const isPromoted = isPromotion(signs)
  const isInPlace = !lostSlots && !isOtherSystem && !hasNewOids && newTimelines === 0
  const isWhole = (isInPlace && (id === '' || hasAllSighted)) || (await value(db, WAS_SHUT_DOWN)) === true
  // After two promotions, a clean shutdown would be that of the server in between, which may have lost commits itself.
  // The former primary may have taken writes after that shutdown, but only in a run that an agent has seen.
  const mayBeSwitchover = newTimelines === 1 && (!isPromoted || hasAllSighted)
  const doubt = isWhole || isInPlace ? null : mayBeSwitchover ? 'open' : 'final'
  // After a recovery or a promotion of the same system, the last replayed LSN is where the previous boot's commits end.
  await db.query(
    `update meridian.boot set ended_ms = $1, ended_lsn = case when $2 then pg_last_wal_replay_lsn() - '0/0' end,
       ended_by_promotion = nullif($3, false), doubt = $4 where ended_ms is null`,
    [lastMs, (lostSlots || isPromoted) && !isOtherSystem, isPromoted, doubt],
  )
  await db.query(
    `insert into meridian.boot (id, standing, lost_writes, system, timeline) values (${BOOT_ID_SQL}, $1, $2, ${SYSTEM}, meridian.timeline())`,
    [standingOf(signs), lostWritesSince(signs, isWhole ? false : null)],
  )
  if (doubt !== null) await db.query(CHECK_IDS)
  // Some of Meridian's tables store OIDs and column numbers, which a dump does not preserve.
  if (hasNewOids || isOtherSystem) await db.query(ADAPT_TO_RESTORED_CATALOG)
  // After a dump or `pg_upgrade`, subscriptions may not know how far they were. Flag each as having skipped transactions (a
  // hole), in `meridian.proof`. The `term` of a received mark is the id of its subscription.
  if (isOtherSystem) {
    await db.query(`delete from meridian.proof;
      insert into meridian.proof (id, has_hole) select term, true from meridian.mark where term <> ''`)
  }
}

/** Records that the database has had a later state. Unless it was promoted, its ranges then need the operator's decision. */
async function noteLostWrites(db: Database): Promise<void> {
  await db.query(`update meridian.boot set doubt = 'final' where ${IS_UNJUDGED}`)
  const { rowCount } = await db.query(`update meridian.boot
    set lost_writes = true, standing = case standing when 'started' then 'restored' else standing end
    where ended_ms is null and standing <> 'resumed'`)
  if (rowCount) await db.query(CHECK_IDS)
}

/**
 * Deletes the quarantine's entry about a start that might have been a promotion, once it is known to be a restore. The operator
 * then accepts the loss, or a transfer reports it, as if the agent had known at once.
 */
const WITHDRAW_DOUBT = `delete from meridian.lost where generation = 0 and id = 'unlisted' and committed_ms in (
  select ended_ms from meridian.boot where ended_by_promotion is null
    and ended_ms >= (select max(ended_ms) from meridian.boot where standing = 'resumed'))`

/** Sets the standing of the present boot, unless it is `resumed`, which is final. */
export async function setStanding(db: Database, standing: Standing): Promise<void> {
  const sql = `update meridian.boot set standing = $1 where ended_ms is null and standing <> 'resumed'`
  await durably(db, async () => {
    if (standing === 'behind') {
      await noteLostWrites(db)
      await db.query(WITHDRAW_DOUBT)
    }
    await db.query(sql, [standing])
  })
}

/**
 * Lets the agent of a restored database register with its region's servers, which refuse it because they have seen a later state.
 *
 * @param acceptsLoss its ranges open with the rows that it has, even if a standby has later ones or does not answer
 */
export async function rejoin(db: Database, acceptsLoss: boolean): Promise<void> {
  await recordBoot(db)
  await durably(db, async () => {
    await db.query('update meridian.boot set rejoins = true where ended_ms is null')
    await noteLostWrites(db)
  })
  if (acceptsLoss) await setStanding(db, 'resumed')
}

/**
 * Consumes the permission that {@link rejoin} gave in this boot. It is valid for one registration with the region, so that two
 * clones of a database cannot keep displacing each other.
 */
export async function takeRejoin(db: Database): Promise<boolean> {
  const sql = 'update meridian.boot set rejoins = false where ended_ms is null and rejoins returning true'
  return (await value(db, sql)) === true
}
