import { rows } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { quoteName, quoteTable, quoteText } from '../../../db/quoting.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { columnListSql } from '../../../stored/sql/copy-sql.ts'
import type { NewTable } from '../planned-version.ts'
import type { ColumnShape, TableShape } from './shape.ts'

// Hides the columns and tables that a migration adds until its schema version is active. `meridian schema apply` changes
// regions one after another, and a subscriber that lacks a new column could not apply rows that have it.
//
// While an object is listed in `meridian.hidden` (by attribute number, or 0 for a whole table), Meridian's publications leave
// it out, and guard triggers refuse to write it. So databases with and without the version exchange rows, and undoing it
// loses no data.

const guardName = (number: number): string => `meridian_hidden_${number}`

/**
 * SQL that makes Meridian's publications list the table's columns that are not hidden, and keeps their row filters.
 * `meridian.stamp_of` computes a publication's fingerprint, and `meridian.stamp.own` is the one after Meridian's last change. A
 * difference shows that someone else has changed the publication, so `own` is updated only if it matched before.
 */
export const republishSql = (oid: number): string => `
do $$
declare
  p record;
  before text;
begin
  for p in select pubname, prrelid::regclass as name, pg_get_expr(prqual, prrelid) as filter, ${columnListSql('prrelid')} as list
      from pg_publication_rel join pg_publication on pg_publication.oid = prpubid
      where prrelid = ${oid} and pubname ~ '^meridian_([0-9a-f]{12}|all)$' loop
    before := meridian.stamp_of(p.pubname);
    execute format('alter publication %1$I drop table only %2$s; alter publication %1$I add table only %2$s %3$s %4$s',
      p.pubname, p.name, p.list, 'where (' || p.filter || ')');
    update meridian.stamp set own = meridian.stamp_of(name) where name = p.pubname and own = before;
  end loop;
end $$`

/**
 * SQL that hides new columns, and allows only their defaults (`fallback`): `meridian.too_early` raises an error for any other
 * value. Values are compared as text, because some types lack equality.
 */
export function hideColumnsSql(table: TableShape, columns: readonly ColumnShape[]): string[] {
  if (columns.length === 0) return []
  const guard = ({ number, name, type, fallback }: ColumnShape): string =>
    `create trigger ${guardName(number)} after insert or update on ${quoteTable(table)} for each row
       when (new.${quoteName(name)}::text is distinct from (${fallback})::${type}::text)
       execute function meridian.too_early(${quoteText(`The column ${name}`)})`
  return [
    `insert into meridian.hidden values ${columns.map(({ number }) => `(${table.oid}, ${number})`).join(', ')}`,
    ...columns.filter(({ isGenerated }) => !isGenerated).map(guard),
    republishSql(table.oid),
  ]
}

/**
 * SQL that hides a new table, and refuses inserts into it. `column` is its tenant column: empty for a global table, and null
 * for a shared one. A shared table is not replicated, but filled alike in every region. It gets no guard, so a migration may
 * fill it.
 */
export function hideTableSql(table: NewTable): string[] {
  const name = quoteTable(table)
  const row = (column: string): string => `insert into meridian.hidden values (${quoteText(name)}, 0, ${column})`
  if (table.column === null) return [row('null')]
  return [
    row(quoteText(table.column)),
    `create trigger ${guardName(0)} before insert on ${name} for each row execute function meridian.too_early('A row')`,
  ]
}

export interface Hidden extends QualifiedName {
  readonly oid: number
  /** The attribute numbers of the table's hidden columns, or 0 for the table itself. */
  readonly numbers: readonly number[]
  /** The whole table is hidden. */
  readonly isNew: boolean
  /** The tenant column of a new tenant table. Empty for a new global table, which is replicated whole, and otherwise null. */
  readonly column: string | null
}

export function readHidden(db: Database): Promise<Hidden[]> {
  return rows<Hidden>(
    db,
    `select c.oid::int8::float8 as oid, nspname as schema, relname as name, array_agg(number::int) as numbers,
            bool_or(number = 0) as "isNew", max(tenant_column::text) as column
     from meridian.hidden join pg_class c on c.oid = relation join pg_namespace n on n.oid = relnamespace
     group by 1, 2, 3 order by 1`,
  )
}

export const dropGuardsSql = (table: Hidden): string[] =>
  table.numbers.map((number) => `drop trigger if exists ${guardName(number)} on ${quoteTable(table)}`)
