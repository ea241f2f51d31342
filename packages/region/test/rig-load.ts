import type { Clock } from '@meridian/loop'
import { MeridianError, regionId } from '@meridian/topology'
import type { LoadChange, LoadPorts } from '../src/load/load-keeper.ts'

/** What clients do to one shard. */
interface Traffic {
  readonly writesPerS?: number
  readonly from?: string
  readonly bytes?: number
  readonly middle?: string
}

/** The load that a test declares, as nodes would report it. It records the changes that the controller asks for. */
export class RigLoad implements LoadPorts {
  /** By shard. Every node reports all of them, also those that it does not lead. */
  readonly traffic = new Map<string, Traffic>()
  readonly syncMs = new Map<string, number>()
  readonly changes: LoadChange[] = []
  refusal: string | undefined
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  readonly ask: LoadPorts['ask'] = ({ nodeId }, large) => {
    const shards = [...this.traffic].map(([shardId, { writesPerS = 0, from = 'eu', bytes = 0, middle }]) => {
      const key = middle === undefined ? undefined : Buffer.from(middle)
      const writes = { [from]: (writesPerS * this.#clock.nowMs()) / 1000 }
      const middleBySize = large.some((id) => id === shardId) ? key : undefined
      return { shardId, reads: 0, writes, bytes, middleByRequests: key, middleBySize }
    })
    return Promise.resolve({ shards, cpuMs: 0, syncMs: this.syncMs.get(nodeId) ?? 2 })
  }

  readonly demand: LoadPorts['demand'] = () => ({
    regions: ['eu', 'us'].map(regionId),
    rttMs: (from, to) => (from === to ? 0 : 70),
    movedAgoMs: () => Infinity,
    obstacle: () => undefined,
  })

  readonly change: LoadPorts['change'] = (change) => {
    this.changes.push(change)
    return this.refusal === undefined
      ? Promise.resolve()
      : Promise.reject(new MeridianError('RANGE_BUSY', this.refusal))
  }
}
