import type { DatabaseAddress } from '../../db/address.ts'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { connectUntil } from '../../db/connections.ts'
import { quoteText } from '../../db/quoting.ts'
import { commitRecordSql, NOTE_CHANGE } from './record.ts'
import type { Decision } from './settle.ts'
import { Wire } from './wire.ts'

/** All that a database needs to run a transaction of the migration login again. */
export interface TransactionJournal {
  /** Of the login. `RESET` goes back to them. */
  readonly defaults: Readonly<Record<string, string>>
  /** What the tool had set before the transaction, in order. */
  readonly settings: readonly (readonly [string, string])[]
  /** Messages as base64, each with the SQLSTATE that it caused, or null. */
  readonly steps: readonly (readonly [string, string | null])[]
  /** Else it has only read. */
  readonly hasWritten: boolean
  readonly decisions: readonly Decision[]
  /** The place of this database among all. */
  readonly offset: number
  /** See `Before.sequenceFloors`. Journals of 0.6.0 lack this field. */
  readonly sequenceFloors?: Readonly<Record<string, string>>
  /** Statements that give differing rows the values of the lead. */
  readonly patches: readonly string[]
  /** For each table that it wrote: its name, the statement for its digest, and the result in this database. */
  readonly digests: readonly (readonly [string, string, string])[]
}

/** `CREATE INDEX CONCURRENTLY` is committed only when every database has the index. So it is never run again. */
export interface IndexJournal {
  readonly table: number
  /** Those that the table had before. */
  readonly indexes: readonly number[]
}

export type Journal = TransactionJournal | IndexJournal

/** A session for a tool's statements. The server ends it soon after its client has gone. */
export async function connectWork(
  address: DatabaseAddress,
  applicationName: string,
  defaults: TransactionJournal['defaults'],
  signal: AbortSignal,
): Promise<Wire> {
  const client = await connectUntil(address, { applicationName, settings: defaults, pipeline: true }, signal)
  // Some systems lack this setting.
  await client.query(`set client_connection_check_interval = '200ms'`).catch(() => {})
  return new Wire(client)
}

export const settingsSql = (settings: TransactionJournal['settings']): string =>
  settings
    .map(([name, text]) => `select from pg_catalog.set_config(${quoteText(name)}, ${quoteText(text)}, false)`)
    .join(';')

/** Its mark stops the stream of each standby here, until that has committed too. */
export const finishSql = (id: string, hasWritten: boolean): string => `${hasWritten ? NOTE_CHANGE : ''};
  update meridian.schema set freezes = freezes + 1;
  select meridian.send_mark(null) from meridian.next_mark(
    (select jsonb_build_object('frozen_at', barrier) from meridian.mark where term = ''));
  ${commitRecordSql(id)}`

/** Takes back a build of an index, also one that has failed. */
export async function dropNewIndexes(db: Database, { table, indexes }: IndexJournal): Promise<void> {
  const sql = 'select indexrelid::regclass::text as name from pg_index where indrelid = $1 and indexrelid <> all($2)'
  for (const { name } of await rows<{ name: string }>(db, sql, [table, indexes]))
    await db.query(`drop index concurrently ${name}`)
}
