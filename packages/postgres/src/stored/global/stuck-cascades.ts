import { codeOf, counted, formatTenant, messageOf } from '@meridian/topology'
import pg from 'pg'
import { rows, transaction } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { GLOBAL_WRITES } from '../fence/global-sql.ts'
import { isLockFailure } from '../table-locks.ts'
import { ROWS_KEPT } from './cascade-sql.ts'

// Explains to operators why the cascade of a deleted global row does not finish. Global rows have no tenant, and only the
// home region writes them. After a delete, the sweeper in each database's agent runs the ON DELETE actions for its own
// tenants. It turns its errors into advice here, and stores that for the commands `status` and `verify`.

/** A row of `meridian.stuck_cascade`. Both texts have the cause and the remedy. */
export interface Stuck {
  /** Null for tables without tenants, and if the search for referring rows fails. */
  readonly tenant: string | null
  /** The text without any values of rows, which may leave the region. */
  readonly shown: string
  /** The text with PostgreSQL's whole error message. */
  readonly whole: string
}

export interface Failure extends Stuck {
  /** Whether the failure may be transient. Such a failure is reported only if it lasts. */
  readonly mayBeTransient: boolean
}

/** Stands for an error when `meridian.sweep` declines to run, because replication from the home is not recent enough. */
export const HOME_STREAM_STALE = Symbol('no mark of the home')

const SHOWN_MAX = 5
/** Classes of SQLSTATE whose messages have names, and no values. */
export const WITHOUT_VALUES = /^(23|42|54)/

/** Whether an error is transient: writes are paused, the write lease has ended, or a lock was not granted. */
export const passes = (error: unknown): boolean => codeOf(error) === '40001' || isLockFailure(error)

const about = (tenant: string | null, text: string): string =>
  tenant === null ? text : `tenant ${formatTenant(tenant)}: ${text}`

export function withoutAction(tenant: string | null, table: string, parent: string, key: string): Failure {
  const text = `rows of ${table} refer to a deleted row of ${parent}, and the foreign key ${key} has no ON DELETE action. Change or delete them`
  return { tenant, shown: about(tenant, text), whole: about(tenant, text), mayBeTransient: false }
}

export function failureOf(tenant: string | null, error: unknown): Failure {
  const fails = (cause: string, remedy: string, mayBeTransient: boolean, shown = cause): Failure => {
    const text = (why: string): string => about(tenant, `the cascade of a deleted global row fails: ${why}. ${remedy}`)
    return { tenant, shown: text(shown), whole: text(cause), mayBeTransient }
  }
  if (error === HOME_STREAM_STALE)
    return fails('it waits for the stream from the home', 'See `meridian replication list`', true)
  if (!(error instanceof pg.DatabaseError)) return fails(messageOf(error), 'See the log of the agent', true)
  const { code = '', message, detail = '', table } = error
  const isOfFence = message.startsWith('meridian: ')
  if (isOfFence && table && (message.endsWith('NOT_HOME') || code === GLOBAL_WRITES.mixed)) {
    const remedy = 'Move the tenant to the home, or change that trigger or foreign key'
    return fails(`a trigger or foreign key writes global rows of ${table}, which only the home may`, remedy, false)
  }
  if (isOfFence && message.endsWith('NOT_LEADER')) {
    const remedy = 'Move both tenants to one region, or change the trigger or foreign key that writes it'
    return fails(`it writes another tenant. ${detail.replace(/\.$/, '')}`, remedy, true)
  }
  if (isOfFence && code === '40001')
    return fails(detail.replace(/\.$/, ''), 'It goes on when the range takes writes again', true)
  if (isLockFailure(error))
    return fails('another transaction holds a lock', 'End that transaction (see pg_stat_activity)', true)
  if (code === ROWS_KEPT) return fails(message, 'Let it pass the delete, or change these rows', false)
  if (code === '42501') return fails(message, "Grant the agent's role that right", false)
  const shown = WITHOUT_VALUES.test(code) ? message : `SQLSTATE ${code} (\`meridian postgres verify\` has the message)`
  return fails(message, 'Change the rows or the trigger that stand in its way', code === '40001', shown)
}

export function storeStuck(db: Database, stuck: readonly Stuck[]): Promise<unknown> {
  return transaction(db, async () => {
    await db.query('delete from meridian.stuck_cascade')
    return db.query(
      'insert into meridian.stuck_cascade select n, t, s, w from unnest($1::text[], $2::text[], $3::text[]) with ordinality u (t, s, w, n)',
      [stuck.map(({ tenant }) => tenant), stuck.map(({ shown }) => shown), stuck.map(({ whole }) => whole)],
    )
  })
}

export const readStuck = (db: Database): Promise<Stuck[]> =>
  rows(db, 'select tenant, shown, whole from meridian.stuck_cascade order by place')

/** A few lines for `status`. */
export async function stuckLines(db: Database): Promise<string[]> {
  const lines = [...new Set((await readStuck(db)).map(({ shown }) => shown))]
  const more = lines.splice(SHOWN_MAX).length
  return more === 0
    ? lines
    : [...lines, `${counted(more, 'other cascade')} cannot end: see \`meridian postgres verify\``]
}
