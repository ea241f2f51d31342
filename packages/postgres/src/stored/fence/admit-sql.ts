import type { KeyType } from '../../db/keys.ts'
import { IS_TENTATIVE } from '../mixed/protocol.ts'
import { HAS_WRITTEN_GLOBAL_ROWS, SEVERAL_GATES } from '../setting-values.ts'
import { refuseSql } from '../uncatchable.ts'
import { GLOBAL_WRITES } from './global-sql.ts'
import { CHECK_LATE, lateCheckSql } from './late-check-sql.ts'
import { EARLIEST } from './lease-groups.ts'
import { FENCE_LOCKS, LAYOUT_LOCKS, SHARD_LOCKS, SHARED_LOCKS, TENANT_LOCKS, tenantLockSql } from './locks.ts'
import { IS_MIGRATING, IS_NOTING, NOTE_ROW } from './migrating.ts'
import { CHECK_ORIGIN, ORIGIN_SQL } from './origin-sql.ts'

// The PL/pgSQL core of the fence: the triggers that refuse writes to tenants that this database does not own. `fence-sql.ts` installs
// these functions, and the triggers on the application's tables call them.
//
// Example: tenant 42 moves to another region while a transaction here still writes it. If that transaction committed after the move,
// the new owner would lack its rows. So the fence checks twice:
//
// 1. For each written row, the trigger's WHEN condition calls `admit`, which calls `look_up`. That refuses the write, or admits it: it
//    takes a shared advisory lock, which a move waits for, and adds an entry (a gate) to the transaction's setting `meridian.gates`.
// 2. At the commit, the deferred trigger `at_commit` checks that the gates are still valid. One comparison usually proves that
//    (`IS_CALM`). Otherwise `check_gates` examines each gate. If the trigger may have fired early, `late-check-sql.ts` repeats it.
//
// A shard is a range of tenants, and a row of `meridian.shard`, which the agent (the process that manages the database) maintains:
//
// - `state` is open, frozen (only transactions that have already written it may go on) or closed.
// - `opening` is a number that identifies the row, and is never reused.
// - `token` is the owner's fencing token. A session may name the token that it expects in the setting `meridian.token`.
// - `lease` is the number of the sequence that holds the end of the write lease, the time until which the shard may be written.
//   There can be thousands of shards, so those whose leases end at about the same time share a sequence, and form a group.
//
// A transaction's snapshot may hide a later change of these rows, but never hides the value of a sequence. So each change
// raises the fence's version, and four sequences hold the last version that shut out new writers (`narrowed`), shut out running
// ones (`revoked`), replaced an opening (`replaced`), or moved a shard to another group (`regrouped`). Example: a transaction
// reads an open shard at version 12 (`seen`), and version 13 freezes it. `narrowed` is now above `seen`, which warns that the
// row may be outdated.
//
// In the SQL, `held` is the text of `meridian.gates`. A row without an opening has unclaimed keys: tenants of a database that was
// adopted with its data, which no shard has taken yet. Its `layout` is a number that rises whenever a shard takes some of them. This
// has nothing to do with the claims that reserve unique values, for which `admit_claim` exists.

/**
 * PostgreSQL's lock table has a fixed size, so a transaction that writes many tenants cannot lock each. It locks up to this
 * many tenants, then as many whole shards, and then the whole fence.
 */
const LOCKS_MAX = 20
/** While `meridian.gates` is shorter than this, it has at most about `LOCKS_MAX` entries, so they need not be counted. */
export const HELD_CHARACTERS_MAX = 200

/**
 * The fence is calm for a transaction if no lease has ended, and the fence still has the version that the transaction has seen. The
 * sequence `meridian.calm` holds the earliest end of any lease, minus this constant times the present version. So
 * `calm + seen * CALM_STEP_MS > now` tests both at once: with an older version, the sum is more than a day too low. The sequence is
 * empty from just before a change until `compile.ts` has generated `meridian.admit` for the new version.
 */
export const CALM_STEP_MS = 100_000_000
export const CALM = `pg_sequence_last_value('meridian.calm')`
export const NOW_MS = `date_part('epoch', clock_timestamp()) * 1000`

/** SQL: the fence is calm for the version in the first entry of `held`. */
const IS_CALM = `${CALM} + nullif(split_part(held, '/', 3), '')::bigint * ${CALM_STEP_MS} > ${NOW_MS}`

const REGROUPED = `pg_sequence_last_value('meridian.regrouped')`
export const HAS_OLD_SNAPSHOT = `current_setting('transaction_isolation') in ('repeatable read', 'serializable')`

/** Refuses a negative tenant with an error that clients do not retry, because no region owns such a tenant. */
const NEGATIVE = `
      if tenant < 0 then
        ${refuseSql('23514', `format('meridian: the tenant %s is negative', tenant)`)};
      end if;`

/** The COLLATE clause that compares text tenants byte by byte. Empty for other types. */
export const exactly = (type: KeyType): string => (type === 'text' ? ' collate "C"' : '')

/** SQL for the tag of a tenant: the text with which its entry in `meridian.gates` ends, such as `/42;`. */
export const tagSql = (type: KeyType, tenant = 'tenant'): string =>
  `concat('/', ${type === 'text' ? `encode(convert_to(${tenant}, 'UTF8'), 'hex')` : tenant}, ';')`

/** PL/pgSQL for `check_gates` after a `RESET ALL`, which empties `meridian.gates`. The transaction's locks still name its shards. */
const CHECK_BY_LOCKS = `
    select min(coalesce(case when classid = ${FENCE_LOCKS} then meridian.lease_end(${EARLIEST})
        when s.state <> 'closed' and (s.xmax = '0' or not ${HAS_OLD_SNAPSHOT}) then meridian.lease_end(s.lease) end, -1))
      into until_ms from pg_locks left join meridian.shard s on s.opening = objid::bigint
      where pid = pg_backend_pid() and ${SHARED_LOCKS}
        and (classid in (${SHARD_LOCKS}, ${FENCE_LOCKS}) or classid::bigint - ${TENANT_LOCKS.first} between 0 and ${TENANT_LOCKS.mask});
    if until_ms <= ${NOW_MS} then
      perform meridian.refuse(case when until_ms < 0 then 'NOT_LEADER' else 'NO_REGION_LEASE' end,
        'This database lost the right to write before the commit.');
    end if;`

/** PL/pgSQL for the checks at a commit. That of a visit to the home runs only if the SQL condition `isGlobal` holds. */
const commitChecksSql = (isGlobal: string): string => `${CHECK_ORIGIN}
  -- One gate is for the global rows, so a second means that a tenant was written too. The lease is checked last.
  if ${HAS_WRITTEN_GLOBAL_ROWS} and held like ${SEVERAL_GATES} and (${IS_TENTATIVE}) is not true then
    insert into meridian.mixed_write values (pg_current_xact_id(), meridian.now_ms(), held, current_setting('meridian.globals'),
      coalesce(current_setting('meridian.cascaded', true), ''));
  end if;
  if ${isGlobal} and current_setting('${GLOBAL_WRITES.visitor}', true) <> '' then perform meridian.check_visit(); end if;
  if current_setting('${GLOBAL_WRITES.relocated}', true) <> '' then perform meridian.check_relocated(); end if;
  if ${IS_CALM} then return null; end if;
  perform meridian.check_gates();
  return null;`

/**
 * The functions that read `meridian.shard`: `look_up` for a write, and `check_gates` and `at_global_commit` for the commit.
 *
 * The setting `meridian.gates` has ` OPENING/LEASE/VERSION/TENANT;` for each lock of the transaction. It is one string,
 * because each row searches it, and `strpos` is fast. It ends with the transaction or its savepoint, as the locks do, and then
 * reads as ''. A text tenant is written in hex. With version 12 of the fence, these entries stand for a lock on:
 *
 *     ` 7/3/12/42;`  the tenant 42, in the shard that was opened as number 7 and has the lease 3
 *     ` 7/3/12/*;`   every tenant of that shard
 *     ` 0/3/12/*;`   the whole fence. Each further lease gets such an entry too, so that the commit checks it
 *
 * `look_up` returns at once in a migration, and for a tenant that the transaction is already admitted to. Otherwise it first takes a
 * lock. Its loop reads the row of the tenant's shard, and takes the first branch that fits:
 *
 *  1. No row covers the tenant: the write is refused with NOT_LEADER, the error for a tenant that is not owned here.
 *  2. The previous iteration has locked this very row: the loop ends. The loop repeats only if the sequences show that the row may
 *     have changed between reading and locking it.
 *  3. The row has unclaimed keys: it locks their layout, and makes no entry.
 *  4. The transaction has few entries (see `LOCKS_MAX`): it locks the tenant. If that lock is not free at once, an operation
 *     such as a restore of the tenant is shutting out its writers: RANGE_FROZEN.
 *  5. The transaction has locked the whole fence: it adds an entry only if the shard has a lease that no such entry names yet.
 *  6. The transaction has locked the whole shard: it adds nothing.
 *  7. The transaction has fewer than twice `LOCKS_MAX` entries: it locks the shard.
 *  8. Otherwise it locks the whole fence.
 *
 * So a transaction that writes the tenants 1 to 100 of one shard takes branch 4 for the first 20, branch 7 for the next,
 * and branch 6 for the rest. For a tenant without an entry, `meridian.admitted` remembers the last one admitted.
 *
 * With the lock held, `look_up` then decides about the write, again by the first branch that fits:
 *
 *  1. Unclaimed keys pass, unless their row has changed since the snapshot of the transaction: TOKEN_MISMATCH.
 *  2. The session has named another token than the shard's: TOKEN_MISMATCH.
 *  3. The shard is open, and the snapshot has its present row: it passes while the lease lasts.
 *  4. The shard is closed, has no lease, or may have been opened anew since the snapshot: NOT_LEADER.
 *  5. What is left is frozen, or may be. A transaction with an entry for the opening goes on; others get RANGE_FROZEN.
 *
 * `look_up` returns true only for the transaction's first entry. So the deferred trigger is queued once, and checks all entries.
 *
 * `check_gates` fails unless the lease of each entry still runs. It reads a shard's row again only if the sequences show a relevant
 * change since the entry's version (`doubted`), and then also fails if that row is closed or gone.
 *
 * `at_global_commit` replaces `at_commit` on tables that can have global rows, which belong to no tenant. It also records a
 * transaction that has written both kinds of rows, for statistics, and runs the checks for one that a proxy has routed here from
 * another region (`check_visit`, `check_relocated`).
 *
 * The SQL also uses these fragments and idioms:
 *
 * - `CHECK_ORIGIN` refuses a session with a replication origin, because its writes would reach no other region.
 * - In a migration, `IS_NOTING` is true if the written rows are to be recorded. The deferred trigger then fires for each row, and
 *   `NOTE_ROW` records it instead of checking it.
 * - A nonzero `xmax` means that a later transaction has changed the shard's row. Under REPEATABLE READ or SERIALIZABLE, a
 *   second read cannot see the new row, so the old one is stale.
 * - `locked` is the opening that the loop has locked. For unclaimed keys it is the layout, negated so that it equals no
 *   opening.
 * - If `regrouped` is above `seen`, the shard may have left its group, whose lease then says nothing about it. The SQL falls
 *   back on `lease_end(EARLIEST)`, the earliest end of all groups, which is safe for any shard. If that has passed, it reads
 *   the row again.
 * - `return set_config(...) is null` stores a setting and returns false in one step.
 */
export const lookUpSql = (type: KeyType): string => `${ORIGIN_SQL}

-- Returns whether the transaction needs one more check at its commit.
create or replace function meridian.look_up(tenant ${type}) returns boolean language plpgsql as $$
declare
  held text collate "C" := coalesce(current_setting('meridian.gates', true), '');
  tag text collate "C" := ${tagSql(type)};
  s record;
  entry text collate "C";
  locked bigint;
  is_stale boolean := false;
  refusal text;
begin
  if strpos(held, tag) > 0 or current_setting('meridian.admitted', true) = tag or ${IS_MIGRATING} then
    return ${IS_NOTING};
  end if;
  ${CHECK_ORIGIN}
  -- Lock first, then read the row again if it may have changed. A freeze changes the row first, and then polls for locks.
  loop
    select *, (select version from meridian.fence) as seen into s
      from (select high, opening, token, layout, state, lease, xmax <> '0' as is_changed from meridian.shard
            where low${exactly(type)} <= tenant order by low${exactly(type)} desc limit 1) below
      where high is null or tenant < high${exactly(type)};
    if not found then${type === 'bigint' ? NEGATIVE : ''}
      refusal := 'NOT_LEADER';
    elsif locked = coalesce(s.opening, -s.layout) then
      is_stale := s.is_changed and ${HAS_OLD_SNAPSHOT};
      exit;
    elsif s.opening is null then
      perform pg_advisory_xact_lock_shared(${LAYOUT_LOCKS}, s.layout);
    elsif octet_length(held) < ${HELD_CHARACTERS_MAX} or regexp_count(held, ';') < ${LOCKS_MAX} then
      entry := concat(' ', s.opening, '/', s.lease, '/', s.seen, tag);
      if not pg_try_advisory_xact_lock_shared(${tenantLockSql(type)}, s.opening::integer) then refusal := 'RANGE_FROZEN'; end if;
    elsif strpos(held, ' 0/') > 0 then
      entry := case when strpos(held, concat(' 0/', s.lease, '/')) = 0 then concat(' 0/', s.lease, '/', s.seen, '/*;') end;
    elsif held ~ concat(' ', s.opening, '/[0-9/]+[*]') then
      entry := null;
    elsif regexp_count(held, ';') < ${2 * LOCKS_MAX} then
      entry := concat(' ', s.opening, '/', s.lease, '/', s.seen, '/*;');
      perform pg_advisory_xact_lock_shared(${SHARD_LOCKS}, s.opening::integer);
    else
      entry := concat(' 0/', s.lease, '/', s.seen, '/*;');
      perform pg_advisory_xact_lock_shared(${FENCE_LOCKS}, s.seen);
    end if;
    exit when refusal is not null or (pg_sequence_last_value('meridian.narrowed') > s.seen) is not true
      and ((${REGROUPED} > s.seen) is not true or meridian.lease_end(${EARLIEST}) > ${NOW_MS});
    locked := coalesce(s.opening, -s.layout);
  end loop;

  if refusal is not null then null;
  elsif s.opening is null then
    if is_stale then perform meridian.refuse('TOKEN_MISMATCH', 'The ranges have changed since this transaction began.'); end if;
  elsif current_setting('meridian.token', true) not in ('', s.token) then
    perform meridian.refuse('TOKEN_MISMATCH',
      format('Tenant %s has token %s, not %s.', tenant, s.token, current_setting('meridian.token')));
  elsif s.state = 'open' and not is_stale then
    refusal := case meridian.lease_end(s.lease) > ${NOW_MS} when true then null when false then 'NO_REGION_LEASE' else 'NOT_LEADER' end;
  elsif s.state = 'closed' or meridian.lease_end(s.lease) is null or is_stale and pg_sequence_last_value('meridian.replaced') > s.seen then
    refusal := 'NOT_LEADER';
  -- A freeze waits for the transactions that have already written to the shard, so they may go on.
  elsif strpos(held, concat(' ', s.opening, '/')) = 0 then
    refusal := 'RANGE_FROZEN';
  end if;
  if refusal is not null then perform meridian.refuse_tenant(refusal, tenant::text, held <> ''); end if;

  if entry is null then return set_config('meridian.admitted', tag, true) is null; end if;
  return set_config('meridian.gates', held || entry, true) = entry;
end $$;

-- Runs at the commit. Fails unless each shard that the transaction has written is still owned here, under a running lease.
create or replace function meridian.check_gates() returns void language plpgsql as $$
declare
  entry text;
  seen integer;
  is_unsure boolean;
  doubted bigint;
  its_lease integer;
  until_ms bigint;
begin
  if current_setting('meridian.gates', true) = '' then ${CHECK_BY_LOCKS}
  end if;
  foreach entry in array string_to_array(ltrim(coalesce(current_setting('meridian.gates', true), '')), ' ') loop
    -- Read the lease first: it may be renewed for other shards as soon as this shard has left its group.
    until_ms := meridian.lease_end(split_part(entry, '/', 2)::integer);
    seen := split_part(entry, '/', 3);
    is_unsure := ${REGROUPED} > seen;
    if is_unsure then
      until_ms := meridian.lease_end(${EARLIEST});
      is_unsure := (until_ms > ${NOW_MS}) is not true;
    end if;
    doubted := case when is_unsure or seen < greatest(pg_sequence_last_value('meridian.revoked'),
        case when current_setting('meridian.token', true) <> '' then pg_sequence_last_value('meridian.replaced') end)
      then split_part(entry, '/', 1) end;
    if doubted is not null then
      select lease, meridian.lease_end(lease) into its_lease, until_ms from meridian.shard where opening = doubted;
      perform from meridian.shard where opening = doubted and lease = its_lease and state <> 'closed'
        and (xmax = '0' or not ${HAS_OLD_SNAPSHOT});
      if not found then until_ms := null; end if;
    end if;
    if until_ms is null then
      perform meridian.refuse('NOT_LEADER', 'This database lost the range before the commit.');
    elsif until_ms <= ${NOW_MS} then
      perform meridian.refuse('NO_REGION_LEASE', 'The lease ended before the commit.');
    end if;
  end loop;
end $$;

-- The commit trigger of tables that can have global rows, which belong to no tenant and are written only in the home
-- region.
create or replace function meridian.at_global_commit() returns trigger language plpgsql as $$
declare
  held text collate "C" := current_setting('meridian.gates', true);
begin
  ${NOTE_ROW}
  ${CHECK_LATE}
  ${commitChecksSql('true')}
end $$;
${lateCheckSql(commitChecksSql(HAS_WRITTEN_GLOBAL_ROWS))}`

/**
 * The signatures of the functions that do the same as `meridian.admit`. `compile.ts` gives them all the same generated body.
 *
 * - `admit_claim` runs inside the trigger that reserves unique values, which has its own `search_path`. PostgreSQL would plan
 *   each expression of a shared function again whenever that path differs from the last call, so twice in each transaction.
 * - `admit_integer` is for a tenant column of the type `integer`. PostgreSQL would parse a cast to `bigint` in the trigger's
 *   condition again for each statement.
 */
export const admitCopies = (type: KeyType): string[] => [
  `admit_claim(tenant ${type})`,
  ...(type === 'bigint' ? ['admit_integer(tenant integer)'] : []),
]

/** Defines the {@link admitCopies} as plain calls of `meridian.admit`, which replaces any body that `compile.ts` has generated. */
export const admitCopiesSql = (type: KeyType): string =>
  admitCopies(type)
    .map(
      (signature) => `
create or replace function meridian.${signature} returns boolean language plpgsql stable as $$
begin
  return meridian.admit(tenant);
end $$;`,
    )
    .join('')

/**
 * The entry points of the fence. `admit` is the general version, which `compile.ts` later replaces with a faster one. `gauge`
 * reads a shard's state for the agent, and for `open_token`, which tells a proxy whether a tenant may be written now. Its
 * parameter is the column `meridian.shard.gate`, a number of the shard that is unrelated to the entries of `meridian.gates`.
 *
 * `at_commit` has the same steps as `at_global_commit`, without those for global rows. `check_relocated` refuses a transaction
 * that a proxy has routed here from another region, if it has used unreplicated tables or advisory locks.
 */
export const entrancesSql = (type: KeyType): string => `
create or replace function meridian.admit(tenant ${type}) returns boolean language plpgsql stable as $$
begin
  return meridian.look_up(tenant);
end $$;

create or replace function meridian.at_commit() returns trigger language plpgsql stable as $$
declare
  held text := current_setting('meridian.gates');
begin
  ${CHECK_ORIGIN}
  if current_setting('${GLOBAL_WRITES.relocated}', true) <> '' then perform meridian.check_relocated(); end if;
  ${CHECK_LATE}
  if ${IS_CALM} then return null; end if;
  ${NOTE_ROW}
  perform meridian.check_gates();
  return null;
end $$;

-- Reads one value of a shard. The kind meridian.until_ gives the end of its lease, and meridian.open_ gives its opening,
-- negated while it is frozen. Both are 0 for a closed shard.
create or replace function meridian.gauge(kind text, gate integer) returns bigint language plpgsql as $$
begin
  return coalesce((
    select case when kind = 'meridian.until_' then meridian.lease_end(lease) when state = 'open' then opening else -opening end
    from meridian.shard s where s.gate = gauge.gate and state <> 'closed' and meridian.lease_end(lease) is not null
      and (xmax = '0' or not ${HAS_OLD_SNAPSHOT})), 0);
end $$;`
