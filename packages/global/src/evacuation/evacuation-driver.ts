import type { Clock, Logger } from '@meridian/loop'
import { guardedTxn } from '@meridian/store'
import type { Leadership, Store } from '@meridian/store'
import { evacuationKey, isMeridianError } from '@meridian/topology'
import type { ErrorCode, OperationId, RangeId } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { returnTargetOf } from '../transfer/transfer-plan.ts'
import type { PlannedTransfer, PlanWorld } from '../transfer/transfer-plan.ts'
import type { Transfers } from '../transfer/transfer-requests.ts'
import { isAtRest, nextTransferId, nextTransfers, progressIn } from './evacuation-progress.ts'
import type { EvacuationProgress } from './evacuation-progress.ts'
import { encodeEvacuation, LEFT_TOLD_MAX } from './evacuation-record.ts'
import type { EvacuationRecord } from './evacuation-record.ts'
import { asSeen, runningEvacuations, storedEvacuation } from './evacuations.ts'
import type { StoredEvacuation } from './evacuations.ts'
import { moveVacantRange } from './vacant-range.ts'

export interface EvacuationDriverOptions {
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: Pick<OwnershipService, 'mutate' | 'catchUp'>
  readonly transfers: Pick<Transfers, 'begin'>
  /** What plans are made from, as it is now. */
  readonly planWorld: () => PlanWorld
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}

/** Pause between two looks at what runs, ms. A look costs no request. */
const LOOK_EVERY_MS = 250
/**
 * If no range of a return could move for so long, ms, it ends, and the remaining ranges stay where they are. A region
 * that has just come back needs this time to show that it is healthy. An evacuation does not wait: its obstacles
 * usually remain until an operator acts.
 */
export const RETURN_PATIENCE_MS = 30_000
/** Refusals that say nothing about the range. The next look decides again. */
const PASSING: readonly ErrorCode[] = [
  'UNAVAILABLE',
  'OUTCOME_UNKNOWN',
  'OVERLOADED',
  'LEADERSHIP_LOST',
  'GENERATION_MISMATCH',
  'CLOCK_OFFSET',
]

/** What this process remembers of an evacuation. Another server can continue without it. */
interface Memory {
  readonly refused: Map<RangeId, string>
  /** Since when nothing could move. */
  restSinceMs: number | undefined
}

/** Continues running evacuations while this server is elected. `TransferDriver` continues their transfers. */
export class EvacuationDriver {
  readonly #options: EvacuationDriverOptions
  readonly #memories = new Map<OperationId, Memory>()

  constructor(options: EvacuationDriverOptions) {
    this.#options = options
  }

  /** Runs until `signal` aborts. */
  async run(leadership: Leadership, signal: AbortSignal): Promise<void> {
    const { view, clock, log } = this.#options
    this.#memories.clear()
    while (!signal.aborted) {
      await Promise.all(
        runningEvacuations(view).map(async ({ region, operation }) => {
          const stored = storedEvacuation(view, region)
          if (stored === undefined) return
          try {
            await this.#look(stored, leadership, signal)
          } catch (error) {
            if (signal.aborted) return
            if (!isMeridianError(error)) throw error
            log.debug({ err: error, operation }, 'evacuation not continued')
          }
        }),
      )
      await clock.sleep(LOOK_EVERY_MS, signal).catch(() => {})
    }
  }

  async #look(stored: StoredEvacuation, leadership: Leadership, signal: AbortSignal): Promise<void> {
    const { view, ownership, clock, planWorld } = this.#options
    const { record } = stored
    const memory = this.#memories.get(record.operation) ?? { refused: new Map(), restSinceMs: undefined }
    this.#memories.set(record.operation, memory)
    const progress = (): EvacuationProgress => progressIn(record, view.journal, planWorld(), memory.refused)
    const seen = progress()
    if (!isAtRest(seen)) {
      memory.restSinceMs = undefined
      await Promise.all(nextTransfers(seen, record).map((next) => this.#begin(stored, next, memory, signal)))
      return
    }
    memory.restSinceMs ??= clock.nowMs()
    const patienceMs = record.verb === 'return' && seen.staying.length > 0 ? RETURN_PATIENCE_MS : 0
    if (clock.nowMs() - memory.restSinceMs < patienceMs) return
    // This view may be behind and lack some ranges.
    await ownership.catchUp(signal)
    const last = progress()
    if (isAtRest(last)) await this.#end(stored, last, leadership, signal)
  }

  async #begin(
    evacuation: StoredEvacuation,
    { range, target }: PlannedTransfer,
    memory: Memory,
    signal: AbortSignal,
  ): Promise<void> {
    const { view, transfers, ownership, wallMs, log } = this.#options
    const { record } = evacuation
    const { rangeId, keyspace, start: key, generation } = range
    if (target === undefined) throw new Error(`assertion: range ${rangeId} waits without a target`)
    const operation = nextTransferId(record, rangeId, view.journal)
    // The first evacuation counts. So a range that is moved again still returns to its first region.
    const returnTo = returnTargetOf(range) ?? record.region
    const { reason } = record
    try {
      if (range.status === 'vacant') {
        const move = { operation, range, target, returnTo }
        const revision = await moveVacantRange(ownership, evacuation, move, Math.round(wallMs()), signal)
        await view.mirror.waitFor(revision, signal)
      } else {
        const order = { operation, keyspace, key, target, reason, returnTo, evacuation }
        await transfers.begin({ ...order, expectedGeneration: generation }, signal)
      }
    } catch (error) {
      if (signal.aborted) return
      if (!isMeridianError(error)) throw error
      log.info({ err: error, operation }, 'transfer of an evacuation not started')
      if (!PASSING.includes(error.code)) memory.refused.set(rangeId, `${error.code}: ${error.message}`)
    }
  }

  async #end(
    stored: StoredEvacuation,
    { moved, staying }: EvacuationProgress,
    leadership: Leadership,
    signal: AbortSignal,
  ): Promise<void> {
    const { store, view, wallMs, log } = this.#options
    const { record } = stored
    const ended: EvacuationRecord = {
      ...record,
      phase: 'done',
      updatedWallMs: Math.round(wallMs()),
      moved: moved.length,
      left: staying.length,
      leftRanges: staying.slice(0, LEFT_TOLD_MAX).map(({ range, reason }) => ({ rangeId: range.rangeId, reason })),
    }
    const operations = [{ kind: 'put', key: evacuationKey(record.region), value: encodeEvacuation(ended) } as const]
    const outcome = await guardedTxn(store, leadership, { guards: [asSeen(stored)], operations }, signal)
    if (outcome.committed) {
      this.#memories.delete(record.operation)
      const { operation, region, verb } = record
      log.info({ operation, region, verb, moved: ended.moved, left: ended.left }, 'evacuation ended')
    }
    await view.mirror.waitFor(outcome.revision, signal)
  }
}
