import { homeTenant, keySql } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { exactly, tagSql } from '../fence/admit-sql.ts'
import { IS_RUNNING } from '../fence/forced-sql.ts'
import { IS_RELAYED, IS_TENTATIVE } from '../mixed/protocol.ts'
import { CLAIM_DOUBT_SQL } from './doubts.ts'
import { CLAIMED_INDEX_SQL, indexNamed } from './index-sql.ts'
import { SYNCHRONOUS_CLAIMS_SQL } from './synchronous.ts'
import { claimWriteSql } from './write-sql.ts'

// Keeps a unique value unique in all regions. Example: tenant 7 in us-east and tenant 8 in eu-west both insert the slug
// `summit`. Each local index accepts it, and neither region can then apply the other's row. So a trigger also writes a claim:
// a row of the global table `meridian.claim`, with a keyed hash of the value. All global rows commit in one database, the
// home, where the primary key of that table refuses the second writer.
//
// A writer that cannot commit global rows, such as a direct session away from the home, is only checked against the claims
// that its database has. It leaves a note, and the database's agent then repairs the claims (`claims/claim-keeper.ts`).
//
// In the SQL, `writer` is the tenant of the written row, and `holder` the tenant that has the value afterwards, if `is_held`.
// The fence is the set of triggers that admit writes only to tenants that this database owns, and a shard is a range of such
// tenants. A transaction is tentative if it has written global rows away from the home, which it sends there at its commit.

/** SQL for the key of the hashes. It is stored as a claim without an index, so that it replicates and fails over with them. */
export const HASH_KEY = `(select hash from meridian.claim where index_name = '')`

/**
 * SQL: the fence has admitted this transaction to the tenant `writer`, so this database owns it. It needs no query, because the
 * fence lists each admitted tenant in the setting `meridian.gates`, by a tag such as `/42;`.
 */
const isAdmitted = (type: KeyType): string =>
  `(strpos(current_setting('meridian.gates', true), ${tagSql(type, 'writer')}) > 0) is true`

/** The most claims that one transaction writes away from the home, so that its commit stays within the limits of size and time. */
const PENDING_MAX = 2_000

/**
 * The table of claims, and the functions by which the trigger of `trigger-sql.ts` maintains it. The script is idempotent.
 *
 * The entry point is `assign_claim`, which the trigger calls for each value that a row has taken or freed:
 *
 * 1. It does nothing for a tenant that this database does not own (`owns`), because that tenant's owner maintains its claims.
 * 2. If the transaction can claim, `change_claim` writes the claim at the home, or elsewhere records it for the commit. A value that
 *    another database's tenant has claimed gives SQLSTATE 23505, or a retryable error for ON CONFLICT (`refuse_claimed`).
 * 3. No claim can be computed until the key of the hashes has been replicated here. If the index is protected already
 *    (`is_filled`), a new value then gets a retryable error, because it could be a duplicate. Otherwise the write is accepted:
 *    the agent has yet to claim the index's existing values, and will claim this one with them.
 * 4. If the transaction cannot claim, the value is only checked against the local claims, and `note_unclaimed` leaves the note.
 *
 * At the home, every transaction can claim. Elsewhere, `can_claim` demands that it can commit together with the home: it comes
 * through a proxy, has fewer than {@link PENDING_MAX} claims, and no setting prevents a two-phase commit. Nor may `force-open` be
 * in effect (`meridian.forced`), with which an operator lets a database write without the cluster. `insert_claim` is the home's
 * side of such a commit.
 *
 * The script also uses these objects of other scripts:
 * - `meridian.claimed_index` lists the indexes that get claims.
 * - `meridian.shard` has this database's ranges, from the tenant `low` to before `high`. A range without an `id` has not been
 *   assigned an owner yet, and is written here. A `closed` one admits no writes, and its next owner may have later rows. So
 *   `claims_for` is false for it, whereas `owns` is true for a range in any state.
 * - `meridian.copy` has the ranges that are replicated here. `following` means that their rows are complete, and get changes.
 * - `IS_RELAYED` holds if the session comes through a proxy, which carries the claims to the home. `mixed_obstacle` and
 *   `commit_obstacle` give a reason if a transaction cannot commit both here and at the home.
 * - `change_claim` returns false if the claim cannot be changed, as when another database's tenant has it.
 * - `refuse_for_now` raises an error at which a proxy holds the transaction and replays it. `raise_conflict` asks the
 *   application to repeat it.
 *
 * Two settings last for one transaction: `meridian.claims` counts its claims, and `meridian.unclaimed` lists its noted tables.
 */
export const claimSql = (type: KeyType): string => `
-- Each write changes the stamp, so the home detects a write that was based on an outdated copy of the claim.
create table if not exists meridian.claim (
  index_name text collate "C",
  hash uuid,
  tenant ${type}${exactly(type)},
  stamp uuid not null default gen_random_uuid(),
  primary key (index_name, hash)
);
-- The tables that were written without their claims, or 0 for any table. It has no key, so writers never block each other.
create unlogged table if not exists meridian.unclaimed_write (relation oid not null) with (vacuum_truncate = false);
${CLAIMED_INDEX_SQL}${SYNCHRONOUS_CLAIMS_SQL}${CLAIM_DOUBT_SQL}
create or replace function meridian.note_unclaimed(part oid) returns void language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  entry text := concat(' ', part, ';');
begin
  if strpos(current_setting('meridian.unclaimed', true), entry) > 0 then return; end if;
  perform set_config('meridian.unclaimed', concat(current_setting('meridian.unclaimed', true), entry), true);
  insert into meridian.unclaimed_write select part where exists (select from meridian.claimed_index where part in (0, relation));
end $$;

-- Where the key of the hashes was last found: the page times 65536, plus the number of the row.
create sequence if not exists meridian.claim_key_place;

-- The key of the hashes, for a writer. Under SERIALIZABLE, a lookup in the index would lock a page into which other writers insert.
create or replace function meridian.claim_key() returns uuid language plpgsql as $$
declare
  number bigint := coalesce(pg_sequence_last_value('meridian.claim_key_place'), 1);
  place tid := concat('(', number >> 16, ',', number & 65535, ')');
  key uuid;
begin
  select case index_name when '' then hash end into key from meridian.claim where ctid = place;
  if key is not null then return key; end if;
  select hash, ctid into key, place from meridian.claim where index_name = '';
  if found then perform setval('meridian.claim_key_place', (p[0] * 65536 + p[1])::bigint) from (select place::text::point) given (p); end if;
  return key;
end $$;

create or replace function meridian.claim_hash(key uuid, index_name text, value text) returns uuid language sql stable
  return encode(substr(sha256(uuid_send(key) || convert_to(index_name || value collate "C", 'UTF8')), 1, 16), 'hex')::uuid;

-- Whether this database has the latest rows of the tenant, and so decides about its claims. NULL stands for the global rows.
create or replace function meridian.claims_for(tenant ${type}) returns boolean language plpgsql stable as $$
begin
  tenant := coalesce(tenant, ${quoteText(homeTenant(type))});
  return coalesce((select (high is null or tenant < high${exactly(type)}) and (id is null or state <> 'closed') from meridian.shard
                   where low${exactly(type)} <= tenant order by low${exactly(type)} desc limit 1), false);
end $$;

-- Raises the error of the application's own index. Drivers parse the columns from the detail. The home does not know the value.
create or replace function meridian.refuse_duplicate(index_name text) returns void language plpgsql as $$
declare
  r record;
begin
  select nspname, c.relname, x.relname as index,
      (select string_agg(pg_get_indexdef(x.oid, k, true), ', ' order by k) from generate_series(1, indnkeyatts) k) as columns
    into r from meridian.claimed_index i join pg_index on indexrelid = ${indexNamed('i.name')} join pg_class x on x.oid = indexrelid
      join pg_class c on c.oid = indrelid join pg_namespace n on n.oid = c.relnamespace where i.name = index_name;
  raise unique_violation using schema = concat(r.nspname), table = concat(r.relname), constraint = coalesce(r.index, index_name),
    message = format('duplicate key value violates unique constraint "%s"', coalesce(r.index, index_name)),
    detail = format('Key (%s)=(...) already exists.', r.columns),
    hint = 'A row in another region has this value. ON CONFLICT does not see that row.';
end $$;

-- Refuses a value that a tenant of another database has claimed. If that tenant's rows are replicated here, its row is on its way,
-- and ON CONFLICT will find it in the next attempt.
create or replace function meridian.refuse_claimed(claimed_index text, hashed uuid) returns void language plpgsql as $$
declare
  claimant text := (select tenant from meridian.claim where index_name = claimed_index and hash = hashed);
begin
  -- An old snapshot can show a claim that has been deleted since. Locking such a row raises 40001, and the retry gets the value.
  if current_setting('transaction_isolation') in ('repeatable read', 'serializable') then
    perform from meridian.claim where index_name = claimed_index and hash = hashed for share skip locked;
  end if;
  if meridian.is_upsert() and (select document ->> 'state' = 'following' from meridian.copy
      where start_key <= ${keySql(type, 'claimant')} order by start_key desc limit 1) then
    perform meridian.refuse_for_now('CLAIM_LOCKED', 'Another region has taken the same unique value, and its row has not arrived yet.');
  end if;
  perform meridian.refuse_duplicate(claimed_index);
end $$;

-- Whether this transaction can send one more claim to the home. The answer must not depend on where the home is, or on its
-- state: a write that cannot claim is accepted without its claim.
create or replace function meridian.can_claim(tenant ${type}) returns boolean language plpgsql as $$
declare
  written integer := coalesce(nullif(current_setting('meridian.claims', true), ''), '0');
begin
  if tenant is null then return true; end if;
  if written >= ${PENDING_MAX} or (${IS_RELAYED}) is not true or meridian.mixed_obstacle('meridian.claim') is not null then return false; end if;
  perform set_config('meridian.claims', (written + 1)::text, true);
  return (select commit_obstacle is null from meridian.claim_settings) and not exists (select from meridian.forced where ${IS_RUNNING});
end $$;
${claimWriteSql(type)}
-- Gives the claim of one value to "holder", or deletes it unless "is_held". The transaction has written a row of "writer".
create or replace function meridian.assign_claim(i meridian.claimed_index, hashed uuid, writer ${type}, is_held boolean, holder ${type})
  returns void language plpgsql as $$
declare
  is_tentative boolean := (${IS_TENTATIVE}) is true;
  -- This is read only once. If the home has just moved, the fence refuses the claim, or the agent refuses the commit.
  is_home boolean := not is_tentative and meridian.claims_for(null);
  can_claim boolean;
begin
  -- The home tries the cascade of a deleted global row on other regions' tenants too, and rolls that back. A closed shard
  -- does not count as another region's, because it may open again before the commit.
  if not (${isAdmitted(type)} or meridian.owns(writer) or writer is null and is_tentative) then return; end if;
  can_claim := is_home or meridian.can_claim(writer);
  if can_claim and hashed is not null then
    if meridian.change_claim(is_home, i.name, hashed, is_held, holder, writer) then return; end if;
    if is_held then perform meridian.refuse_claimed(i.name, hashed); end if;
  elsif can_claim and is_held and i.is_filled then
    perform meridian.refuse_for_now('CLAIMS_IN_DOUBT', 'This database has not received the claims of unique values from the home.');
  else
    perform meridian.refuse_claimed(i.name, hashed) from meridian.claim
      where is_held and index_name = i.name and hash = hashed and not meridian.claims_for(tenant);
  end if;
  -- The value has no claim, or the claim that is to be deleted is still on its way from the home.
  perform meridian.note_unclaimed(i.relation);
end $$;

-- Inserts a claim that a transaction has written away from the home.
create or replace function meridian.insert_claim(image jsonb) returns void language plpgsql as $$
declare
  c meridian.claim := jsonb_populate_record(null::meridian.claim, image);
begin
  insert into meridian.claim select (c).* on conflict do nothing;
  if found then return; end if;
  perform meridian.refuse_duplicate(index_name) from meridian.claim
    where (index_name, hash) = (c.index_name, c.hash) and (tenant = c.tenant) is not true;
  -- The tenant's own earlier claim had not reached its database yet.
  perform meridian.raise_conflict('a unique value');
end $$;
`
