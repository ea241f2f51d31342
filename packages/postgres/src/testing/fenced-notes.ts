import type { Client } from 'pg'
import { value } from '../db/connection.ts'

/** `ok`, or the code of the refusal. */
export const outcome = (session: Client, sql: string, values?: unknown[]): Promise<string> =>
  session.query(sql, values).then(
    () => 'ok',
    (error: Error & { code: string }) =>
      error.code === '40001' ? error.message.replace('meridian: ', '') : error.code,
  )
export const write = (session: Client, tenant: number | string): Promise<string> =>
  outcome(session, 'insert into notes (tenant) values ($1)', [tenant])

/** Whether a freeze looks for writers, or has done so last. @param observer has the role of the agent */
export const isDraining = (observer: Client): Promise<boolean | undefined> =>
  value(
    observer,
    `select true from pg_stat_activity where datname = current_database() and query like 'select classid as kind%'`,
  )
