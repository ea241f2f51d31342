import { recordedColumn } from './sql/kind-sql.ts'

// Keeps the references from Meridian's tables to the system catalogs valid across a dump. A restored database has new OIDs,
// and its columns have new numbers if their table had a dropped column. A `regclass` is dumped as a name, so it stays right,
// but only while its relation exists. Otherwise it is dumped as a number, which any restored table may have.

/**
 * Deletes the records of dropped relations and of a child's further parents whose column is dropped, and brings both the names and the numbers of the columns of child tables and
 * directory tables up to date. Each of the two stands in when the other changes, so neither may stay outdated. It writes only if something has changed.
 */
export const REFRESH_REFERENCES = `do $$ begin
  delete from meridian.local_table where not exists (select from pg_class where oid = relation);
  delete from meridian.materialized_view where not exists (select from pg_class where oid = relation);
  delete from meridian.directory_table where not exists (select from pg_class where oid = relation);
  update meridian.directory_table stored set (source_column, source_number) = (s.attname, s.attnum)
    from meridian.directory_table c, lateral ${recordedColumn('source')} s
    where (c.relation, c.position) = (stored.relation, stored.position) and (c.source_column, c.source_number) <> (s.attname, s.attnum);
  delete from meridian.child_table where not exists (select from pg_class where oid = relation);
  delete from meridian.child_table c where not exists ${recordedColumn('via')} and exists (
    select from meridian.child_table other, lateral ${recordedColumn('via', 'other')} v where other.relation = c.relation);
  update meridian.child_table stored set (tenant_column, tenant_number, via_column, via_number) = (t.attname, t.attnum, v.attname, v.attnum)
    from meridian.child_table c, lateral ${recordedColumn('tenant')} t, lateral ${recordedColumn('via')} v
    where (c.relation, c.position) = (stored.relation, stored.position)
      and (c.tenant_column, c.tenant_number, c.via_column, c.via_number) <> (t.attname, t.attnum, v.attname, v.attnum);
end $$`

/** Unlogged tables with OIDs of tables. A crash empties them too, but a dump has their rows. */
const UNLOGGED = ['mixed_write', 'mixed_count', 'mixed_since', 'tenant_change', 'tenant_change_count']

/**
 * Run this once in a database that was restored from a dump. It empties the tables whose numbers have lost their meaning, and
 * renumbers the columns that an unfinished `schema apply` hides. Those were added last, so they are the last of their table.
 */
export const ADAPT_TO_RESTORED_CATALOG = `do $$
declare
  emptied regclass;
  moved record;
begin
  for emptied in select oid from pg_class where relnamespace = 'meridian'::regnamespace and relname = any('{${UNLOGGED.join()}}') loop
    execute format('delete from %s', emptied);
  end loop;
  for moved in select relation, number, attnum
      from (select relation, number, row_number() over (partition by relation order by number desc) as place from meridian.hidden where number > 0) h,
        lateral (select attnum from pg_attribute where attrelid = relation and attnum > 0 and not attisdropped order by 1 desc offset place - 1 limit 1) a
      where relation in (select relation from meridian.hidden join pg_class on oid = relation where number > relnatts) and attnum <> number
      order by number loop
    update meridian.hidden set number = moved.attnum where (relation, number) = (moved.relation, moved.number);
    if exists (select from pg_trigger where tgrelid = moved.relation and tgname = 'meridian_hidden_' || moved.number) then
      execute format('alter trigger meridian_hidden_%s on %s rename to meridian_hidden_%s', moved.number, moved.relation, moved.attnum);
    end if;
  end loop;
end $$`
