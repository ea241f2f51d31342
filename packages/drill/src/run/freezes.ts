import { FROZEN_PHASES } from '@meridian/cli'
import type { Operation } from '@meridian/protocol'
import { getOrInsert } from '@meridian/topology'

type Seen = Pick<Operation, 'operation' | 'kind' | 'phase' | 'ended' | 'keyspace' | 'rangeId'>

interface Transfer extends Pick<Seen, 'keyspace' | 'rangeId'> {
  /** When the last look that found the range open was sent. */
  openMs: number
  isFrozen: boolean
  isOver: boolean
  longestMs?: number
}

/** How long planned transfers freeze their ranges: from the last look before a freeze to the first look after it. */
export class Freezes {
  readonly #transfers = new Map<string, Transfer>()
  #lookedMs: number | undefined

  /** Adds a look, which was sent and answered at these times. */
  see(operations: readonly Seen[], sentMs: number, answeredMs: number): void {
    for (const { operation, kind, phase, ended, keyspace, rangeId } of operations) {
      if (kind !== 'transfer') continue
      const isEarlier = ended && this.#lookedMs === undefined
      const first = { keyspace, rangeId, openMs: this.#lookedMs ?? sentMs, isFrozen: false, isOver: isEarlier }
      const transfer: Transfer = this.#transfers.get(operation) ?? first
      this.#transfers.set(operation, transfer)
      if (transfer.isOver) continue
      if (FROZEN_PHASES.has(phase) || (phase === 'aborting' && transfer.isFrozen)) {
        transfer.isFrozen = true
        continue
      }
      // A whole freeze may lie between two looks.
      const hasMoved = phase === 'clean' || phase === 'done'
      if (transfer.isFrozen || hasMoved)
        transfer.longestMs = Math.max(transfer.longestMs ?? 0, Math.round(answeredMs - transfer.openMs))
      Object.assign(transfer, { openMs: sentMs, isFrozen: false, isOver: hasMoved || ended })
    }
    this.#lookedMs = sentMs
  }

  /** The longest freeze of each range that had one, by keyspace and range id. Null: it has not ended. */
  longest(): Map<string, Map<number, number | null>> {
    const keyspaces = new Map<string, Map<number, number | null>>()
    for (const { keyspace, rangeId, isFrozen, longestMs } of this.#transfers.values()) {
      const ms = isFrozen ? null : longestMs
      if (ms === undefined) continue
      const ranges = getOrInsert(keyspaces, keyspace, () => new Map<number, number | null>())
      const before = ranges.get(rangeId)
      ranges.set(rangeId, ms === null || before === null ? null : Math.max(ms, before ?? 0))
    }
    return keyspaces
  }
}
