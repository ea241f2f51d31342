import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { Processes } from '../cluster/start.ts'
import type { SimRecorder } from './sim-recorder.ts'

/** Records what is on the disks of the nodes: the checkers of repair and deletion believe no report. */
export class DiskRecording {
  readonly counts = { deletions: 0 }
  readonly #sim: SimCluster
  readonly #recorder: SimRecorder
  readonly #firstDisks: SimCluster['disks']
  readonly #ends = new Map<string, number>()

  constructor(sim: SimCluster, recorder: SimRecorder) {
    this.#sim = sim
    this.#recorder = recorder
    this.#firstDisks = new Map(sim.disks)
  }

  synced(replica: string, shard: string, lastIndex: number): void {
    if ((this.#ends.get(`${replica} ${shard}`) ?? 0) === lastIndex) return
    this.#ends.set(`${replica} ${shard}`, lastIndex)
    if (lastIndex === 0) this.counts.deletions += 1
    this.#recorder.record({ kind: 'disk.log', replica, shard, last: String(lastIndex) })
  }

  finish(processes: Processes): void {
    for (const { region, config } of this.#sim.plans) {
      for (const { id: node, zone } of config.nodes) {
        const disk = this.#sim.disks.get(node)
        const inMemory = processes.node(node)?.status().shards
        const holds = (disk?.shards ?? []).filter((shard) => {
          const isOnDisk = (this.#ends.get(`${node} ${shard}`) ?? 0) > 0
          const isInMemory = inMemory?.some(({ shardId, lastIndex }) => shardId === shard && lastIndex > 0) === true
          return (isOnDisk || isInMemory) && disk?.quarantine(shard).length === 0
        })
        const works = inMemory !== undefined && disk === this.#firstDisks.get(node)
        this.#recorder.record({ kind: 'node.final', node, region, zone, works, holds })
      }
    }
  }
}
