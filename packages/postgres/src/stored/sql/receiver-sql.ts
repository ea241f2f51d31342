import { BY_INDEX } from './copy-sql.ts'
import { MARK_COLUMNS } from './mark-sql.ts'
import { GLOBAL_ROWS_KEY } from './readers-sql.ts'
import { FORGET_RESTARTS, NOTE_RESTART } from './worker-restart-sql.ts'

// The replica triggers with which an apply worker follows changes of ownership, even while no agent (the process that manages
// the database) runs. Example: a range of tenants moves from us-east to eu-west, and ap-south replicates it. If ap-south
// applied the first rows of eu-west before the last rows of us-east, old values would overwrite new ones. So the worker for
// eu-west waits until us-east has sent its last row.
//
// - A stream is a subscription to another region. Each source has one steady stream. A temporary stream makes an initial
//   copy, and passes it to the steady one in a handover.
// - A copy is this database's record of its rows in a range. The guard, another trigger, applies only the rows of its
//   stream.
// - A mark is a heartbeat row. Its news has an item for each range whose ownership (term) has begun or changed, that is
//   handed over, or that leaves the stream.
// - A barrier is the position at which an owner has stopped all writes to a range.

/** A worker that has changed a copy notifies this channel. */
export const COPIES_CHANNEL = 'meridian_copies'

/** How long one stream waits for another. Then the copy misses its new ownership, and is made again, ms. */
const STREAM_WAIT_MS = 2_000
/** A stream whose last mark is older is not waited for, ms. */
const FRESH_MS = 5_000
/** A worker that waits for the agent starts again after this time, before its sender gives up on it, ms. */
export const AGENT_WAIT_MS = 20_000

const generationOf = (copy: string): string => `(${copy} #>> '{position,generation}')::bigint`
const PARTS = `meridian.copies_in(decode(item ->> 'start', 'hex'), decode(item ->> 'end', 'hex'))`

/**
 * What an apply worker does at a mark, beginning in `at_signal`. `News` in `news.ts` describes what a mark brings.
 *
 * A barrier seals a copy: the guard then admits no rows. The copy follows a stream again when any database announces that
 * it continues from exactly that position. Only the worker attaches a copy to a steady stream, so the switch happens
 * between the right two rows. A copy that is `unproven` must still be compared with its owner's rows.
 */
export const RECEIVER_SQL = `
-- Whether a stream has skipped nothing, like isSound in state-queries.ts. Another trigger stops a stream at a schema
-- change.
create or replace function meridian.is_sound(stream text, tables text) returns boolean language sql as $$
  select exists (select from meridian.stream s join pg_catalog.pg_subscription sub on subname = s.name
    where s.name = $1 and document ->> 'tables' = $2 and document ->> 'timeline' = meridian.timeline()
      and subdbid = (select oid from pg_catalog.pg_database where datname = current_database())
      and not exists (select from pg_catalog.pg_subscription_rel where srsubid = sub.oid and srsubstate <> 'r')
      and not exists (select from meridian.proof where id = split_part($1, '_', 2) and has_hole)) $$;

-- Whether a copy has exactly the rows from which the ownership of an item continues. A former owner may still be in the
-- state leading, because it has not yet heard of its successor.
create or replace function meridian.continues(copy jsonb, item jsonb) returns boolean language plpgsql immutable as $$
declare
  at jsonb := copy -> 'position';
  base jsonb := item -> 'from';
  later bigint := ${generationOf("item -> 'copy'")} - ${generationOf('copy')};
begin
  return (at -> 'term' = base -> 'term' and not (at ? 'doubted' or base ? 'doubted' or copy ? 'refusal') and case
    when copy ->> 'state' = 'sealed' then later >= 0 and (at -> 'barrier' = base -> 'barrier'
      or at -> 'lsn' = base -> 'lsn' and at -> 'restarts' is not distinct from base -> 'restarts'
        and (nullif(at ->> 'boot', '') = nullif(base ->> 'boot', '')) is not false)
    when copy ->> 'state' in ('leading', 'retired') then later > 0 and at -> 'barrier' = base -> 'barrier' end) is true;
end $$;

-- What may yet bring a copy to that place: 'list' for the list of lost transactions, 'stream' for the end of another stream.
create or replace function meridian.awaited(own text, item jsonb) returns text language plpgsql as $$
declare
  base jsonb := item -> 'from';
begin
  return (select min(case
      when document ->> 'state' in ('leading', 'retired') then 'list'
      when not base ? 'barrier' then case when document ->> 'state' = 'following' and document -> 'source' = base -> 'node' then 'stream' end
      when document ->> 'state' in ('following', 'sealed') and exists (
        select from meridian.stream s join meridian.mark m on m.shard = '' and m.term = split_part(s.name, '_', 2)
        where s.name <> own and s.document ->> 'kind' = 'steady' and s.document -> 'source' = base -> 'node'
          and m.n < (base ->> 'n')::bigint and m.wall_ms > meridian.now_ms() - ${FRESH_MS}) then 'stream' end)
    from ${PARTS} where ${generationOf('document')} < ${generationOf("item -> 'copy'")} and not meridian.continues(document, item));
end $$;

-- Waits until the news can be applied. The worker holds no lock and has written nothing yet, so only its own stream is
-- delayed.
create or replace function meridian.await_news(own text, m meridian.mark, news jsonb) returns void language plpgsql as $$
declare
  begun bigint := meridian.now_ms();
  temporary text := m.handover ->> 'stream';
  item jsonb;
  what text;
begin
  while news ->> 'kind' = 'handover' and meridian.now_ms() < begun + ${STREAM_WAIT_MS}
      and exists (select from pg_catalog.pg_subscription join meridian.stream on name = subname where name = temporary and subenabled) loop
    perform pg_sleep(0.002);
  end loop;
  for item in select value from jsonb_array_elements(news -> 'items')
      where value ? 'from' and value -> 'to' ? (select node from meridian.agent) loop
    loop
      what := meridian.awaited(own, item);
      exit when what is null or (what = 'stream' and meridian.now_ms() >= begun + ${STREAM_WAIT_MS});
      if meridian.now_ms() >= begun + ${AGENT_WAIT_MS} then
        raise exception 'meridian: the stream waits until the agent of this database has listed its lost transactions';
      end if;
      perform pg_sleep(case what when 'list' then 0.05 else 0.002 end);
    end loop;
  end loop;
end $$;

-- Updates the copies that the news concerns: seals them, or lets them follow this stream.
create or replace function meridian.apply_news(stream jsonb, m meridian.mark, news jsonb) returns void language plpgsql as $$
declare
  own text := stream ->> 'name';
  kind text := news ->> 'kind';
  self text := (select node from meridian.agent);
  next bigint := meridian.next_version();
  is_sound boolean := meridian.is_sound(own, m.tables);
  -- A copy may begin to follow a stream that lacks a new table, if it lacks that too.
  is_open boolean := meridian.is_sound(own, stream ->> 'tables');
  is_compared boolean := exists (select from meridian.proof where id = m.term and split_part(compared, ' ', 2) = pg_backend_pid()::text);
  handed text;
  is_overtaken boolean := false;
  item jsonb;
  part record;
  had jsonb;
  copy jsonb;
begin
  if kind = 'handover' and is_sound and meridian.is_sound(m.handover ->> 'stream', m.tables) then
    -- The temporary stream must have stopped at this very mark. Later marks name the handover too, and after a restore one
    -- of them can be the first that it receives.
    select subname into handed from meridian.mark join pg_catalog.pg_subscription on subname = handover ->> 'stream'
      where handover = m.handover and n = m.n and term = split_part(subname, '_', 2) and not subenabled
        and subdbid = (select oid from pg_catalog.pg_database where datname = current_database());
  end if;
  for item in select jsonb_array_elements(news -> 'items') loop
    for part in select * from ${PARTS} loop
      had := part.document;
      copy := (item -> 'copy') || jsonb_strip_nulls(jsonb_build_object('tables', stream -> 'tables', 'unproven', had -> 'unproven'));
      if kind = 'leave' then
        continue when not item -> 'to' ? self or had ->> 'stream' is distinct from own;
        copy := jsonb_set(had - 'stream' - 'source', '{position}', (had -> 'position') ||
          jsonb_build_object('n', m.n, 'wallMs', m.wall_ms, 'boot', m.boot, 'lsn', m.lsn, 'doubted', true));
      elsif kind = 'handover' then
        continue when (had ->> 'stream' = handed and had #> '{position,term}' = copy #> '{position,term}') is not true;
        copy := '{"unproven": {}}' || copy;
      elsif had ->> 'stream' is distinct from own then
        is_overtaken := is_overtaken or (had ->> 'state' in ('leading', 'retired') and not copy -> 'position' ? 'barrier'
          and ${generationOf('had')} > ${generationOf('copy')});
        continue when not (is_open and item -> 'to' ? self and meridian.continues(had, item) and had -> 'tables' = stream -> 'tables');
        -- Nothing has compared the rows with which a takeover begins.
        if not item -> 'from' ? 'barrier' then copy := '{"unproven": {}}' || copy; end if;
      elsif copy -> 'position' ? 'barrier' and not is_compared then
        copy := '{"unproven": {}}' || copy;
      end if;
      if kind = 'leave' or copy -> 'position' ? 'barrier' then
        copy := jsonb_set(copy || '{"state": "sealed"}', '{position}', (copy -> 'position') || case
          when copy -> 'unproven' ? 'difference' then '{"doubted": true, "differs": true}'
          when not is_sound then '{"doubted": true}' else '{}' end::jsonb);
      else
        copy := copy || jsonb_build_object('state', 'following', 'stream', own, 'source', stream -> 'source');
      end if;
      perform meridian.put_copy(part.start_key, part.end_key, copy, next);
    end loop;
  end loop;
  -- The sender still writes keys that this database has taken over. Going on would confirm its synchronous commits, so
  -- stop.
  if is_overtaken then perform meridian.end_stream(m.term); end if;
  -- A barrier is on disk before anybody sees it.
  perform meridian.durable(), pg_notify('${COPIES_CHANNEL}', '');
end $$;

-- Fires for each replicated row of meridian.signal. Stores its mark, applies its news, and discards the row.
create or replace function meridian.at_signal() returns trigger language plpgsql ${BY_INDEX} as $$
declare
  own text := meridian.own_stream();
  stream jsonb := (select document from meridian.stream where name = own);
  m meridian.mark := jsonb_populate_record(null::meridian.mark, new.mark);
  has_news boolean := new.news is not null and stream ->> 'kind' = 'steady';
  is_next boolean;
  global_stream text := new.mark ->> '${GLOBAL_ROWS_KEY}';
begin
  if stream is null then return null; end if;
  if not new.mark ? 'n' then ${NOTE_RESTART} end if;
  if new.news ? 'receipt' then
    insert into meridian.proof as p (id, receipt) values (split_part(own, '_', 2), (new.news ->> 'receipt')::numeric)
      on conflict (id) do update set receipt = greatest(p.receipt, excluded.receipt);
    return null;
  end if;
  -- An empty mark, as from ask_readers, requests a flush. Only a transaction that writes WAL flushes, so lock a row.
  if new.mark = '{}' then
    perform meridian.durable() from meridian.stream where name = own for key share skip locked;
    return null;
  end if;
  m.term := split_part(own, '_', 2);
  if has_news then perform meridian.await_news(own, m, new.news); end if;
  if exists (select from meridian.mark where shard = '' and term = m.term) then
    update meridian.mark set (${MARK_COLUMNS}) = (select ${MARK_COLUMNS} from (select (m).*) given) where shard = '' and term = m.term;
  else
    insert into meridian.mark select (m).*;
  end if;
  -- If the stream has skipped a mark, the trigger after_hole has cancelled the update, and the news must not be applied.
  is_next := found;
  has_news := is_next and has_news;
  if is_next then
    ${FORGET_RESTARTS}
  else
    ${NOTE_RESTART}
  end if;
  if is_next and stream ->> 'kind' = 'steady' and new.mark -> 'echoes' <> 'null' then
    insert into meridian.echo select stream ->> 'source', (new.mark -> 'echoes' ->> node)::bigint from meridian.agent
      on conflict (source) do update set wall_ms = excluded.wall_ms;
  end if;
  if stream ->> 'kind' = 'steady' and global_stream is distinct from (select subscription from meridian.reader where node = stream ->> 'source') then
    delete from meridian.reader where node = stream ->> 'source';
    insert into meridian.reader select stream ->> 'source', global_stream where global_stream is not null;
  end if;
  if stream ->> 'kind' = 'steady' then perform meridian.note_closed(stream ->> 'source', new.mark ->> 'closed'); end if;
  if new.mark ? 'doubt' then perform meridian.doubt(own, new.mark -> 'doubt'); end if;
  if has_news then perform meridian.apply_news(stream, m, new.news); end if;
  if m.barrier is not null then perform meridian.durable(); end if;
  return null;
end $$;
create or replace trigger at_signal before insert on meridian.signal for each row execute function meridian.at_signal();
alter table meridian.signal enable replica trigger at_signal;

-- A temporary stream stops at its handover. The steady one takes its copies when it reaches the same mark.
create or replace function meridian.at_handover() returns trigger language plpgsql as $$
begin
  if meridian.own_stream() = new.handover ->> 'stream' then perform meridian.end_stream(new.term); end if;
  return new;
end $$;
create or replace trigger at_handover before update on meridian.mark
  for each row when (new.handover is distinct from old.handover) execute function meridian.at_handover();
alter table meridian.mark enable replica trigger at_handover;
`
