import type { KeyType } from '../../db/keys.ts'
import { IS_MIGRATING } from '../fence/migrating.ts'
import { SKIPS_ORIGINS } from '../fence/origin-sql.ts'
import { ALLOWS_DDL } from '../setting-values.ts'

// Checks the ownership of tenants for sessions in replica mode, such as a bulk load.
//
// Meridian has two kinds of triggers on each replicated table. The fence refuses writes to tenants that this database does not
// own. The guard fires only in replica mode, and filters the rows of streams, Meridian's subscriptions to other regions. A
// claim is a row that reserves a unique value in all regions, and the agent is the process that manages the database.

/**
 * The fence for writers with `session_replication_role = replica`, for which its ordinary triggers do not fire. Without it, a
 * bulk load or a user's subscription would go on writing to a tenant that has moved away, and the owner would never get the rows.
 *
 * The guard calls it for each row that no stream of Meridian has brought. Three writers may write any tenant:
 *
 * - the agent's role, because it maintains this database's replicas of other regions' tenants;
 * - a session with `meridian.ddl = on`, as all of Meridian's own connections are, for the same reason;
 * - a migration, because it makes the same change in every database.
 *
 * `admit_replica` does this:
 *
 * 1. It finds out once whether the session is the worker of a user's subscription, and keeps that in `meridian.subscriber`.
 * 2. From PostgreSQL 16 on (`SKIPS_ORIGINS`), streams have `origin = none`, so such a worker's rows would reach no other region.
 *    `refuse_origin` therefore fails if any stream reads this database. Otherwise the worker goes on, but skips the check at the
 *    commit (step 4), whose trigger it may be unable to defer. That is safe, because without a stream no standby can take over.
 * 3. `note_replica_write(0)` asks the agent to add the missing claims. 0 stands for all tables.
 * 4. `meridian.admit` is the fence's check of the tenant. It returns true if the transaction needs one more check at its commit,
 *    in which `at_commit` makes sure that the database still may write.
 * 5. `meridian.accepted` caches the tenant, so that the guard lets its next rows pass without this call. The prefix `=` tells a
 *    tenant with an empty name from an empty setting.
 */
export const replicaWriteSql = (type: KeyType): string => `
-- An insert schedules the check of the fence at the commit. No row stays in this table.
create unlogged table if not exists meridian.replica_write () with (vacuum_truncate = false);
do $$ begin
  if not exists (select from pg_trigger where tgrelid = 'meridian.replica_write'::regclass) then
    create constraint trigger at_replica_commit after insert on meridian.replica_write initially deferred
      for each row execute function meridian.at_commit();
    alter table meridian.replica_write enable always trigger at_replica_commit;
  end if;
end $$;

-- Makes the agent look for values without a claim, because the triggers for claims do not fire in replica mode. That reads whole
-- tables, so it does nothing in another session. Only a privileged role can enter replica mode.
create or replace function meridian.note_replica_write(part oid) returns void language plpgsql
  security definer set search_path = pg_catalog, pg_temp as $$
begin
  if current_setting('session_replication_role') = 'replica' then perform meridian.note_unclaimed(part); end if;
end $$;

create or replace function meridian.admit_replica(tenant text) returns void language plpgsql as $$
declare
  scheduled tid;
  is_first boolean;
  checks_commit boolean := true;
begin
  if (current_setting('meridian.subscriber', true) <> '') is not true then
    perform set_config('meridian.subscriber', (count(*) > 0)::text, false) from pg_catalog.pg_stat_subscription where pid = pg_backend_pid();
  end if;
  if current_setting('meridian.subscriber') = 'true' then
    perform meridian.refuse_origin();
    -- From PostgreSQL 16 on, an apply worker may be unable to defer a trigger. It gets here only if no standby could take over.
    checks_commit := not ${SKIPS_ORIGINS};
  elsif ${ALLOWS_DDL} or ${IS_MIGRATING} then
    perform set_config('meridian.accepted', '=' || tenant, true);
    return;
  elsif current_user = (select pg_get_userbyid(relowner) from pg_catalog.pg_class where oid = 'meridian.installation'::regclass) then
    return;
  end if;
  perform meridian.note_replica_write(0);
  is_first := meridian.admit(tenant::${type});
  if is_first and checks_commit then
    insert into meridian.replica_write default values returning ctid into scheduled;
    delete from meridian.replica_write where ctid = scheduled;
  end if;
  perform set_config('meridian.accepted', '=' || tenant, true);
end $$;
`
