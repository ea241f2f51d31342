import { copyText } from '@meridian/global'
import { nodesIn } from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { askLogPositions } from '../nodes/node-positions.ts'
import type { ServerParts } from '../server-parts.ts'

const ASK_EVERY_MS = 1000

/** How far the first copy of a new standby is. It asks in the background, so that no job waits for its own progress. */
export class CopyWatch {
  readonly #server: ServerParts
  readonly #signal: AbortSignal
  #last = { of: '', text: '' }
  #nextMs = 0

  constructor(server: ServerParts, signal: AbortSignal) {
    this.#server = server
    this.#signal = signal
  }

  textOf(range: RangeDescriptor, region: RegionId): string {
    const { clock, copies, nodesOf, pool } = this.#server
    const of = `${range.rangeId} ${region}`
    if (clock.nowMs() >= this.#nextMs) {
      const node = nodesIn(nodesOf(region) ?? [], range).find(({ status }) => status === 'up')
      const shards = copies.ownerPage(range.rangeId)?.shards.map(({ shardId }) => shardId)
      if (node !== undefined && shards !== undefined) {
        this.#nextMs = Infinity
        void askLogPositions(pool, node.address, shards, this.#signal)
          .then(copyText, () => '')
          .then((text) => {
            this.#last = { of, text }
            this.#nextMs = clock.nowMs() + ASK_EVERY_MS
          })
      }
    }
    return `copying to ${region}${this.#last.of === of ? this.#last.text : ''}`
  }
}
