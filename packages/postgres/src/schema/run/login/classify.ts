import { parseSync } from 'libpg-query'
import type { Node, RangeVar } from 'libpg-query'
import { all, as, strings } from '../../definitions/statement.ts'
import type { Kind } from '../../definitions/statement.ts'
import { addsPresentTime, commandsOf } from './rewrite.ts'

// Classifies a migration tool's statements for `meridian schema run`, from their parse trees. A read goes only to the lead,
// the database that answers the tool. A write runs in every region's database while the application's writes are paused, and
// the resulting rows are compared. Meridian's triggers note each written row, so that comparing seldom needs a full table
// scan.

/** The category of a statement, which decides where it runs. */
export type Way =
  | 'begin'
  | 'commit'
  | 'rollback'
  /** `SAVEPOINT`, `RELEASE` and `ROLLBACK TO` */
  | 'savepoint'
  /** `SET TRANSACTION` */
  | 'mode'
  /** A change of the session's state: `SET`, `DISCARD` or `set_config`. */
  | 'setting'
  /** A statement that runs only in the lead. */
  | 'read'
  /** A statement that runs in all databases, while writes are paused. */
  | 'write'
  /** `CREATE INDEX CONCURRENTLY` */
  | 'index'
  /** Maintenance that needs no transaction and changes no row, such as `VACUUM`. */
  | 'upkeep'
  | 'refused'

/** One statement. */
export interface Parsed {
  readonly sql: string
  readonly node: Node
}

/** A statement, with what its text reveals about its effects. */
export interface Classified extends Parsed {
  readonly way: Way
  /** The tables that the statement names, without their schemas. */
  readonly tables: readonly string[]
  /** The tables whose rows the statement changes. */
  readonly targets: readonly string[]
  /** The functions that the statement calls, except those known to change nothing. */
  readonly functions: readonly string[]
  /** The body of a `DO`. */
  readonly code: string
  /** The statement returns rows to the tool. */
  readonly isSeen: boolean
  /** The statement may write rows, whose values may differ from one database to the next. */
  readonly fills: boolean
  /** The statement may take values from a sequence. */
  readonly usesSequences: boolean
  /** The triggers may miss rows that this statement or later ones write, so its tables are compared in full before it runs. */
  readonly isBlind: boolean
  /** The statement is an UPDATE or DELETE without `WHERE`. Noting each row would take longer than reading the table. */
  readonly writesAll: boolean
  /** The statement changes a column's type, which may rewrite the table. */
  readonly retypes: boolean
}

/** Splits a query into its statements. Throws for a syntax error. */
export function splitStatements(sql: string): Parsed[] {
  if (sql.trim() === '') return []
  const bytes = Buffer.from(sql)
  return (parseSync(sql).stmts ?? []).map(({ stmt, stmt_location: start = 0, stmt_len: length }) => ({
    sql: bytes.toString('utf8', start, length ? start + length : undefined),
    node: stmt ?? { List: {} },
  }))
}

const CHANGES = ['InsertStmt', 'UpdateStmt', 'DeleteStmt', 'MergeStmt'] as const
/** Matches the JSON of an `ALTER TABLE` subcommand that fills a column from a function or a sequence. */
const VARIES = /^(?=.*"AT_(AddColumn|AlterColumnType)").*("FuncCall":|"SQLValueFunction":|CONSTR_IDENTITY|serial\d?")/s
const READS = new Set<string>([
  'VariableShowStmt',
  'FetchStmt',
  'ClosePortalStmt',
  'ListenStmt',
  'UnlistenStmt',
  'NotifyStmt',
  'DeallocateStmt',
  'CheckPointStmt',
] satisfies Kind[])
const TRANSACTIONS: Readonly<Partial<Record<string, Way>>> = {
  TRANS_STMT_BEGIN: 'begin',
  TRANS_STMT_START: 'begin',
  TRANS_STMT_COMMIT: 'commit',
  TRANS_STMT_ROLLBACK: 'rollback',
  TRANS_STMT_SAVEPOINT: 'savepoint',
  TRANS_STMT_RELEASE: 'savepoint',
  TRANS_STMT_ROLLBACK_TO: 'savepoint',
}

/** @param harmless the functions that change nothing */
export function classify({ sql, node }: Parsed, harmless: ReadonlySet<string>): Classified {
  const text = JSON.stringify(node)
  const has = (...keys: readonly string[]): boolean => keys.some((key) => text.includes(`"${key}":`))
  const functions = [...all(node, 'FuncCall'), as(node, 'CallStmt')?.funccall ?? {}].flatMap(
    ({ funcname }) => strings(funcname).at(-1) ?? [],
  )
  const calls = functions.some((name) => !harmless.has(name))
  const changes =
    has(...CHANGES, 'intoClause', 'DoStmt', 'CallStmt', 'CreateTableAsStmt') || as(node, 'CopyStmt')?.is_from === true
  const isQuery = ['SelectStmt', 'DeclareCursorStmt', 'CopyStmt', 'ExplainStmt'].some((kind) => kind in node)
  const fillsColumn = commandsOf(node).some(
    (command) => !addsPresentTime(command) && VARIES.test(JSON.stringify(command)),
  )
  const body = all(as(node, 'DoStmt'), 'DefElem').find(({ defname }) => defname === 'as')
  const alters = (types: RegExp): boolean => commandsOf(node).some(({ subtype = '' }) => types.test(subtype))
  const change = as(node, 'UpdateStmt') ?? as(node, 'DeleteStmt')
  const writesAll = change !== undefined && change.whereClause === undefined
  const isBlind = writesAll || fillsColumn || 'LockStmt' in node || alters(/^AT_DisableTrig(All|User)$/)
  return {
    sql,
    node,
    isBlind,
    writesAll,
    retypes: alters(/^AT_AlterColumnType$/),
    way: isQuery ? (changes || calls ? 'write' : functions.includes('set_config') ? 'setting' : 'read') : wayOf(node),
    tables: relationsIn(node),
    targets: CHANGES.flatMap((kind) =>
      all(node, kind).flatMap((each: { relation?: RangeVar }) => each.relation?.relname ?? []),
    ),
    functions: isQuery || changes || fillsColumn ? functions.filter((name) => !harmless.has(name)) : [],
    code: as(body?.arg, 'String')?.sval ?? '',
    isSeen: (isQuery && !changes && !('ExplainStmt' in node)) || has('returningList', 'returningClause'),
    fills: (changes && !('CreateFunctionStmt' in node)) || (isQuery && calls) || isBlind,
    usesSequences:
      has('InsertStmt', 'MergeStmt', 'DoStmt', 'CallStmt', 'SetToDefault') || (isQuery && changes) || calls,
  }
}

function wayOf(node: Node): Way {
  const transaction = as(node, 'TransactionStmt')
  if (transaction !== undefined) return (!transaction.chain && TRANSACTIONS[transaction.kind ?? '']) || 'refused'
  const set = as(node, 'VariableSetStmt')
  if (set !== undefined)
    return /^transaction( snapshot|_isolation|_deferrable|_read_only)?$/i.test(set.name ?? '') ? 'mode' : 'setting'
  if ('DiscardStmt' in node) return 'setting'
  if (Object.keys(node).some((kind) => READS.has(kind))) return 'read'
  if ('PrepareStmt' in node || 'ExecuteStmt' in node) return 'refused'
  if (as(node, 'IndexStmt')?.concurrent) return 'index'
  return 'VacuumStmt' in node || 'ReindexStmt' in node ? 'upkeep' : 'write'
}

/** Lists the relations that a statement names, except system catalogs. The parser gives one as a node or as a plain field. */
function relationsIn(node: Node): string[] {
  const names = new Set<string>()
  const open: unknown[] = [node]
  for (const each of open) {
    if (typeof each !== 'object' || each === null) continue
    const { relname, schemaname }: RangeVar = each
    if (relname !== undefined && schemaname !== 'pg_catalog' && schemaname !== 'information_schema') names.add(relname)
    for (const child of Object.values(each)) open.push(child)
  }
  return [...names]
}
