import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import { BASE_LOCKS } from '../../stored/fence/fence-sql.ts'
import { END_PAUSE, pauseSql } from '../../stored/pause.ts'
import { COPIES_CHANNEL } from '../../stored/sql/receiver-sql.ts'
import type { Journal } from './journal.ts'

// Each database has one record, for the last transaction of the migration login. No next one begins until all have ended it.
//
//   open       the transaction runs. Writes are paused
//   prepared   the record has its journal. Writes stay paused, whoever dies
//   committed  written by the transaction itself. It begins to commit only when all databases are prepared
//   undone     it will never commit anywhere

export type MigrationState = 'open' | 'prepared' | 'committed' | 'undone'

/** Advisory locks of the login. */
export const LOGIN_LOCKS = {
  /** For its whole life, so that there is no second one. */
  run: `${BASE_LOCKS + 30}, 0`,
  /** From its first change on. Rollouts wait for it. */
  changes: `${BASE_LOCKS + 31}, 0`,
  /** Shared by each of its sessions that may still change the record. */
  record: `${BASE_LOCKS + 32}, 0`,
} as const

/** The processes that have one of {@link LOGIN_LOCKS}. */
export const holdersSql = (lock: string): string => `select pid from pg_locks
  where locktype = 'advisory' and granted and objsubid = 2 and (classid::int8, objid::int8) = (${lock})
    and database = (select oid from pg_database where datname = current_database())`

export interface MigrationRecord {
  readonly id: string
  readonly state: MigrationState
  /** By how much the pause is too long, ms. Negative before its end. Null if there is none. */
  readonly overdueMs: number | null
  /** The login can change nothing here any more. */
  readonly isLeft: boolean
}

export const isUndecided = (record: MigrationRecord | undefined): boolean =>
  record?.state === 'open' || record?.state === 'prepared'

/** The lock is read first. So if the login has left, the state is the last that it wrote. */
export async function readRecord(db: Database): Promise<MigrationRecord | undefined> {
  const before = await value<string>(
    db,
    `select id from meridian.migration where not exists (${holdersSql(LOGIN_LOCKS.record)})`,
  )
  const [record] = await rows<Omit<MigrationRecord, 'isLeft'>>(
    db,
    'select id, state, (meridian.now_ms() - until_ms)::float8 as "overdueMs" from meridian.migration',
  )
  return record && { ...record, isLeft: before === record.id }
}

const WAKE_AGENT = `select meridian.durable(); notify ${COPIES_CHANNEL}`

/** The session holds the record until {@link leaveRecord}. @param pauseMs undefined: writes go on */
export async function openRecord(db: Database, id: string, pauseMs: number | undefined): Promise<void> {
  const until = pauseMs === undefined ? 'null' : `meridian.now_ms() + ${Math.ceil(pauseMs)}`
  await db.query(`select pg_advisory_lock_shared(${LOGIN_LOCKS.record});
    select from meridian.mark where term = '' for update;
    delete from meridian.migration where state in ('committed', 'undone');
    insert into meridian.migration (id, state, until_ms) values (${quoteText(id)}, 'open', ${until});
    ${pauseMs === undefined ? '' : pauseSql(pauseMs)}; ${WAKE_AGENT}`)
}

/** @returns false if the record is not open any more */
export async function prepareRecord(db: Database, id: string, journal: Journal): Promise<boolean> {
  const sql = `update meridian.migration set state = 'prepared', journal = $2 where id = $1 and state = 'open' returning meridian.durable()`
  return (await rows(db, sql, [id, JSON.stringify(journal)])).length > 0
}

const endSql = (id: string, state: MigrationState): string =>
  `update meridian.migration set state = '${state}', journal = null where id = ${quoteText(id)} and state in ('open', 'prepared')`

/** The last statements of the transaction. They fail unless the record is prepared. */
export const commitRecordSql = (id: string): string => `
  select 1 / count(*) from (select from meridian.migration where id = ${quoteText(id)} and state = 'prepared' for update) prepared;
  ${endSql(id, 'committed')}; ${END_PAUSE}; ${WAKE_AGENT}`

export const NOTE_CHANGE = `delete from meridian.unrecorded; insert into meridian.unrecorded select completed from meridian.schema`

export async function undoRecord(db: Database, id: string): Promise<void> {
  await db.query(`${endSql(id, 'undone')}; ${END_PAUSE}; ${WAKE_AGENT}`)
}

/** If the record is not decided here, the agent now finds out its outcome. */
export async function leaveRecord(db: Database): Promise<void> {
  await db.query(`select pg_advisory_unlock_shared(${LOGIN_LOCKS.record}); notify ${COPIES_CHANNEL}`)
}

/**
 * What becomes of a record that the login has left. Undefined: not known yet.
 *
 * @param others of each other database: null if it does not answer, undefined if it has no record
 */
export function outcomeOf(
  own: Pick<MigrationRecord, 'id' | 'state'>,
  others: readonly (MigrationRecord | undefined | null)[],
): 'committed' | 'undone' | undefined {
  const same = others.flatMap((each) => (each?.id === own.id ? [each] : []))
  if (same.some(({ state }) => state === 'committed')) return 'committed'
  const isUnprepared = ({ state, isLeft }: MigrationRecord): boolean =>
    state === 'undone' || (state === 'open' && isLeft)
  if (own.state === 'open' || same.some(isUnprepared)) return 'undone'
  return !others.includes(null) && same.every(({ isLeft }) => isLeft) ? 'undone' : undefined
}
