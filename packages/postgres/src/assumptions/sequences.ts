import { LinkedAbort } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'
import { SEQUENCE_ASSUMPTIONS, shownName } from '../stored/assumptions.ts'
import { durably } from '../stored/durably.ts'
import type { Peer } from '../stored/peers.ts'
import { SEQUENCE_FEEDS, SEQUENCE_STEP } from '../stored/sql/sequence-sql.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../stored/table-locks.ts'
import { IdFollower } from '../streams/ids/follow-ids.ts'
import type { Session } from '../streams/session.ts'
import { paced } from './pace.ts'

/** How often the offsets of another database are read, ms. */
const ASK_EVERY_MS = { calm: 30_000, troubled: 1_000 }
const ANSWER_MS_MAX = 5_000

/** See `meridian.course`. Numbers are texts. */
interface Sequence {
  readonly name: string
  readonly shown: string
  /** It feeds a tenant table or a global one. */
  readonly isCopied: boolean
  readonly isInterleaved: boolean
  /** Of its next value, modulo the step of all databases. */
  readonly offset: number
  /** Null until a course is recorded. */
  readonly ownOffset: number | null
  readonly isOnCourse: boolean
  readonly strayed: string | null
}

const modulo = (value: string, step: string | bigint): string => `((${value} % ${step} + ${step}) % ${step})`

/** It records how far each has come, and the course of one that has none, or another step. */
const LOOK = `
with feeds as (${SEQUENCE_FEEDS}
), used as materialized (
  select seqrelid, seqincrement, bool_or(tenant_column is not null) as is_copied
  from feeds join meridian.listed_table using (relation) join pg_sequence on seqrelid = sequence group by 1, 2
), present as materialized (
  select *, meridian.next_of(seqrelid) as next, seqincrement > 0 and seqincrement % ${SEQUENCE_STEP} = 0 as is_interleaved
  from used where has_sequence_privilege(seqrelid, 'select')
), judged as (
  select *, is_interleaved and step is distinct from seqincrement as is_new,
    step = seqincrement and ${modulo('next', 'step')} = remainder and next >= reached as is_on_course
  from present left join meridian.course on sequence = seqrelid
), forgotten as (
  delete from meridian.course where sequence not in (select seqrelid from used)
), begun as (
  insert into meridian.course select seqrelid, seqincrement, ${modulo('next', 'seqincrement')}, next from judged where is_new
  on conflict (sequence) do update set (step, remainder, reached) = (excluded.step, excluded.remainder, excluded.reached)
), advanced as (
  update meridian.course set reached = next from judged where course.sequence = seqrelid and is_on_course and next > course.reached
)
select seqrelid::regclass::text as name, ${shownName('c')} as shown, is_copied as "isCopied", is_interleaved as "isInterleaved",
  ${modulo('next', SEQUENCE_STEP)}::int as offset, case when not is_new then remainder % ${SEQUENCE_STEP} end::int as "ownOffset",
  is_new or is_on_course is not false as "isOnCourse", strayed::text
from judged join pg_class c on c.oid = seqrelid order by 1`

/** Puts a sequence back on its course, above all that it has drawn. */
function mend(db: Database, name: string): Promise<void> {
  const read = `select step, seqincrement = step as "hasStep", ${modulo('meridian.next_of(sequence)', 'step')} = remainder as "hasOffset"
    from meridian.course join pg_sequence on seqrelid = sequence where sequence = $1::regclass for update of course`
  const set = `update meridian.course set strayed = greatest(strayed, case when $2 then next end),
      reached = setval(sequence, (greatest(next, reached) + ${modulo('(remainder - greatest(next, reached))', 'step')})::bigint)
    from meridian.next_of($1::regclass) next where sequence = $1::regclass`
  const work = async (): Promise<void> => {
    const [course] = await rows<{ step: string; hasStep: boolean; hasOffset: boolean }>(db, read, [name])
    if (course === undefined) return
    const { step, hasStep, hasOffset } = course
    // This holds back `nextval`, but waits for the transaction of a bulk load. A value at another offset cannot be drawn twice here.
    if (hasOffset || !hasStep) await db.query(`alter sequence ${name} increment by ${BigInt(step)}`)
    await db.query(set, [name, !hasStep || !hasOffset])
  }
  return durably(db, work, { lock_timeout: LOCK_TIMEOUT })
}

/** Makes another database go on above what has strayed here. It returns the offsets there. */
const EXCHANGE = `
with passed as (
  update meridian.course set reached = value + 1 from unnest($1::text[], $2::numeric[]) strayed (name, value)
  where sequence::text = name and reached <= value)
select sequence::text as name, (remainder % ${SEQUENCE_STEP})::int as offset from meridian.course`

export interface SequenceWatchOptions {
  readonly session: Pick<Session, 'forSteps'>
  readonly peers: ReadonlyMap<NodeId, Pick<Peer, 'address' | 'state'>>
  readonly clock: Clock
  readonly log: Logger
}

interface Exchange {
  /** What was told. */
  readonly own: string
  readonly atMs: number
  readonly offsets: ReadonlyMap<string, number>
}

/** Keeps each sequence at the offset of this database, and above what it has drawn, whatever `setval` or `ALTER SEQUENCE` do. */
export class SequenceWatch {
  /** What does not hold, with the remedy. */
  notes: readonly string[] = []
  readonly #options: SequenceWatchOptions
  readonly #exchanges = new Map<NodeId, Exchange>()
  readonly #asking = new Set<NodeId>()
  readonly #follower: IdFollower

  constructor(options: SequenceWatchOptions) {
    this.#options = options
    this.#follower = new IdFollower(options.clock)
  }

  run(signal: AbortSignal): Promise<void> {
    return paced(this.#options.clock, signal, () =>
      this.look(signal).catch((error: unknown) => {
        signal.throwIfAborted()
        if (!isLockFailure(error)) this.notes = [`the sequences cannot be checked: ${messageOf(error)}`]
      }),
    )
  }

  async look(signal: AbortSignal): Promise<void> {
    const { session, peers, log } = this.#options
    const { rows: sequences } = await session.forSteps.use((db) =>
      transaction(db, () => db.query<Sequence>({ name: 'meridian sequences', text: LOOK }), { lock_timeout: '1s' }),
    )
    const notes: string[] = []
    for (const { name, shown, isCopied, isInterleaved, offset, ownOffset, isOnCourse } of sequences) {
      const note = (text: string): void => void notes.push(`the sequence ${shown} ${text}`)
      const twin = this.#peerAt(name, ownOffset)
      if (isOnCourse) {
        if (twin !== undefined) note(SEQUENCE_ASSUMPTIONS.ownOffset(twin))
        else if (!isInterleaved && isCopied && peers.size > 0) note(SEQUENCE_ASSUMPTIONS.interleaved)
      } else if (twin !== undefined && isInterleaved && this.#peerAt(name, offset) === undefined) {
        // Somebody has run the fix.
        await session.forSteps.use((db) =>
          db.query('delete from meridian.course where sequence = $1::regclass', [name]),
        )
      } else {
        await session.forSteps
          .use((db) => mend(db, name))
          .then(
            () => log.warn({ sequence: shown }, 'a sequence was moved on, past the values of other regions'),
            (error: unknown) => note(SEQUENCE_ASSUMPTIONS.onCourse(messageOf(error))),
          )
      }
    }
    for (const [node, peer] of peers) void this.#exchange(node, peer, sequences, signal)
    if (sequences.length > 0 && peers.size > 0)
      notes.push(...(await session.forSteps.use((db) => this.#follower.look(db))))
    this.notes = notes
  }

  #peerAt(name: string, offset: number | null): NodeId | undefined {
    return [...this.#exchanges].find(
      ([node, { offsets }]) => this.#options.peers.has(node) && offsets.get(name) === offset,
    )?.[0]
  }

  /** The looks go on meanwhile. After a failure, the next one tries again. */
  async #exchange(
    node: NodeId,
    peer: Pick<Peer, 'address' | 'state'>,
    sequences: readonly Sequence[],
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, log } = this.#options
    const known = sequences.filter(({ ownOffset }) => ownOffset !== null)
    const own = JSON.stringify(known.map(({ name, ownOffset, strayed }) => [name, ownOffset, strayed]))
    const last = this.#exchanges.get(node)
    const isCalm = known.every(({ name, ownOffset }) => (last?.offsets.get(name) ?? ownOffset) !== ownOffset)
    const isFresh = last?.own === own && clock.nowMs() < last.atMs + ASK_EVERY_MS[isCalm ? 'calm' : 'troubled']
    if (known.length === 0 || isFresh || typeof peer.state !== 'object' || this.#asking.has(node)) return
    this.#asking.add(node)
    using stop = new LinkedAbort(signal)
    let offsets = last?.offsets ?? new Map<string, number>()
    let told = own
    try {
      const limits = { connectTimeoutMs: ANSWER_MS_MAX, statementTimeoutMs: ANSWER_MS_MAX }
      const db = await connectUntil(peer.address, { applicationName: 'meridian peer', ...limits }, stop.signal)
      const strayed = known.filter((each) => each.strayed !== null)
      const theirs = await rows<{ name: string; offset: number }>(db, EXCHANGE, [
        strayed.map(({ name }) => name),
        strayed.map((each) => each.strayed),
      ])
      offsets = new Map(theirs.map(({ name, offset }) => [name, offset]))
      await db.end()
    } catch (error) {
      told = ''
      log.debug({ peer: node, reason: messageOf(error) }, 'sequences not compared')
      await clock.sleep(ASK_EVERY_MS.troubled, signal).catch(() => {})
    }
    stop.abort(new Error('the exchange has ended'))
    this.#exchanges.set(node, { own: told, atMs: clock.nowMs(), offsets })
    this.#asking.delete(node)
  }
}
