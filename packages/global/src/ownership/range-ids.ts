import { unchanged } from '@meridian/store'
import type { Guard, Operation } from '@meridian/store'
import { EMPTY_KEY, MeridianError, NEXT_RANGE_ID_KEY, rangeId } from '@meridian/topology'
import type { OwnershipChange, OwnershipCommand, OwnershipDecision, RangeId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'

/** A server that has split less takes no block, so a quiet cluster numbers its ranges without gaps. */
const BLOCK_IDS_MIN = 8
const BLOCK_IDS_MAX = 1024

/** What the transaction of a change needs to take its ids from `/next-range-id`. */
export interface IdClaim {
  readonly guard: Guard
  readonly put: Operation
  /** Call it only if this very transaction was committed. */
  readonly committed: () => void
  readonly refused: () => void
}

/**
 * Gives ids to new ranges (G16). Changes that take them from `/next-range-id` refuse each other. So a server that splits often
 * takes a block of further ids with a split, and its next splits compare only their own ranges. A cut says how many follow it.
 *
 * The block is only in memory, and an id leaves it before it is sent. So after a restart, a refusal or a lost answer, ids
 * stay unused, but none is given twice.
 */
export class RangeIds {
  readonly #view: Pick<GlobalView, 'record' | 'ranges'>
  /** The ids from `next` to before `end` belong to this process. */
  #block = { next: 0, end: 0 }
  /** Splits that were asked for, a little for refusals, less the ids that were given up. No block is larger, which limits the gaps. */
  #credit = 0

  constructor(view: Pick<GlobalView, 'record' | 'ranges'>) {
    this.#view = view
  }

  /** Call it once for each request, however often it is decided. */
  expect(command: OwnershipCommand): void {
    if (command.kind === 'split') this.#credit += 1
  }

  /**
   * @param decideFrom decides the command, with new ids from the given one on
   * @returns no claim if the change needs no ids, or has them from the block
   */
  decide(
    command: OwnershipCommand,
    decideFrom: (first: RangeId) => OwnershipDecision,
  ): { readonly decided: OwnershipDecision; readonly claim?: IdClaim } {
    const counter = this.#view.record(NEXT_RANGE_ID_KEY)
    if (counter === undefined) throw new MeridianError('UNAVAILABLE', 'the global tier is not bootstrapped yet')
    const first = rangeId(Number(Buffer.from(counter.value).toString()))
    const decided = decideFrom(first)
    if (!decided.ok || decided.nextRangeId === first) return { decided }
    const isSplit = command.kind === 'split'
    const { next, end } = this.#block
    const after = next + decided.nextRangeId - first
    const later = command.kind === 'cut' ? (command.later ?? 0) : 0
    if ((isSplit || command.kind === 'cut') && after + later <= end && next > this.#newestBeside(decided)) {
      this.#block.next = after
      return { decided: decideFrom(rangeId(next)) }
    }
    const size = isSplit && this.#credit >= BLOCK_IDS_MIN ? Math.min(this.#credit, BLOCK_IDS_MAX) : later
    const block = { next: decided.nextRangeId, end: decided.nextRangeId + size }
    const claim: IdClaim = {
      guard: unchanged(NEXT_RANGE_ID_KEY, counter),
      put: { kind: 'put', key: NEXT_RANGE_ID_KEY, value: Buffer.from(String(block.end)) },
      committed: () => {
        if (size === 0) return
        this.#credit = Math.max(0, this.#credit - (this.#block.end - this.#block.next))
        this.#block = block
      },
      // One refusal may come from a view that was behind. After two, others split too, and a far server would lose to them again.
      refused: () => {
        if (isSplit && this.#credit < BLOCK_IDS_MIN) this.#credit += BLOCK_IDS_MIN / 2
      },
    }
    return { decided, claim }
  }

  /**
   * The highest id of the ranges that start at either end of a range that is split. New ids must be above it: a region tells
   * by the ids which cut of a shard came last, and names the parts after it (T6). This also ends the blocks from before a restore.
   */
  #newestBeside({ touched }: OwnershipChange): number {
    const ids = touched.flatMap((range) => {
      const right = range.end === EMPTY_KEY ? undefined : this.#view.ranges.get(range.keyspace, range.end)
      return [range.rangeId, right?.rangeId ?? 0]
    })
    return Math.max(...ids)
  }
}
