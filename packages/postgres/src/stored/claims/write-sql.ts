import type { KeyType } from '../../db/keys.ts'
import { IS_TENTATIVE, PLAN_ONCE, TENTATIVE } from '../mixed/protocol.ts'
import { raiseSql } from '../refusals.ts'
import { WITHDRAWN } from '../setting-values.ts'
import { indexNamed } from './index-sql.ts'
import { HAS_SYNCHRONOUS, SYNCHRONOUS_LOCK_TIMEOUT } from './synchronous.ts'

// The two ways to write a claim: a row of `meridian.claim` that reserves a unique value for one tenant in all regions. Only one
// database, the home, changes that table (`write_claim`), and the others have a replicated copy of it. They only record the
// change as a pending claim (`record_claim`), and send it to the home in a two-phase commit. In the
// SQL, `writer` is the tenant of the written row, `holder` the tenant that has the value afterwards, and `claimant` the tenant
// of the existing claim. The stamp of a claim is a random value that each write replaces.
//
// The application's global rows (rows without a tenant) are written outside the home too, and undone before the commit. That
// would deadlock for claims in synchronous mode, where commits wait for another region:
// 1. The write and its undoing are replicated to the home, whose apply worker waits for the lock of the prepared claim.
// 2. The prepared claim waits for the commit of the tenant's database.
// 3. That commit waits for the home's apply worker.
// So only replication ever writes a copy of the claims.
//
// A database's copy of the table lacks the claims of its own latest commits, until replication brings them back. Example:
// tenant 42 inserts the slug `summit`, and deletes it a moment later. The copy shows no claim to delete, but the home has one,
// which would block the slug. So the change names the tenants that have written the value (`writers`, here 42), and the home
// replaces or deletes the claim of any of them, whatever the copy has shown. This is called a merge. It is safe because the
// application's unique index lets only one transaction at a time write the value.
//
// A deferrable index gives no such guarantee, and neither does a row without a tenant, which any region may write. Such a change names
// no writers. The home then demands that its claim has the stamp that the copy has shown, and the commit waits for the new stamp to
// be replicated.

/**
 * A setting with the hash and the ctid of each pending claim of the transaction, the newest first. Under SERIALIZABLE, a scan of
 * a table that all transactions write would make any two of them conflict. A lookup by ctid does not.
 */
const PENDING = 'meridian.pending_claims'
const IS_SERIALIZABLE = `current_setting('transaction_isolation') = 'serializable'`

/**
 * The script is idempotent. The trigger calls `change_claim`, and `is_held` says whether any row has the value afterwards.
 *
 * - At the home, it calls `write_claim`. If some database is in synchronous mode, a wait for a locked claim can be a deadlock
 *   across regions, which PostgreSQL cannot detect. `write_claim_briefly` then gives up soon, and the proxy retries.
 * - Elsewhere, it calls `record_claim`, which keeps one row of `meridian.pending_claim` for each value, with the old and the new claim
 *   as JSON (images). For the first such row, `schedule_claims` queues the deferred trigger that runs the two-phase commit. That
 *   trigger calls `take_pending_claims`, and the home applies each change with `merge_claim`, `replace_claim` or `insert_claim`.
 *
 * `write_claim` and `record_claim` return false if the claim belongs to a tenant of another database, or if a claim that is to be
 * deleted is missing. The fence is the check that this database may write a tenant now, and `meridian.admit` is its entry point.
 *
 * The SQL uses these names from other scripts:
 *
 * - `claims_for` tells whether this database has a tenant's latest rows, and so decides about its claims.
 * - `IS_TENTATIVE`: the transaction has written global rows away from the home. Its commit undoes them, and sets `TENTATIVE` to
 *   `WITHDRAWN`. After that, only a cursor WITH HOLD can still write, which is too late for a claim.
 * - `meridian.claim_doubt` has a row while a new home may lack claims after a failover. `check_claim_doubts` then refuses the
 *   write.
 * - `refuse_for_now` raises an error after which the proxy waits, and runs the transaction again.
 * - An insert into `meridian.commit_turn` queues the deferred trigger. A SERIALIZABLE transaction that has already made one, but
 *   has an empty {@link PENDING}, has run RESET ALL. Its earlier pending claims cannot be found, so it is refused.
 * - `note_duplicate_handling` records whether the write might have survived a duplicate, as with ON CONFLICT. Such an
 *   application expects no 23505, so it gets the retryable 40001 if the home finds a duplicate at the commit.
 *
 * `take_pending_claims` sends an old image only if the home has a use for it:
 *
 * - The copy has shown a claim, so the image has a stamp. The home checks its own claim against that image.
 * - The copy has shown none, and the change is a merged delete, as for `summit` above. The image tells which claim to delete.
 *
 * Otherwise it sends only the new claim, or nothing if the transaction has freed the value again.
 */
export const claimWriteSql = (type: KeyType): string => {
  const parameters = `claimed_index text, hashed uuid, is_held boolean, holder ${type}, writer ${type}`
  const image = (...values: string[]): string =>
    `jsonb_object('{index_name,hash,tenant,stamp}', array[${values.map((each) => `${each}::text collate "C"`).join(', ')}])`
  return `
-- The claims that running transactions will change at the home, as images (see row-changes-sql.ts). No row is ever committed.
-- old_image has only the key if the copy lacks this database's claim. It also has the array "writers", if the home may merge the change.
create unlogged table if not exists meridian.pending_claim (index_name text collate "C" not null, hash uuid not null, old_image jsonb, new_image jsonb,
  xact xid8 not null default pg_current_xact_id()) with (vacuum_truncate = false);

-- Whether a transaction that writes a row of "writer" may change a claim of "claimant". Between the tenants of one database,
-- the application's own index decides. The fence must admit the claimant, because a tenant that is frozen here, or has no
-- lease, may already have newer rows elsewhere.
create or replace function meridian.may_change_claim(claimant ${type}, writer ${type}) returns boolean language plpgsql as $$
begin
  if claimant is not distinct from writer or claimant is null and (${IS_TENTATIVE}) is true then return true; end if;
  if not meridian.claims_for(claimant) then return false; end if;
  if claimant is not null then perform meridian.admit(claimant); end if;
  return true;
end $$;

create or replace function meridian.write_claim(${parameters}) returns boolean language plpgsql as $$
declare
  place tid;
  has_existed boolean;
begin
  if not is_held and ${IS_SERIALIZABLE} then
    -- Unlike a WHERE clause, ON CONFLICT finds the claim without locking an index page into which other writers insert.
    insert into meridian.claim as c values (claimed_index, hashed, writer, hashed) on conflict (index_name, hash)
      do update set stamp = c.stamp where meridian.may_change_claim(c.tenant, writer) returning ctid, stamp <> hashed into place, has_existed;
    delete from meridian.claim where ctid = place;
    return has_existed is true;
  elsif not is_held then
    delete from meridian.claim where index_name = claimed_index and hash = hashed and meridian.may_change_claim(tenant, writer);
    return found;
  end if;
  -- Most values are new, and PostgreSQL prepares DO UPDATE anew for each row.
  insert into meridian.claim values (claimed_index, hashed, holder) on conflict do nothing;
  if not found then
    insert into meridian.claim as c values (claimed_index, hashed, holder) on conflict (index_name, hash)
      do update set tenant = excluded.tenant, stamp = excluded.stamp where meridian.may_change_claim(c.tenant, writer);
    if not found then return false; end if;
  end if;
  if exists (select from meridian.claim_doubt) then perform meridian.check_claim_doubts(); end if;
  return true;
end $$;

create or replace function meridian.write_claim_briefly(${parameters}) returns boolean language plpgsql
  set lock_timeout = '${SYNCHRONOUS_LOCK_TIMEOUT}' as $$
begin
  return meridian.write_claim(claimed_index, hashed, is_held, holder, writer);
exception when lock_not_available then
  perform meridian.refuse_for_now('CLAIM_LOCKED', 'Another transaction is committing the same unique value.');
end $$;

-- Makes the commit of this transaction send its pending claims to the home.
create or replace function meridian.schedule_claims() returns void language plpgsql as $$
begin
  if not ${IS_SERIALIZABLE} then
    if exists (select from meridian.commit_turn) then return; end if;
  elsif exists (select from pg_locks where pid = pg_backend_pid() and relation = 'meridian.commit_turn'::regclass and mode = 'RowExclusiveLock') then
    ${raiseSql('claims-after-reset')};
  end if;
  insert into meridian.commit_turn values (null);
end $$;

create or replace function meridian.record_claim(${parameters}) returns boolean language plpgsql set enable_seqscan = off as $$
declare
  pending text := concat(current_setting('${PENDING}', true));
  place tid := nullif(split_part(split_part(pending, hashed::text, 2), ';', 1), '');
  present jsonb;
  claimant ${type};
  wanted jsonb := case when is_held then ${image('claimed_index', 'hashed', 'holder', 'gen_random_uuid()')} end;
  is_merged boolean := writer is not null and (holder is not null or not is_held);
  written_by xid;
begin
  if current_setting('${TENTATIVE}', true) = ${WITHDRAWN} then
    ${raiseSql('held-cursor-writes', { rows: `'claimed unique values outside the home'` })};
  end if;
  update meridian.pending_claim set new_image = wanted, old_image = case
      when not is_merged then old_image - 'writers'
      when old_image -> 'writers' ? writer::text then old_image
      else jsonb_insert(old_image, '{writers,0}', to_jsonb(writer::text)) end
    where ctid = place and hash = hashed and xact = pg_current_xact_id() returning ctid, xmin into place, written_by;
  if not found then
    is_merged := is_merged and exists (select from pg_index where indexrelid = ${indexNamed('claimed_index')} and indimmediate);
    select ${image('index_name', 'hash', 'tenant', 'stamp')}, tenant into present, claimant
      from meridian.claim where index_name = claimed_index and hash = hashed;
    if present is not null and meridian.may_change_claim(claimant, writer) then
      is_merged := is_merged and claimant is not null;
    elsif is_held and present is null or not is_held and is_merged then
      -- The home may have a claim that has not come back yet. The copy then has none, or still that of an earlier holder.
      present := jsonb_build_object('index_name', claimed_index, 'hash', hashed);
    else
      return false;
    end if;
    if is_merged then present := present || jsonb_build_object('writers', jsonb_build_array(writer::text)); end if;
    if pending = '' then perform meridian.schedule_claims(); end if;
    insert into meridian.pending_claim values (claimed_index, hashed, present, wanted) returning ctid, xmin into place, written_by;
  end if;
  if is_held then perform meridian.note_duplicate_handling(written_by); end if;
  perform set_config('${PENDING}', concat(hashed, place, ';', pending), true);
  return true;
end $$;

-- Gives a claim to "holder", or deletes it unless "is_held".
create or replace function meridian.change_claim(is_home boolean, ${parameters}) returns boolean language plpgsql as $$
begin
  if not is_home then return meridian.record_claim(claimed_index, hashed, is_held, holder, writer); end if;
  if ${HAS_SYNCHRONOUS} then return meridian.write_claim_briefly(claimed_index, hashed, is_held, holder, writer); end if;
  return meridian.write_claim(claimed_index, hashed, is_held, holder, writer);
end $$;

-- Removes the pending claims of this transaction, and returns them as changes. Their order prevents deadlocks at the home.
create or replace function meridian.take_pending_claims() returns jsonb language plpgsql set enable_seqscan = off ${PLAN_ONCE} as $$
declare
  places tid[] := array(select entry[1] from regexp_matches(current_setting('${PENDING}', true), '[(][0-9,]+[)]', 'g') entry);
  changes jsonb;
begin
  if not ${IS_SERIALIZABLE} or places = '{}' then places := array(select ctid from meridian.pending_claim); end if;
  with taken as (delete from meridian.pending_claim where ctid = any(places) and xact = pg_current_xact_id() returning *)
  select jsonb_agg(jsonb_build_object('schema', 'meridian', 'table', 'claim', 'old', was, 'new', new_image)
      || jsonb_strip_nulls(jsonb_build_object('writers', old_image -> 'writers')) order by index_name, hash) into changes
    from taken, lateral (select case when old_image ? 'stamp' or old_image ? 'writers' and new_image is null then old_image - 'writers' end) sent (was)
    where coalesce(was, new_image) is not null;
  return coalesce(changes, '[]');
end $$;

-- Runs at the home. Writes or deletes a claim for another database, unless it belongs to a tenant that the transaction has not
-- locked there. It has locked the writers of the value, and the tenant of "was", which is that database's copy of the claim.
create or replace function meridian.merge_claim(was jsonb, becomes jsonb, writers jsonb) returns void language plpgsql set enable_seqscan = off as $$
declare
  wanted meridian.claim := jsonb_populate_record(null::meridian.claim, coalesce(becomes, was));
  tenants ${type}[] := array(select jsonb_array_elements_text(writers))::${type}[] || (was ->> 'tenant')::${type};
begin
  if becomes is null then
    delete from meridian.claim where index_name = wanted.index_name and hash = wanted.hash and tenant = any(tenants);
    if found then return; end if;
  end if;
  -- A delete gets here too, because only an insert waits for a claim that is prepared, and not yet visible.
  insert into meridian.claim as c values (wanted.index_name, wanted.hash, wanted.tenant, coalesce(wanted.stamp, gen_random_uuid()))
    on conflict (index_name, hash) do update set tenant = excluded.tenant, stamp = excluded.stamp where c.tenant = any(tenants);
  if found and becomes is null then
    delete from meridian.claim where index_name = wanted.index_name and hash = wanted.hash;
  elsif not found and becomes is not null then
    perform meridian.refuse_duplicate(wanted.index_name);
  end if;
end $$;

-- Runs at the home. Changes or deletes a claim for another database, whose copy of it was "was".
create or replace function meridian.replace_claim(was jsonb, becomes jsonb) returns void language plpgsql as $$
declare
  c meridian.claim := jsonb_populate_record(null::meridian.claim, was);
  wanted meridian.claim := jsonb_populate_record(null::meridian.claim, becomes);
begin
  if becomes is null then
    delete from meridian.claim where (index_name, hash, stamp) = (c.index_name, c.hash, c.stamp);
  else
    update meridian.claim set tenant = wanted.tenant, stamp = wanted.stamp where (index_name, hash, stamp) = (c.index_name, c.hash, c.stamp);
  end if;
  if not found then perform meridian.raise_conflict('a unique value'); end if;
end $$;
`
}
