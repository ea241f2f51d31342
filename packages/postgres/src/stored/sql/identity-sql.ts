/**
 * Gives each logged table in the schema `meridian` a replica identity. A user's publication `FOR ALL TABLES` includes them,
 * and PostgreSQL refuses to update or delete in a published table without one. The installation runs this after it has
 * created all tables. Only the tables that lack an identity are locked.
 */
export const IDENTITY_SQL = `
do $$
declare
  bare regclass;
begin
  for bare in select oid from pg_class where relnamespace = 'meridian'::regnamespace and relkind = 'r' and relpersistence = 'p'
      and relreplident = 'd' and not exists (select from pg_index where indrelid = pg_class.oid and indisprimary and indimmediate) loop
    execute format('alter table %s replica identity full', bare);
  end loop;
end $$;
`
