import { tagSql } from '../fence/admit-sql.ts'
import type { KeyType } from '../keys.ts'

/**
 * Runs the actions of foreign keys for global rows that are gone. `graves` is a JSON array of rows of `meridian.tombstone`.
 * Rows of tables without a tenant column have the tenant NULL here.
 */
export const cascadeSql = (type: KeyType): string => `
-- For each foreign key to these rows: the parts of a statement that finds the referring rows as c, given the keys as $1.
create or replace function meridian.references_to(graves jsonb) returns table (
  relation text, keys jsonb, name name, action "char", child text, tenant_column name, source text, condition text, assignments text
) language sql stable as $$
  select g.relation, g.keys, conname, confdeltype, case c.relkind when 'p' then '' else 'only ' end || conrelid::regclass,
    (select nullif(t.tenant_column, '') from meridian.listed_table t where t.relation = coalesce(pg_partition_root(conrelid), conrelid)),
    format('jsonb_array_elements($1) e (key), jsonb_to_record(e.key) k (%s)', columns),
    format('%s and not exists (select from %s p where %s)', refers, g.relation, is_present), assignments
  from (select relation, jsonb_agg(key) as keys from jsonb_to_recordset(graves) t (relation text, key jsonb) group by 1) g
    join pg_constraint on confrelid = to_regclass(g.relation) and contype = 'f' and conparentid = 0
    join pg_class c on c.oid = conrelid,
    lateral (
      select string_agg(format('%I %s', p.attname, format_type(p.atttypid, p.atttypmod)), ', ') as columns,
        string_agg(format('k.%I operator(%s.%s) c.%I', p.attname, f.oprnamespace::regnamespace, f.oprname, a.attname), ' and ') as refers,
        string_agg(format('k.%1$I operator(%2$s.%3$s) p.%1$I', p.attname, o.oprnamespace::regnamespace, o.oprname), ' and ') as is_present,
        string_agg(format('%I = %s', a.attname, case confdeltype when 'd' then 'default' else 'null' end), ', ')
          filter (where a.attnum = any(coalesce(confdelsetcols, conkey))) as assignments
      from unnest(conkey, confkey, conpfeqop, conppeqop) u (own, theirs, to_child, to_parent)
        join pg_attribute a on (a.attrelid, a.attnum) = (conrelid, own) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        join pg_operator f on f.oid = to_child join pg_operator o on o.oid = to_parent) parts
  order by pg_constraint.oid $$;

-- Who still refers to them. "acts" is false for NO ACTION and RESTRICT.
create or replace function meridian.referrers(graves jsonb)
  returns table (relation text, key jsonb, tenant ${type}, name name, child text, acts boolean) language plpgsql stable as $$
declare
  r record;
begin
  for r in select * from meridian.references_to(graves) loop
    return query execute format('select distinct $2, e.key, %s::${type}, $3, $4, $5 from %s c, %s where %s',
      coalesce('c.' || quote_ident(r.tenant_column), 'null'), r.child, r.source, r.condition)
      using r.keys, r.relation, r.name, regexp_replace(r.child, '^only ', ''), r.action in ('c', 'n', 'd');
  end loop;
end $$;

-- The application's triggers run, and expect its names. The statement has only qualified ones.
create or replace function meridian.write_as_application(statement text, keys jsonb, tenant ${type}) returns void
  language plpgsql set search_path = pg_catalog, public, pg_temp as $$
begin
  execute statement using keys, tenant;
end $$;

create or replace function meridian.cascade(graves jsonb, tenant ${type}) returns void language plpgsql as $$
declare
  r record;
  condition text;
  is_left boolean;
begin
  perform set_config(name, tenant::text, true) from (select name from meridian.tenant_setting union select 'meridian.key') names;
  for r in select * from meridian.references_to(graves) where action in ('c', 'n', 'd') loop
    continue when tenant is not null and r.tenant_column is null;
    condition := r.condition || case when r.tenant_column is null then ''
      when tenant is null then format(' and c.%I is null', r.tenant_column)
      else format(' and c.%I::${type} operator(pg_catalog.=) $2', r.tenant_column) end;
    perform meridian.write_as_application(case r.action
      when 'c' then format('delete from %s c using %s where %s', r.child, r.source, condition)
      else format('update %s c set %s from %s where %s', r.child, r.assignments, r.source, condition) end, r.keys, tenant);
    continue when r.action <> 'd';
    execute format('select exists (select from %s c, %s where %s)', r.child, r.source, condition) into is_left using r.keys, tenant;
    if is_left then
      raise exception using errcode = '23503', constraint = r.name,
        message = format('meridian: the default of the foreign key %I is the row that is deleted', r.name);
    end if;
  end loop;
end $$;

-- Fails as the cascade would fail at an owner, as far as this database has its rows. It changes nothing.
create or replace function meridian.try_cascade(graves jsonb) returns void language plpgsql as $$
declare
  r record;
  tenant ${type};
begin
  for r in select distinct f.tenant, acts, case when not acts then name end as name, case when not acts then child end as child
      from meridian.referrers(graves) f order by acts loop
    if not r.acts then
      raise exception using errcode = '23503', constraint = r.name,
        message = format('meridian: rows of %s still refer to the deleted row, by the foreign key %I', r.child, r.name);
    end if;
    tenant := r.tenant;
    begin
      perform set_config('meridian.rows', '', true), set_config('meridian.admitted', ${tagSql(type)}, true);
      perform meridian.cascade(graves, tenant);
      set constraints all immediate;
      raise sqlstate 'MD010';
    exception when sqlstate 'MD010' then null;
    end;
  end loop;
end $$;

-- Those of the graves that this database has.
create or replace function meridian.present_graves(graves jsonb) returns jsonb language sql stable as $$
  select coalesce(jsonb_agg(t), '[]') from jsonb_to_recordset(graves) g (relation text, key jsonb) join meridian.tombstone t using (relation, key) $$;

-- Whether the stream of this copy has brought a mark that was sent after that time.
create or replace function meridian.has_mark_after(stream text, ms bigint) returns boolean language sql stable as $$
  select exists (select from meridian.mark where shard = '' and term = split_part(stream, '_', 2) and wall_ms > ms) $$;

-- A tenant that has just come may refer to a new row with the key of a tombstone that the home has removed. So the copy
-- of the home must be later than the last change of the shards. Returns false if it is not.
create or replace function meridian.sweep(graves jsonb, tenant ${type}) returns boolean language plpgsql as $$
begin
  if not meridian.owns(null) and not exists (select from meridian.copy, meridian.fence
      where start_key = '' and document ->> 'state' = 'following' and meridian.has_mark_after(stream, changed_ms)) then
    return false;
  end if;
  perform meridian.cascade(meridian.present_graves(graves), tenant);
  return true;
end $$;

-- Those for which this database has seen the delete, and has no referring row left, not even as a standby.
create or replace function meridian.swept(graves jsonb) returns jsonb language sql stable as $$
  select coalesce(jsonb_agg(done), '[]') from (
    select * from jsonb_to_recordset(case when exists (select from meridian.copy where start_key = '' and document is not null)
      then meridian.present_graves(graves) else graves end) g (relation text, key jsonb)
    except select relation, key from meridian.referrers(graves)) done $$;
revoke all on function meridian.write_as_application, meridian.cascade, meridian.try_cascade, meridian.sweep from public;
`
