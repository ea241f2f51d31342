import { MeridianError } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { rows } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { rangesCondition } from '../../db/keys.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { isSame, readRelations } from '../../setup/catalog.ts'
import type { Relation } from '../../setup/catalog.ts'
import { textsSql } from '../../setup/check/unique-rules.ts'
import { tablesWith } from '../../stored/home-keys.ts'
import { readInstallation } from '../../stored/installation.ts'
import type { Position } from '../../stored/state.ts'
import type { Tuple } from '../lost/pgoutput.ts'
import { pendingRows, rowOf } from '../stall/pending.ts'
import type { Row } from '../stall/pending.ts'
import { statementsOf } from '../stall/statements.ts'
import { errorOf } from '../stall/trial.ts'
import type { Sides } from '../stall/trial.ts'
import { narrowToDifferences, selectEach } from './differing-rows.ts'
import type { Selection } from './differing-rows.ts'

// Copies the global rows, which belong to no tenant and exist in every region, from the home: the region that writes
// them.
//
// PostgreSQL's initial table synchronization needs empty tables, and commits each table separately. But tenants read
// the global rows all the time, and must never find them missing. So when the agent creates their subscription, it
// creates a slot, loads the rows of its snapshot that may differ into temporary tables, and then changes the real
// tables in one transaction.

/** The snapshot that a new replication slot has exported. */
export interface Snapshot {
  /** The identifier for `set transaction snapshot`. */
  readonly name: string
  /** The source's last mark (heartbeat row) in the snapshot, with the LSN at which the slot begins. */
  readonly at: Pick<Position, 'n' | 'wallMs' | 'boot' | 'lsn'>
  readonly nowMs: number
}

/**
 * Creates a logical replication slot and exports its snapshot.
 *
 * @param sender a replication connection to `source`. The snapshot lasts until its next command
 */
export async function createSlotWithSnapshot(sender: Database, source: Database, slot: string): Promise<Snapshot> {
  const [made] = await rows<{ consistent_point: string; snapshot_name: string }>(
    sender,
    `CREATE_REPLICATION_SLOT ${slot} LOGICAL pgoutput (SNAPSHOT 'export')`,
  )
  if (made === undefined) throw new Error('assertion: a slot was made without an answer')
  const name = made.snapshot_name
  const markSql = `select n::float8, wall_ms::float8 as "wallMs", boot, (${quoteText(made.consistent_point)}::pg_lsn - '0/0')::float8 as lsn,
    meridian.now_ms()::float8 as "nowMs" from meridian.mark where shard = '' and term = ''`
  const [[mark] = []] = await selectEach<Snapshot['at'] & { nowMs: number }>(source, [markSql], name)
  if (mark === undefined) throw new Error('assertion: a mark has no row')
  const { nowMs, ...at } = mark
  return { name, at, nowMs }
}

/** The source's rows that are to replace the selected ones, in a temporary table. */
export interface Staged extends Selection {
  readonly temporary: string
}

/** Differing rows up to this size in total, as text, are read in one round trip. The other tables are read through cursors. */
const AT_ONCE_BYTES = 4 * 2 ** 20

/**
 * Loads the publication's rows that may differ from this database's into temporary tables, without locking any row. The
 * tables last until {@link replaceRows}, or until the connection closes.
 */
export async function stageRows(
  sides: Sides,
  publication: string,
  keys: readonly KeyRange[],
  snapshot: Snapshot,
): Promise<Staged[]> {
  const { db, owner } = sides
  const differing = await narrowToDifferences(sides, await selectionsOf(sides, publication, keys), snapshot.name)
  let bytesLeft = AT_ONCE_BYTES
  const small = differing.toSorted((a, b) => a.bytes - b.bytes).filter(({ bytes }) => (bytesLeft -= bytes) >= 0)
  const smallRows = await selectEach<{ tuple: Tuple }>(
    owner,
    small.map(
      ({ table, columns, sourceCondition }) =>
        `select to_json(${textsSql(columns)}) as tuple from ${quoteTable(table)} where ${sourceCondition}`,
    ),
    snapshot.name,
  )
  const staged: Staged[] = []
  for (const selection of differing) {
    const { table, columns, sourceCondition } = selection
    const into = { ...table, schema: 'pg_temp', name: `meridian_staged_${staged.length}` }
    await db.query(`create table ${quoteTable(into)} as select * from ${quoteTable(table)} with no data`)
    const read = smallRows[small.indexOf(selection)]?.map(({ tuple }) => ({ row: rowOf(columns, tuple) }))
    for await (const batch of read ? [read] : pendingRows(owner, publication, table, sourceCondition, snapshot.name)) {
      const inserts = batch.map(({ row }) => ({ kind: 'insert', table: into, key: NO_KEY, row }) as const)
      for (const statement of statementsOf(inserts)) await db.query(statement)
    }
    await db.query(`analyze ${quoteTable(into)}`)
    staged.push({ ...selection, temporary: quoteTable(into) })
  }
  return staged
}

const NO_KEY: Row = new Map()

/** For each table, all its rows of these keys, with the columns that the source publishes. */
async function selectionsOf(
  { db, owner }: Sides,
  publication: string,
  keys: readonly KeyRange[],
): Promise<Selection[]> {
  const installation = await readInstallation(db)
  const tables = tablesWith(installation, keys)
  const relations = await readRelations(db, tables)
  const published = await rows<QualifiedName & { columns: string[]; filter: string }>(
    owner,
    `select schemaname as schema, tablename as name, coalesce(rowfilter, 'true') as filter,
       array(select attname::text from pg_attribute
             where attrelid = format('%I.%I', schemaname, tablename)::regclass and attname = any(attnames) and attgenerated = '') as columns
     from pg_publication_tables where pubname = $1`,
    [publication],
  )
  return tables.map((listed) => {
    const [table, sent] = [relations.find((it) => isSame(it, listed)), published.find((it) => isSame(it, listed))]
    if (table === undefined) throw new MeridianError('UNAVAILABLE', `the table ${formatTable(listed)} is gone`)
    if (sent === undefined)
      throw new MeridianError('UNAVAILABLE', `the owner does not publish the table ${formatTable(listed)}`)
    const condition = rangesCondition(installation.keyType, listed.column, keys)
    return { table, columns: sent.columns, key: keyOf(table, sent.columns), condition, sourceCondition: sent.filter }
  })
}

/**
 * Makes the real tables equal to the staged rows. Call it in a transaction with `session_replication_role = replica`.
 * Rows are updated in place, because a foreign key check that waits for a deleted row fails even if the same commit
 * inserts the row again.
 */
export async function replaceRows(db: Database, staged: readonly Staged[]): Promise<void> {
  for (const { table, temporary, condition, columns, key } of staged) {
    const name = quoteTable(table)
    const textOf = (row: string, some: readonly string[]): string =>
      `row(${some.map((column) => `${row}.${quoteName(column)}`).join()})::text collate "C"`
    const same = (some: readonly string[]): string => `${textOf('t', some)} = ${textOf('s', some)}`
    const deleteUnless = (match: string): Promise<unknown> =>
      db.query(`delete from ${name} t where ${condition} and not exists (select from ${temporary} s where ${match})`)
    // Without a unique key no rows match, so all are deleted and inserted.
    const sameKey = key === undefined ? 'false' : same(key)
    await deleteUnless(sameKey)
    if (key !== undefined) {
      const settable = columns.filter((column) => table.columns.some((it) => it.name === column && !it.isFixed))
      const sets = settable.map((column) => `${quoteName(column)} = s.${quoteName(column)}`)
      const text = `update ${name} t set ${sets.join()} from ${temporary} s where ${sameKey} and not ${same(settable)}
        and (t.tableoid, t.ctid) in (select tableoid, ctid from ${name} where ${condition})`
      // The update fails if two rows have swapped a unique value. Such rows are then deleted and inserted.
      if (sets.length > 0) await errorOf(db, [{ text }])
      await deleteUnless(same(columns))
    }
    const list = columns.map(quoteName).join()
    await db.query(`insert into ${name} (${list}) overriding system value select ${list} from ${temporary} s
        where not exists (select from ${name} t where ${condition} and ${sameKey})`)
    await db.query(`drop table ${temporary}`)
  }
}

/** The unique key by which old and new rows are matched. The primary key is preferred, as foreign keys most likely use it. */
function keyOf({ indexes, columns }: Relation, sent: readonly string[]): readonly string[] | undefined {
  const isSentAndNotNull = (name: string): boolean =>
    sent.includes(name) && columns.some((it) => it.name === name && it.notNull)
  const keys = indexes.filter((index) => (index.usable || index.primary) && index.columns.every(isSentAndNotNull))
  return (keys.find(({ primary }) => primary) ?? keys[0])?.columns
}
