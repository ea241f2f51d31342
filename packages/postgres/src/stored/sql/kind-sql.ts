import { quoteTable, quoteText } from '../../db/quoting.ts'
import { viaColumns } from '../../db/tables-file.ts'
import type { DirectoryTable } from '../../db/tables-file.ts'

// Records what `meridian.listed_table` does not say about a table: the parents of a child table, and how the rows of a
// directory table name their tenant. A directory table is listed as a global table, so replication and the fence need not
// know the difference. Every role may read both tables, because proxies do so with the application's login.

/** The two tables. The script is idempotent. */
export const KIND_SQL = `
-- One row for each parent of a child table, in the order of the tables file.
create table if not exists meridian.child_table (
  relation regclass,
  tenant_column name not null,
  tenant_number smallint not null,
  via_column name not null,
  via_number smallint not null,
  parent regclass not null,
  parent_column name not null,
  -- The foreign key has more columns than via.
  is_composite boolean not null,
  position smallint default 1,
  primary key (relation, position)
);
-- Up to release 0.7.0, a child had one parent.
do $$ begin
  if not exists (select from pg_attribute where attrelid = 'meridian.child_table'::regclass and attname = 'position') then
    alter table meridian.child_table add position smallint default 1, drop constraint child_table_pkey, add primary key (relation, position);
  end if;
end $$;
-- One row with the tenant column of a directory table, or one for each of its via columns.
create table if not exists meridian.directory_table (
  relation regclass,
  position smallint,
  is_via boolean not null,
  source_column name not null,
  source_number smallint not null,
  primary key (relation, position)
);`

/**
 * SQL for a recorded column of the row `record` of one of these tables. Both are tried: its number survives a renaming, and
 * its name a dump.
 */
export const recordedColumn = (role: 'tenant' | 'via' | 'source', record = 'c'): string => `(
  select attname, attnum, attnotnull from pg_attribute
  where attrelid = ${record}.relation and not attisdropped and (attname = ${record}.${role}_column or attnum = ${record}.${role}_number)
  order by attname = ${record}.${role}_column desc limit 1)`

/** SQL for the present names of a child's `via` columns, or NULL for any other table. `relation` is SQL for its OID. */
export const viaSql = (relation: string): string =>
  `(select array_agg(via_.attname::text order by child_.position)
    from meridian.child_table child_, lateral ${recordedColumn('via', 'child_')} via_ where child_.relation = ${relation})`

/** SQL for whether a child table has several possible parents. `relation` is SQL for its OID. */
export const hasSeveralParentsSql = (relation: string): string =>
  `((select count(*) from meridian.child_table child_ where child_.relation = ${relation}) > 1)`

/** A dropped column keeps its recorded name. Commands then fail on it, instead of leaving the table's rows out in silence. */
const sourcesSql = (relation: string, isVia: boolean): string =>
  `(select array_agg(coalesce(source_.attname, directory_.source_column)::text order by directory_.position)
    from meridian.directory_table directory_ left join lateral ${recordedColumn('source', 'directory_')} source_ on true
    where directory_.relation = ${relation} and directory_.is_via = ${isVia})`

/** SQL for the tenant column of a directory table, or NULL. `relation` is SQL for its OID. */
export const directoryColumnSql = (relation: string): string => `${sourcesSql(relation, false)}[1]`

/** SQL for the `via` columns of a directory table, or NULL. `relation` is SQL for its OID. */
export const directoryViaSql = (relation: string): string => sourcesSql(relation, true)

/** The statements that record a global table as a directory table. They fail if it lacks one of the columns. */
export function recordDirectorySql(table: DirectoryTable): string {
  const relation = `${quoteText(quoteTable(table))}::regclass`
  const sources = table.column === undefined ? viaColumns(table) : [table.column]
  return `delete from meridian.directory_table where relation = ${relation};
insert into meridian.directory_table
  select ${relation}, position, ${table.column === undefined}, source, attnum
  from unnest(array[${sources.map(quoteText).join(', ')}]::name[]) with ordinality sources (source, position)
    left join pg_attribute on attrelid = ${relation} and attname = source;`
}
