import type { KeyType } from '../../db/keys.ts'
import { IS_TENTATIVE, TENTATIVE } from '../mixed/protocol.ts'
import { HAS_SYNCHRONOUS, SYNCHRONOUS_LOCK_TIMEOUT } from './synchronous.ts'

// The two ways to write a claim, which `claim-sql.ts` explains. The home changes the table of claims. Any other database only
// records the change, and sends it to the home with the request of a mixed transaction (`../mixed/protocol.ts`).
//
// That database leaves its own copy of the claims alone, unlike the application's global rows. Its stream would carry the
// withdrawn change to the home, whose apply worker would wait for the prepared claim. In synchronous mode, the commit that
// decides about the prepared claim would wait for that worker.

/** The script is idempotent. Each function that writes a claim returns false if the claim is another database's, or is missing. */
export const claimWriteSql = (type: KeyType): string => {
  const parameters = `claimed_index text, hashed uuid, is_held boolean, holder ${type}, writer ${type}`
  const image = (...values: string[]): string =>
    `jsonb_object('{index_name,hash,tenant,stamp}', array[${values.map((each) => `${each}::text collate "C"`).join(', ')}])`
  return `
-- The claims that running transactions will change at the home, as images (see row-changes-sql.ts). No row is ever committed.
create unlogged table if not exists meridian.pending_claim (index_name text collate "C" not null, hash uuid not null, old_image jsonb, new_image jsonb)
  with (vacuum_truncate = false);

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
begin
  if not is_held then
    delete from meridian.claim where index_name = claimed_index and hash = hashed and meridian.may_change_claim(tenant, writer);
    return found;
  end if;
  insert into meridian.claim as c values (claimed_index, hashed, holder) on conflict (index_name, hash)
    do update set tenant = excluded.tenant, stamp = excluded.stamp where meridian.may_change_claim(c.tenant, writer);
  if not found then return false; end if;
  perform meridian.check_claim_doubts();
  return true;
end $$;

create or replace function meridian.write_claim_briefly(${parameters}) returns boolean language plpgsql
  set lock_timeout = '${SYNCHRONOUS_LOCK_TIMEOUT}' as $$
begin
  return meridian.write_claim(claimed_index, hashed, is_held, holder, writer);
exception when lock_not_available then
  perform meridian.refuse_for_now('CLAIM_LOCKED', 'Another transaction is committing the same unique value.');
end $$;

create or replace function meridian.record_claim(${parameters}) returns boolean language plpgsql as $$
declare
  present jsonb;
  wanted jsonb := case when is_held then ${image('claimed_index', 'hashed', 'holder', 'gen_random_uuid()')} end;
begin
  if current_setting('${TENTATIVE}', true) = 'withdrawn' then
    raise exception using errcode = '0A000', message = 'meridian: a cursor WITH HOLD cannot write claimed unique values outside the home';
  end if;
  update meridian.pending_claim set new_image = wanted where index_name = claimed_index and hash = hashed;
  if found then return true; end if;
  select ${image('index_name', 'hash', 'tenant', 'stamp')} into present from meridian.claim where index_name = claimed_index and hash = hashed;
  if not (case when found then meridian.may_change_claim((present ->> 'tenant')::${type}, writer) else is_held end) then return false; end if;
  insert into meridian.pending_claim values (claimed_index, hashed, present, wanted);
  if not exists (select from meridian.commit_turn) then insert into meridian.commit_turn values (null); end if;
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
create or replace function meridian.take_pending_claims() returns jsonb language plpgsql as $$
declare
  changes jsonb;
begin
  with taken as (delete from meridian.pending_claim returning *)
  select jsonb_agg(jsonb_build_object('schema', 'meridian', 'table', 'claim', 'old', old_image, 'new', new_image) order by index_name, hash)
    into changes from taken where coalesce(old_image, new_image) is not null;
  return coalesce(changes, '[]');
end $$;
`
}
