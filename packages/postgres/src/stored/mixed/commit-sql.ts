import { homeTenant } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { quoteText } from '../../db/quoting.ts'
import { HAS_SYNCHRONOUS, SYNCHRONOUS_LOCK_TIMEOUT } from '../claims/synchronous.ts'
import { raiseNamedSql, raiseSql } from '../refusals.ts'
import { HAS_GATE, WITHDRAWN } from '../setting-values.ts'
import { BY_INDEX } from '../sql/copy-sql.ts'
import { DUPLICATES_SQL } from './duplicates-sql.ts'
import { heldKeysSql } from './hold-sql.ts'
import { PARENTS_SQL } from './parents-sql.ts'
import {
  CLAIM_CHANGES,
  FIXED_SETTINGS,
  HAS_ONLY_CLAIMS,
  MIXED,
  MIXED_CHANNEL,
  RELATION_OF_CHANGE,
  runningLock,
  TENTATIVE,
  VOTE_MS_MAX,
} from './protocol.ts'
import { requestIdSql, SIGNING_SQL } from './signing-sql.ts'

// The two-phase commit of a mixed transaction, as far as it runs inside the databases. A mixed transaction writes a tenant in
// one database, its origin, and also global rows (such as users), which only another database, the home, may commit. The agent
// is the process that manages a database.
//
// 1. At COMMIT, `commit_mixed` undoes the origin's own (tentative) writes of global rows. It sends them to the proxy in
//    notices, as a request, together with its claims, the global rows that reserve unique values.
// 2. The proxy stores the request on another connection (`submit_mixed`).
// 3. The origin's agent calls `prepare_mixed` at the home, which also inserts a receipt as proof of a later commit there.
//    The agent prepares that transaction, and stores the result as the vote.
// 4. `await_vote` sees the vote, and the origin commits with a decision row. `decision_for` then tells the agents to commit
//    at the home too, and `await_mixed` gives the proxy the outcome, such as `committed` or `aborted`.

const AS_AGENT = 'language plpgsql security definer set search_path = pg_catalog, pg_temp'
/** The length of a request's part in one notice. */
const PART_CHARACTERS = 32_000
const POLL_MS = { min: 2, max: 20 }
/** The agent's last measurement of a round trip to the home, ms. */
const TRIP_MS = `coalesce(pg_sequence_last_value('meridian.mixed_trip_ms'), 0)`
const SPLIT = 'Write the global rows in a transaction of their own, or move the tenant to the home.'

/**
 * SQL that sleeps until the time `dueMs`, before which the home cannot have answered. After it, the pauses grow with the delay.
 * Sessions that all polled every 2 ms would use up the CPU that their commits need.
 */
const pauseSql = (dueMs: string): string => `pg_sleep(greatest(${dueMs} - meridian.now_ms(), ${POLL_MS.min},
      least((meridian.now_ms() - ${dueMs}) / 4, ${POLL_MS.max})) / 1000::float8)`

/** SQL for the first tenant in the setting `meridian.gates`, which lists the tenants that a transaction has written. */
function firstTenantSql(type: KeyType): string {
  const tag = `substring(current_setting('meridian.gates', true) from '/([^/;*]*);')`
  return type === 'text' ? `convert_from(decode(${tag}, 'hex'), 'UTF8')` : tag
}

/**
 * The tables and functions for the steps in the header. The script is idempotent. Some steps need an unusual technique:
 *
 * - `commit_mixed` must run after all other deferred triggers. So the first write of a global row or a claim inserts a row into
 *   `meridian.commit_turn`. Its deferred trigger, `at_commit_turn`, queues itself again by another insert, until the command ids
 *   (`cmin`) show that no other command has run between two of its calls.
 * - A snapshot under REPEATABLE READ hides the vote. So `has_vote` tries to insert the same `ballot`, and a unique violation proves
 *   that the vote is there. SQLSTATE MD010 only serves to undo that insert.
 * - A transaction holds an advisory lock from its request to its end. So `decision_for` can tell one that is still running from one
 *   that has rolled back, although neither has a visible decision row.
 *
 * The fence is the check that a database may write a tenant: `admit` runs it for a write, and `check_gates` repeats it at the commit.
 * A tombstone is a global row with the key of a deleted one, from which other regions run their ON DELETE actions.
 *
 * A request is a JSON document. `changes` has the old and the new version of each changed row, `referenced` the global rows to
 * which their foreign keys refer, `held` the tenants whose readers must wait (`hold-sql.ts`), and `nonce` makes its id, a digest of the text, unique. `seal_request` encrypts and signs it,
 * because it passes through the application's session, and `open_request` reverses that. The last notice has the id as its column
 * name.
 *
 * If the home refuses, its error is stored as the `refusal`. The vote is then `retry` for a transient error or a duplicate, and
 * otherwise `no`. A transaction whose snapshot hides the refusal chooses its error by that vote. `retry_duplicate` turns a
 * duplicate into SQLSTATE 40001 if the write might have survived it, as with ON CONFLICT. `raise_conflict` always raises 40001.
 *
 * `prepare_mixed` takes these steps at the home:
 *
 * 1. It refuses a request that this server cannot commit in two phases (`mixed_obstacle`), or that changes a row which is not
 *    global.
 * 2. It admits the transaction to the lowest tenant, which stands for the global rows, and applies the changes. If commits of any
 *    database wait for another region (`HAS_SYNCHRONOUS`), it waits only briefly for locks, to break deadlocks that span regions.
 * 3. `check_claim_doubts` refuses claims while this home may lack some after a failover. `durable` keeps the transaction from
 *    waiting for another region.
 * 4. The changes were applied without triggers, so it checks the foreign keys itself: the referenced rows must exist, and no row
 *    owned here may refer to a removed key without an ON DELETE action (`acts`). If a global row still awaits such an action, the
 *    origin has not seen that row, and must retry.
 * 5. `name_mixed` replicates the request's id with the rows, so that a standby can tell later to which request they belong.
 *
 * `mixed_forgotten` serves a new home after a failover, which recovers lost claims from the stored requests. The sequence tells
 * it whether requests that it needs have already been deleted.
 */
export const mixedCommitSql = (type: KeyType): string => `
-- The mixed transactions of this database that have reached their commit. "vote" is yes, retry or no. With a yes, "gid" is
-- the transaction that is prepared at "home". "outcome" is a MixedOutcome. The agent deletes a row soon after it has one.
create table if not exists meridian.mixed_request (
  id uuid primary key,
  at_ms bigint not null default meridian.now_ms(),
  document jsonb,
  vote text,
  refusal jsonb,
  home text,
  gid text,
  outcome text,
  -- See has_vote.
  ballot text unique
);
-- The mixed transactions that have committed in this database. Each inserts its own row.
create table if not exists meridian.mixed_decision (id uuid primary key, tenant text);
-- The mixed transactions of other databases whose global rows have committed here. The origin's agent deletes the row.
create table if not exists meridian.mixed_receipt (id uuid primary key);
-- No request that the agent has deleted, and that a home had prepared, ended after this time.
create sequence if not exists meridian.mixed_forgotten;
-- Rises after each vote.
create unlogged sequence if not exists meridian.mixed_votes;
-- How long a round trip to the home takes at least. Waiting transactions sleep for so long.
create unlogged sequence if not exists meridian.mixed_trip_ms minvalue 0;
-- An insert schedules at_commit_turn. No row is ever committed.
create unlogged table if not exists meridian.commit_turn (depth integer) with (vacuum_truncate = false);
${SIGNING_SQL}${PARENTS_SQL}${DUPLICATES_SQL}
-- See MIXED.submitSql. The refusal comes from the proxy, which has no key. It can only fail the request with which it comes.
create or replace function meridian.submit_mixed(id uuid, request text, refusal text) returns void ${AS_AGENT} as $$
declare
  signature bytea := decode(left(request, 64), 'hex');
  encrypted bytea := decode(substr(request, 65), 'hex');
  document jsonb := convert_from(meridian.open_request(id, signature, encrypted), 'UTF8');
begin
  if document is null then
    raise exception using errcode = '42501', message = 'meridian: this database has not signed the request';
  end if;
  -- A crash would also end the transaction that waits for this request.
  set local synchronous_commit = off;
  -- The agent would take a refusal with the key "gid" for a prepared transaction.
  insert into meridian.mixed_request (id, document, refusal) values (id, document, nullif(refusal, '')::jsonb - 'gid') on conflict do nothing;
  perform pg_notify('${MIXED_CHANNEL}', id::text);
end $$;

-- Whether a request has this vote. Under REPEATABLE READ and SERIALIZABLE no query could see it, but a unique index does.
create or replace function meridian.has_vote(request uuid, vote text) returns boolean language plpgsql as $$
begin
  if current_setting('transaction_isolation') not in ('repeatable read', 'serializable') then
    return exists (select from meridian.mixed_request where ballot = request || has_vote.vote);
  end if;
  insert into meridian.mixed_request (id, ballot) values (gen_random_uuid(), request || vote);
  raise sqlstate 'MD010';
exception
  when unique_violation then return true;
  when sqlstate 'MD010' then return false;
end $$;

-- Returns when the home has prepared the request, and otherwise raises the home's error.
create or replace function meridian.await_vote(request uuid) returns void language plpgsql ${BY_INDEX} as $$
declare
  due_ms bigint := meridian.now_ms() + ${TRIP_MS};
  end_ms bigint := meridian.now_ms() + ${VOTE_MS_MAX};
  votes bigint := -1;
  vote text;
  refusal jsonb;
begin
  while vote is null and meridian.now_ms() < end_ms loop
    perform ${pauseSql('due_ms')};
    continue when votes is not distinct from pg_sequence_last_value('meridian.mixed_votes');
    votes := pg_sequence_last_value('meridian.mixed_votes');
    select each into vote from unnest('{yes,retry,no}'::text[]) each where meridian.has_vote(request, each) limit 1;
  end loop;
  if vote = 'yes' then return; end if;
  select r.refusal into refusal from meridian.mixed_request r where id = request;
  if refusal ->> 'code' = '23505' then perform meridian.retry_duplicate(); end if;
  if refusal is not null then
    ${raiseNamedSql('refusal')};
    raise exception using errcode = refusal ->> 'code', message = refusal ->> 'message', schema = concat(refusal ->> 'schema'),
      hint = coalesce(refusal ->> 'hint', 'The home has refused the global rows of this transaction.'),
      table = concat(refusal ->> 'table'), constraint = concat(refusal ->> 'constraint');
  elsif vote = 'no' then
    ${raiseSql('home-refused-mixed')};
  elsif vote = 'retry' then
    perform meridian.raise_conflict('global rows');
  end if;
  raise exception using errcode = '57P03', message = 'meridian: the home has not accepted the global rows of this transaction in time',
    hint = 'Nothing has committed. See: meridian status';
end $$;

-- Withdraws the tentative rows, and returns when the transaction may commit.
create or replace function meridian.commit_mixed() returns void language plpgsql ${FIXED_SETTINGS} set enable_seqscan = on as $$
declare
  id uuid;
  tenant text := ${firstTenantSql(type)};
  changes jsonb := meridian.net_changes();
  claims jsonb := meridian.take_pending_claims();
  held text;
  body bytea;
  request bytea;
begin
  perform set_config('${TENTATIVE}', ${WITHDRAWN}, true);
  if changes = '[]' and claims = '[]' then return; end if;
  -- The home would hold the rows, and the proxy its answer, until somebody else ended the prepared transaction.
  if current_query() ~* '^[[:space:]]*prepare[[:space:]]+transaction[[:>:]]' then
    ${raiseSql('prepare-mixed')};
  end if;
  if changes <> '[]' then held := ${heldKeysSql(type)}; end if;
  if tenant is null then
    -- The home recognizes a takeover of this database by a tenant, so a transaction that has written none borrows one.
    select low into tenant from meridian.shard
      where meridian.open_token(low::text) = coalesce(nullif(current_setting('meridian.token', true), ''), token) limit 1;
    if found then perform meridian.admit(tenant::${type}); end if;
  end if;
  body := convert_to(jsonb_build_object('tenant', tenant, 'held', held, 'xid', pg_current_xact_id()::xid::text,
    'changes', changes || claims, 'referenced', meridian.global_parents(changes), 'nonce', gen_random_uuid())::text, 'UTF8');
  id := ${requestIdSql('body')};
  if length(body) > ${MIXED.bytesMax} then
    ${raiseSql('mixed-too-large', { size: String(MIXED.bytesMax / 1024 ** 2) })};
  end if;
  begin
    if changes <> '[]' then perform meridian.apply_changes(changes, true); end if;
  exception when unique_violation or exclusion_violation or generated_always then
    ${raiseSql('mixed-swaps-values')};
  end;
  insert into meridian.mixed_decision values (id, tenant);
  if changes <> '[]' then perform meridian.note_due_references(id, changes); end if;
  perform pg_advisory_xact_lock(${runningLock('id')});
  request := meridian.seal_request(id, body);
  for place in 1..length(request) by ${PART_CHARACTERS / 2} loop
    raise info using errcode = '${MIXED.notice}', message = encode(substr(request, place, ${PART_CHARACTERS / 2}), 'hex'),
      column = case when place + ${PART_CHARACTERS / 2} > length(request) then id::text else '' end,
      table = concat(jsonb_path_query_first(changes, '$[*] ? (@.schema != "meridian").table') #>> '{}');
  end loop;
  perform meridian.await_vote(id);
  -- The home commits on the word of the decision row, so that row must survive a crash whatever the session has set.
  if current_setting('synchronous_commit') <> 'remote_apply' then set local synchronous_commit = on; end if;
end $$;

-- Calls commit_mixed after all other deferred triggers, which need the tentative rows, and may write more. It schedules itself
-- again until no command has run between two of its turns. "depth" is the trigger depth of the turn before, if there was one.
-- Each turn deletes its row by ctid, because a scan would make all SERIALIZABLE transactions that write here conflict.
create or replace function meridian.at_commit_turn() returns trigger ${AS_AGENT} set enable_seqscan = off set jit = off as $$
declare
  scheduled_at bigint := (select cmin::text from meridian.commit_turn where ctid = new.ctid);
  command bigint;
  place tid;
begin
  if scheduled_at is null or tg_relid <> 'meridian.commit_turn'::regclass then return null; end if;
  if pg_trigger_depth() > new.depth then
    -- This is no commit, but SET CONSTRAINTS ALL IMMEDIATE.
    set constraints meridian.at_commit_turn deferred;
    with done as (delete from meridian.commit_turn where ctid = new.ctid) insert into meridian.commit_turn values (null);
    return null;
  end if;
  with done as (delete from meridian.commit_turn where ctid = new.ctid)
    insert into meridian.commit_turn values (pg_trigger_depth()) returning cmin::text, ctid into command, place;
  if new.depth is null or command > scheduled_at + 1 then return null; end if;
  delete from meridian.commit_turn where ctid = place;
  perform meridian.commit_mixed();
  if ${HAS_GATE} then perform meridian.check_gates(); end if;
  return null;
end $$;
do $$ begin
  if not exists (select from pg_trigger where tgrelid = 'meridian.commit_turn'::regclass) then
    create constraint trigger at_commit_turn after insert on meridian.commit_turn initially deferred
      for each row execute function meridian.at_commit_turn();
    alter table meridian.commit_turn enable always trigger at_commit_turn;
  end if;
end $$;

-- Runs at the home, right before PREPARE TRANSACTION. The fence's lock stays with the prepared transaction, so a move of the
-- home waits for its end, and so does the list of lost transactions after a takeover.
create or replace function meridian.prepare_mixed(id uuid, document jsonb) returns void language plpgsql ${FIXED_SETTINGS} as $$
declare
  has_only_claims boolean := ${HAS_ONLY_CLAIMS};
  obstacle text := meridian.mixed_obstacle(case when has_only_claims then to_regclass('meridian.claim') end);
  removed jsonb := case when not has_only_claims then meridian.removed_keys(document -> 'changes') end;
  forbidden regclass;
  query text;
  is_there boolean;
  r record;
begin
  -- If the BEGIN before this call had failed, the rows would commit at once.
  if current_setting('meridian.will_prepare', true) is distinct from 'on' then raise sqlstate '25P01'; end if;
  if obstacle is not null then
    ${raiseSql('home-cannot-commit-mixed', { remedy: `obstacle || ' Or: ${SPLIT}'` })};
  end if;
  -- A write runs the table's constraints and defaults as the agent, even if it is rolled back.
  if not has_only_claims then
    select target into forbidden from jsonb_array_elements(document -> 'changes') change
        cross join lateral (select ${RELATION_OF_CHANGE}) named (target) left join meridian.listed_table on relation = target
      where target <> 'meridian.claim'::regclass
        and (tenant_column is null or coalesce(change -> 'old' ->> tenant_column, change -> 'new' ->> tenant_column) is not null) limit 1;
    if found then
      raise exception using errcode = '42501', hint = 'The regions must have the same tables file. See: meridian postgres check',
        message = format('meridian: the request changes a row of %s, which is not a global row at the home', forbidden);
    end if;
  end if;
  perform meridian.admit(${quoteText(homeTenant(type))}::${type});
  insert into meridian.mixed_receipt values (id);
  if ${HAS_SYNCHRONOUS} and current_setting('lock_timeout')::interval > '${SYNCHRONOUS_LOCK_TIMEOUT}' then
    set local lock_timeout = '${SYNCHRONOUS_LOCK_TIMEOUT}';
  end if;
  perform meridian.apply_changes(document -> 'changes', false);
  if jsonb_path_exists(document, ${CLAIM_CHANGES}) then perform meridian.check_claim_doubts(); end if;
  -- PREPARE TRANSACTION is not replicated, and a synchronous standby may be waiting for the origin's transaction.
  perform meridian.durable();
  if document -> 'referenced' <> '[]' then
    for query in select meridian.required_parents(document) loop
      execute query into is_there;
      if is_there is null then perform meridian.raise_conflict('a referenced global row'); end if;
    end loop;
  end if;
  -- The origin has dealt with the referring rows that it had. Tombstones among the changes lead to the actions on all others.
  for r in select * from meridian.referrers(removed) where removed is not null and meridian.owns(tenant) loop
    if not r.acts then
      raise exception using errcode = '23503', constraint = r.name,
        message = format('meridian: rows of %s still refer to the deleted row, by the foreign key %I', r.child, r.name);
    elsif r.tenant is null and exists (select from meridian.listed_table where relation = r.child::regclass and tenant_column is not null) then
      perform meridian.raise_conflict(format('the global rows of %s', r.child));
    end if;
  end loop;
  perform meridian.name_mixed(id, document);
  if ${HAS_GATE} then perform meridian.check_gates(); end if;
end $$;

-- What the home must do with a prepared transaction: commit or rollback. NULL while its transaction here is still running.
create or replace function meridian.decision_for(request uuid, prepared text) returns text language plpgsql ${BY_INDEX} as $$
begin
  -- A physical standby lacks the lock, and may lack the decision row.
  if pg_is_in_recovery() then raise exception 'meridian: this database is a standby'; end if;
  if not pg_try_advisory_xact_lock_shared(${runningLock('request')}) then return null; end if;
  perform from meridian.mixed_decision join meridian.mixed_request using (id) where id = request and gid = prepared;
  return case when found then 'commit' else 'rollback' end;
end $$;

-- See MIXED.awaitSql.
create or replace function meridian.await_mixed(request uuid) returns text ${AS_AGENT} ${BY_INDEX} as $$
declare
  end_ms bigint := meridian.now_ms() + 1000;
  due_ms bigint;
  result text;
begin
  loop
    select outcome, at_ms + 2 * ${TRIP_MS} into result, due_ms from meridian.mixed_request where id = request;
    if result is not null or meridian.now_ms() > end_ms then return result; end if;
    perform ${pauseSql('least(due_ms, end_ms)')};
  end loop;
end $$;
`
