import pg from 'pg'
import type { DatabaseError } from 'pg'
import { isSame } from '../../check/catalog.ts'
import type { Column, Relation } from '../../check/catalog.ts'
import type { Database } from '../../connection.ts'
import { quoteName, quoteTable } from '../../quoting.ts'
import type { Pending } from './pending.ts'

/** A change that this database does not take. */
export interface Refusal {
  readonly change: Pending
  readonly table: Relation
  readonly error: DatabaseError
}

/** For the whole search, and so for each of its statements, ms. */
export const TRIAL_MS_MAX = 30_000
const PARAMETERS_MAX = 30_000
/** Classes of SQLSTATE that say nothing about the row: connection, deadlock, resources, locks, cancellation. */
const ACCIDENT = /^(08|25|40|53|55P03|57)/

/** Makes the changes of these tables as a replica, up to the first that fails, and rolls all back. */
export async function firstRefusal(
  db: Database,
  tables: readonly Relation[],
  batches: AsyncIterable<Pending[]>,
): Promise<Refusal | undefined> {
  await db.query(`begin; set local session_replication_role = replica; set local statement_timeout = ${TRIAL_MS_MAX};
    set local idle_in_transaction_session_timeout = ${TRIAL_MS_MAX}`)
  try {
    for await (const batch of batches) {
      if (await tookAtOnce(db, tables, batch)) continue
      for (const change of batch) {
        const table = tables.find((each) => isSame(each, change.table))
        if (table === undefined) continue
        const error = await errorOf(db, (bind) => statementOf(change, table, bind))
        if (error !== undefined) return { change, table, error }
      }
    }
    return undefined
  } finally {
    await db.query('rollback')
  }
}

/** Inserts into one table are much faster together. If it returns false, nothing has changed. */
async function tookAtOnce(db: Database, tables: readonly Relation[], batch: readonly Pending[]): Promise<boolean> {
  const [first] = batch
  if (first === undefined || !tables.some((each) => isSame(each, first.table))) return false
  if (batch.some(({ kind, table }) => kind !== 'insert' || table !== first.table)) return false
  const size = Math.floor(PARAMETERS_MAX / first.row.size)
  let error: DatabaseError | undefined
  await db.query('savepoint batch')
  for (let at = 0; at < batch.length && error === undefined; at += size)
    error = await errorOf(db, (bind) => insertOf(first, batch.slice(at, at + size), bind))
  await db.query(error === undefined ? 'release batch' : 'rollback to batch')
  return error === undefined
}

/** Makes a value a parameter. So it stays out of the log, where PostgreSQL writes each statement that fails. */
type Bind = (text: string | null) => string

async function errorOf(db: Database, statement: (bind: Bind) => string): Promise<DatabaseError | undefined> {
  const values: (string | null)[] = []
  const sql = statement((text) => `$${values.push(text)}`)
  try {
    await db.query(sql, values)
    return undefined
  } catch (error) {
    if (error instanceof pg.DatabaseError && !ACCIDENT.test(error.code ?? '')) return error
    throw error
  }
}

function insertOf({ table, row }: Pending, all: readonly Pending[], bind: Bind): string {
  const tuples = all.map((each) => `(${[...each.row.values()].map(bind).join()})`)
  return `insert into ${quoteTable(table)} (${[...row.keys()].map(quoteName).join()}) overriding system value values ${tuples.join()}`
}

function statementOf(change: Pending, table: Relation, bind: Bind): string {
  if (change.kind === 'insert') return insertOf(change, [change], bind)
  const columnOf = (name: string): Column | undefined => table.columns.find((each) => each.name === name)
  const settable = [...change.row].filter(([name]) => columnOf(name)?.isFixed !== true)
  if (change.kind === 'update' && settable.length === 0) return 'select'
  const index = table.indexes.find(({ identity }) => identity) ?? table.indexes.find(({ primary }) => primary)
  const conditions = [...change.key]
    .filter(([name]) => index?.columns.includes(name) ?? true)
    .map(([name, text]) => {
      const column = columnOf(name)
      if (text === null) return `${quoteName(name)} is null`
      // The operators of other types are not on the search path.
      if (column?.base === null) return `${quoteName(name)}::text = ${bind(text)}::${column.type}::text`
      return `${quoteName(name)} = ${bind(text)}`
    })
  const [name, found] = [quoteTable(table), conditions.join(' and ') || 'false']
  const one = `${found} and (tableoid, ctid) = (select tableoid, ctid from ${name} where ${found} limit 1)`
  if (change.kind === 'delete') return `delete from ${name} where ${one}`
  return `update ${name} set ${settable.map(([column, text]) => `${quoteName(column)} = ${bind(text)}`).join()} where ${one}`
}
