import { messageOf } from '@meridian/topology'
import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { SEQUENCE_ASSUMPTIONS, shownName } from '../stored/assumptions.ts'
import { durably } from '../stored/durably.ts'
import { SEQUENCE_FEEDS, SEQUENCE_STEP } from '../stored/sql/sequence-sql.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../stored/table-locks.ts'
import { IdFollower } from '../streams/ids/follow-ids.ts'
import type { Session } from '../streams/session.ts'
import { paced } from './pace.ts'
import { PeerOffsets } from './peer-offsets.ts'
import type { Course, PeerOffsetsOptions } from './peer-offsets.ts'

interface Sequence extends Course {
  readonly shown: string
  /** It feeds a tenant table or a global one. */
  readonly isCopied: boolean
  readonly isInterleaved: boolean
  /** Of its next value, modulo the step of all databases. */
  readonly offset: number
  readonly isOnCourse: boolean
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

/** Makes the present values of a sequence its course, if it still has the offset that was judged. */
const ACCEPT = `update meridian.course set (remainder, reached) = (${modulo('next', 'step')}, next)
  from meridian.next_of($1::regclass) next where sequence = $1::regclass and ${modulo('next', SEQUENCE_STEP)} = $2`

export interface SequenceWatchOptions extends PeerOffsetsOptions {
  readonly session: Pick<Session, 'forSteps'>
}

/** Keeps each sequence at the offset of this database, and above what it has drawn, whatever `setval` or `ALTER SEQUENCE` do. */
export class SequenceWatch {
  /** What does not hold, with the remedy. */
  notes: readonly string[] = []
  readonly #options: SequenceWatchOptions
  readonly #offsets: PeerOffsets
  readonly #follower: IdFollower

  constructor(options: SequenceWatchOptions) {
    this.#options = options
    this.#offsets = new PeerOffsets(options)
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
    // Since it was last asked, another database may have taken the offset that seems free.
    if (sequences.some((each) => this.#isFixed(each))) await this.#offsets.refresh(sequences, signal)
    const notes: string[] = []
    for (const sequence of sequences) {
      const { name, shown, isCopied, isInterleaved, offset, ownOffset, isOnCourse } = sequence
      const note = (text: string): void => void notes.push(`the sequence ${shown} ${text}`)
      const twin = this.#offsets.peerAt(name, ownOffset)
      if (isOnCourse) {
        if (twin !== undefined) note(SEQUENCE_ASSUMPTIONS.ownOffset(twin))
        else if (!isInterleaved && isCopied && peers.size > 0) note(SEQUENCE_ASSUMPTIONS.interleaved)
      } else if (this.#isFixed(sequence)) {
        await session.forSteps.use((db) =>
          transaction(db, () => db.query(ACCEPT, [name, offset]), { lock_timeout: LOCK_TIMEOUT }),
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
    this.#offsets.ask(sequences, signal)
    if (sequences.length > 0 && peers.size > 0)
      notes.push(...(await session.forSteps.use((db) => this.#follower.look(db))))
    this.notes = notes
  }

  /** It has left an offset that another database has too, for a free one. */
  #isFixed({ name, isOnCourse, isInterleaved, offset, ownOffset }: Sequence): boolean {
    const isTaken = (each: number | null): boolean => this.#offsets.peerAt(name, each) !== undefined
    return !isOnCourse && isInterleaved && isTaken(ownOffset) && !isTaken(offset)
  }
}
