/**
 * Up to schema 6, an upgrade left the read checks off, and sessions that name a tenant had a switch of their own. The tables
 * cannot tell that from an operator's `read-checks --off`, so the checks go on. This needs a transaction of its own, after
 * `meridian.watch_copy` was replaced, because its locks hold up the proxies' polls. A poll that began before that still
 * runs the old function, which reads `named_checks`, so the drop waits for it.
 */
export const MIGRATE_READ_CHECKS = `do $$ begin
  if (select version from meridian.installation) >= 7 then return; end if;
  while clock_timestamp() < now() + interval '10 s' and exists (select from pg_stat_activity where datname = current_database()
      and pid <> pg_backend_pid() and state = 'active' and query_start < now() and strpos(query, 'meridian.watch_copy') > 0) loop
    perform pg_sleep(0.01), pg_stat_clear_snapshot();
  end loop;
  alter table meridian.read_checks drop if exists has_agent;
  update meridian.read_checks set is_on = true;
  drop table if exists meridian.named_checks;
end $$;`
