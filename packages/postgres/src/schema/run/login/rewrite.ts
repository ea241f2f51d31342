import type { AlterTableCmd, ColumnDef, Node, RangeVar } from 'libpg-query'
import { quoteName, quoteText } from '../../../db/quoting.ts'
import { OUR_COLUMN } from '../../../stored/sql/child-sql.ts'
import { all, as, Statement, strings } from '../../apply/statement.ts'
import { unfenceSql } from '../settle.ts'
import type { Parsed } from './classify.ts'

// The few statements that do not run as the tool has written them, or need our things out of their way.

export const commandsOf = (node: Node): AlterTableCmd[] => all(as(node, 'AlterTableStmt')?.cmds, 'AlterTableCmd')

/** As the statement names it. */
export const quoteRelation = ({ schemaname, relname = '' }: RangeVar = {}): string =>
  [...(schemaname === undefined ? [] : [schemaname]), relname].map(quoteName).join('.')

/** Dropping an index or detaching a partition takes a moment in a pause, and can then be rolled back. */
export function withoutConcurrently({ sql, node }: Parsed): string {
  if (!as(node, 'DropStmt')?.concurrent && !all(node, 'PartitionCmd').some(({ concurrent }) => concurrent)) return sql
  const statement = new Statement(sql)
  const at = statement.find(0, 'concurrently')
  return `${statement.slice(0, at)} ${statement.slice(at + 1)}`
}

function presentTimeIn({ constraints }: ColumnDef): number | undefined {
  const value = all(constraints, 'Constraint').find(({ contype }) => contype === 'CONSTR_DEFAULT')?.raw_expr
  const [call, keyword] = [as(value, 'FuncCall'), as(value, 'SQLValueFunction')]
  if (keyword?.op === 'SVFOP_CURRENT_TIMESTAMP') return keyword.location
  return strings(call?.funcname).join() === 'now' ? call?.location : undefined
}

export const addsPresentTime = ({ subtype, def, missing_ok: mayExist }: AlterTableCmd): boolean =>
  subtype === 'AT_AddColumn' && !mayExist && presentTimeIn(as(def, 'ColumnDef') ?? {}) !== undefined

/** With `ADD COLUMN ... DEFAULT now()`, old rows get one time in all databases, and no table is read or written. */
export function withOneTime({ sql, node }: Parsed, time: string): string | undefined {
  if (!commandsOf(node).some(addsPresentTime)) return undefined
  // The places in `node` are those in the whole query.
  const statement = new Statement(sql)
  const [parts, defaults] = [[] as string[], [] as string[]]
  let from = 0
  for (const { def } of commandsOf(statement.node ?? node).filter(addsPresentTime)) {
    const column = as(def, 'ColumnDef') ?? {}
    const at = statement.at(presentTimeIn(column))
    const end = statement.word(at) === 'now' ? at + 3 : at + 1
    parts.push(statement.slice(from, at), `${quoteText(time)}::pg_catalog.timestamptz`)
    defaults.push(`, alter column ${quoteName(column.colname ?? '')} set default ${statement.slice(at, end)}`)
    from = end
  }
  const end = statement.word(statement.length - 1) === ';' ? statement.length - 1 : statement.length
  return [...parts, statement.slice(from, end), ...defaults].join(' ')
}

/** What of ours would make an `ALTER TABLE` fail. */
export interface Hindrances {
  readonly table: string
  /** Triggers and row filters depend on the tenant column. */
  readonly isFenced: boolean
  /** A column of the replica identity cannot become nullable. */
  readonly isIdentity: boolean
  /** The column that we have given to a child, if the tool now adds one of that name. */
  readonly taken: string | null
}

/** SQL for the {@link Hindrances} of a statement, if it can have any. It runs with the tool's search path. */
export function hindrancesSql({ node }: Parsed): string | undefined {
  const columns = (...types: string[]): string[] =>
    commandsOf(node).flatMap(({ subtype = '', name, def }) =>
      types.includes(subtype) ? (name ?? as(def, 'ColumnDef')?.colname ?? []) : [],
    )
  const [replaced, loosened, added] = [
    columns('AT_DropColumn', 'AT_AlterColumnType'),
    columns('AT_DropNotNull'),
    columns('AT_AddColumn'),
  ]
  if (replaced.length + loosened.length + added.length === 0) return undefined
  const among = (names: readonly string[]): string => `any(array[${names.map(quoteText).join()}]::name[])`
  return `select json_build_object('table', format('%I.%I', nspname, relname), 'isFenced', tenant_column = ${among(replaced)},
      'isIdentity', exists (select from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey)
                            where indrelid = c.oid and indisreplident and attname = ${among(loosened)}),
      'taken', (select attname from pg_attribute where attrelid = c.oid and attname = ${among(added)}
                  and col_description(attrelid, attnum) = ${quoteText(OUR_COLUMN)}))
    from meridian.listed_table join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
    where c.oid = to_regclass(${quoteText(quoteRelation(as(node, 'AlterTableStmt')?.relation))}) and tenant_column is not null`
}

/** Empty if nothing is in the way. The commit puts all of this right again. */
export const makeWaySql = ({ table, isFenced, isIdentity, taken }: Hindrances): string =>
  [
    ...(isFenced || taken !== null ? [unfenceSql(quoteText(table))] : []),
    ...(isIdentity ? [`alter table ${table} replica identity full`] : []),
    ...(taken === null ? [] : [`alter table ${table} drop column ${quoteName(taken)}`]),
  ].join(';')
