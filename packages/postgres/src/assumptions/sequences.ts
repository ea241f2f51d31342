import { messageOf } from '@meridian/topology'
import { rows, transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Outcome, Watch } from '../pulse/watch.ts'
import { SEQUENCE_ASSUMPTIONS, shownName } from '../stored/assumptions.ts'
import { durably } from '../stored/durably.ts'
import { IS_READABLE, SEQUENCE_STEP, WATCHED_SEQUENCES } from '../stored/sql/sequence-sql.ts'
import { isLockFailure, LOCK_TIMEOUT } from '../stored/table-locks.ts'
import type { Session } from '../streams/session.ts'
import { paced } from './pace.ts'
import { ASK_EVERY_MS, PeerOffsets } from './peer-offsets.ts'
import type { SequenceAllocation, PeerOffsetsOptions } from './peer-offsets.ts'

// The agent's periodic check of its database's sequences. Ids are unique across regions because sequences are interleaved: with
// an increment of 16, us-east generates 1, 17, 33 and its peer eu-west 2, 18, 34. The table `meridian.course` records each
// sequence's allocation: its increment (`step`), its offset (`remainder`), and how far it has come (`reached`).

interface Sequence extends SequenceAllocation {
  /** The sequence's name for messages. */
  readonly shown: string
  /** False if the sequence only fills columns of shared tables. */
  readonly mustBeInterleaved: boolean
  readonly isInterleaved: boolean
  /** The sequence's present increment. */
  readonly increment: string
  /** The sequence's next value. Null if the agent may not read it. */
  readonly next: string | null
  /** The sequence has its recorded increment and remainder, and has not gone back. Also true if nothing is recorded. */
  readonly keepsAllocation: boolean
  /** The sequence cycles, and begins again at a value that is not one of this database's. */
  readonly losesOffset: boolean
}

const SEE_CHECK = '`meridian postgres check` prints the fix'

/** SQL for the remainder of a division, with the sign of `step`. */
const modulo = (value: string, step: string | bigint): string => `((${value} % ${step} + ${step}) % ${step})`
/** SQL for the value that comes later in the direction of the column `step`. It ignores a NULL. */
const later = (a: string, b: string): string =>
  `case when step > 0 then greatest(${a}, ${b}) else least(${a}, ${b}) end`

/** Reads the sequences and records their progress. An interleaved sequence that is new, or has a new increment, gets its allocation. */
const POLL = `
with used as materialized (
  select seqrelid, seqincrement, case when seqcycle then case when seqincrement > 0 then seqmin else seqmax end end as cycle_start,
    bool_or(tenant_column is not null or relation is null) as must_be_interleaved
  from (${WATCHED_SEQUENCES}) watched join pg_sequence on seqrelid = sequence group by 1, 2, 3
), present as materialized (
  select *, case when ${IS_READABLE} then meridian.next_of(seqrelid) end as next, seqincrement % ${SEQUENCE_STEP} = 0 as is_interleaved from used
), judged as (
  select *, next is not null and is_interleaved and step is distinct from seqincrement as is_new,
    step = seqincrement and ${modulo('next', 'step')} = remainder and (cycle_start is not null or (next - reached) * step >= 0) as keeps_allocation
  from present left join meridian.course on sequence = seqrelid
), forgotten as (
  delete from meridian.course where sequence not in (select seqrelid from used)
), begun as (
  insert into meridian.course select seqrelid, seqincrement, ${modulo('next', 'seqincrement')}, next from judged where is_new
  on conflict (sequence) do update set (step, remainder, reached) = (excluded.step, excluded.remainder, excluded.reached)
), advanced as (
  update meridian.course set reached = next from judged where course.sequence = seqrelid and keeps_allocation
    and next <> course.reached and (cycle_start is not null or (next - course.reached) * course.step > 0)
)
select seqrelid::regclass::text as name, ${shownName('c')} as shown, must_be_interleaved as "mustBeInterleaved",
  is_interleaved as "isInterleaved", seqincrement as increment, next, step, case when not is_new then remainder end as remainder,
  is_new or keeps_allocation is not false as "keepsAllocation", ((next - cycle_start) % seqincrement <> 0) is true as "losesOffset", strayed::text
from judged join pg_class c on c.oid = seqrelid order by 1`

/** Returns a sequence to its recorded increment and remainder. Unless it cycles, it continues beyond all values that it has generated. */
function repair(db: Database, name: string): Promise<void> {
  const read = `select step, seqincrement = step as "hasStep", ${modulo('meridian.next_of(sequence)', 'step')} = remainder as "hasOffset"
    from meridian.course join pg_sequence on seqrelid = sequence where sequence = $1::regclass for update of course`
  const floor = later('next', 'case when not seqcycle then reached end')
  const set = `update meridian.course set strayed = ${later('strayed', 'case when $2 and not seqcycle then next end')},
      reached = setval(sequence, (${floor} + ${modulo(`(remainder - ${floor})`, 'step')})::bigint)
    from meridian.next_of($1::regclass) next, pg_sequence where sequence = $1::regclass and seqrelid = sequence`
  const work = async (): Promise<void> => {
    const [found] = await rows<{ step: string; hasStep: boolean; hasOffset: boolean }>(db, read, [name])
    if (found === undefined) return
    const { step, hasStep, hasOffset } = found
    // ALTER SEQUENCE blocks `nextval`, but has to wait for the transaction of a bulk load. A sequence at another offset does not
    // need the lock, because `setval` cannot make it repeat one of those values.
    if (hasOffset || !hasStep) await db.query(`alter sequence ${name} increment by ${BigInt(step)}`)
    // $2 says that the sequence had left its allocation. `strayed` then records how far, so that peers skip those values.
    await db.query(set, [name, !hasStep || !hasOffset])
  }
  return durably(db, work, { lock_timeout: LOCK_TIMEOUT })
}

/** Records the present remainder of a sequence as its allocation, if that is still the remainder of the value `$2`. */
const ACCEPT = `update meridian.course set (remainder, reached) = (${modulo('next', 'step')}, next)
  from meridian.next_of($1::regclass) next where sequence = $1::regclass and (next - $2::numeric) % step = 0`

export interface SequenceWatchOptions extends PeerOffsetsOptions {
  readonly session: Pick<Session, 'forSteps'>
}

/**
 * Prevents duplicate ids after `setval` or `ALTER SEQUENCE`. For example, a data load ends with `setval('orders_id_seq', max(id))`,
 * and that id came from another region. The sequence now generates that region's values. The watch returns it to the offset of
 * this database, and makes the peers skip what it has generated meanwhile.
 */
export class SequenceWatch {
  /** The problems that the last poll found, each with its remedy. */
  notes: readonly string[] = []
  readonly #options: SequenceWatchOptions
  readonly #offsets: PeerOffsets

  constructor(options: SequenceWatchOptions) {
    this.#options = options
    this.#offsets = new PeerOffsets(options)
  }

  readonly watch: Watch = {
    name: 'the sequences',
    inputs: ['catalog', 'sequences'],
    memory: () => this.#offsets.version,
    pauseMs: paced(),
    recheckMs: ASK_EVERY_MS.calm,
    poll: (signal) =>
      this.poll(signal).catch((error: unknown) => {
        signal.throwIfAborted()
        if (!isLockFailure(error)) this.notes = [`the sequences cannot be checked: ${messageOf(error)}`]
        return 'unfinished'
      }),
  }

  async poll(signal: AbortSignal): Promise<Outcome> {
    const { session, peers, log } = this.#options
    const { rows: sequences } = await session.forSteps.use((db) =>
      transaction(db, () => db.query<Sequence>({ name: 'meridian sequences', text: POLL }), { lock_timeout: '1s' }),
    )
    // A peer may have taken the seemingly free offset since the last exchange.
    if (sequences.some((each) => this.#wasMovedToUnusedOffset(each))) await this.#offsets.refresh(sequences, signal)
    const notes: string[] = []
    for (const sequence of sequences) {
      const { name, shown, isInterleaved, next, step, remainder, keepsAllocation, losesOffset } = sequence
      const note = (text: string): void => void notes.push(`the sequence ${shown} ${text}`)
      const peerWithSameOffset = this.#offsets.overlappingPeer(name, step, remainder)
      const mustDiffer = sequence.mustBeInterleaved && peers.size > 0
      if (next === null) {
        if (mustDiffer) note(`cannot be read by the agent, and may repeat the values of other regions. ${SEE_CHECK}`)
      } else if (keepsAllocation) {
        if (peerWithSameOffset !== undefined) note(SEQUENCE_ASSUMPTIONS.ownOffset(peerWithSameOffset))
        else if (mustDiffer && !isInterleaved) note(SEQUENCE_ASSUMPTIONS.interleaved)
        else if (mustDiffer && losesOffset)
          note(`will repeat the values of another region when its cycle begins again. ${SEE_CHECK}`)
      } else if (this.#wasMovedToUnusedOffset(sequence)) {
        await session.forSteps.use((db) =>
          transaction(db, () => db.query(ACCEPT, [name, next]), { lock_timeout: LOCK_TIMEOUT }),
        )
      } else {
        await session.forSteps
          .use((db) => repair(db, name))
          .then(
            () => log.warn({ sequence: shown }, 'a sequence was moved on, past the values of other regions'),
            (error: unknown) => note(SEQUENCE_ASSUMPTIONS.noOverlap(messageOf(error))),
          )
      }
    }
    const areDistinct = this.#offsets.ask(sequences, signal)
    this.notes = notes
    if (notes.length > 0 || sequences.some(({ keepsAllocation }) => !keepsAllocation)) return 'found'
    return areDistinct ? 'settled' : 'unfinished'
  }

  /** Whether somebody has moved the sequence from an offset that a peer shares to a free one, as the fix of `check` does. */
  #wasMovedToUnusedOffset({
    name,
    keepsAllocation,
    isInterleaved,
    increment,
    next,
    step,
    remainder,
  }: Sequence): boolean {
    if (keepsAllocation || !isInterleaved) return false
    const wasShared = this.#offsets.overlappingPeer(name, step, remainder) !== undefined
    return wasShared && this.#offsets.overlappingPeer(name, increment, next) === undefined
  }
}
