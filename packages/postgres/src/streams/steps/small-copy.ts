import { isDeepStrictEqual } from 'node:util'
import { MeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import pg from 'pg'
import type { Client, QueryArrayResult } from 'pg'
import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { temporaryPublication } from '../../stored/names.ts'
import { readOverview } from '../../stored/observe.ts'
import { OWN_SUBSCRIPTION } from '../../stored/remove-streams.ts'
import { NO_SCAN } from '../../db/own-rows.ts'
import { STREAM_CREATION_GRACE_MS } from '../plan/step.ts'
import type { StepContext } from './context.ts'

// A fast path for the initial copy of a new subscription (stream). PostgreSQL's table synchronization takes a
// connection, a slot and some twenty round trips for each table, even an empty one, which is slow between regions. So
// if the rows are few, the subscriber's agent reads them from the snapshot of the new slot, and inserts them itself. If
// anything prevents that, it leaves the copy to PostgreSQL.

/** The limit for the rows in the agent's memory, and the overhead that is added to their text for each row and each value. */
const BYTES = { most: 32 * 2 ** 20, row: 64, value: 24 }
/** The time limit for reading, and again for inserting. The source drops a slot that has no subscription after `STREAM_CREATION_GRACE_MS`. */
const TIME_MS_MAX = STREAM_CREATION_GRACE_MS / 4
const LIMITS = `set local lock_timeout = '1s'; set local statement_timeout = ${TIME_MS_MAX}`
const PARAMETERS_MAX = 10_000
const AS_TEXT = { getTypeParser: () => String }

/** The rows of one table, with values as PostgreSQL prints them. `name` and `columns` are quoted for SQL. */
export interface SmallTable {
  readonly table: QualifiedName
  readonly columnNames: readonly string[]
  readonly name: string
  readonly columns: string
  readonly rows: readonly (readonly (string | null)[])[]
}

/** A condition that replaces the publication's row filter for one table. */
export interface TableFilter extends QualifiedName {
  readonly condition: string
}

function conditionSql(filters: readonly TableFilter[]): string {
  const cases = filters.map(
    ({ schema, name, condition }) =>
      `when schemaname = ${quoteText(schema)} and tablename = ${quoteText(name)} then ${quoteText(condition)}`,
  )
  return cases.length === 0 ? 'rowfilter' : `case ${cases.join(' ')} else 'false' end`
}

const publishedSql = (publication: string, filters: readonly TableFilter[]): string => `
  select name, columns, count, format('from %s where %s', name, ${conditionSql(filters)}) as source,
    json_build_object('table', json_build_object('schema', schemaname, 'name', tablename), 'columnNames', names) as unquoted
  from pg_publication_tables, format('%I.%I', schemaname, tablename) name, lateral (
    select string_agg(quote_ident(attname), ',') as columns, json_agg(attname) as names, count(*) from pg_attribute
    where attrelid = name::regclass and attname = any(attnames) and attgenerated = '') sent
  where pubname = ${quoteText(publication)}`

/**
 * A PL/pgSQL block that sets `meridian.is_small` if the rows fit the limit, and stops at the first row beyond it. The
 * exception rolls a subtransaction back to free the locks of each table, which may have many partitions.
 */
const weighSql = (published: string): string => `
declare
  sent record;
  bytes bigint;
  total bigint := 0;
begin
  for sent in ${published} loop
    begin
      for bytes in execute format('select octet_length(row(%s)::text) %s', sent.columns, sent.source) loop
        total := total + bytes + ${BYTES.row} + ${BYTES.value} * sent.count;
        if total > ${BYTES.most} then return; end if;
      end loop;
      raise no_data_found;
    exception when no_data_found then null;
    end;
  end loop;
  set local meridian.is_small = on;
end`

/** The rows of each `select` among the statements. */
async function selected(db: Database, statements: readonly string[]): Promise<string[][][]> {
  const results = await db.query({ text: statements.join(';'), rowMode: 'array', types: AS_TEXT })
  return [results as QueryArrayResult<string[]>]
    .flat()
    .flatMap(({ command, rows }) => (command === 'SELECT' ? [rows] : []))
}

/**
 * Reads the rows of a publication in two round trips, for any number of tables. Call it in a transaction, which it ends.
 *
 * @returns undefined if there are too many rows. The transaction then stays open
 */
export async function readRows(
  { local: { schema } }: StepContext,
  sender: Database,
  publication: string,
  filters: readonly TableFilter[] = [],
): Promise<SmallTable[] | undefined> {
  const published = publishedSql(publication, filters)
  const [tables = []] = await selected(sender, [
    LIMITS,
    NO_SCAN,
    `do ${quoteText(weighSql(published))}`,
    `${published} and current_setting('meridian.is_small', true) = 'on'`,
  ])
  if (tables.length === 0) return undefined
  const found = await selected(sender, [
    'savepoint unlocked',
    ...tables.map(([, columns, , source]) => `select ${columns} ${source}; rollback to unlocked`),
    // A table that a migration has rewritten looks empty in an older snapshot. So leave the snapshot, and check that the
    // source's counters of schema changes still equal those of this database.
    'rollback',
    `select from meridian.schema where freezes = ${schema.freezes} and expanded + completed = ${schema.level}`,
  ])
  if (found.at(-1)?.length !== 1) throw new MeridianError('UNAVAILABLE', 'the source has another schema')
  return tables.map(([name = '', columns = '', , , unquoted = ''], at) => ({
    ...(JSON.parse(unquoted) as Pick<SmallTable, 'table' | 'columnNames'>),
    name,
    columns,
    rows: found[at] ?? [],
  }))
}

/**
 * Logs the fallback to PostgreSQL's own copy. Of a database error it logs only the code, as the message may contain a
 * value.
 */
export function leaveToPostgres({ log, signal }: StepContext, error: unknown): undefined {
  signal.throwIfAborted()
  const reason = error instanceof pg.DatabaseError ? error.code : messageOf(error)
  log.info({ reason }, 'the first copy is left to PostgreSQL')
  return undefined
}

/** Opens a replication connection for {@link createSlotWithRows}. Returns undefined if that fails. */
export async function openSender(context: StepContext, source: NodeId): Promise<Database | undefined> {
  try {
    return await context.connectTo(source, { replication: true })
  } catch (error) {
    return leaveToPostgres(context, error)
  }
}

/**
 * Creates the slot of a first copy, whose publication exists.
 *
 * @param other another connection to the source
 * @returns the time there afterwards, ms, and the rows at the start of the slot, if they are few
 */
export async function createSlotWithRows(
  context: StepContext,
  sender: Database,
  other: Database,
  stream: string,
): Promise<{ madeMs: number; small?: SmallTable[] | undefined }> {
  const leave = (error: unknown): undefined => leaveToPostgres(context, error)
  await sender.query('begin isolation level repeatable read, read only')
  await sender.query(`CREATE_REPLICATION_SLOT ${stream} LOGICAL pgoutput (SNAPSHOT 'use')`)
  // Closing the connection also interrupts a running query.
  const end = (): void => void (sender as Client).end()
  const timer = setTimeout(end, TIME_MS_MAX)
  try {
    const [nowMs, small] = await Promise.all([
      value(other, 'select meridian.now_ms()'),
      readRows(context, sender, temporaryPublication(stream)).catch(leave),
    ])
    return { madeMs: Number(nowMs), small }
  } finally {
    clearTimeout(timer)
    end()
  }
}

/** Inserts the rows. Call it in the transaction that created the subscription, with `session_replication_role = replica`. */
export async function insertRows(
  { db, local, clock }: StepContext,
  stream: string,
  tables: readonly SmallTable[],
): Promise<void> {
  const endMs = clock.nowMs() + TIME_MS_MAX
  await db.query(LIMITS)
  for (const { name, columns, rows } of tables) {
    const size = Math.ceil(PARAMETERS_MAX / (rows[0]?.length ?? 1))
    for (let at = 0; at < rows.length; at += size) {
      if (clock.nowMs() > endMs) throw new MeridianError('UNAVAILABLE', 'the inserts take too long')
      const values: (string | null)[] = []
      const tuples = rows.slice(at, at + size).map((row) => `(${row.map((text) => `$${values.push(text)}`).join()})`)
      await db.query(`insert into ${name} (${columns}) overriding system value values ${tuples.join()}`, values)
    }
  }
  // Fail if the subscription has a table that was not read. `meridian.signal` carries only heartbeats, and needs no copy.
  const lacksTable = await value(
    db,
    `select true from pg_subscription_rel where srsubid = (select oid ${OWN_SUBSCRIPTION}) and srrelid <> all($2::regclass[])`,
    [stream, ['meridian.signal', ...tables.map(({ name }) => name)]],
  )
  const { schema } = await readOverview(db)
  if (lacksTable || schema.isPaused || !isDeepStrictEqual(schema, local.schema))
    throw new MeridianError('UNAVAILABLE', 'the schema changes')
}
