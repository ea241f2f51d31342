import { applied } from './register-operation.ts'
import type { RegisterOperation } from './register-operation.ts'

export type SearchOutcome =
  | { readonly verdict: 'linearizable'; readonly steps: number }
  | { readonly verdict: 'not-linearizable'; readonly steps: number }
  /** The budget was used up first. */
  | { readonly verdict: 'unknown'; readonly steps: number }

/** An event of the history: the call or the return of an operation. The list has the events of operations not placed yet. */
interface Moment {
  readonly operation: number
  readonly call: boolean
  previous: Moment | undefined
  next: Moment | undefined
  /** For a call: its return, if any. */
  readonly match: Moment | undefined
}

/**
 * Whether some order of the operations explains all answers. Each operation takes effect at one instant between its call
 * and its return, on a register with the value `initial` at first. Operations without a return may be left out.
 *
 * The search of Wing and Gong with Lowe's cache. It walks along the events. A call may be placed next if it is possible for
 * the present value. At the return of an operation that is not placed, the last placement is undone. A set of placed
 * operations with a value that was seen before is skipped. Exponential in the worst case, so it ends after `stepsMax`.
 */
export function searchLinearization(
  operations: readonly RegisterOperation[],
  initial: string,
  stepsMax: number,
): SearchOutcome {
  const head = listOf(operations)
  let due = operations.filter(({ returnedAt }) => returnedAt !== Infinity).length
  const placed = new Placed(operations.length)
  const met = new Set<string>()
  const stack: { readonly call: Moment; readonly held: string }[] = []
  let held = initial
  let steps = 0
  let at = head.next
  while (due > 0) {
    if (steps >= stepsMax) return { verdict: 'unknown', steps }
    steps += 1
    if (at?.call === true) {
      const { operation } = at
      const action = operations[operation]?.action
      const next = action === undefined ? undefined : applied(held, action)
      if (next !== undefined && isNew(met, placed.with(operation), next)) {
        stack.push({ call: at, held })
        placed.add(operation)
        held = next
        if (at.match !== undefined) due -= 1
        lift(at)
        at = head.next
      } else {
        at = at.next
      }
      continue
    }
    // The return of an operation that is not placed, or the end of the list: undo the last placement.
    const last = stack.pop()
    if (last === undefined) return { verdict: 'not-linearizable', steps }
    const { call } = last
    held = last.held
    placed.remove(call.operation)
    if (call.match !== undefined) due += 1
    unlift(call)
    at = call.next
  }
  return { verdict: 'linearizable', steps }
}

function isNew(met: Set<string>, placed: string, held: string): boolean {
  const state = `${placed}${held}`
  if (met.has(state)) return false
  met.add(state)
  return true
}

/** Calls before returns at the same instant: operations that touch in time count as concurrent. */
function listOf(operations: readonly RegisterOperation[]): Moment {
  const moments: { readonly at: number; readonly moment: Moment }[] = []
  for (const [operation, { calledAt, returnedAt }] of operations.entries()) {
    const blank = { operation, previous: undefined, next: undefined, match: undefined }
    const match: Moment | undefined = returnedAt === Infinity ? undefined : { ...blank, call: false }
    moments.push({ at: calledAt, moment: { ...blank, call: true, match } })
    if (match !== undefined) moments.push({ at: returnedAt, moment: match })
  }
  moments.sort((a, b) => a.at - b.at || Number(b.moment.call) - Number(a.moment.call))
  const head: Moment = { operation: -1, call: false, previous: undefined, next: undefined, match: undefined }
  let last = head
  for (const { moment } of moments) {
    moment.previous = last
    last.next = moment
    last = moment
  }
  return head
}

function lift(call: Moment): void {
  unlink(call)
  if (call.match !== undefined) unlink(call.match)
}

/** Reverses `lift` in the opposite order, so that each event finds its neighbours unchanged. */
function unlift(call: Moment): void {
  if (call.match !== undefined) relink(call.match)
  relink(call)
}

function unlink(moment: Moment): void {
  if (moment.previous !== undefined) moment.previous.next = moment.next
  if (moment.next !== undefined) moment.next.previous = moment.previous
}

function relink(moment: Moment): void {
  if (moment.previous !== undefined) moment.previous.next = moment
  if (moment.next !== undefined) moment.next.previous = moment
}

const BITS = 16

/** A set of operations with a unique text, used as cache key: one character per 16 operations. */
class Placed {
  readonly #words: Uint16Array

  constructor(size: number) {
    this.#words = new Uint16Array(Math.ceil(size / BITS))
  }

  add(operation: number): void {
    const word = Math.floor(operation / BITS)
    this.#words[word] = (this.#words[word] ?? 0) | (1 << (operation % BITS))
  }

  remove(operation: number): void {
    const word = Math.floor(operation / BITS)
    this.#words[word] = (this.#words[word] ?? 0) & ~(1 << (operation % BITS))
  }

  /** The text of this set plus one operation. It has a fixed width, so a value can follow without a separator. */
  with(operation: number): string {
    this.add(operation)
    const text = String.fromCharCode(...this.#words)
    this.remove(operation)
    return text
  }
}
