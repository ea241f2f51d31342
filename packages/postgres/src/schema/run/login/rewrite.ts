import type { AlterTableCmd, ColumnDef, Node, RangeVar } from 'libpg-query'
import { quoteName, quoteText } from '../../../db/quoting.ts'
import { OUR_COLUMN } from '../../../stored/sql/child-sql.ts'
import { all, as, Statement, strings } from '../../definitions/statement.ts'
import { unfenceSql } from '../settle.ts'
import type { Parsed } from './classify.ts'

// `meridian schema run` runs a migration tool's statements in every region's database, in one transaction, while the
// application's writes are paused. Most run unchanged. This file rewrites the few that cannot, and temporarily removes
// Meridian's own triggers, row filters and columns where they would make an ALTER TABLE fail.

export const commandsOf = (node: Node): AlterTableCmd[] => all(as(node, 'AlterTableStmt')?.cmds, 'AlterTableCmd')

/** Quotes a relation's name, with a schema only if the statement gives one. */
export const quoteRelation = ({ schemaname, relname = '' }: RangeVar = {}): string =>
  [...(schemaname === undefined ? [] : [schemaname]), relname].map(quoteName).join('.')

/** Removes CONCURRENTLY from DROP INDEX and DETACH PARTITION. The plain forms are quick in a pause, and can be rolled back. */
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

/**
 * Rewrites `ADD COLUMN ... DEFAULT now()` to add the column with the constant `time`, and then set the original default. So
 * existing rows get the same time in all databases, and no table is read or written. Undefined for any other statement.
 */
export function withOneTime({ sql, node }: Parsed, time: string): string | undefined {
  if (!commandsOf(node).some(addsPresentTime)) return undefined
  // Parse the statement again, because the locations in `node` refer to the whole query, which may have several statements.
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

/** The objects of Meridian that would make an `ALTER TABLE` fail. */
export interface Obstacles {
  readonly table: string
  /** The statement drops or retypes the tenant column, on which Meridian's triggers (the fence) and row filters depend. */
  readonly isFenced: boolean
  /** The statement drops NOT NULL from a column of the replica identity index, which PostgreSQL refuses. */
  readonly isIdentity: boolean
  /** The tenant column that Meridian has added to this table, if the statement adds a column of the same name. */
  readonly taken: string | null
}

/** SQL for the {@link Obstacles} of a statement, if it can have any. It runs with the tool's search path. */
export function obstaclesSql({ node }: Parsed): string | undefined {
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

/** SQL that removes the obstacles, or an empty string if there are none. Meridian sets the table up again before the commit. */
export const removeObstaclesSql = ({ table, isFenced, isIdentity, taken }: Obstacles): string =>
  [
    ...(isFenced || taken !== null ? [unfenceSql(quoteText(table))] : []),
    ...(isIdentity ? [`alter table ${table} replica identity full`] : []),
    ...(taken === null ? [] : [`alter table ${table} drop column ${quoteName(taken)}`]),
  ].join(';')
