import type { NodeId, OperationId } from '@meridian/topology'
import type { TransferEntry } from '../journal/journal.ts'
import { initialTransfer, step } from './transfer-core.ts'
import type { TransferEvent } from './transfer-core.ts'
import { isFrozenStage } from './transfer-findings.ts'
import type { TransferEffect, TransferState, TransferTiming } from './transfer-state.ts'

/** What a driver knows of one transfer. After a thaw it makes a new one, so no answer about the last freeze counts. */
export class RunningTransfer {
  state: TransferState
  /** As at the last look. */
  entry: TransferEntry
  /** Something was heard since the last look. */
  hasNews = true
  /** Its freeze is being committed. */
  isFreezing = false
  /** Its next step is due, and waits until fewer steps are being committed. */
  isHeldBack = false
  /** Whether it shares its freeze and its questions with others. */
  readonly shares: boolean
  /** Undefined: this server asks for no comparison. */
  readonly compareFor: OperationId | undefined
  /** The beat in which each question was last asked; Infinity until it is answered. */
  readonly asked = new Map<string, number>()
  readonly roundTripsMs = new Map<NodeId, number>()

  constructor(
    entry: TransferEntry,
    { shares, compareFor }: Pick<RunningTransfer, 'shares' | 'compareFor'>,
    nowMs: number,
    timing: TransferTiming,
  ) {
    this.entry = entry
    this.shares = shares
    this.compareFor = compareFor
    this.state = initialTransfer(entry, nowMs, timing)
  }

  get isFrozen(): boolean {
    return isFrozenStage(this.state.phase)
  }

  /** Writes wait, or are about to. In `clean`, the score rises when the target leads. */
  get isPaused(): boolean {
    return this.isFreezing || this.isFrozen || (this.state.phase === 'clean' && this.state.score < 1)
  }

  /** Between two questions to a node. */
  get everyMs(): number {
    return this.state.timing[this.isFrozen ? 'frozenEveryMs' : 'followEveryMs']
  }

  tell(event: TransferEvent): readonly TransferEffect[] {
    const [state, effects] = step(this.state, event)
    this.state = state
    this.hasNews = event.kind !== 'observed'
    return effects
  }
}
