import { KEY_BYTES_MAX } from '@meridian/topology'
import { BASE_LOCKS } from '../fence/locks.ts'

// Defines the table `meridian.copy`, which maps ranges of tenant keys to copies. A copy is a JSON document that says what this
// database's rows of the range are: owned here, replicated by a certain subscription (stream), or outdated.
//
// Both apply workers and the agent, the process that manages the database, change the table. The agent plans from what it has read
// earlier, and must not overwrite a later change of a worker. So it writes through `put_copies`, which fails in that case.

/** The first key of the advisory lock that serializes the changes of `meridian.copy`. */
export const COPY_LOCK = BASE_LOCKS + 20

/** The SQLSTATE of a change that was planned by a state that is out of date. */
export const OUTDATED_PLAN = 'MD001'

/**
 * Function options that force index scans, because a function keeps its plans while a table grows from one row to
 * thousands.
 */
export const BY_INDEX = 'set enable_seqscan = off set enable_bitmapscan = off set jit = off'

/**
 * The table and its functions. A row applies from its key up to the next row's key, and a row without a document means no
 * copy. Each change gets the next version, under a lock that is held until the commit. So a reader asks only for later
 * versions, and a writer can check that it has seen the last one.
 *
 * `put_copy` first extends the range downwards if the row `below` has the same document. At the end `b`, it either merges with an
 * equal row `above`, or inserts a row that lets the old copy continue from `b`. It then replaces all rows in between with one.
 */
export const COPY_SQL = `
create table if not exists meridian.copy (start_key bytea primary key, document json);
alter table meridian.copy alter document drop not null, add if not exists stream text, add if not exists version bigint;
create index if not exists copy_version on meridian.copy (version);
create sequence if not exists meridian.versions;

create or replace function meridian.next_version() returns bigint language plpgsql as $$
begin
  perform pg_advisory_xact_lock(${COPY_LOCK}, 0);
  return nextval('meridian.versions');
end $$;

-- Makes the end of a range comparable: the empty end, which means no limit, becomes a key above all others.
create or replace function meridian.bound(end_key bytea) returns bytea language sql immutable
  return coalesce(nullif(end_key, ''), decode(repeat('ff', ${KEY_BYTES_MAX + 1}), 'hex'));

-- The parts of the copies between two keys.
create or replace function meridian.copies_in(a bytea, b bytea)
  returns table (start_key bytea, end_key bytea, document jsonb, version bigint) language sql stable as $$
  select greatest(c.start_key, a), lead(c.start_key, 1, b) over (order by c.start_key), c.document::jsonb, c.version
  from meridian.copy c where c.start_key < meridian.bound(b)
    and c.start_key >= coalesce((select x.start_key from meridian.copy x where x.start_key <= a order by 1 desc limit 1), a) $$;

-- Stores a copy for the keys from a up to b, with the version "next". Equal neighbours are merged into one row.
create or replace function meridian.put_copy(a bytea, b bytea, copy jsonb, next bigint) returns void language plpgsql as $$
declare
  below meridian.copy;
  above meridian.copy;
begin
  select * into below from meridian.copy where start_key < a order by start_key desc limit 1;
  if found and below.document::text is not distinct from copy::text then a := below.start_key; end if;
  if b <> '' then
    select * into above from meridian.copy where start_key <= b order by start_key desc limit 1;
    if above.document::text is not distinct from copy::text then
      delete from meridian.copy where start_key = b;
    elsif above.start_key is distinct from b then
      insert into meridian.copy values (b, above.document, above.stream, coalesce(above.version, 0));
    end if;
  end if;
  delete from meridian.copy where start_key >= a and start_key < meridian.bound(b);
  insert into meridian.copy values (a, copy, copy ->> 'stream', next);
end $$;

-- Stores several copies. Fails if any of their keys has changed after the version "seen".
create or replace function meridian.put_copies(starts bytea[], ends bytea[], copies jsonb[], seen bigint)
  returns void language plpgsql ${BY_INDEX} as $$
declare
  next bigint := meridian.next_version();
begin
  if exists (select from unnest(starts, ends) keys (a, b), meridian.copies_in(a, b) where version > seen) then
    raise exception using errcode = '${OUTDATED_PLAN}', message = 'meridian: the copies have changed since they were read';
  end if;
  perform meridian.put_copy(a, b, copy, next) from unnest(starts, ends, copies) given (a, b, copy);
end $$;
`

/**
 * SQL for a table's column list in a publication. It is NULL unless `meridian.hidden` lists a column of the table. A schema
 * change lists a new column there until all regions have it, because a subscriber without the column could not apply the rows.
 */
export const columnListSql = (relation: string): string => `(
  select coalesce('(' || string_agg(quote_ident(attname), ', ' order by attnum) filter (where h.number is null) || ')', '')
  from pg_attribute left join meridian.hidden h on h.relation = attrelid and h.number = attnum
  where attrelid = ${relation} and attnum > 0 and not attisdropped and attgenerated = '' having count(h.number) > 0)`
