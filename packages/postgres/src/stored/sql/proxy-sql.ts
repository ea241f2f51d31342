import { GLOBAL_WRITES } from '../fence/global-sql.ts'
import { raiseSql } from '../refusals.ts'

// The SQL that supports a proxy when it routes a write of global rows. These rows belong to no tenant. Only one database, the home,
// writes them, and the others (readers) replicate them. So a proxy sends such a transaction to the home, and after the commit waits
// for the readers (`readers-sql.ts`). Otherwise a client could create a user, and then fail a foreign key to it in its own region.
//
// This file adds `check_visit`, which a deferred trigger calls at the commit of a visit: a transaction that was routed to the home,
// although it has named a tenant that another region may own. The function finds out from the transaction's table locks how it has used
// tenant tables, and refuses uses that only the tenant's owner could serve correctly, such as SELECT FOR UPDATE.
//
// `meridian.copy` has the state of the home's rows of that tenant: `leading` if the home owns them, `following` if it replicates
// them, `retired` if it has owned them, and `sealed` if their replication has stopped. A barrier means that the owner had stopped
// writing at that point, and a `refusal` that a replicated row could not be applied.

const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp'

/**
 * What a proxy calls around a global write, with the rights of an application.
 *
 * `check_visit` reads three settings of the transaction. The `visitor` setting is the tenant's key, in hex after an `x`.
 * `meridian.globals` lists the global tables that it has written, each as ` OID;`. `meridian.global` names the first of them, for
 * the error. `check_relocated` refuses advisory locks and unreplicated tables, which are not the same in every database.
 *
 * `meridian.listed_table` has Meridian's tables, and those with a `tenant_column` are the tenant tables. By the lock on each:
 *
 * - RowExclusiveLock is a write. The triggers that refuse writes to another region's tenants have checked it already.
 * - AccessShareLock is a plain read. It passes if the home has a usable copy of the tenant, and the transaction is not
 *   serializable.
 * - RowShareLock passes only if a foreign key explains it: one from a written global table to this table, or one from this table
 *   after the delete of a global row, which writes `meridian.tombstone`.
 * - Every other lock is refused.
 */
export const PROXY_SQL = `
-- Runs at the commit of a transaction that was routed to the home. Unless the home owns its tenant, it has at best used a
-- replica, and the owner knows nothing of its reads and locks. So row locks, serializable reads and reads without a replica
-- are refused.
create or replace function meridian.check_visit() returns void ${AS_AGENT} as $$
declare
  copy jsonb := (select document from meridian.copy
    where start_key <= decode(substr(current_setting('${GLOBAL_WRITES.visitor}'), 2), 'hex') order by start_key desc limit 1);
  written text := current_setting('meridian.globals');
  why text;
begin
  if copy ->> 'state' = 'leading' then return; end if;
  perform meridian.check_relocated();
  select min(case
      when t.relation is null or mode = 'RowExclusiveLock' then null
      when mode = 'AccessShareLock' then case
        -- A copy that was sealed without a barrier has stopped while its owner went on writing.
        when ((copy ->> 'state' in ('following', 'retired') or copy ->> 'state' = 'sealed' and copy -> 'position' ? 'barrier')
            and copy -> 'refusal' is null) is not true
          then format('reads %s, but the home has no copy of its tenant', t.relation)
        when current_setting('transaction_isolation') = 'serializable' then format('reads %s as serializable', t.relation) end
      -- The checks of foreign keys take this lock too.
      when mode = 'RowShareLock' and exists (select from pg_constraint where contype = 'f' and (
        confrelid = t.relation and strpos(written, concat(' ', conrelid, ';')) > 0
        or conrelid = t.relation and strpos(written, concat(' ', 'meridian.tombstone'::regclass::oid, ';')) > 0)) then null
      else format('locks rows of %s', t.relation) end) into why
    from pg_locks l left join meridian.listed_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation) and tenant_column <> ''
    where pid = pg_backend_pid();
  if why is null then return; end if;
  ${raiseSql('tenant-use-at-home', { table: `current_setting('meridian.global')`, use: 'why' })}, table = current_setting('meridian.global');
end $$;
`
