// Plans the changes after which no database generates a value that another has generated or will generate. For example, a
// database is at 100 with INCREMENT 1, and another is its fresh copy. Both get INCREMENT 16: the first continues with 128,
// and the copy gets the next offset, far enough ahead that the first cannot get there before its own change.
//
// Such a sequence is "interleaved". `step` is its increment, and its offset is the remainder of its values. If the
// application takes a block of ids for each value, as Hibernate does, the increment is a multiple of 16 that leaves room
// for the blocks. `meridian postgres check` turns the planned changes into SQL.
import {
  blockSizeOf,
  directionOf,
  endOfUnseen,
  furthest,
  interleavedStep,
  isInterleavedStep,
  overlaps,
} from '../../stored/sequence-layout.ts'
import type { Progression } from '../../stored/sequence-layout.ts'
import { SEQUENCE_STEP } from '../../stored/sql/sequence-sql.ts'
import type { SequenceState } from './sequence-states.ts'

/** A database skips this many values while another one is in use and not yet interleaved. */
const HEADROOM = 1_000_000n

/** One sequence in one database. */
export interface SequenceInstance {
  readonly state: SequenceState
  /** The furthest ids in the columns that the sequence fills. */
  readonly storedIds: readonly bigint[]
  /** Meridian is installed in this database. */
  readonly installed: boolean
  readonly hasRows: boolean
}

/** Why a sequence can repeat a value of another database. */
export type SequenceFault = 'increment' | 'offset' | 'behind-rows' | 'behind-peer' | 'blocks' | 'cycle'

export interface SequenceChange {
  readonly fault: SequenceFault
  /** The new increment, and a value with the new offset. Undefined if the other databases leave no offset free. */
  readonly wanted: Progression | undefined
  /** The sequence must continue beyond this value. */
  readonly floor: bigint
}

const hasSameOffset = (a: bigint, b: bigint): boolean => (a - b) % SEQUENCE_STEP === 0n

/** The furthest value that any database has generated or stored. */
export const furthestValue = (all: readonly SequenceInstance[], step: bigint): bigint =>
  furthest(
    step,
    all.flatMap(({ state, storedIds }) => [state.last, ...storedIds]),
  )

/**
 * The instances that must change. The others keep their offsets.
 *
 * @param lostMs for how long a database that is gone may have generated ids that no other has. A new one may get its offset
 */
export function planSequence<T extends SequenceInstance>(all: readonly T[], lostMs?: bigint): Map<T, SequenceChange> {
  const taken: Progression[] = []
  const faults = new Map<T, SequenceFault>()
  for (const own of all) {
    const fault = faultOf(own, all, taken)
    if (fault === undefined) taken.push(own.state)
    else faults.set(own, fault)
  }
  const changes = new Map<T, SequenceChange>()
  // A database's agent (its managing process) holds an interleaved sequence at the present offset unless that overlaps
  // another, so such sequences choose first.
  const priorityOf = ([own]: [T, SequenceFault]): number => Number(isInterleaved(own, all))
  for (const [own, fault] of [...faults].toSorted((a, b) => priorityOf(b) - priorityOf(a))) {
    const step = commonStep(own, all)
    const base = taken.find((each) => each.step === step)?.next ?? 0n
    const size = blockSizeOf(step)
    const offsets = Array.from({ length: Number(SEQUENCE_STEP) }, (_, at) => (base % size) + BigInt(at) * size)
    const wanted = [...(own.state.step === step ? [own.state.next] : []), ...offsets]
      .map((next) => ({ step, next }))
      .find((candidate) => !taken.some((each) => overlaps(each, candidate)))
    if (wanted !== undefined) taken.push(wanted)
    const [floor, { min, max, cycles }] = [floorOf(own, all), own.state]
    const mayRepeatLost = lostMs !== undefined && !own.installed && !cycles
    changes.set(own, {
      fault,
      wanted,
      floor: mayRepeatLost ? endOfUnseen(floor, step, step < 0n ? min : max, lostMs) : floor,
    })
  }
  return changes
}

/** An increment such as 400 is the application's own block size, unless installed databases use it with different offsets. */
function isInterleaved({ state, installed }: SequenceInstance, all: readonly SequenceInstance[]): boolean {
  if (isInterleavedStep(state.step)) return true
  const haveDistinctOffsets = all.every((a) => all.every((b) => a === b || !hasSameOffset(a.state.next, b.state.next)))
  return installed && state.step % SEQUENCE_STEP === 0n && haveDistinctOffsets
}

/** The increment with the largest blocks that any database needs, in the direction of `own`. */
function commonStep(own: SequenceInstance, all: readonly SequenceInstance[]): bigint {
  const steps = all.map((each) => (isInterleaved(each, all) ? each.state.step : interleavedStep(each.state.step)))
  return furthest(own.state.step, steps)
}

function faultOf(
  own: SequenceInstance,
  all: readonly SequenceInstance[],
  taken: readonly Progression[],
): SequenceFault | undefined {
  const { step, next, min, max, cycles } = own.state
  const isAhead = (id: bigint): boolean => !cycles && (id - next) * step >= 0n
  const willRepeat = (id: bigint): boolean => isAhead(id) && hasSameOffset(id, next)
  const hasPassed = (other: SequenceInstance): boolean =>
    other.state.last !== other.state.next && (isInterleaved(other, all) ? willRepeat : isAhead)(other.state.last)
  if (!isInterleaved(own, all)) return 'increment'
  if (taken.some((each) => hasSameOffset(each.next, next))) return 'offset'
  if (all.some(({ storedIds }) => storedIds.some(willRepeat))) return 'behind-rows'
  if (all.some(hasPassed)) return 'behind-peer'
  if (blockSizeOf(step) < blockSizeOf(commonStep(own, all)) || taken.some((each) => overlaps(each, own.state)))
    return 'blocks'
  return cycles && (next - (step < 0n ? max : min)) % step !== 0n ? 'cycle' : undefined
}

/** The value beyond which a changed sequence must continue. Any headroom takes at most 1% of the remaining values. */
function floorOf(own: SequenceInstance, all: readonly SequenceInstance[]): bigint {
  const { step, last, min, max } = own.state
  const [top, direction] = [furthestValue(all, step), directionOf(step)]
  const mayCatchUp = (other: SequenceInstance): boolean =>
    other !== own &&
    other.state.step !== commonStep(other, all) &&
    (other.hasRows || (other.state.last - last) * step > 0n)
  if (!all.some(mayCatchUp)) return top
  const share = (step < 0n ? top - min : max - top) / 100n
  return top + direction * (share < HEADROOM ? share : HEADROOM)
}
