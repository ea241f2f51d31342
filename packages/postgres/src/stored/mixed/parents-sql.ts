import { isEnforcedSql } from '../global/key-sql.ts'
import { FIXED_SETTINGS, RELATION_OF_CHANGE } from './protocol.ts'

// Checks the foreign keys of a mixed transaction's global rows at the home (see `protocol.ts`), which applies them without
// triggers. Example: the transaction inserts an API key of user 7, whom another transaction has just deleted at the home.
//
// A parent may also be a row of a tenant, which the home need not have. So the request lists the parents that are global rows at
// the origin, each as a table and a key. Each database derives the queries for them from its own catalog.

/** The script is idempotent. */
export const PARENTS_SQL = `
-- The rows to which the changed rows have come to refer, each with a query that locks it if it is a global row.
create or replace function meridian.parent_lookups(changes jsonb) returns table (parent jsonb, query text) language plpgsql stable as $$
begin
  return query select distinct jsonb_build_object('table', confrelid::regclass::text, 'key', key),
      format('select true from %s p where %s%s for key share', confrelid::regclass, refers,
        ' and p.' || quote_ident(nullif(tenant_column, '')) || ' is null')
    from jsonb_array_elements(changes) change
      join pg_constraint fk on conrelid = ${RELATION_OF_CHANGE} and contype = 'f' and conparentid = 0 and ${isEnforcedSql('fk')}
      join meridian.listed_table on relation = coalesce(pg_partition_root(confrelid), confrelid) and tenant_column is not null,
      lateral (select jsonb_object_agg(p.attname, change -> 'new' -> a.attname) as key,
          string_agg(format('p.%I operator(%s.%s) %L::%s', p.attname, oprnamespace::regnamespace, oprname,
            change -> 'new' ->> a.attname, format_type(a.atttypid, a.atttypmod)), ' and ') as refers
        from unnest(conkey, confkey, conpfeqop) u (own, theirs, equals) join pg_operator o on o.oid = equals
          join pg_attribute a on (a.attrelid, a.attnum) = (conrelid, own) join pg_attribute p on (p.attrelid, p.attnum) = (confrelid, theirs)
        having every(change -> 'new' ->> a.attname is not null)
          and bool_or(change -> 'new' -> a.attname is distinct from change -> 'old' -> a.attname)) columns;
end $$;

-- Runs at the origin. Returns the field "referenced" of the request.
create or replace function meridian.global_parents(changes jsonb) returns jsonb language plpgsql as $$
declare
  lookup record;
  is_there boolean;
  parents jsonb[] := '{}';
begin
  if changes = '[]' then return '[]'; end if;
  for lookup in select * from meridian.parent_lookups(changes) loop
    execute lookup.query into is_there;
    if is_there then parents := parents || lookup.parent; end if;
  end loop;
  return to_jsonb(parents);
end $$;

-- The queries for the parents that a request lists. Each must find a row at the home.
create or replace function meridian.required_parents(document jsonb) returns setof text language plpgsql stable ${FIXED_SETTINGS} as $$
begin
  return query select query from meridian.parent_lookups(document -> 'changes')
    where parent in (select jsonb_array_elements(document -> 'referenced'));
end $$;
`
