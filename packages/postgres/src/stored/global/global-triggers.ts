import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { NO_TENANT } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { ShardedTable, Tables } from '../../db/tables-file.ts'
import { IS_RELAYED, IS_TENTATIVE, RECORD_TRIGGER } from '../mixed/protocol.ts'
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

/** Whether some table can have global rows. Only then are tombstones streamed. */
export async function hasGlobalRows(db: Database, { tables, global = [] }: Tables): Promise<boolean> {
  const nullable = `select true from unnest($1::text[], $2::name[]) t (relation, name)
    join pg_attribute on attrelid = to_regclass(relation) and attname = name where not attnotnull limit 1`
  // A child table (`via`) has no global rows: `install` fills its tenant column from the parent, and then forbids NULL.
  const given = tables.filter(({ via }) => via === undefined)
  return (
    global.length > 0 ||
    (await value(db, nullable, [given.map(quoteTable), given.map(({ column }) => column)])) === true
  )
}

/**
 * The statements for the triggers that a table lacks. Triggers fire in the order of their names. So a row is skipped before
 * the application's triggers see it, and only `RI_ConstraintTrigger_...` fires between `RI_Begin_` and `RI_End_meridian`.
 * @param present the names of the triggers that the table has
 */
export async function deleteTriggerSql(
  db: Database,
  type: KeyType,
  table: ShardedTable,
  present: readonly string[],
): Promise<string[]> {
  const [{ isNullable = false, isPartitioned = false } = {}] = await rows<Record<string, boolean>>(
    db,
    `select relkind = 'p' as "isPartitioned", not attnotnull as "isNullable"
     from pg_class c left join pg_attribute on attrelid = c.oid and attname = $2 where c.oid = to_regclass($1)`,
    [quoteTable(table), table.column],
  )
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
  if (!isGlobal && (!isNullable || table.via !== undefined)) return skip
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
