import { keyBytes, keyOfHex } from '@meridian/topology'
import { rows, value } from '../../db/connection.ts'
import type { Database } from '../../db/connection.ts'
import { durably } from '../../stored/durably.ts'
import { idOfStream, STREAM_NAME_PATTERN } from '../../stored/names.ts'
import { originProgressSql } from '../../stored/own-writes.ts'
import { dropSubscription, OWN_SUBSCRIPTION, stopSubscription } from '../../stored/remove-streams.ts'
import { OWN_MARK } from '../../stored/sql/mark-sql.ts'
import type { Copy, Mark, Position, Stream, StreamCopy } from '../../stored/state.ts'
import type { Step } from '../install/steps.ts'
import { readOldRecords } from './old-records.ts'

// Ends the streams of release 0.4.0, which had a subscription, a publication and a heartbeat row (mark) for each ownership of a
// range. No agent may run.
//
// Owners keep their rows. Each standby's copy is sealed at the position that it has reached, so it can still take over, until its
// agent has copied it again through the present streams. The old slots stay, because lost transactions may still have to be listed
// from them. The agents drop them afterwards.

const HAS_OLD_RECORDS = `to_regclass('meridian.term') is not null`
/** Agents of 0.5.0 to 0.8.0 converted the records first, and had the table `old_term` until they had replaced the streams. */
export const HAS_OLD_STREAMS = `${HAS_OLD_RECORDS} or to_regclass('meridian.old_term') is not null`

const SUBSCRIPTIONS = `select subname as name, subenabled as "isEnabled" from pg_subscription
  where subname ~ '${STREAM_NAME_PATTERN}' and subdbid = (select oid from pg_database where datname = current_database())`
const CONVERTED_STREAMS = `select coalesce(jsonb_agg(document), '[]') from meridian.stream where document ? 'oldPublication'`
/** Only the marks of 0.4.0 have a shard. */
const AWAITS_OLD_STREAM = `select exists (select from meridian.mark
  where shard <> '' and strpos(current_setting('synchronous_standby_names'), term) > 0)`

/** Starts the database's single series of marks above the numbers of all old series. $2 has the ids of its own ownerships. */
const CONTINUE_MARKS = `
update meridian.mark set (n, wall_ms, level) = (
  select greatest(max(n), $1) + 1, coalesce(max(wall_ms), 0), coalesce(max(level), 0) from meridian.mark where term = any($2)),
  (tables, columns) = (select tables, columns from meridian.mark where term = '' or term = any($2) order by wall_ms desc limit 1)
where term = ''`

const DROP_OLD_OBJECTS = `
do $$
declare
  publication name;
begin
  for publication in select pubname from pg_publication_rel join pg_publication on pg_publication.oid = prpubid
      where prrelid = 'meridian.mark'::regclass and pubname ~ '^meridian_[0-9a-f]{12}$' loop
    execute format('drop publication %I', publication);
  end loop;
end $$;
drop function if exists meridian.mirror_mark, meridian.as_mirrored, meridian.at_barrier cascade;
drop table if exists meridian.term, meridian.publication, meridian.old_term;
delete from meridian.stream where document ? 'oldPublication';
delete from meridian.mark where shard <> ''`

/** By the name of each old subscription, whether it was enabled before the migration. */
type Subscriptions = ReadonlyMap<string, boolean>

/** The subscriptions stop `first`, because the new schema would skip their rows. Their records need that schema, and come `last`. */
export async function oldStreamSteps(db: Database): Promise<Record<'first' | 'last', Step[]>> {
  if (!(await value(db, `select ${HAS_OLD_STREAMS}`))) return { first: [], last: [] }
  const converted = (await value(db, `select ${HAS_OLD_RECORDS}`)) ? undefined : await convertedStreams(db)
  const all = await rows<{ name: string; isEnabled: boolean }>(db, SUBSCRIPTIONS)
  const old = all.filter(({ name }) => converted?.some((stream) => stream.name === name) ?? true)
  const subscriptions = new Map(old.map(({ name, isEnabled }) => [name, isEnabled]))
  const step = (title: string, sql: string, work: typeof stop): Step => ({
    title,
    sql,
    async *parts(own: Database): AsyncIterable<Step> {
      await work(own, subscriptions)
      yield { title, sql: '' }
    },
  })
  return {
    first: [step('stop the streams of 0.4.0', '-- Disables each subscription.', stop)],
    last: [
      step(
        'seal the copies of 0.4.0',
        `-- Converts meridian.copy, and drops each subscription.${DROP_OLD_OBJECTS}`,
        end,
      ),
    ],
  }
}

const convertedStreams = async (db: Database): Promise<Stream[]> => (await value<Stream[]>(db, CONVERTED_STREAMS)) ?? []

async function stop(db: Database, subscriptions: Subscriptions): Promise<void> {
  // Commits would wait for ever. The agent sets this again when the standby has a new stream.
  if (await value(db, AWAITS_OLD_STREAM)) {
    await db.query('alter system reset synchronous_standby_names')
    await db.query('select pg_reload_conf()')
  }
  for (const name of subscriptions.keys()) await stopSubscription(db, name)
}

function end(db: Database, subscriptions: Subscriptions): Promise<void> {
  return durably(db, async () => {
    const old = await readOldRecords(db)
    const [copies, streams] = old ? [old.copies, old.streams] : [await readCopies(db), await convertedStreams(db)]
    if (old !== undefined) {
      await db.query(`delete from meridian.copy; ${OWN_MARK}`)
      const numbers = copies.map((copy) => (copy.state === 'void' ? 0 : copy.position.n))
      await db.query(CONTINUE_MARKS, [Math.max(0, ...numbers), old.ownerships])
    }
    for (const copy of copies) {
      const stream = streams.find(({ name }) => 'stream' in copy && name === copy.stream)
      if (stream && 'stream' in copy) await put(db, await ended(db, copy, stream, subscriptions.get(stream.name)))
      else if (old !== undefined) await put(db, copy)
    }
    for (const name of subscriptions.keys()) await dropSubscription(db, name)
    await db.query(DROP_OLD_OBJECTS)
  })
}

async function readCopies(db: Database): Promise<Copy[]> {
  const found = await rows<{ start: string; end: string; document: Copy }>(
    db,
    `select encode(start_key, 'hex') as start, encode(end_key, 'hex') as end, document from meridian.copies_in('', '') where document is not null`,
  )
  return found.map(({ start, end: last, document }) => ({ ...document, start: keyOfHex(start), end: keyOfHex(last) }))
}

async function put(db: Database, { start, end: last, ...document }: Copy): Promise<void> {
  await db.query('select meridian.put_copy($1, $2, $3, meridian.next_version())', [
    keyBytes(start),
    keyBytes(last),
    document,
  ])
}

type OldMark = Pick<Mark, 'n' | 'wallMs' | 'barrier' | 'tables' | 'freezes'> & Pick<Position, 'epoch'>

interface Progress {
  readonly lsn: number | null
  /** The initial copy of each table has finished, and this database was not promoted since. */
  readonly isWhole: boolean
  readonly freezes: number
  readonly mark: OldMark | null
}

/** What a copy is without its stream. An incomplete one is given up. */
async function ended(db: Database, copy: StreamCopy, stream: Stream, wasEnabled: boolean | undefined): Promise<Copy> {
  const { stream: name, source: _source, ...rest } = copy
  if (copy.state !== 'following') return { start: copy.start, end: copy.end, state: 'void', shard: copy.shard }
  const [progress] = await rows<Progress>(
    db,
    `select (greatest(${await originProgressSql(db, 's.oid')}, max_lsn) - '0/0')::float8 as lsn,
       is_ready is true and meridian.timeline() = $3 as "isWhole", (select freezes from meridian.schema),
       (select json_build_object('epoch', epoch, 'n', n, 'wallMs', wall_ms, 'barrier', barrier, 'tables', tables, 'freezes', freezes)
        from meridian.mark where term = $2) as mark
     from (select oid ${OWN_SUBSCRIPTION}) s,
       lateral (select max(srsublsn) as max_lsn, bool_and(srsubstate = 'r') as is_ready from pg_subscription_rel where srsubid = s.oid) r`,
    [name, idOfStream(name), stream.timeline],
  )
  if (!progress?.mark || progress.lsn === null)
    return { ...rest, state: 'sealed', position: { ...copy.position, doubted: true } }
  const { epoch, n, wallMs, barrier, tables, freezes } = progress.mark
  const isSound =
    progress.isWhole &&
    tables === stream.tables &&
    (freezes >= progress.freezes || barrier !== null) &&
    copy.unproven?.difference === undefined
  // The slot shows the copy's position only if the stream had stopped. A running one may also confirm rows that it skips.
  const slot = wasEnabled === false ? name : undefined
  const at = {
    epoch,
    n,
    wallMs,
    lsn: progress.lsn,
    barrier: barrier ?? undefined,
    slot,
    ...(!isSound && { doubted: true }),
  }
  return { ...rest, state: 'sealed', tables: stream.tables, position: { ...copy.position, ...at } }
}
