import { rows } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteText } from '../db/quoting.ts'

// The planner's statistics hold sample values, so pg_stats can show a tenant's email addresses after its rows are deleted.
// ANALYZE replaces most of them. It keeps the old statistics of an empty table or partition, of a partial index without
// entries, and of a column or statistics object whose target is 0.

/** SQL for an array of the OIDs of a relation and all its partitions. */
export const partsSql = (relation: string): string =>
  `array(select ${quoteText(relation)}::regclass::oid union select relid from pg_partition_tree(${quoteText(relation)}))`

/** A FROM clause with the column statistics `s` of each relation `c` that is one of these tables or one of their indexes. */
const columnStatistics = (parts: string): string => `
  unnest(${parts}) part, lateral (select part union select indexrelid from pg_index where indrelid = part) analyzed (oid)
  join pg_class c on c.oid = analyzed.oid join pg_namespace n on n.oid = c.relnamespace
  join pg_stats s on s.schemaname = n.nspname and s.tablename = c.relname`

/** A FROM clause with the extended statistics `e` that have data, and that the last ANALYZE has skipped. */
const skippedExtendedStatistics = (parts: string): string => `
  pg_statistic_ext e join pg_class c on c.oid = e.stxrelid join pg_namespace n on n.oid = e.stxnamespace
  where c.oid = any(${parts})
    and (c.reltuples <= 0 or e.stxstattarget = 0
      or exists (select from pg_attribute where attrelid = c.oid and attnum = any(e.stxkeys) and attstattarget = 0))
    and exists (select from pg_stats_ext where statistics_schemaname = n.nspname and statistics_name = e.stxname)`

const MAY_DELETE = `current_setting('is_superuser')::boolean`
const MAY_CLEAR = `current_setting('server_version_num')::integer >= 180000`

/** SQL: the connected role can remove column statistics. Before PostgreSQL 18, only a superuser can. */
export const MAY_REMOVE_STATISTICS = `(${MAY_DELETE} or ${MAY_CLEAR})`

const rebuildSql = (relation: string): string => `
declare
  parts oid[] := ${partsSql(relation)};
  statement text;
  restore text := '';
begin
  -- A table that was never used stays unanalyzed, because the planner expects such a table to grow.
  if not exists (select from pg_class where oid = any(parts) and (reltuples >= 0 or pg_relation_size(oid) > 0))
    and not exists (select from ${columnStatistics('parts')}) then return; end if;

  if ${MAY_DELETE} then
    analyze ${relation};
    delete from pg_statistic where xmin <> pg_current_xact_id()::xid
      and starelid = any(parts || array(select indexrelid from pg_index where indrelid = any(parts)));
    delete from pg_statistic_ext_data where xmin <> pg_current_xact_id()::xid
      and stxoid in (select oid from pg_statistic_ext where stxrelid = any(parts));
    return;
  end if;

  if ${MAY_CLEAR} then
    perform pg_clear_attribute_stats(s.schemaname, s.tablename, s.attname, s.inherited) from ${columnStatistics('parts')};
  else
    foreach statement in array array(select format('alter table only %s alter %I set statistics ', c.oid::regclass, a.attname)
        from ${columnStatistics('parts')} join pg_attribute a on a.attrelid = c.oid and a.attname = s.attname where a.attstattarget = 0) loop
      execute statement || '1';
      restore := restore || statement || '0;';
    end loop;
  end if;
  analyze ${relation};
  execute restore;

  -- Only a superuser can delete the data of a statistics object, so other roles create the object again.
  foreach statement in array array(select format('drop statistics %1$s; %2$s; alter statistics %1$s set statistics %3$s; '
        'comment on statistics %1$s is %4$L; alter statistics %1$s owner to %5$s', format('%I.%I', n.nspname, e.stxname),
        pg_get_statisticsobjdef(e.oid), coalesce(e.stxstattarget, -1), obj_description(e.oid, 'pg_statistic_ext'), e.stxowner::regrole)
      from ${skippedExtendedStatistics('parts')}) loop
    begin
      execute statement;
    exception when insufficient_privilege then null;
    end;
  end loop;
end`

/**
 * Replaces the statistics of a table or materialized view by those of its present rows. That includes its partitions,
 * expression indexes and extended statistics. It blocks neither reads nor writes.
 *
 * @param relation its quoted name
 * @returns the quoted names of the tables whose statistics still hold old values, because the role cannot remove them
 */
export async function rebuildStatistics(db: Database, relation: string): Promise<string[]> {
  await db.query(`do ${quoteText(rebuildSql(relation))}`)
  const stale = await rows<{ name: string }>(
    db,
    `select part::regclass::text as name from ${columnStatistics(partsSql(relation))}
     where c.reltuples <= 0 and num_nonnulls(s.most_common_vals, s.histogram_bounds, s.most_common_elems) > 0
     union select c.oid::regclass::text from ${skippedExtendedStatistics(partsSql(relation))} order by 1`,
  )
  return stale.map(({ name }) => name)
}
