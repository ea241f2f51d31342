import type { KeyType } from '../../db/keys.ts'
import { tagSql } from '../fence/admit-sql.ts'
import { raiseSql } from '../refusals.ts'
import { hasPeriodSql, isEnforcedSql } from './key-sql.ts'

// Carries out ON DELETE actions across regions. Global rows belong to no tenant: the home region writes them, and all
// others replicate them. Example: the home deletes a user to whom orders of a tenant in another region refer. The home may
// not write these orders, and an apply worker fires no foreign key actions, so they would be left dangling.
//
// So the delete leaves a tombstone, a replicated row with the deleted key. The home tries the cascade before it commits
// (`try_cascade`), and so do the other owners if it could fail (`reference-check-sql.ts`). Then the agent beside
// each database runs it for the tenants that it owns (`sweep`), and `swept` reports which tombstones it no longer needs.
//
// In the SQL, `graves` is a JSON array of tombstones. A trial runs the cascade in a subtransaction, and undoes it by raising and
// catching the SQLSTATE MD010. It sets `meridian.admitted`, which lets it pass the fence, the triggers that refuse writes to tenants
// that this database does not own. It also clears `meridian.rows`, which could make its statements skip such tenants' rows.
// `meridian.owns` tells whether this database owns a tenant, or for NULL, the global rows. The agent is the process that manages
// a database.

/** SQLSTATE of a cascade whose statement succeeds, and leaves a referring row. */
export const ROWS_KEPT = 'MD011'

/**
 * Whether PostgreSQL checks the foreign key `fk` before an action can have removed the referring row. The triggers of the
 * foreign keys to the deleted row fire in the order of their creation. Actions that these cause in turn, on further tables, run
 * only after all of them.
 *
 * So the check comes first unless the key is a deferrable NO ACTION (`a`), or an older key between the same tables has an action.
 */
const IS_CHECKED_FIRST = `not (fk.condeferrable and fk.confdeltype = 'a') and not exists (select from pg_constraint other
  where (other.conrelid, other.confrelid) = (fk.conrelid, fk.confrelid) and other.confdeltype in ('c', 'n', 'd') and other.oid < fk.oid)`

/**
 * PL/pgSQL that fails as the cascade of `graves` would fail, and changes nothing. A row that refers to a deleted one with
 * NO ACTION is no obstacle if the cascade removes it, as when a user is both its owner and its editor. For each tenant with
 * referring rows, the code takes these steps:
 *
 * 1. It looks for an obstacle: a referring row whose foreign key is NO ACTION or RESTRICT.
 * 2. If other keys have actions, and PostgreSQL would not check the obstacle first, it runs them as a trial, and looks again. The
 *    trial also fails if it writes global rows (noted in `meridian.globals`) for a tenant that another database owns.
 * 3. If an obstacle remains, it raises the SQLSTATE that PostgreSQL would raise.
 *
 * @param condition limits it to some of the rows `f` of `meridian.referrers`
 */
export function trialSql(type: KeyType, condition = 'true'): string {
  const findObstacle = `select f.name, f.child, fk.confdeltype, ${IS_CHECKED_FIRST} as is_first into obstacle
        from meridian.referrers(graves) f join pg_constraint fk on (fk.conrelid, fk.conname) = (f.child::regclass, f.name)
        where r.has_obstacle and not f.acts and f.tenant is not distinct from r.tenant and ${condition} order by is_first desc limit 1`
  return `declare
    r record;
    obstacle record;
    tenant ${type};
  begin
    for r in select f.tenant, bool_or(acts) as has_action, bool_or(not acts) as has_obstacle
        from meridian.referrers(graves) f where ${condition} group by 1 order by has_action loop
      ${findObstacle};
      tenant := r.tenant;
      if r.has_action and obstacle.is_first is not true then
        begin
          perform set_config('meridian.rows', '', true), set_config('meridian.admitted', ${tagSql(type)}, true),
            set_config('meridian.globals', '', true);
          perform meridian.cascade(graves, tenant);
          perform meridian.write_as_application('set constraints all immediate', null, null);
          if current_setting('meridian.globals') <> '' and not meridian.owns(tenant) then
            ${raiseSql('cascade-leaves-region', {
              action: `format('writes global rows of %s for tenant %s, which is not at the home',
                substring(current_setting('meridian.globals') from '[0-9]+')::oid::regclass, tenant)`,
            })};
          end if;
          ${findObstacle};
          raise sqlstate 'MD010';
        -- PostgreSQL allows a delete whose cascade leaves rows.
        exception when sqlstate 'MD010' or sqlstate '${ROWS_KEPT}' then null;
        end;
      end if;
      continue when obstacle.name is null;
      -- From version 18 on, PostgreSQL has a SQLSTATE of its own for RESTRICT.
      raise exception using constraint = obstacle.name,
        errcode = case when current_setting('server_version_num')::integer >= 180000 and obstacle.confdeltype = 'r' then '23001' else '23503' end,
        message = format('meridian: rows of %s still refer to the deleted row, by the foreign key %I', obstacle.child, obstacle.name);
    end loop;
  end;`
}

/**
 * Runs the actions of foreign keys for global rows that are gone. `graves` is a JSON array of rows of `meridian.tombstone`.
 * Rows of tables without a tenant column have the tenant NULL here.
 *
 * PostgreSQL cannot be asked to run an action for a row that is already gone, so these functions build the statements themselves.
 * `references_to` reads the foreign keys from the catalog, and returns fragments of SQL. With these, `referrers` finds the tenants
 * that still have referring rows, and `cascade` runs one DELETE or UPDATE for each foreign key. The codes of `action` are those of
 * `pg_constraint.confdeltype`: c is CASCADE, n is SET NULL, and d is SET DEFAULT.
 *
 * In the fragments, `c` is the referring row, `k` a deleted key, and `p` a row of the parent table. `refers` matches `c` with
 * `k`. `condition` adds that no parent row has this key again, or for a foreign key with a PERIOD, that the remaining rows no
 * longer cover the period (`covers`). `cascade` first puts the tenant into `meridian.key` and the application's own setting for
 * it (`tenant_setting`), where triggers may read it. If several SET NULL or SET DEFAULT keys (`setters`) act on one row, a single
 * UPDATE resets them all.
 *
 * `sweep` and `swept` read the row of `meridian.copy` with the empty key, which describes this database's copy of the global
 * rows. It is `following` if the copy is complete and gets the home's changes by the subscription `stream`, and has no document
 * if there is no copy. `changed_ms` is the time of the last change of the ranges (shards) that this database owns.
 * `has_mark_after` finds a subscription's last heartbeat under the id in its name.
 */
export const cascadeSql = (type: KeyType): string => `
-- The cascades that the agent cannot finish. "shown" may leave the region; "whole" has the message of the application too.
create unlogged table if not exists meridian.stuck_cascade (place integer primary key, tenant text, shown text not null, whole text not null);

-- For each foreign key to these rows: the parts of a statement that finds the referring rows as c, given "keys" as $1.
-- "resets" has SQL for the new value of each column that the action sets.
drop function if exists meridian.references_to;
create function meridian.references_to(graves jsonb) returns table (
  relation text, keys jsonb, name name, action "char", child text, tenant_column name, source text, condition text, resets jsonb, refers text
) language sql stable as $$
  select g.relation, g.keys, conname, confdeltype, case c.relkind when 'p' then '' else 'only ' end || conrelid::regclass,
    (select nullif(t.tenant_column, '') from meridian.listed_table t where t.relation = coalesce(pg_partition_root(conrelid), conrelid)),
    format('jsonb_array_elements($1 -> %L) e (key), jsonb_to_record(e.key) k (%s)', g.relation, columns),
    format('%s and not exists (select from %s p where %s%s)', refers, g.relation, is_present, covers), resets, parts.refers
  from (select relation, jsonb_object_agg(relation, jsonb_agg(key)) over () as keys
        from jsonb_to_recordset(graves) t (relation text, key jsonb) group by 1) g
    join pg_constraint fk on confrelid = to_regclass(g.relation) and contype = 'f' and conparentid = 0 and ${isEnforcedSql('fk')}
    join pg_class c on c.oid = conrelid,
    lateral (
      select string_agg(format('%I %s', p.attname, format_type(p.atttypid, p.atttypmod)), ', ') as columns,
        string_agg(format('k.%I operator(%s.%s) c.%I', p.attname, f.oprnamespace::regnamespace, f.oprname, a.attname), ' and ') as refers,
        string_agg(format('k.%1$I operator(%2$s.%3$s) p.%1$I', p.attname, o.oprnamespace::regnamespace, o.oprname), ' and ')
          filter (where not is_period) as is_present,
        min(format(' having range_agg(p.%I) @> c.%I', p.attname, a.attname)) filter (where is_period) as covers,
        jsonb_object_agg(a.attname, coalesce(case confdeltype when 'd' then coalesce(
            (select pg_get_expr(adbin, adrelid) from pg_attrdef where (adrelid, adnum) = (conrelid, own)),
            (select pg_get_expr(typdefaultbin, 0) from pg_type where oid = a.atttypid)) end, 'null'))
          filter (where a.attnum = any(coalesce(confdelsetcols, conkey))) as resets
      from unnest(conkey, confkey, conpfeqop, conppeqop) with ordinality u (own, theirs, to_child, to_parent, n)
        cross join lateral (select n = cardinality(conkey) and ${hasPeriodSql('fk')} as is_period) kind
        join pg_attribute a on (a.attrelid, a.attnum) = (conrelid, own) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        join pg_operator f on f.oid = to_child join pg_operator o on o.oid = to_parent) parts
  order by fk.oid $$;

-- The tenants whose rows still refer to the deleted keys, by foreign key. "acts" is false for NO ACTION and RESTRICT.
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

-- Where the application's triggers look for their names: the paths that are set for the database and the owners of its
-- tables, and then the schemas of these tables and of extensions. "$user" would be the agent.
create or replace function meridian.application_path() returns text language sql stable as $$
  with listed as (select relowner, relnamespace from meridian.listed_table join pg_class c on c.oid = relation
                  where relnamespace <> 'meridian'::regnamespace)
  select concat_ws(', ', 'pg_catalog', string_agg(path, ', ' order by rank, path), 'pg_temp') from (
    select replace(substr(entry, length('search_path=') + 1), '"$user"', 'pg_catalog'), 2 * (setrole = 0)::integer + (setdatabase = 0)::integer
      from pg_db_role_setting, unnest(setconfig) entry
      where starts_with(entry, 'search_path=') and entry <> 'search_path=' and (setrole = 0 or setrole in (select relowner from listed))
        and setdatabase in (0, (select oid from pg_database where datname = current_database()))
    union select 'public', 4
    union select relnamespace::regnamespace::text, 5 from listed
    union select extnamespace::regnamespace::text, 6 from pg_extension) paths (path, rank) $$;

-- Runs a statement under the search path that the triggers of the application expect. The statement itself must have only
-- qualified names. The path is restored when the function returns.
create or replace function meridian.write_as_application(statement text, keys jsonb, tenant ${type}) returns void
  language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform set_config('search_path', meridian.application_path(), true);
  execute statement using keys, tenant;
end $$;

-- Runs the actions CASCADE, SET NULL and SET DEFAULT on the rows of one tenant.
create or replace function meridian.cascade(graves jsonb, tenant ${type}) returns void language plpgsql as $$
declare
  r record;
  setters jsonb := (select jsonb_agg(jsonb_build_object('name', f.name, 'child', f.child, 'resets', f.resets,
    'refers', format('exists (select from %s where %s)', f.source, f.condition))) from meridian.references_to(graves) f where action in ('n', 'd'));
  other record;
  condition text;
  resets jsonb;
  is_shared boolean;
  is_left boolean;
begin
  perform set_config(name, tenant::text, true) from (select name from meridian.tenant_setting union select 'meridian.key') names;
  for r in select * from meridian.references_to(graves) where action in ('c', 'n', 'd') loop
    continue when tenant is not null and r.tenant_column is null;
    condition := r.condition || case when r.tenant_column is null then ''
      when tenant is null then format(' and c.%I is null', r.tenant_column)
      else format(' and c.%I::${type} operator(pg_catalog.=) $2', r.tenant_column) end;
    -- The second update of a row would check all its foreign keys, and fail at one whose action is still due.
    resets := r.resets;
    for other in select * from jsonb_to_recordset(setters) f (name name, child text, resets jsonb, refers text)
        where r.action <> 'c' and f.child = r.child and f.name <> r.name loop
      execute format('select exists (select from %s c, %s where %s and %s)', r.child, r.source, condition, other.refers)
        into is_shared using r.keys, tenant;
      continue when not is_shared;
      resets := (select jsonb_object_agg(key, format('case when %s then %s else c.%I end', other.refers, value, key))
        from jsonb_each_text(other.resets)) || resets;
    end loop;
    perform meridian.write_as_application(case r.action
      when 'c' then format('delete from %s c using %s where %s', r.child, r.source, condition)
      else format('update %s c set %s from %s where %s', r.child,
        (select string_agg(format('%I = %s', key, value), ', ') from jsonb_each_text(resets)), r.source, condition) end, r.keys, tenant);
    execute format('select exists (select from %s c, %s where %s)', r.child, r.source, condition) into is_left using r.keys, tenant;
    if is_left and r.action = 'd' then
      raise exception using errcode = '23503', constraint = r.name,
        message = format('meridian: the default of the foreign key %I is the row that is deleted', r.name);
    elsif is_left then
      -- A trigger or rule has kept the rows. If this committed, each sweep would repeat its effects.
      raise exception using errcode = '${ROWS_KEPT}', constraint = r.name,
        message = format('a trigger or rule keeps the rows of %s', regexp_replace(r.child, '^only ', ''));
    end if;
  end loop;
end $$;

-- Fails as the cascade would fail at an owner, as far as this database has its rows. It changes nothing.
create or replace function meridian.try_cascade(graves jsonb) returns void language plpgsql as $$
begin
  ${trialSql(type)}
end $$;

-- Filters the given tombstones down to those that this database has.
create or replace function meridian.present_graves(graves jsonb) returns jsonb language sql stable as $$
  select coalesce(jsonb_agg(t), '[]') from jsonb_to_recordset(graves) g (relation text, key jsonb) join meridian.tombstone t using (relation, key) $$;

-- Whether this subscription has applied a mark (a heartbeat row) that was sent after the given time.
create or replace function meridian.has_mark_after(stream text, ms bigint) returns boolean language sql stable as $$
  select exists (select from meridian.mark where shard = '' and term = split_part(stream, '_', 2) and wall_ms > ms) $$;

-- Runs the cascade for one tenant. A tenant that has just moved here may refer to a new row that reuses the key of a
-- tombstone, which the home has removed. So the global rows here must be newer than the last change of the shards. Returns
-- false if they are not.
create or replace function meridian.sweep(graves jsonb, tenant ${type}) returns boolean language plpgsql as $$
begin
  if not meridian.owns(null) and not exists (select from meridian.copy, meridian.fence
      where start_key = '' and document ->> 'state' = 'following' and meridian.has_mark_after(stream, changed_ms)) then
    return false;
  end if;
  perform meridian.cascade(meridian.present_graves(graves), tenant);
  return true;
end $$;

-- The given tombstones whose delete this database has seen, and to which none of its rows refers, not even a replicated
-- one.
create or replace function meridian.swept(graves jsonb) returns jsonb language sql stable as $$
  select coalesce(jsonb_agg(done), '[]') from (
    select * from jsonb_to_recordset(case when exists (select from meridian.copy where start_key = '' and document is not null)
      then meridian.present_graves(graves) else graves end) g (relation text, key jsonb)
    except select relation, key from meridian.referrers(graves)) done $$;
`
