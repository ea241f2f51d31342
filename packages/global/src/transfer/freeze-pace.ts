import type { OperationId } from '@meridian/topology'
import type { TransferEntry } from '../journal/journal.ts'

/** Most ranges that are frozen at once. The work for each of them lengthens the pause of all. */
export const FROZEN_MAX = 112
const FROZEN_MIN = 16

/** Fits the freezes of many transfers to what the cluster can do. Otherwise a slow one would only freeze and thaw. */
export class FreezePace {
  /** How many ranges may wait for their new owner at once. */
  window = FROZEN_MAX
  /** What a freeze takes here without a large transaction, as far as the last one shows. */
  usualMs = 0
  #thawed: OperationId | undefined

  /** @param entry after a freeze that has lasted `ms` */
  ended({ phase, freezeId }: TransferEntry, ms: number): void {
    if (phase === 'clean') {
      this.window = Math.min(FROZEN_MAX, this.window + 1)
      this.usualMs = ms
    } else if (phase === 'follow' && freezeId !== this.#thawed) {
      this.#thawed = freezeId
      this.window = Math.max(FROZEN_MIN, Math.floor(this.window / 2))
      this.usualMs = Math.max(this.usualMs, ms / 2)
    }
  }
}
