import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteName } from '../../db/quoting.ts'

// Reads what a primary shows of its physical standbys. ALTER SYSTEM does not replicate, and a hot standby pauses its recovery
// when the primary starts with a higher `max_connections`, for example. It goes on receiving WAL, so the primary still shows it
// as `streaming`, and only its `replay_lsn` tells. Cascading standbys, and those that read the WAL archive, do not show at all.

/** Without this role, `pg_stat_replication` hides the positions of standbys. */
export const STATISTICS_ROLE = 'pg_read_all_stats'

/** A physical WAL sender has no database. The programs named here receive WAL, and replay none. */
const SENDERS = `select r.*, slot_name::text, coalesce(slot_name::text, nullif(a.application_name, ''), r.pid::text) as name
  from pg_stat_get_wal_senders() r join pg_stat_get_activity(null) a using (pid) left join pg_replication_slots on active_pid = r.pid
  where a.datid is null and a.application_name !~ '^(pg_basebackup|pg_receivewal|barman_)'`

/** The names of the connected physical standbys, and of the physical slots whose standby may come back. */
export async function physicalStandbys(db: Database): Promise<string[]> {
  const sql = `select array(select name from (${SENDERS}) senders
    union select slot_name::text from pg_replication_slots where slot_type = 'physical' and not active order by 1)`
  return (await value<string[]>(db, sql)) ?? []
}

/** A connected standby that has not replayed all the WAL that it has received, or of which that is unknown. */
export interface Replay {
  readonly name: string
  /** Its `replay_lsn`. Null if the connected role may not see it. */
  readonly position: string | null
  /** The connected role. */
  readonly role: string
}

export const unfinishedReplays = (db: Database): Promise<Replay[]> =>
  rows<Replay>(
    db,
    `select name, replay_lsn::text as position, current_user as role from (${SENDERS}) senders
     where state is null or replay_lsn < flush_lsn order by name, replay_lsn`,
  )

/** Equal for two readings of a standby that has replayed nothing between them. */
export const replayKey = ({ name, position }: Replay): string => `${name} ${position}`

/** The messages that follow the name of a standby. */
export const STALLED_REPLAY =
  'receives WAL, but does not replay it, so it may be unable to take over. If its log says "insufficient parameter settings", ' +
  "give it the primary's values and restart it. A long query or recovery_min_apply_delay can also hold it up"
export const HIDDEN_REPLAY = `may have stopped replaying, which only a member of ${STATISTICS_ROLE} can see`

export const grantStatisticsSql = (role: string): string => `grant ${STATISTICS_ROLE} to ${quoteName(role)}`
