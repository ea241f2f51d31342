import type { Node, RangeVar } from 'libpg-query'
import { formatTable } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { Refusal } from '../../definitions/problem.ts'
import type { Schema } from '../../definitions/schema.ts'
import { all, as, nameOf, qualified, strings } from '../../definitions/statement.ts'
import { columnOf } from '../../definitions/table-parts.ts'
import type { Context } from './assessment.ts'

// Lets `meridian schema plan` catch a misspelled column before any database runs the migration. Column names are checked
// against the planner's in-memory schema, and statements that cannot be resolved there pass.

/** System columns, and names of whole rows. */
const IMPLICIT = ['tableoid', 'ctid', 'xmin', 'xmax', 'cmin', 'cmax', 'new', 'old', 'excluded']
/** Row sources whose columns the planner does not know. */
const OTHER_SOURCES = ['RangeFunction', 'RangeSubselect', 'RangeTableFunc', 'JsonTable', 'CommonTableExpr'] as const
const ABOUT_A_COLUMN = /^AT_(SetStatistics|SetOptions|ResetOptions|SetStorage|SetCompression)$/

const targetsOf = (list: readonly Node[] = []): string[] => list.flatMap((each) => as(each, 'ResTarget')?.name ?? [])

/** The table that a statement is about. */
export function subjectOf(node: Node | undefined): RangeVar | undefined {
  const [body] = Object.values(node ?? {}) as { relation?: RangeVar; table?: RangeVar }[]
  return body?.relation ?? body?.table
}

/** Throws a `Refusal` for an unknown column. Call it after the statement's rule has added any new columns to the schema. */
export function checkColumns({ schema, statement: { node } }: Context): void {
  for (const [name, columns] of listedColumns(node)) {
    const table = schema.find(name) ?? schema.rootOf(name)
    if (table !== undefined) for (const column of columns) columnOf(table, column)
  }
  checkExpressions(schema, node)
}

/** Yields each table with the columns that the statement names outside expressions, as in a key or an INSERT's column list. */
function* listedColumns(node: Node | undefined): Generator<[QualifiedName, string[]]> {
  const own = nameOf(subjectOf(node))
  for (const { keys, including, fk_attrs, fk_del_set_cols, pktable, pk_attrs } of all(node, 'Constraint')) {
    yield [own, [keys, including, fk_attrs, fk_del_set_cols].flatMap((list) => strings(list))]
    yield [nameOf(pktable), strings(pk_attrs)]
  }
  const command = all(node, 'AlterTableCmd').filter(({ subtype = '' }) => ABOUT_A_COLUMN.test(subtype))
  const keys = all(node, 'InsertStmt').length > 0 ? [] : all(node, 'IndexElem')
  yield [own, [...command, ...keys, ...all(node, 'PartitionElem')].flatMap(({ name }) => name ?? [])]
  yield [own, strings(as(node, 'CreateTrigStmt')?.columns)]
  for (const { relation, cols, onConflictClause: conflict } of all(node, 'InsertStmt')) {
    const key = all(conflict?.infer, 'IndexElem').flatMap(({ name }) => name ?? [])
    yield [nameOf(relation), [...targetsOf(cols), ...targetsOf(conflict?.targetList), ...key]]
  }
  for (const { relation, targetList } of all(node, 'UpdateStmt')) yield [nameOf(relation), targetsOf(targetList)]
  for (const { targetList } of all(as(node, 'MergeStmt'), 'MergeWhenClause')) yield [own, targetsOf(targetList)]
  const granted = all(node, 'AccessPriv').flatMap(({ cols }) => strings(cols))
  const counted = all(node, 'StatsElem').flatMap(({ name }) => name ?? [])
  for (const table of all(node, 'RangeVar')) yield [nameOf(table), [...granted, ...counted]]
  for (const { relation, va_cols } of all(node, 'VacuumRelation')) yield [nameOf(relation), strings(va_cols)]
  const paths = [
    ...all(node, 'CommentStmt').flatMap(({ objtype, object }) => (objtype === 'OBJECT_COLUMN' ? [object] : [])),
    ...all(node, 'DefElem').flatMap(({ defname, arg }) => (defname === 'owned_by' ? [arg] : [])),
  ].map((path) => strings(as(path, 'List')?.items))
  for (const path of paths) yield [qualified(path.slice(0, -1)), path.slice(-1)]
}

/**
 * Checks column references in expressions. Scopes are ignored: a name is refused only if none of the statement's tables has
 * it.
 */
function checkExpressions(schema: Schema, node: Node | undefined): void {
  if (as(node, 'CreateFunctionStmt') || OTHER_SOURCES.some((kind) => all(node, kind).length > 0)) return
  // The parser takes MINVALUE and MAXVALUE for columns.
  if (as(node, 'CreateStmt')?.partbound !== undefined) return
  const sources = [subjectOf(node) ?? [], all(node, 'RangeVar')].flat()
  const tables = sources.flatMap((each) => schema.find(nameOf(each)) ?? schema.rootOf(nameOf(each)) ?? [])
  if (tables.length === 0 || tables.length < sources.length) return
  const aliases = [...sources, ...all(node, 'JoinExpr')].flatMap(({ alias }) => alias ?? [])
  const known = new Set([
    ...IMPLICIT,
    ...sources.map(({ relname }) => relname),
    ...tables.flatMap(({ columns }) => columns.map(({ name }) => name)),
    ...aliases.flatMap(({ aliasname, colnames }) => [aliasname, ...strings(colnames)]),
    // ORDER BY and GROUP BY may name a result.
    ...all(node, 'SelectStmt').flatMap(({ sortClause, groupClause, distinctClause }) =>
      all([sortClause, groupClause, distinctClause], 'String').map(({ sval }) => sval),
    ),
  ])
  const unknown = all(node, 'ColumnRef')
    .flatMap(({ fields = [] }) => strings(fields.slice(-1)))
    .find((name) => !known.has(name))
  if (unknown === undefined) return
  const names = [...new Set(tables.map(formatTable))].join(' or ')
  throw new Refusal('no-column', `There is no column ${unknown} in ${names}.`)
}
