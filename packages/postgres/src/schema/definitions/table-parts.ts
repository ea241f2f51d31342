import type { ColumnDef, Constraint, CreateStmt, IndexStmt, Node } from 'libpg-query'
import type { ColumnDefinition, ConstraintDefinition, IndexDefinition } from '@meridian/topology'
import { formatTable } from '../../db/quoting.ts'
import { isSame } from '../../setup/catalog.ts'
import { Refusal } from './problem.ts'
import type { Schema, Table } from './schema.ts'
import { all, as, ident, nameOf, strings, tableIdent } from './statement.ts'
import type { Statement } from './statement.ts'
import { isSerial, typeText } from './type-names.ts'

// Turns parsed `CREATE TABLE`, `ALTER TABLE` and `CREATE INDEX` statements into the migration planner's table definitions.
// The planner has no database, so this file predicts what PostgreSQL would put in its catalog, including generated names.
// Expressions are cut from the statement's text by token index. A `Refusal` is an error in the user's migration.

const NAME_BYTES_MAX = 63
const KINDS: Partial<Record<string, readonly [kind: ConstraintDefinition['kind'], suffix: string]>> = {
  CONSTR_PRIMARY: ['primary', 'pkey'],
  CONSTR_UNIQUE: ['unique', 'key'],
  CONSTR_FOREIGN: ['foreign', 'fkey'],
  CONSTR_CHECK: ['check', 'check'],
  CONSTR_EXCLUSION: ['exclusion', 'excl'],
}

/** The name that PostgreSQL generates for an unnamed constraint, index or sequence, such as `orders_pkey`. */
function defaultName(table: Table, columns: readonly string[], suffix: string, schema?: Schema): string {
  const cut = (text: string, bytes: number): string =>
    new TextDecoder().decode(Buffer.from(text).subarray(0, bytes), { stream: true })
  const middle = columns.join('_')
  for (let pass = 0; ; pass += 1) {
    const end = `_${suffix}${pass === 0 ? '' : pass}`
    let [first, second] = [Buffer.byteLength(table.name), Buffer.byteLength(middle)]
    while (first + second > NAME_BYTES_MAX - end.length - (middle === '' ? 0 : 1)) {
      if (first > second) first -= 1
      else second -= 1
    }
    const name = `${cut(table.name, first)}${middle && `_${cut(middle, second)}`}${end}`
    const isTaken = [...table.constraints, ...table.indexes].some((each) => each.name === name)
    if (!isTaken && schema?.withIndex({ schema: table.schema, name }) === undefined) return name
  }
}

export const columnsIn = (tree: unknown): string[] => [
  ...new Set(all(tree, 'ColumnRef').flatMap(({ fields }) => strings(fields).slice(-1))),
]
const keysOf = (tree: unknown): string[] => all(tree, 'IndexElem').flatMap(({ name }) => name ?? [])
/** The words that index keys contribute to a generated name. An expression contributes its function's name, or `expr`. */
const keyNamesOf = (tree: unknown): string[] =>
  all(tree, 'IndexElem').map(({ name, expr }) => name ?? strings(as(expr, 'FuncCall')?.funcname).at(-1) ?? 'expr')
const listOf = (columns: readonly string[]): string => `(${columns.map(ident).join(', ')})`

export function columnOf(table: Table, name: string | undefined): ColumnDefinition {
  const found = table.columns.find((column) => column.name === name)
  if (found === undefined) throw new Refusal('no-column', `${formatTable(table)} has no column ${name}.`)
  return found
}

export function withChanged(table: Table, name: string | undefined, change: Partial<ColumnDefinition>): Table {
  const column = columnOf(table, name)
  return { ...table, columns: table.columns.map((each) => (each === column ? { ...each, ...change } : each)) }
}

/** The definition of a foreign key up to its options. */
export function foreignKeyText({ columns, references }: Pick<ConstraintDefinition, 'columns' | 'references'>): string {
  const target = references && `${tableIdent(references)} ${listOf(references.columns)}`
  return `FOREIGN KEY ${listOf(columns)} REFERENCES ${target}`
}

/** A constraint and the range of its tokens, without the leading `CONSTRAINT name`. */
interface Clause {
  readonly constraint: Constraint
  readonly from: number
  readonly to: number
  /** The column's name, if this is a column constraint rather than a table constraint. */
  readonly column?: string
}

export function clauseOf(statement: Statement, constraint: Constraint): Clause {
  const start = statement.at(constraint.location)
  return {
    constraint,
    from: statement.word(start) === 'constraint' ? start + 2 : start,
    to: statement.find(start, ','),
  }
}

/** Reads a column definition. Its keys and checks are returned as `clauses`, because they belong to the table. */
export function readColumn(
  statement: Statement,
  table: Table,
  definition: ColumnDef,
): { column: ColumnDefinition; clauses: Clause[] } {
  const { colname: name = '', typeName, collClause } = definition
  const end = statement.find(statement.at(definition.location), ',')
  const constraints = (definition.constraints ?? [])
    .flatMap((node) => as(node, 'Constraint') ?? [])
    .filter(({ contype = '' }) => !contype.startsWith('CONSTR_ATTR_'))
  const starts = [...constraints, ...(collClause ? [collClause] : [])].map(({ location }) => statement.at(location))
  const endOf = (from: number): number => Math.min(end, ...starts.filter((start) => start > from))
  const textAt = (location?: number): string => statement.slice(statement.at(location), endOf(statement.at(location)))
  const clauses = constraints.map((constraint): Clause => {
    const { from } = clauseOf(statement, constraint)
    return { constraint, from, to: endOf(from), column: name }
  })
  const of = (type: string): Clause | undefined => clauses.find(({ constraint }) => constraint.contype === type)
  const [given, identity, computed] = [of('CONSTR_DEFAULT'), of('CONSTR_IDENTITY'), of('CONSTR_GENERATED')]
  const sequence = tableIdent({ schema: table.schema, name: defaultName(table, [name], 'seq') })
  const serialDefault = isSerial(typeName) ? `nextval('${sequence.replaceAll("'", "''")}'::regclass)` : ''
  const when = identity?.constraint.generated_when === 'a' ? 'ALWAYS' : 'BY DEFAULT'
  const formula = computed === undefined ? '' : statement.slice(computed.from, computed.to)
  const initial = given === undefined ? serialDefault : statement.slice(given.from + 1, given.to)
  const column = {
    name,
    type: typeText(typeName, textAt(typeName?.location)),
    notNull: serialDefault !== '' || identity !== undefined || of('CONSTR_NOTNULL') !== undefined,
    default: /^null$/i.test(initial) ? '' : initial,
    generated: identity === undefined ? formula : `GENERATED ${when} AS IDENTITY`,
    collation: collClause === undefined ? '' : textAt(collClause.location),
  }
  return { column, clauses: clauses.filter(({ constraint }) => KINDS[constraint.contype ?? ''] !== undefined) }
}

/** Returns the table with the clause's constraint appended to `constraints`. */
export function withConstraint(schema: Schema, statement: Statement, table: Table, clause: Clause): Table {
  const { constraint, from, to, column } = clause
  const [kind, suffix = ''] = KINDS[constraint.contype ?? ''] ?? []
  if (kind === undefined)
    throw new Refusal('unsupported', 'Write NOT NULL as a part of the column, or with ALTER COLUMN ... SET NOT NULL.')
  const index = table.indexes.find(({ name }) => name === constraint.indexname)
  if (constraint.indexname !== undefined && index === undefined)
    throw new Refusal('no-index', `${formatTable(table)} has no index ${constraint.indexname}.`)
  const listed = strings(constraint.keys ?? constraint.fk_attrs)
  const own = index?.columns ?? (column === undefined ? listed : [column])
  const columns =
    kind === 'check' ? columnsIn(constraint.raw_expr) : kind === 'exclusion' ? keysOf(constraint.exclusions) : own
  const inName = {
    primary: [],
    check: columns.length === 1 ? columns : [],
    unique: [...columns, ...strings(constraint.including)],
    foreign: columns,
    exclusion: keyNamesOf(constraint.exclusions),
  }[kind]
  const name = constraint.conname ?? index?.name ?? defaultName(table, inName, suffix)
  if (table.constraints.some((each) => each.name === name))
    throw new Refusal('exists', `${formatTable(table)} has a constraint ${name} already.`)
  if (kind === 'primary' && table.constraints.some((each) => each.kind === kind))
    throw new Refusal('exists', `${formatTable(table)} has a primary key already.`)
  const joined = (head: string, rest: number): string => `${head} ${statement.slice(rest, to)}`.trim()
  let added: ConstraintDefinition = { name, kind, columns, definition: statement.slice(from, to) }
  if (kind === 'foreign') {
    const target = nameOf(constraint.pktable)
    const key = (isSame(target, table) ? table : schema.find(target))?.constraints.find(
      (each) => each.kind === 'primary',
    )
    const references = { ...target, columns: constraint.pk_attrs ? strings(constraint.pk_attrs) : (key?.columns ?? []) }
    const after = statement.after(constraint.pktable)
    const rest = constraint.pk_attrs ? statement.find(after + 1) + 1 : after
    added = { ...added, references, definition: joined(foreignKeyText({ columns, references }), rest) }
  } else if (kind === 'primary' || kind === 'unique') {
    // Find the token at which the options begin: after PRIMARY KEY or UNIQUE, any NULLS [NOT] DISTINCT, and then the column
    // list or the three tokens of USING INDEX name.
    const start = from + (kind === 'primary' ? 2 : 1)
    const nulls = statement.word(start) === 'nulls' ? statement.find(start, 'distinct') + 1 : start
    const rest = index ? start + 3 : column === undefined ? statement.find(nulls + 1) + 1 : nulls
    added = { ...added, definition: joined(`${statement.slice(from, nulls).toUpperCase()} ${listOf(columns)}`, rest) }
  }
  return {
    ...table,
    columns: table.columns.map((each) =>
      kind === 'primary' && columns.includes(each.name) ? { ...each, notNull: true } : each,
    ),
    constraints: [...table.constraints, added],
    indexes: table.indexes.filter((each) => each !== index),
    identityIndex: table.identityIndex === index?.name ? name : table.identityIndex,
  }
}

/** Reads a `CREATE TABLE`. The tenant column, by which Meridian shards the table, is left for the caller to set. */
export function readTable(schema: Schema, statement: Statement, create: CreateStmt): Table {
  const elements: readonly Node[] = create.tableElts ?? []
  const by = statement.at(create.partspec?.location) + 2
  let table: Table = {
    ...nameOf(create.relation),
    tenantColumn: '',
    columns: [],
    constraints: [],
    indexes: [],
    replicaIdentity: 'default',
    identityIndex: '',
    partitionBy: create.partspec === undefined ? '' : statement.slice(by, statement.find(by + 2) + 1),
    partitions: [],
  }
  const clauses: Clause[] = []
  for (const element of elements) {
    const [definition, constraint] = [as(element, 'ColumnDef'), as(element, 'Constraint')]
    if (constraint !== undefined) clauses.push(clauseOf(statement, constraint))
    if (definition === undefined) continue
    const read = readColumn(statement, table, definition)
    if (table.columns.some(({ name }) => name === read.column.name))
      throw new Refusal('exists', `${formatTable(table)} has a column ${read.column.name} already.`)
    table = { ...table, columns: [...table.columns, read.column] }
    clauses.push(...read.clauses)
  }
  // Foreign keys come last, because one may reference this table's own primary key.
  const rank = ({ constraint }: Clause): number => (constraint.contype === 'CONSTR_FOREIGN' ? 1 : 0)
  for (const clause of clauses.toSorted((a, b) => rank(a) - rank(b)))
    table = withConstraint(schema, statement, table, clause)
  return table
}

export function readIndex(schema: Schema, statement: Statement, table: Table, create: IndexStmt): IndexDefinition {
  const after = statement.after(create.relation)
  const keys = [...keyNamesOf(create.indexParams), ...keyNamesOf(create.indexIncludingParams)]
  return {
    name: create.idxname ?? defaultName(table, keys, 'idx', schema),
    unique: create.unique === true,
    columns: keysOf(create.indexParams),
    definition: `USING ${create.accessMethod} ${statement.slice(statement.word(after) === 'using' ? after + 2 : after)}`,
  }
}
