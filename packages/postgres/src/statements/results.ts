// Two tests on a statement's parse tree, whose results `judge` (`analysis.ts`) stores in the statement's analysis for the proxy.
//
// - `insertsGlobalRow` finds statements such as `INSERT INTO users VALUES (...)`, where `users` is a global table: one that
//   belongs to no tenant, and that only one database, the home, writes. No other database could accept such a statement.
// - `isRepeatable` finds statements that give the same result in any database with the same rows, unlike `SELECT now()`. The
//   proxy needs that when it repeats a transaction in another database and gets other results: if all statements are repeatable,
//   only a concurrent write can be the cause, and a retry can succeed.

import type { Node, RawStmt, SelectStmt } from 'libpg-query'
import { SYSTEM_COLUMNS } from './allow-list.ts'
import type { Catalog } from './catalog.ts'
import type { Effects } from './effects.ts'
import { selectOf } from './nodes.ts'
import { namesOf } from './scope.ts'

const REPEATABLE_STATEMENTS = /^(?:Select|Insert|Update|Delete|Merge|Transaction|VariableSet)Stmt$/
/**
 * The parts of a parse tree whose result may vary: RETURNING, which can show generated values, CURRENT_TIMESTAMP and the like
 * (`SQLValueFunction`), TABLESAMPLE, and window functions (`over`).
 */
const VARYING_NODES: ReadonlySet<string> = new Set(['returningClause', 'SQLValueFunction', 'RangeTableSample', 'over'])

/** Whether a text is one INSERT ... VALUES into a global table that cannot skip its rows, and has no other effect. */
export function insertsGlobalRow([first, second]: readonly RawStmt[], effects: Effects): boolean {
  if (first?.stmt === undefined || !('InsertStmt' in first.stmt) || second !== undefined) return false
  const { selectStmt, onConflictClause: conflict } = first.stmt.InsertStmt
  // DEFAULT VALUES has no `selectStmt`. Like VALUES, and unlike a SELECT, it is sure to give a row.
  const hasRows = selectStmt === undefined || selectOf(selectStmt)?.valuesLists !== undefined
  // ON CONFLICT DO NOTHING, and DO UPDATE with a WHERE clause, may succeed without writing anything.
  const maySkip =
    conflict !== undefined && (conflict.action !== 'ONCONFLICT_UPDATE' || conflict.whereClause !== undefined)
  // `writes` and `locks` have the kinds of tables that the statement writes and locks, also through triggers and functions.
  const { writes, locks, regional, unproven } = effects
  const writesOnlyGlobal = writes.has('global') && writes.size === 1 && locks.size === 0
  // `regional` is set by a use of NOTIFY, a local table and the like, and `unproven` by code that the analyzer cannot follow.
  return hasRows && !maySkip && writesOnlyGlobal && (regional ?? unproven) === undefined
}

/**
 * Whether only the rows of tenant and global tables decide a text's result, and not the clock, a sequence or the order of a scan.
 */
export function isRepeatable(statements: readonly RawStmt[], catalog: Catalog): boolean {
  const open: object[] = [...statements]
  for (let node = open.pop(); node !== undefined; node = open.pop()) {
    if (mayVary(node as Node, catalog)) return false
    for (const child of Object.values(node) as unknown[])
      if (typeof child === 'object' && child !== null) open.push(child)
  }
  return true
}

/** Whether this node alone can make the result differ between two runs on the same rows. */
function mayVary(node: Node, { tables, routines, mutableFunctions, voidFunctions }: Catalog): boolean {
  if ('FuncCall' in node) {
    const name = namesOf(node.FuncCall.funcname).at(-1) ?? ''
    // A built-in function may vary if it is not immutable and returns a value. Any function of the application (`routines`)
    // may. The result of `array_agg` and the like depends on the order of the rows.
    return (mutableFunctions.has(name) && !voidFunctions.has(name)) || routines.has(name) || name.includes('agg')
  }
  // Only tenant and global tables are replicated. A name counts only if it is one of them in every schema that has it.
  if ('RangeVar' in node)
    return tables.get(node.RangeVar.relname ?? '')?.every(({ kind }) => kind === 'tenant' || kind === 'global') !== true
  // System columns, such as `ctid` and `xmin`, differ between databases.
  if ('ColumnRef' in node) return SYSTEM_COLUMNS.has(namesOf(node.ColumnRef.fields).at(-1) ?? '')
  // Without ORDER BY, the order of the scan decides which rows LIMIT, OFFSET and DISTINCT ON keep.
  const { limitCount, limitOffset, distinctClause, sortClause } = node as SelectStmt
  if ((limitCount ?? limitOffset ?? distinctClause) !== undefined && sortClause === undefined) return true
  return Object.keys(node).some(
    (key) => VARYING_NODES.has(key) || (/^[A-Z].*Stmt$/.test(key) && !REPEATABLE_STATEMENTS.test(key)),
  )
}
