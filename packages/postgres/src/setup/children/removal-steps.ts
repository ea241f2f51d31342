import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { formatTable, quoteName, quoteTable, quoteText } from '../../db/quoting.ts'
import type { QualifiedName } from '../../db/quoting.ts'
import { ORIGINAL_NAME } from '../../stored/sql/child-compile-sql.ts'
import { CHILD_TRIGGERS, HAS_TENANT, OUR_COLUMN } from '../../stored/sql/child-sql.ts'
import type { Step } from '../install/steps.ts'

/**
 * The steps of `meridian postgres uninstall` for child tables: those whose tenant column Meridian fills from a parent row.
 * Each step drops the triggers that do so, and the column if `install` has added it. Children come before their parents,
 * whose column they read. Meridian's publications filter by these columns, so they must be dropped before the steps run.
 */
export async function childRemovalSteps(db: Database): Promise<Step[]> {
  if (!(await value(db, `select to_regclass('meridian.child_table')`))) return []
  const children = await rows<QualifiedName & { column: string | null }>(
    db,
    `with recursive above (child, parent) as (
       select relation, parent from meridian.child_table
       union select child, c.parent from above join meridian.child_table c on relation = above.parent)
     select nspname as schema, relname as name,
       (select attname from pg_attribute where attrelid = r.oid and col_description(attrelid, attnum) = $1 limit 1) as column
     from pg_class r join pg_namespace n on n.oid = relnamespace
     where r.oid in (select tgrelid from pg_trigger join pg_proc p on p.oid = tgfoid
       where pronamespace = 'meridian'::regnamespace and ${ORIGINAL_NAME} = 'follow_parent' and tgparentid = 0)
     order by (select count(*) from above where child = r.oid) desc, 1, 2`,
    [OUR_COLUMN],
  )
  return children.map(({ column, ...table }) => ({
    title: `remove the tenant from ${formatTable(table)}`,
    sql: [
      ...CHILD_TRIGGERS.map((name) => `drop trigger if exists ${name} on ${quoteTable(table)};`),
      ...(column === null ? [] : [`do ${quoteText(dropColumn(table, column))};`]),
    ].join('\n'),
    locks: quoteTable(table),
  }))
}

/**
 * PL/pgSQL that drops the tenant column. If an index, view or policy of the application uses the column, it only becomes
 * nullable. A column in the primary key stays as it is.
 */
function dropColumn(table: QualifiedName, column: string): string {
  const [alter, oid] = [`alter table ${quoteTable(table)}`, `${quoteText(quoteTable(table))}::regclass`]
  const indexed = `select from pg_index join pg_attribute on attrelid = indrelid and attnum = any(indkey)
      where indrelid = ${oid} and attname = ${quoteText(column)}`
  return `begin
  if exists (${indexed} and indisprimary) then return; end if;
  if not exists (${indexed} and indisreplident) then null;
  elsif exists (select from pg_index where indrelid = ${oid} and indisprimary) then ${alter} replica identity default;
  else ${alter} replica identity full;
  end if;
  ${alter} drop constraint if exists ${HAS_TENANT}, alter ${quoteName(column)} drop not null;
  if not exists (select from pg_depend join pg_attribute on attrelid = refobjid and attnum = refobjsubid
      where refclassid = 'pg_class'::regclass and attname = ${quoteText(column)} and ${oid} in (attrelid, pg_partition_root(attrelid))
        and not exists (select from pg_class where classid = refclassid and oid = objid and relname ~ '_tenant_identity[0-9]*$')) then
    ${alter} drop ${quoteName(column)};
  end if;
end`
}
