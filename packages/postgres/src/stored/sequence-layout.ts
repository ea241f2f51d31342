// Rows move between databases, so two databases that generate the same id would stop replication with a duplicate key.
// Interleaving prevents that. The values of a sequence are cut into rounds of 16 blocks, and each database gets one block of
// every round. With INCREMENT 1, a block is one value: one database generates 16, 32, 48 and another 17, 33, 49. With
// INCREMENT 50, an application may use 50 ids for each value, so a block has 51: they generate 816, 1632 and 867, 1683.
import { quoteText } from '../db/quoting.ts'
import { SEQUENCE_STEP } from './sql/sequence-sql.ts'

/** The values that a sequence generates in one database. */
export interface Progression {
  /** The sequence's INCREMENT. It is negative for a descending sequence. */
  readonly step: bigint
  /** Any one of the values. */
  readonly next: bigint
}

/** The options of `CREATE SEQUENCE` that decide how a sequence can be interleaved. */
export interface SequenceOptions {
  readonly step: bigint
  readonly min: bigint
  readonly max: bigint
  readonly cycles: boolean
}

/** 1 for an ascending sequence, and -1 for a descending one. */
export const directionOf = (step: bigint): bigint => (step < 0n ? -1n : 1n)

export const absolute = (value: bigint): bigint => value * directionOf(value)

/** The remainder of a division, with the sign of the divisor. */
export const modulo = (value: bigint, divisor: bigint): bigint => ((value % divisor) + divisor) % divisor

/** The highest of the values for an ascending sequence, and the lowest for a descending one. */
export const furthest = (step: bigint, values: readonly bigint[]): bigint =>
  values.reduce((a, b) => ((a - b) * step > 0n ? a : b))

/**
 * The increment that leaves each database a block of at least `step` values. The size of a block is odd, so that databases also
 * differ modulo 16. It is no multiple of 5, so that the result cannot be confused with an application's own 400 or 10,000.
 */
export function interleavedStep(step: bigint): bigint {
  if (absolute(step) === SEQUENCE_STEP) return step
  const odd = absolute(step) | 1n
  return (odd % 5n === 0n ? odd + 2n : odd) * SEQUENCE_STEP * directionOf(step)
}

/** Whether {@link interleavedStep} can have returned this increment. */
export const isInterleavedStep = (step: bigint): boolean =>
  modulo(step, 2n * SEQUENCE_STEP) === SEQUENCE_STEP && step % 5n !== 0n

/** How many ids an application may use for each value of an interleaved sequence. */
export const blockSizeOf = (step: bigint): bigint => (isInterleavedStep(step) ? absolute(step) / SEQUENCE_STEP : 1n)

/** Whether two databases can generate the same value, or overlapping blocks. Both increments are multiples of 16. */
export function overlaps(a: Progression, b: Progression): boolean {
  if ((a.next - b.next) % SEQUENCE_STEP === 0n) return true
  if (a.step !== b.step) return blockSizeOf(a.step) > 1n || blockSizeOf(b.step) > 1n
  return [a.next - b.next, b.next - a.next].some((gap) => modulo(gap, absolute(a.step)) < blockSizeOf(a.step))
}

/** How many values of the increment `step` remain after `last`. For a cycling sequence, it counts a whole cycle. */
export function valuesLeft({ min, max, cycles }: SequenceOptions, step: bigint, last: bigint): bigint {
  return cycles ? (max - min) / absolute(step) : ((step < 0n ? min : max) - last) / step
}

/** No sequence is assumed to generate more values in a millisecond, on average over a lost time and the outage after it. */
const VALUES_PER_MS = 100n
/** The clocks of two servers differ, so a lost time counts as at least this long. */
const LOST_MS_MIN = 10_000n
/** A sequence of a narrow type skips only a 100th of its remaining values, or a 16th as long as that is at most `few`. */
const SHARE = { usual: 100n, ofFew: 16n, few: 10_000n }

const least = (a: bigint, b: bigint): bigint => (a < b ? a : b)
const greatest = (a: bigint, b: bigint): bigint => (a > b ? a : b)

/**
 * The furthest value that a sequence is taken to have reached in a time whose commits are lost.
 *
 * @param last the furthest value that anybody has seen
 * @param limit the furthest value that the sequence and its columns allow
 */
export function endOfUnseen(last: bigint, step: bigint, limit: bigint, lostMs: bigint): bigint {
  const left = greatest((limit - last) / step, 0n)
  const affordable = greatest(left / SHARE.usual, least(left / SHARE.ofFew, SHARE.few))
  return last + step * least(VALUES_PER_MS * greatest(lostMs, LOST_MS_MIN), affordable)
}

/**
 * Statements for one transaction that make a sequence generate `wanted`, beyond both its last value and `floor`.
 * `ALTER SEQUENCE` blocks `nextval` until the commit, so no value is generated in between.
 *
 * @param name quoted, with its schema
 */
export function interleaveSql(name: string, options: SequenceOptions, wanted: Progression, floor: bigint): string {
  const { step, next } = wanted
  const { min, max, cycles } = options
  const last = `${step < 0n ? 'least' : 'greatest'}(last_value, ${floor})`
  const start = `(${last} / ${step} + 1) * ${step} + ${modulo(next, step)}`
  const set = (value: string): string =>
    `alter sequence ${name} increment by ${step}; select setval(${quoteText(name)}, ${value}) from ${name}`
  if (!cycles) return set(start)
  // A cycle begins again at MINVALUE, or at MAXVALUE if it descends. That bound must be one of this database's values too.
  const [option, bound] = step < 0n ? ['maxvalue', max] : ['minvalue', min]
  const first = bound + modulo(next - bound, step)
  const wrapped = `case when ${start} between ${min} and ${max} then ${start} else ${first} end`
  return `${set(wrapped)}; alter sequence ${name} ${option} ${first} start with ${first}`
}
