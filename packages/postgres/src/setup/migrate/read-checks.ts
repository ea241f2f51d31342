/**
 * Up to schema 6, an upgrade left the read checks off, and sessions that name a tenant had a switch of their own. The tables
 * cannot tell that from an operator's `read-checks --off`, so the checks go on. This needs a transaction of its own, after
 * `meridian.watch_copy` was replaced, because its locks hold up the proxies' polls.
 */
export const MIGRATE_READ_CHECKS = `do $$ begin
  if (select version from meridian.installation) >= 7 then return; end if;
  alter table meridian.read_checks drop if exists has_agent;
  update meridian.read_checks set is_on = true;
  drop table if exists meridian.named_checks;
end $$;`
