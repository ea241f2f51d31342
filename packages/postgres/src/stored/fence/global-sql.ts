import { homeTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { MIXED_ADMISSION_SQL } from '../mixed/admission-sql.ts'
import { IS_TENTATIVE, MIXED, TENTATIVE } from '../mixed/protocol.ts'
import { raiseSql } from '../refusals.ts'
import { refuseSql } from '../uncatchable.ts'
import { hintSql } from './forced-sql.ts'
import { IS_APPLICATION_LOCK } from './locks.ts'
import { IS_MIGRATING, IS_NOTING } from './migrating.ts'

// The write checks for global rows, which belong to no tenant. Every region has these rows, but only one, the home, may
// write them. The fence (the triggers that refuse writes to tenants owned elsewhere) treats them as rows of the lowest
// tenant. Its errors carry fields from which a proxy learns where it can run the transaction instead.
//
// A mixed write is a transaction that changes both global rows and a tenant. Away from the home it needs two-phase commit
// (`../mixed/`), and its global rows are tentative: they are written locally, and at the commit undone and sent to the home. The home
// counts its own mixed writes, because they would need that slower commit if their tenant moved away.
//
// Gates are the entries of the setting `meridian.gates`, which lists the tenants that the fence has let a transaction write. A proxy
// replays a transaction by rolling it back and running its statements again, and holds it by letting it wait. The agent is the process
// that manages the database, and a claim is a global row that reserves a unique value.

/** The settings and SQLSTATEs by which the fence and a proxy communicate about global rows. */
export const GLOBAL_WRITES = {
  /**
   * A proxy sets this at each login, because it must delay the response to a commit of global rows until the other regions have
   * them. The session then gets a notice with {@link GLOBAL_WRITES.written} at a transaction's first global write.
   */
  watched: 'meridian.watched',
  written: 'MD002',
  /**
   * A proxy sets this in a transaction that it has routed to the home, so that the commit can refuse what only the tenant's
   * owner may do, such as locking its rows. The value is the tenant's key, in hex after an x.
   */
  visitor: 'meridian.visitor',
  /**
   * A proxy switches this on in any other transaction that it has routed away from its session's database. The commit then
   * calls `check_relocated`.
   */
  relocated: 'meridian.relocated',
  /** The SQLSTATE that refuses a transaction that writes global rows and a tenant that the home does not own. */
  mixed: '0A000',
} as const

const SPLIT = 'Write them in two transactions, or move the tenant to the home.'

/**
 * The fence's functions for global rows, and its errors for refused tenants. `fence-sql.ts` includes this script.
 *
 * `admit_global` is the WHEN condition of the triggers. At a transaction's first global write, it either makes the transaction
 * tentative, or checks that this database owns the lowest tenant. The setting `meridian.global` then names that first table, and
 * `meridian.globals` has ` OID;` for each global table that the transaction has written.
 *
 * `refuse_tenant` chooses the error whenever the fence refuses a tenant. NOT_LEADER means that this database does not own the tenant,
 * and `has_written` that the transaction already has a gate. The first case that fits decides:
 *
 * 1. The global rows are unavailable for a moment, as while the home moves. The transaction cannot follow them, because it has
 *    written here or was replayed here for its tenant: the proxy is asked to wait, and to replay it here.
 * 2. The transaction has written only global rows, and now needs another region's tenant. Example: it inserts a user at the
 *    home, and then a membership in a tenant of eu-west. The proxy may replay it in eu-west, as a mixed write.
 * 3. It mixes global rows and a tenant in a way that no replay can help: SQLSTATE 0A000, with the remedy.
 * 4. It has already written another tenant: SQLSTATE 40001, without the field `column`, because it cannot just run elsewhere.
 * 5. It has written nothing yet: SQLSTATE 40001, with the tenant in `column`, so that the proxy can run it at the tenant's owner.
 *
 * The SQL uses these names from other scripts:
 *
 * - `owns(null)` and `claims_for(null)` test whether the lowest tenant (`homeTenant`) is in a range of this database. Only `owns`
 *   also counts a range that is closed for writes. `admit` and `admit_claim` refuse a tenant, or add its gate.
 * - `stays_for_tenant` tells whether the transaction needs a tenant of this database, so that its global writes become tentative.
 * - `mixed_obstacle` and `transaction_obstacle` return NULL if a two-phase commit is possible, and otherwise the remedy.
 * - `replay_value` returns the ids and times that a replay must generate again, or NULL if the transaction cannot be replayed. In
 *   the replay, the setting `MIXED.replayed` has that value. The schema name `MIXED.homeIsMoving` in an error asks the proxy to
 *   wait.
 * - `IS_NOTING`: a migration records its rows, for which the trigger must fire at each row.
 * - The row of `meridian.copy` with the empty key describes the global rows here. Its state is `leading` at their owner.
 *
 * `check_relocated` looks for local tables and advisory locks in `pg_locks`, because the proxy cannot see what functions, views
 * and triggers use. Two kinds of lock are not the application's doing, and pass:
 *
 * - Meridian's own advisory locks, which always have two keys (`objsubid = 1` means one key).
 * - A lock on a local table with a foreign key, if the transaction has deleted a global row: an ON DELETE action may have taken
 *   it. Such a delete shows as a write of `meridian.tombstone`, the table of deleted keys.
 */
export const globalSql = (type: KeyType): string => `${MIXED_ADMISSION_SQL}
-- Transactions that wrote global rows and a tenant. The table has no key, so writers never block each other. The agent sums
-- its rows into mixed_count.
create unlogged table if not exists meridian.mixed_write (xid xid8 not null, at_ms bigint not null, gates text not null,
  globals text not null, cascaded text not null) with (vacuum_truncate = false);
-- The number of mixed writes by tenant and global table. A text tenant is in hex, as in meridian.gates.
create unlogged table if not exists meridian.mixed_count (
  tenant text collate "C",
  relation oid,
  transactions bigint not null,
  first_ms bigint not null,
  last_ms bigint not null,
  primary key (tenant, relation)
);
-- When the counting began. The table has a row while this database is the home. A crash empties it, together with the
-- counts.
create unlogged table if not exists meridian.mixed_since (single boolean primary key default true check (single), since_ms bigint not null);

-- Refuses a write that the home will take in a moment. A proxy holds the transaction, and replays it.
create or replace function meridian.refuse_for_now(code text, detail text) returns void language plpgsql as $$
begin
  ${refuseSql('40001', `'meridian: ' || code`)}, detail = detail, schema = '${MIXED.homeIsMoving}',
    hint = 'Run the transaction again. If that fails too, see: meridian status';
end $$;

-- Whether this database is the home, even if its fence is closed just now, as after a restart.
create or replace function meridian.leads_global_rows() returns boolean language plpgsql stable
  security definer set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from meridian.copy where start_key = '' and document ->> 'state' = 'leading');
end $$;

-- Raises the error for a refused tenant. If the transaction has written no other tenant, it could run at the owner of this
-- one, and the error field "column" names the tenant. Otherwise the field "datatype" does. If it could run there
-- although it has written global rows, the field "constraint" has the value of meridian.replay_value.
create or replace function meridian.refuse_tenant(code text, tenant text, has_written boolean) returns void language plpgsql as $$
declare
  relation text := coalesce(current_setting('meridian.global', true), '');
  detail text := format(case code when 'RANGE_FROZEN' then 'The range of tenant %s is frozen.'
    when 'NOT_LEADER' then 'This database does not own tenant %s.' else 'The lease for tenant %s has ended.' end, tenant);
  deleting constant text := ' To delete a global row, delete only that, and give the foreign keys to it an ON DELETE action (Django: with on_delete=DO_NOTHING).';
  replay text;
begin
  if code = 'NOT_LEADER' and relation <> '' and tenant <> ${quoteText(homeTenant(type))} then
    replay := meridian.replay_value();
  end if;
  if ${IS_TENTATIVE} then relation := ''; end if;
  -- The transaction has to stay here for its tenant. A wait helps it if this database is the home, or was until a moment
  -- ago and can commit the transaction together with the new one.
  if tenant = ${quoteText(homeTenant(type))} and (has_written or current_setting('${MIXED.replayed}', true) <> '') then
    if code <> 'NOT_LEADER' or meridian.leads_global_rows()
        or (meridian.owns(null) or relation <> '') and meridian.transaction_obstacle() is null then
      perform meridian.refuse_for_now(code, detail);
    end if;
  end if;
  if replay is not null then
    ${refuseSql('40001', `'meridian: NOT_LEADER'`)}, column = tenant, constraint = replay, detail = detail,
      hint = ${hintSql('code')};
  elsif has_written and code = 'NOT_LEADER' and relation <> '' then
    ${raiseSql('cannot-be-mixed', { table: 'relation', remedy: `concat(meridian.transaction_obstacle() || ' Or: ', '${SPLIT}', deleting)` })}, table = relation;
  elsif code = 'NOT_LEADER' and relation = '' and current_setting('${GLOBAL_WRITES.visitor}', true) <> '' then
    ${raiseSql('tenant-write-at-home')};
  elsif has_written and code = 'NOT_LEADER' then
    ${refuseSql('40001', `'meridian: NOT_LEADER'`)}, detail = detail, datatype = coalesce(tenant, ''),
      hint = 'Run the transaction again, in the region that owns the tenant.'
        || case when exists (select from meridian.listed_table where tenant_column = '') then deleting else '' end;
  elsif has_written then
    perform meridian.refuse(code, detail);
  elsif code = 'NOT_LEADER' and relation <> '' then
    ${refuseSql('40001', `'meridian: NOT_HOME'`)}, column = tenant, table = relation,
      detail = format('Only the home writes the global rows of %s.', relation),
      hint = format('Run the transaction again. If the proxy cannot lead it to the home, begin it with: SET LOCAL meridian.key = %L', tenant);
  end if;
  ${refuseSql('40001', `'meridian: ' || code`)}, column = tenant, table = relation, detail = detail,
    hint = ${hintSql('code')};
end $$;

-- Admits a write of a global row. Returns whether it is the first global write of the transaction.
create or replace function meridian.admit_global(relation regclass) returns boolean language plpgsql as $$
declare
  entry text := concat(' ', relation::oid, ';');
  is_first boolean := (current_setting('meridian.global', true) <> '') is not true;
  obstacle text;
begin
  if ${IS_NOTING} then return true; end if;
  -- A row that changes its partition has been admitted as a delete and an insert. PostgreSQL may then ask again, without a table.
  if relation = 0 and not is_first then return false; end if;
  -- Nothing refers to the claim of a unique value. So at the home it is no mixed write, and its commit waits for no other region.
  if relation = to_regclass('meridian.claim') then
    if meridian.claims_for(null) then return meridian.admit_claim(${quoteText(homeTenant(type))}::${type}); end if;
  end if;
  if strpos(current_setting('meridian.globals', true), entry) > 0 then return false; end if;
  perform set_config('meridian.globals', concat(current_setting('meridian.globals', true), entry), true);
  if is_first then
    perform set_config('meridian.global', coalesce(pg_partition_root(relation), relation)::text, true);
    if meridian.stays_for_tenant(relation) then perform set_config('${TENTATIVE}', 'on', true);
    else
      perform meridian.admit(${quoteText(homeTenant(type))}::${type});
      -- The commit of a proxy's session waits for the readers. Meridian's own sessions do that themselves where they must.
      obstacle := meridian.global_obstacle(current_setting('${GLOBAL_WRITES.watched}', true) is distinct from 'on'
        and current_setting('application_name') not like 'meridian%' and (${IS_MIGRATING}) is not true);
      if obstacle = 'direct' then
        ${raiseSql('direct-global-write', { table: 'relation' })};
      elsif obstacle is not null and (${IS_MIGRATING}) is not true then
        ${refuseSql('57P03', `'meridian: global writes wait for a region that does not confirm them'`)},
          hint = 'Nothing has committed. See: meridian status';
      end if;
      obstacle := null;
    end if;
  end if;
  if ${IS_TENTATIVE} then obstacle := meridian.mixed_obstacle(relation); end if;
  if obstacle is not null then
    ${raiseSql('cannot-be-mixed', { table: 'relation', remedy: `obstacle || ' Or: ${SPLIT}'` })}, table = relation::text;
  end if;
  if not is_first then return false; end if;
  if current_setting('${GLOBAL_WRITES.watched}', true) = 'on' then
    raise info using errcode = '${GLOBAL_WRITES.written}', message = 'meridian: this transaction writes global rows',
      table = current_setting('meridian.global');
  end if;
  return true;
end $$;

-- Admits a row of a table whose tenant column may be NULL.
create or replace function meridian.admit_row(relation oid, tenant anyelement) returns boolean language plpgsql stable as $$
begin
  if tenant is null then return meridian.admit_global(relation); end if;
  return meridian.admit(tenant::${type});
end $$;

-- Runs before and after the cascade of a deleted global row, and notes the gates that the cascade adds. A cascade works
-- wherever its tenant is, so these do not count as mixed writes.
create or replace function meridian.mark_cascade(begins boolean) returns text language sql volatile
  return case when begins then set_config('meridian.cascade_at', length(concat(current_setting('meridian.gates', true)))::text, true)
    else set_config('meridian.cascaded', concat(current_setting('meridian.cascaded', true),
      substr(current_setting('meridian.gates', true), current_setting('meridian.cascade_at')::integer + 1)), true)
      || set_config('meridian.cascade_at', length(concat(current_setting('meridian.gates', true)))::text, true) end;

create or replace function meridian.local_names() returns setof name language sql stable security definer set search_path = pg_catalog, pg_temp
  as 'select relname from meridian.local_table join pg_class c on c.oid = relation';

-- Refuses the commit of a rerouted transaction that has used local (unreplicated) tables or advisory locks, because these
-- are not the same here as in the database where the transaction began.
create or replace function meridian.check_relocated() returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  written text := current_setting('meridian.globals', true);
  why text;
begin
  select min(case
      when locktype = 'advisory' then case when ${IS_APPLICATION_LOCK} then 'takes an advisory lock' end
      -- A foreign key acts on the rows of this database, wherever the delete came from.
      when t.relation is not null and not exists (select from pg_constraint where contype = 'f' and conrelid = t.relation
          and strpos(written, concat(' ', to_regclass('meridian.tombstone')::oid, ';')) > 0)
        then format('uses the local table %s', t.relation) end) into why
    from pg_locks l left join meridian.local_table t on t.relation = coalesce(pg_partition_root(l.relation), l.relation)
    where pid = pg_backend_pid();
  if why is null then return; end if;
  ${raiseSql('regional-use-elsewhere', { use: 'why' })};
end $$;
`
