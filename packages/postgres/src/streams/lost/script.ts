import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import { DROPPED } from './changes.ts'
import type { Change, Row, TableFacts } from './changes.ts'

// Generates the SQL script with which an operator replays a transaction that a region failover has lost. The changes
// come from logical decoding, so they include the effects of triggers and cascades. The script therefore first calls
// `meridian.replay` for each table and operation, which makes sure that these do not act a second time.

/** The first line of every script, except those that release 0.4.0 stored. */
export const SCRIPT_HEAD = '-- Triggers and cascades do not run again: their rows are among these.'

/** A statement that replays a change. It is one line, and has no character that a terminal would hide. */
interface Redo {
  readonly operations: readonly Change['operation'][]
  readonly sql: string
}

/**
 * The script for a transaction, or for a part of one. It must run in a transaction block, and ends with one line for
 * each change.
 */
export function scriptOf(
  changes: readonly Change[],
  tables: readonly TableFacts[],
  settings: readonly string[] = [],
): string {
  const facts = new Map<string, TableFacts>()
  const tenants = new Map<string, Set<string>>()
  const statements = changes.map((change) => {
    const table = { schema: change.schema, name: change.table }
    const id = quoteTable(table)
    const known = facts.get(id) ?? tables.find((each) => isSame(each, table)) ?? DROPPED
    facts.set(id, known)
    const redos = redosOf(change, known)
    for (const operation of redos.flatMap(({ operations }) => operations)) {
      const call = `${constant(id)}, '${operation}'`
      const own = (tenants.get(call) ?? new Set<string>()).add(constant(change.tenant))
      tenants.set(call, change.newTenant === undefined ? own : own.add(constant(change.newTenant)))
    }
    return redos.map(({ sql }) => sql).join(' ')
  })
  const calls = [...tenants].map(([call, own]) => `SELECT meridian.replay(${call}, ARRAY[${[...own].join(', ')}]);`)
  const encoding = statements.some((sql) => /\P{ASCII}/u.test(sql)) ? [`SET LOCAL client_encoding = 'UTF8';`] : []
  return [SCRIPT_HEAD, ...encoding, ...calls, ...settings, ...statements].join('\n')
}

/**
 * Returns a stored script, or regenerates one of release 0.4.0, which had bare statements and money in the database's
 * locale.
 */
export function currentScript(document: string, stored: string, tables: readonly TableFacts[]): string {
  if (stored === '' || stored.startsWith(SCRIPT_HEAD)) return stored
  const { changes } = JSON.parse(document) as { changes?: Change[] }
  return changes === undefined ? stored : scriptOf(changes, tables, ['SET LOCAL lc_monetary TO DEFAULT;'])
}

function redosOf(change: Change, facts: TableFacts): Redo[] {
  const { operation, key = {}, old = key, new: row = {} } = change
  const table = `${name(change.schema)}.${name(change.table)}`
  const entries = Object.entries(row)
  const values = Object.values(row).map(constant)
  const into = (columns: readonly string[]): string =>
    `INSERT INTO ${table} (${columns.map(name).join(', ')})${facts.fixed.length > 0 ? ' OVERRIDING SYSTEM VALUE' : ''}`
  const plain = (sql: string): Redo => ({ operations: [operation], sql })
  if (operation === 'insert') return [plain(`${into(Object.keys(row))} VALUES (${values.join(', ')});`)]
  const where = whereOf(change, table, facts)
  if (operation === 'delete') return [plain(`DELETE FROM ${table} WHERE ${where};`)]

  // No UPDATE can set a GENERATED ALWAYS identity column to a given value, so the row is deleted and inserted.
  const replaced = (condition: string): Redo => {
    const unchanged = facts.columns.filter((column) => !Object.hasOwn(row, column))
    const insert = `${into([...Object.keys(row), ...unchanged])} SELECT ${[...values, ...unchanged.map(name)].join(', ')} FROM gone`
    const sql = `WITH gone AS (DELETE FROM ${table} WHERE ${condition} RETURNING *) ${insert};`
    return { operations: ['delete', 'insert'], sql }
  }
  // A partition with a narrower replica identity than its root sends an old row only if the key changes, and with NULL
  // in the other columns.
  const hasNewKey = facts.primaryKey.some((column) => old[column] !== row[column])
  const mayDiffer = ([column, text]: [string, string | null]): boolean =>
    old[column] !== text || (hasNewKey && text === null)
  const identities = entries.filter((entry) => facts.fixed.includes(entry[0]) && mayDiffer(entry))
  const settable = entries.filter(([column]) => !facts.fixed.includes(column))
  if (settable.length === 0 || identities.some(([column]) => Object.hasOwn(old, column))) return [replaced(where)]
  const sets = (settable.some(mayDiffer) ? settable.filter(mayDiffer) : settable).map(equation)
  const update = plain(`UPDATE ${table} SET ${sets.join(', ')} WHERE ${where};`)
  if (identities.length === 0) return [update]
  // The WAL lacks the identity column's old value, so the script itself checks whether it has changed.
  return [replaced(`${where} AND NOT (${identities.map(equation).join(' AND ')})`), update]
}

/** A condition that finds one row. Values are compared as text where `=` may be missing, or would take 1.0 for 1.00. */
function whereOf({ key = {}, old }: Change, table: string, { tenant, primaryKey, printed }: TableFacts): string {
  const isKeyless = old !== undefined && primaryKey.length === 0
  const { exact = [], texts = [] } = Object.groupBy(Object.entries(isKeyless ? old : key), ([column, text]) =>
    text !== null && (column === tenant || !(isKeyless || printed.includes(column))) ? 'exact' : 'texts',
  )
  const sides = [texts.map(([column]) => name(column)), texts.map(([, text]) => constant(text))]
  const same = texts.length === 0 ? [] : [sides.map((side) => `ROW(${side.join(', ')})::text`).join(' = ')]
  const where = [...exact.map(equation), ...same].join(' AND ')
  return isKeyless ? `(tableoid, ctid) = (SELECT tableoid, ctid FROM ${table} WHERE ${where} LIMIT 1)` : where
}

/** A query for whether a change's row is there with these values, or at all. It locks the row. */
export function hasRowSql({ schema, table }: Change, key: Row, values: Row = {}): string {
  const same = Object.entries(values).map(
    ([column, text]) => `ROW(${name(column)})::text = ROW(${constant(text)})::text`,
  )
  return `SELECT true FROM ${name(schema)}.${name(table)} WHERE ${[...Object.entries(key).map(equation), ...same].join(' AND ')} FOR NO KEY UPDATE`
}

const equation = ([column, text]: [string, string | null]): string => `${name(column)} = ${constant(text)}`

/** Control and invisible characters. Constants and names have them as Unicode escapes. */
const HIDDEN = /[\p{C}\p{Zl}\p{Zp}\p{Default_Ignorable_Code_Point}]/gu

const hexOf = (char: string, digits: number): string => (char.codePointAt(0) ?? 0).toString(16).padStart(digits, '0')

function constant(text: string | null): string {
  if (text === null) return 'NULL'
  if (text.search(HIDDEN) < 0) return quoteText(text)
  return `E'${text.replaceAll(/['\\]/g, '$&$&').replaceAll(HIDDEN, (char) => `\\U${hexOf(char, 8)}`)}'`
}

function name(text: string): string {
  if (text.search(HIDDEN) < 0) return quoteName(text)
  return `U&${quoteName(text.replaceAll('\\', '\\\\').replaceAll(HIDDEN, (char) => `\\+${hexOf(char, 6)}`))}`
}
