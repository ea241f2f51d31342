/**
 * Gives each logged table of ours a replica identity. A publication `FOR ALL TABLES` has them too, and PostgreSQL refuses
 * to update or delete in a published table without one. It comes after all that makes tables, and locks only those that lack one.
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
