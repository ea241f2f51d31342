import type { MemoryDisk } from '@meridian/data-node/memory'
import { MemoryStore } from '@meridian/store/memory'
import { compareTokens, decodeRange, isMerging, RANGE_PREFIX, revision } from '@meridian/topology'
import type { RangeDescriptor, ShardId } from '@meridian/topology'
import type { SimEtcd } from '../store/sim-etcd.ts'

/** Keeps the logs that merges end, because the nodes delete them before the run is judged. */
export class MergeRecording {
  /** Of each such shard, a copy of the disk with its best log when the merge was committed. */
  readonly ended = new Map<ShardId, MemoryDisk>()
  readonly counts = { merges: 0, abortedMerges: 0, takeoversInMerges: 0 }
  readonly #disks: ReadonlyMap<string, MemoryDisk>
  readonly #ranges = new Map<number, RangeDescriptor>()

  /** @param onRange gets each record of a range at its commit */
  constructor(global: SimEtcd, disks: ReadonlyMap<string, MemoryDisk>, onRange: (range: RangeDescriptor) => void) {
    this.#disks = disks
    void this.#watch(new MemoryStore(global.cluster), onRange)
  }

  async #watch(store: MemoryStore, onRange: (range: RangeDescriptor) => void): Promise<void> {
    const { signal } = new AbortController()
    for await (const event of store.watch({ fromRevision: revision(1), prefixes: [RANGE_PREFIX], signal })) {
      if (event.kind === 'compacted') throw new Error('assertion: the ranges were compacted before they were read')
      if (event.kind !== 'changes') continue
      for (const { value } of event.changes) {
        if (value === undefined) continue
        const range = decodeRange(value)
        this.#note(range)
        onRange(range)
      }
    }
  }

  #note(range: RangeDescriptor): void {
    const before = this.#ranges.get(range.rangeId)
    this.#ranges.set(range.rangeId, range)
    if (before === undefined) return
    const isUnfinished = before.merged !== undefined && before.status === 'active'
    if ((isMerging(before) || isUnfinished) && before.owner !== range.owner) this.counts.takeoversInMerges += 1
    if (!isMerging(before)) return
    if (range.merged === undefined) this.counts.abortedMerges += 1
    else this.#keep(range.merged.ended)
  }

  #keep(shard: ShardId): void {
    this.counts.merges += 1
    const logs = [...this.#disks.values()].flatMap((disk) => {
      const last = disk.load(shard)?.entries.at(-1)
      return last === undefined ? [] : [{ disk, last, length: disk.load(shard)?.entries.length ?? 0 }]
    })
    const [best] = logs.toSorted(
      (a, b) => compareTokens(b.last.token, a.last.token) || b.last.index - a.last.index || b.length - a.length,
    )
    if (best !== undefined) this.ended.set(shard, best.disk.copy())
  }
}
