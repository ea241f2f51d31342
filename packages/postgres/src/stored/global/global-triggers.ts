import { value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import type { ShardedTable, Tables } from '../../db/tables-file.ts'
import { TRUNCATE_TRIGGER } from '../fence/fence-sql.ts'
import { IS_RELAYED, IS_TENTATIVE, RECORD_TRIGGER } from '../mixed/protocol.ts'
import { OUR_COLUMN } from '../sql/child-sql.ts'
import { cascadeSql } from './cascade-sql.ts'
import { MAILBOX_SQL } from './mailbox-sql.ts'
import { REFERENCE_CHECK_SQL } from './reference-check-sql.ts'
import { skipSql } from './skip-sql.ts'
import { TOMBSTONE_SQL } from './tombstone-sql.ts'

// The triggers that `install` puts on application tables, so that deletes of global rows (rows without a tenant) work
// across regions. The skip trigger makes a cascade leave out the rows of tenants that other regions own. Two triggers
// around the foreign key actions record the deleted key as a tombstone, from which those regions run their part of the
// cascade. `guard_keys` refuses to change or reuse a key that other regions may refer to. Two more triggers serve
// transactions that write global rows together with a tenant of another region: see `../mixed/`.

/** The tables and functions for deletes of global rows, and for the setting `meridian.rows`. The script is idempotent. */
export const deletesSql = (type: KeyType): string =>
  `${skipSql(type)}${TOMBSTONE_SQL}${cascadeSql(type)}${MAILBOX_SQL}${REFERENCE_CHECK_SQL}`

export const SKIP_TRIGGER = 'Meridian_skip'

/**
 * A query for a table whose tenant column allows NULL, among the tables $1 with the tenant columns $2. $3 has the `via` columns of
 * each as JSON. The column that `install` adds to a child table ends up NOT NULL if one of these foreign keys is, unless the
 * parent's is nullable, in which case the query finds that parent.
 */
const NULLABLE_TABLE = `select true from unnest($1::text[], $2::name[], $3::jsonb[]) t (relation, name, via)
    left join pg_attribute a on a.attrelid = to_regclass(relation) and a.attname = name
  where case when via <> '[]' and (a.attname is null or col_description(a.attrelid, a.attnum) = ${quoteText(OUR_COLUMN)}
      and not exists (select from pg_trigger where tgrelid = a.attrelid and tgname = '${TRUNCATE_TRIGGER}'))
    then not exists (select from pg_constraint k join pg_attribute own on own.attrelid = conrelid and own.attnum = any(conkey)
      where conrelid = to_regclass(relation) and contype = 'f' and confrelid <> conrelid group by k.oid having bool_or(via ? own.attname) and every(own.attnotnull))
    else not a.attnotnull end limit 1`

/** Whether some table can have global rows, once `install` has run. Only then are tombstones streamed. */
export async function hasGlobalRows(db: Database, { tables, global = [] }: Tables): Promise<boolean> {
  if (global.length > 0) return true
  const vias = tables.map((table) => JSON.stringify(viaColumns(table)))
  return (await value(db, NULLABLE_TABLE, [tables.map(quoteTable), tables.map(({ column }) => column), vias])) === true
}

/**
 * The statements for the triggers that a table lacks. Triggers fire in the order of their names. So a row is skipped before
 * the application's triggers see it, and only `RI_ConstraintTrigger_...` fires between `RI_Begin_` and `RI_End_meridian`.
 * @param present the names of the triggers that the table has
 * @param isNullable whether its tenant column allows NULL
 */
export async function deleteTriggerSql(
  db: Database,
  type: KeyType,
  table: ShardedTable,
  present: readonly string[],
  isNullable: boolean,
): Promise<string[]> {
  const isGlobal = table.column === NO_TENANT
  const tenant = (row: string): string => (isGlobal ? 'null' : `${row}.${quoteName(table.column)}`)
  const trigger = (name: string, events: string, condition: string, action: string): string[] =>
    present.includes(name)
      ? []
      : [
          `create trigger ${quoteName(name)} ${events} on ${quoteTable(table)} for each row
       when (${condition}) execute function meridian.${action}()`,
        ]
  const record = trigger(RECORD_TRIGGER, 'after insert or update or delete', IS_TENTATIVE, 'record_tentative')
  if (table.schema === 'meridian') return record
  const skips = `meridian.leaves_out(${isGlobal ? `null::${type}` : tenant('old')})`
  const skip = trigger(SKIP_TRIGGER, 'before update or delete', skips, 'skip')
  if (!isGlobal && !isNullable) return skip
  const partitioned = `select relkind = 'p' from pg_class where oid = to_regclass($1)`
  const isPartitioned = (await value(db, partitioned, [quoteTable(table)])) === true
  return [
    ...skip,
    ...record,
    ...trigger('Meridian_generated', 'before insert', `${tenant('new')} is null and ${IS_RELAYED}`, 'keep_generated'),
    ...trigger('RI_Begin_meridian', 'after delete', `${tenant('old')} is null`, 'begin_cascade'),
    ...trigger('RI_End_meridian', 'after delete', `${tenant('old')} is null`, 'end_cascade'),
    ...trigger('meridian_key', 'after insert or update', `${tenant('new')} is null`, 'guard_keys'),
    // A row that moves to another partition looks like a deleted one afterwards.
    ...(isPartitioned ? trigger('meridian_move', 'before update', `${tenant('old')} is null`, 'guard_keys') : []),
  ]
}
