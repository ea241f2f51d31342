import { parseSync } from 'libpg-query'
import type { Node, RangeVar } from 'libpg-query'
import { all, as, strings } from './definitions/statement.ts'
import type { Body } from './definitions/statement.ts'

// A user-defined type, such as an enum, has a different OID in each region's database. A client of Meridian's proxy reaches
// several of those databases through one connection, and drivers cache type OIDs, so the proxy translates them. This file
// analyzes a driver's catalog query, such as `select typname from pg_type where oid = $1`, to find the numbers to translate.

/** The catalog columns that hold type OIDs, besides `pg_type.oid`. */
const TYPE_COLUMN = /^(?:typ(?:elem|array|basetype)|enumtypid|rng(?:typid|subtype|multitypid)|atttypid|reltype)$/
/** The types to which an OID can be cast without changing its number. */
const NUMBER_TYPE = /^(?:oid|regtype|int[248])$/
/** Functions that are known not to turn an application's value into an OID. */
const KNOWN_FUNCTION =
  /^(?:array_agg|array_upper|max|min|count|unnest|generate_series|current_schemas?|format_type|to_regtype|pg_typeof|pg_get_\w+|pg_\w+_is_visible|(?:col|obj)_description)$/
const READS = ['SelectStmt', 'TransactionStmt', 'VariableSetStmt', 'DeclareCursorStmt']
const WRITES = ['InsertStmt', 'UpdateStmt', 'DeleteStmt', 'MergeStmt'] as const

/** A parameter or a literal that stands for the OIDs of types. */
type TypeValue = {
  /** False if the value may mean something other than a type, or the statement also uses it for something else. */
  readonly isCertain: boolean
} & ({ readonly parameter: number } | { readonly text: string; readonly start: number })

/** What a statement does with the OIDs of types. Parameters and columns are counted from 0. */
export interface TypeQuery {
  /** The values that stand for type OIDs: first the parameters, then the literals in the order of the text. */
  readonly values: readonly TypeValue[]
  /**
   * The statement reads only the catalog, and turns no other number into an OID. So even a computed column of the type `oid`
   * comes from the catalog.
   */
  readonly isPure: boolean
  readonly mayWrite: boolean
  /**
   * Columns of the result that have the OID of a type as an integer or as text. -1 stands for a cast that cannot be traced to a
   * column.
   */
  readonly castColumns: readonly number[]
  /** The statement casts a type OID to an integer or text in a place that cannot be traced to a result column. */
  readonly losesOids: boolean
}

/**
 * Finds the parameters, literals and result columns of a query that stand for type OIDs.
 *
 * @param sql the query, decoded with one character for each byte
 * @throws if the query has a syntax error
 */
export function readTypeQuery(sql: string): TypeQuery {
  // Locations in the parse tree count UTF-8 bytes. With only ASCII left, they are also indexes into `sql`.
  const statements = (parseSync(sql.replaceAll(/[\x80-\xff]/g, '_')).stmts ?? []).flatMap(({ stmt }) => stmt ?? [])
  const mayWrite =
    statements.some((each) => !READS.some((kind) => kind in each) || as(each, 'SelectStmt')?.intoClause) ||
    WRITES.some((kind) => all(statements, kind).length > 0)
  const tables = tablesIn(statements, [])
  const onlyCatalog = !mayWrite && tables.every(isCatalog) && callsOnlyKnown(all(statements, 'RangeFunction'))
  const isTypeColumn = typeColumnsOf(statements, tables, onlyCatalog)

  /** The parameters and literals that may be type OIDs, and whether that is certain. */
  const found = new Map<unknown, boolean>()
  // `isType` is undefined if the value only may be a type OID, as in a statement that could store it.
  const add = (node: Node | undefined, isType: boolean | undefined): void => {
    if (isType !== false) for (const value of valuesOf(node)) found.set(value, isType === true)
  }
  for (const { name, lexpr, rexpr } of all(statements, 'A_Expr')) {
    if (!['=', '<>'].includes(strings(name).at(-1) ?? '')) continue
    add(rexpr, isTypeColumn(lexpr))
    add(lexpr, isTypeColumn(rexpr))
  }
  const casts = all(statements, 'TypeCast').map((cast) => ({ cast, to: strings(cast.typeName?.names).at(-1) ?? '' }))
  for (const { cast, to } of casts) if (to === 'regtype') add(cast.arg, !mayWrite || undefined)
  for (const { funcname, args } of all(statements, 'FuncCall'))
    if (strings(funcname).at(-1) === 'format_type') add(args?.[0], !mayWrite || undefined)

  const [parameters, literals] = [all(statements, 'ParamRef'), all(statements, 'A_Const')]
  const values: TypeValue[] = []
  for (const { number = 0 } of parameters.filter((each) => found.has(each))) {
    const isCertain = parameters.every((each) => each.number !== number || found.get(each) === true)
    values.push({ parameter: number - 1, isCertain })
  }
  for (const literal of literals.toSorted((a, b) => (a.location ?? 0) - (b.location ?? 0))) {
    const text = textOf(literal)
    const start = (literal.location ?? 0) + (literal.sval ? 1 : 0)
    if (found.has(literal))
      values.push({ text, start, isCertain: found.get(literal) === true && sql.startsWith(text, start) })
  }

  // The OIDs of user-defined types begin at 16384, so they have at least five digits.
  const mayBeUntracedOid = (literal: (typeof literals)[number]): boolean =>
    !found.has(literal) && /\d{5}/.test(textOf(literal))
  const makesOid = ({ cast: { arg }, to }: (typeof casts)[number]): boolean =>
    to === 'oid' && !isRegtype(arg) && !as(arg, 'A_Const') && !valuesOf(arg).some((value) => found.has(value))
  const isPure = onlyCatalog && callsOnlyKnown(statements) && !literals.some(mayBeUntracedOid) && !casts.some(makesOid)

  const [first, secondStatement] = statements
  const targets = (secondStatement ? [] : (as(first, 'SelectStmt')?.targetList ?? [])).map(
    (each) => as(each, 'ResTarget')?.val,
  )
  const hasStar = all(targets, 'A_Star').length > 0
  const castColumns = casts
    .filter(({ cast: { arg }, to }) =>
      isRegtype(arg) ? to.startsWith('int') : /^(?:int[48]|text)$/.test(to) && isTypeColumn(arg) === true,
    )
    .map(({ cast }) => (hasStar ? -1 : targets.findIndex((target) => as(target, 'TypeCast') === cast)))
  return { values, isPure, mayWrite, castColumns, losesOids: !mayWrite && castColumns.includes(-1) }
}

const isCatalog = ({ schemaname = 'pg_catalog', relname = '' }: RangeVar): boolean =>
  schemaname === 'pg_catalog' && relname.startsWith('pg_')

const callsOnlyKnown = (tree: unknown): boolean =>
  all(tree, 'FuncCall').every(({ funcname }) =>
    KNOWN_FUNCTION.test(
      strings(funcname)
        .join('.')
        .replace(/^pg_catalog\./, ''),
    ),
  )

const textOf = ({ ival, fval, sval }: Body<'A_Const'>): string => String(ival?.ival ?? fval?.fval ?? sval?.sval ?? '')

const isRegtype = (node: Node | undefined): boolean =>
  /^(?:regtype|to_regtype|pg_typeof)$/.test(
    strings(as(node, 'TypeCast')?.typeName?.names ?? as(node, 'FuncCall')?.funcname).at(-1) ?? '',
  )

/** The parameters and literals that an expression passes on as they are. */
function valuesOf(node: Node | undefined): unknown[] {
  const cast = as(node, 'TypeCast')
  if (cast) return NUMBER_TYPE.test(strings(cast.typeName?.names).at(-1) ?? '') ? valuesOf(cast.arg) : []
  const value = as(node, 'ParamRef') ?? as(node, 'A_Const')
  return value ? [value] : (as(node, 'List')?.items ?? as(node, 'A_ArrayExpr')?.elements ?? []).flatMap(valuesOf)
}

/**
 * Lists the tables in a parse tree, without references to CTEs.
 *
 * @param queries the names of the CTEs in scope
 */
function tablesIn(tree: unknown, queries: readonly string[]): RangeVar[] {
  if (typeof tree !== 'object' || tree === null) return []
  if ('relname' in tree) {
    const table = tree as RangeVar
    return table.schemaname === undefined && queries.includes(table.relname ?? '') ? [] : [table]
  }
  const { withClause, ...rest } = tree as Body<'SelectStmt'>
  const own = withClause?.ctes ?? []
  const names = own.map((each) => as(each, 'CommonTableExpr')?.ctename ?? '')
  return [
    ...own.flatMap((each, at) => tablesIn(each, [...queries, ...(withClause?.recursive ? names : names.slice(0, at))])),
    ...Object.values(rest).flatMap((each) => tablesIn(each, [...queries, ...names])),
  ]
}

/** Returns a test of whether an expression is a catalog column of type OIDs. The test gives undefined if it is unsure. */
function typeColumnsOf(
  statements: readonly Node[],
  tables: readonly RangeVar[],
  onlyCatalog: boolean,
): (node: Node | undefined) => boolean | undefined {
  const isTypes = (table: RangeVar): boolean => isCatalog(table) && table.relname === 'pg_type'
  /** The tables to which a column such as `oid` or `t.oid` may belong. Empty if the column comes from a subquery. */
  const ownersOf = (names: readonly string[]): RangeVar[] =>
    names.length === 1
      ? tables.filter(({ relname }) => relname !== 'pg_range' && relname !== 'pg_attribute')
      : tables.filter(({ alias, relname }) => (alias?.aliasname ?? relname) === names.at(-2))
  // A subquery has its column `oid` from a table that is selected under that name.
  const selected = all(statements, 'ResTarget').flatMap(({ name, val }) => {
    const names = strings(as(val, 'ColumnRef')?.fields)
    return names.at(-1) === 'oid' && (name ?? 'oid') === 'oid' && names.length > 1 ? ownersOf(names) : []
  })
  return (node) => {
    const names = strings(as(node, 'ColumnRef')?.fields)
    const column = names.at(-1) ?? ''
    if (column !== 'oid' && !TYPE_COLUMN.test(column)) return false
    const hasTypeOids = column === 'oid' ? isTypes : isCatalog
    const named = column === 'oid' || names.length > 1 ? ownersOf(names) : tables
    const owners = named.length > 0 ? named : column === 'oid' && selected.length > 0 ? selected : tables
    return owners.some(hasTypeOids) && ((onlyCatalog && owners.every(hasTypeOids)) || undefined)
  }
}
