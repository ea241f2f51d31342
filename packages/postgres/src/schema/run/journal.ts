import type { DatabaseAddress } from '../../db/address.ts'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { connectUntil } from '../../db/connections.ts'
import { quoteText } from '../../db/quoting.ts'
import { commitRecordSql, NOTE_CHANGE } from './record.ts'
import type { Decision } from './settle.ts'
import { Wire } from './wire.ts'

// The migration login of `meridian schema run` runs a migration tool's transaction in every region's database. If one
// database crashed while the others committed, their schemas would differ. So the login first stores a journal in each
// database, from which that database's agent can replay the transaction. This file has the journal's format, and the helpers
// that login and agent share.

/** All that a database needs to run a transaction of the migration login again. */
export interface TransactionJournal {
  /** The settings with which the login's sessions connect. `RESET` returns to them. */
  readonly defaults: Readonly<Record<string, string>>
  /** What the tool had set before the transaction, in order. */
  readonly settings: readonly (readonly [string, string])[]
  /** The protocol messages that were sent, as base64, each with the SQLSTATE that it caused, or null. */
  readonly steps: readonly (readonly [string, string | null])[]
  /** False if the transaction has only read. */
  readonly hasWritten: boolean
  /** How each new table is distributed over the regions: as a tenant, global, shared or local table. */
  readonly decisions: readonly Decision[]
  /** This database's index among all. Each database generates only the ids with its own remainder, which this index chooses. */
  readonly offset: number
  /**
   * Each sequence's furthest next value in any database, by quoted name. A sequence whose increment the migration changes
   * continues beyond this value, so that it repeats no id of another database. Journals of 0.6.0 lack this field.
   */
  readonly sequenceFloors?: Readonly<Record<string, string>>
  /** Statements that overwrite rows that differed between the databases, as after `now()`, with one database's values. */
  readonly patches: readonly string[]
  /** For each written table: its name, the query for its digest, and the result that a replay should get in this database. */
  readonly digests: readonly (readonly [string, string, string])[]
}

/**
 * The journal of `CREATE INDEX CONCURRENTLY`. A build counts as committed only when every database has the index, so it may
 * have to be undone, but never replayed.
 */
export interface IndexJournal {
  /** The OID of the indexed table. */
  readonly table: number
  /** The OIDs of the indexes that the table had before the build. */
  readonly indexes: readonly number[]
}

export type Journal = TransactionJournal | IndexJournal

/** Opens a session for a tool's statements. The server ends it soon after its client has gone, even in a long statement. */
export async function connectWork(
  address: DatabaseAddress,
  applicationName: string,
  defaults: TransactionJournal['defaults'],
  signal: AbortSignal,
): Promise<Wire> {
  const options = { applicationName, settings: defaults, pipeline: true, clientCheckMs: 200 }
  return new Wire(await connectUntil(address, options, signal))
}

/** SQL that gives a session these settings. */
export const settingsSql = (settings: TransactionJournal['settings']): string =>
  settings
    .map(([name, text]) => `select from pg_catalog.set_config(${quoteText(name)}, ${quoteText(text)}, false)`)
    .join(';')

/**
 * The last SQL before COMMIT. It does four things:
 *
 * 1. If the transaction has written, it notes that the database has a change that no schema version records yet.
 * 2. It raises `freezes`, the database's count of schema changes made while writes were paused. Comparing these counts shows
 *    which database has not committed the migration yet.
 * 3. It sends a mark (a replicated heartbeat row) with the new count. Each subscriber stops there until its own count is as
 *    high, so it never applies rows of the new schema to the old one.
 * 4. It sets the migration's record in `meridian.migration` to committed, and ends the pause.
 *
 * The row with `term = ''` is this database's own mark, and its `barrier` identifies the pause. The new mark keeps that id as
 * `frozen_at`, by which a subscriber can tell whether it had all rows from before the change.
 */
export const finishSql = (id: string, hasWritten: boolean): string => `${hasWritten ? NOTE_CHANGE : ''};
  update meridian.schema set freezes = freezes + 1;
  select meridian.send_mark(null) from meridian.next_mark(
    (select jsonb_build_object('frozen_at', barrier) from meridian.mark where term = ''));
  ${commitRecordSql(id)}`

/** Undoes an index build, successful or not, by dropping the indexes that the table did not have before. */
export async function dropNewIndexes(db: Database, { table, indexes }: IndexJournal): Promise<void> {
  const sql = 'select indexrelid::regclass::text as name from pg_index where indrelid = $1 and indexrelid <> all($2)'
  for (const { name } of await rows<{ name: string }>(db, sql, [table, indexes]))
    await db.query(`drop index concurrently ${name}`)
}
