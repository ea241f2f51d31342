import { keySql } from '../../db/keys.ts'
import type { KeyType } from '../../db/keys.ts'
import { BASE_LOCKS } from '../fence/locks.ts'

// Keeps readers from seeing half of a mixed transaction, which writes a tenant in its owner's database, the origin, and global rows
// at the home. The tenant's rows are visible from the origin's commit on, but the global rows return a round trip later. Example:
// a reader would find a member without its user. So the tenants of the transaction are held meanwhile:
//
// 1. Before the origin's agent stores the vote that allows the commit, it inserts a hold, and notifies the proxies. It waits until
//    each has confirmed that, or has lost its read lease. A poll for a new lease returns all holds.
// 2. The proxies let the statements wait that could see a held tenant (`postgres-proxy/src/session/held-tenants.ts`).
// 3. The apply worker ends the hold in the commit that brings the global rows. The request's outcome ends it too.
//
// Overlapping holds could keep a statement waiting for ever. Its proxy then asks for a gap, for which new holds wait.
//
// If a takeover has lost the global rows, a lasting hold closes the tenant (`streams/lost/halves.ts`). Each mark (heartbeat row)
// has the keys that its sender has closed, so copies and later owners have that hold too, under an id for each sender.

const GAP_LOCK = `${BASE_LOCKS + 41}, 0`
/** The payload of a notification has at most 8,000 bytes. */
const KEYS_BYTES_MAX = 7_000
const CLOSURE = '00000000-0000-'

/** What proxies need to know of holds. */
export const MIXED_HOLD = {
  /** Stands for the keys of a transaction with too many tenants to list. Other keys are in hex after an x, with commas between. */
  all: '*',
  /** How the ids of the holds begin that close tenants. */
  closure: CLOSURE,
  askForGapSql: `select pg_advisory_lock_shared(${GAP_LOCK})`,
  endGapSql: `select pg_advisory_unlock_shared(${GAP_LOCK})`,
} as const

/** SQL for the keys of the tenants in the setting `meridian.gates`, which a transaction has written. NULL if there are none. */
export const heldKeysSql = (type: KeyType): string => `(
    select case when bool_or(tag[1] = '*') or sum(length(key) + 1) > ${KEYS_BYTES_MAX} then '${MIXED_HOLD.all}' else string_agg(key, ',') end
    from regexp_matches(current_setting('meridian.gates', true), '/([^/;]*);', 'g') tag,
      concat('x', ${type === 'text' ? 'tag[1]' : `encode(${keySql(type, 'tag[1]')}, 'hex')`}) key)`

/** SQL for an object with the keys of all holds, by their requests. */
export const ALL_HOLDS = `(select jsonb_object_agg(request, keys) from meridian.mixed_hold)`

/** SQL for the id of the hold on the tenants that a node has closed. This database's own name is empty. */
export const closureOf = (node: string): string => `('${CLOSURE}' || left(md5(${node}), 20))::uuid`

/** The holds on tenants that other nodes have closed, which no mark can end, because no stream comes from there. */
export const STREAMLESS_CLOSURES = `meridian.mixed_hold where request <= '${CLOSURE}${'f'.repeat(20)}' and request <> ${closureOf("''")}
        and not exists (select from meridian.stream where document ->> 'kind' = 'steady' and request = ${closureOf("document ->> 'source'")})`

/** The script is idempotent. It notifies `hold REQUEST KEYS` and `free REQUEST` on the `channel` of the read leases. */
export const holdSql = (channel: string): string => `
create table if not exists meridian.mixed_hold (request uuid primary key, keys text not null);

-- Holds the tenants of these requests. Returns false instead if they are to wait for a gap. The commit of a request flushes its hold.
create or replace function meridian.begin_holds(requests uuid[], may_wait boolean) returns boolean language plpgsql as $$
declare
  begun meridian.mixed_hold;
begin
  if may_wait and not pg_try_advisory_xact_lock(${GAP_LOCK}) then return false; end if;
  set local synchronous_commit = off;
  for begun in insert into meridian.mixed_hold select id, document ->> 'held' from meridian.mixed_request
      where id = any(requests) and outcome is null on conflict do nothing returning * loop
    perform pg_notify('${channel}', concat_ws(' ', 'hold', begun.request, begun.keys));
  end loop;
  return true;
end $$;

create or replace function meridian.end_hold(ended uuid) returns void language plpgsql as $$
begin
  delete from meridian.mixed_hold where request = ended;
  if found then perform pg_notify('${channel}', 'free ' || ended); end if;
end $$;

create or replace function meridian.note_closed(node text, closed text) returns void language plpgsql as $$
declare
  id uuid := ${closureOf('node')};
begin
  if closed is not distinct from (select keys from meridian.mixed_hold where request = id) then return; end if;
  if closed is null then
    perform meridian.end_hold(id);
  else
    insert into meridian.mixed_hold values (id, closed) on conflict (request) do update set keys = closed;
    perform pg_notify('${channel}', case when length(closed) > ${KEYS_BYTES_MAX} then 'changed' else concat_ws(' ', 'hold', id, closed) end);
  end if;
end $$;

-- Holds the tenants that this database's quarantine closes, and returns their keys. The caller must have locked its own mark.
create or replace function meridian.close_tenants() returns text language plpgsql as $$
declare
  closed text := (select case when bool_or(key = '${MIXED_HOLD.all}') then '${MIXED_HOLD.all}' else string_agg(distinct key, ',') end
    from meridian.lost, unnest(closes) key where closes <> '{}');
begin
  perform meridian.note_closed('', closed);
  return closed;
end $$;`
