import type { NodeIdentity } from '@meridian/agent'
import { nodeEpoch } from '@meridian/topology'
import type { KeyspaceName, ShardId } from '@meridian/topology'
import { DurableImage } from '../replica/durable-image.ts'
import type { LogBase } from '../replica/lineage.ts'
import type { LogEntry } from '../replica/log-entry.ts'
import type { Quarantined } from '../replica/quarantine.ts'
import type { DurableShard, Inheritance, ShardWrite } from '../replica/replica-state.ts'
import type { Checkpoint, StatePiece } from '../replica/shard-state.ts'
import { comparePlaces } from './node-storage.ts'
import type { NodeStorage, QuarantinePlace, ShardKeys, StoredSchema } from './node-storage.ts'

type Write = (disk: MemoryDisk) => void

/** The disk of a node, as a value that outlives the node. Used to simulate a crash and a restore from an old copy. */
export class MemoryDisk {
  identity: NodeIdentity = { nodeEpoch: nodeEpoch(0), attempt: '' }
  keys = new Map<ShardId, ShardKeys>()
  schemas = new Map<KeyspaceName, StoredSchema>()
  readonly #shards = new Map<ShardId, DurableImage>()

  get shards(): readonly ShardId[] {
    return [...this.#shards.keys()]
  }

  load(shard: ShardId): DurableShard | undefined {
    return this.#shards.get(shard)?.shard
  }

  quarantine(shard: ShardId): readonly Quarantined[] {
    return this.#shards.get(shard)?.quarantine ?? []
  }

  /** Staged parts are lost when the process ends. */
  restarted(): void {
    for (const image of this.#shards.values()) image.restarted()
  }

  image(shard: ShardId): DurableImage {
    let image = this.#shards.get(shard)
    if (image === undefined) {
      image = new DurableImage()
      this.#shards.set(shard, image)
    }
    return image
  }

  /** A copy of the current content. */
  copy(): MemoryDisk {
    const copy = new MemoryDisk()
    copy.identity = this.identity
    copy.keys = new Map(this.keys)
    copy.schemas = new Map(this.schemas)
    for (const [shard, image] of this.#shards) copy.#shards.set(shard, image.copy())
    return copy
  }
}

/**
 * The storage of one run of a node, on a disk in memory. Writes are on disk when `sync` calls back, all together. A
 * simulation uses this to add the time of an fsync.
 */
export class MemoryStorage implements NodeStorage {
  readonly #disk: MemoryDisk
  readonly #sync: (flush: () => void) => void
  #waiting: { readonly writes: Write[]; readonly done: Promise<void>; readonly resolve: () => void } | undefined
  #closed = false

  /** @param sync calls its argument once, later, but never after the run has ended */
  constructor(disk: MemoryDisk, sync: (flush: () => void) => void) {
    this.#disk = disk
    this.#sync = sync
    disk.restarted()
  }

  get identity(): NodeIdentity {
    return this.#disk.identity
  }

  get shards(): readonly ShardId[] {
    return this.#disk.shards
  }

  storeIdentity(identity: NodeIdentity): Promise<void> {
    return this.#add((disk) => {
      disk.identity = identity
    })
  }

  load(shard: ShardId): DurableShard | undefined {
    return this.#disk.load(shard)
  }

  get schemas(): ReadonlyMap<KeyspaceName, StoredSchema> {
    return this.#disk.schemas
  }

  storeSchema(keyspace: KeyspaceName, schema: StoredSchema | undefined): Promise<void> {
    return this.#add((disk) => (schema ? disk.schemas.set(keyspace, schema) : disk.schemas.delete(keyspace)))
  }

  keysOf(shard: ShardId): ShardKeys | undefined {
    return this.#disk.keys.get(shard)
  }

  storeKeys(shard: ShardId, { keyspace, start, end }: ShardKeys): Promise<void> {
    return this.#add((disk) => disk.keys.set(shard, { keyspace, start, end }))
  }

  stage(shard: ShardId, id: number, piece: StatePiece): Promise<void> {
    return this.#add((disk) => disk.image(shard).stage(id, piece))
  }

  write(shard: ShardId, write: ShardWrite): Promise<void> {
    return this.#add((disk) => disk.image(shard).write(write))
  }

  checkpoint(shard: ShardId, delta: Checkpoint, base: LogBase): Promise<void> {
    return this.#add((disk) => disk.image(shard).checkpoint(delta, base))
  }

  inherit(shard: ShardId, inheritance: Inheritance): Promise<void> {
    return this.#add((disk) => disk.image(shard).inherit(disk.image(inheritance.originId).shard, inheritance))
  }

  forget(shard: ShardId): Promise<void> {
    return this.#add((disk) => disk.image(shard).forget())
  }

  quarantined(shard: ShardId): number {
    return this.#disk.quarantine(shard).length
  }

  quarantine(shard: ShardId, after: QuarantinePlace | undefined, limit: number): readonly Quarantined[] {
    const all = this.#disk.quarantine(shard)
    return all.filter((lost) => after === undefined || comparePlaces(lost.entry, after) > 0).slice(0, limit)
  }

  reduceQuarantine(shard: ShardId, entries: readonly LogEntry[]): Promise<void> {
    return this.#add((disk) => disk.image(shard).reduceQuarantine(entries))
  }

  dropQuarantine(shard: ShardId): Promise<void> {
    return this.#add((disk) => disk.image(shard).dropQuarantine())
  }

  settled(): Promise<void> {
    return this.#waiting?.done ?? Promise.resolve()
  }

  probe(): Promise<void> {
    return this.#add(() => {})
  }

  /**
   * Ends the run without a shutdown. Of the writes that were not synced, the first `share` is on disk, and the rest is
   * lost.
   */
  crash(share: number): void {
    const writes = this.#waiting?.writes ?? []
    this.#waiting = undefined
    this.#closed = true
    for (const write of writes.slice(0, Math.round(writes.length * share))) write(this.#disk)
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.crash(1)
    return Promise.resolve()
  }

  #add(write: Write): Promise<void> {
    if (this.#closed) return new Promise(() => {})
    if (this.#waiting === undefined) {
      const { promise, resolve } = Promise.withResolvers<void>()
      this.#waiting = { writes: [], done: promise, resolve }
      this.#sync(() => this.#flush())
    }
    this.#waiting.writes.push(write)
    return this.#waiting.done
  }

  #flush(): void {
    const batch = this.#waiting
    if (this.#closed || batch === undefined) return
    this.#waiting = undefined
    for (const write of batch.writes) write(this.#disk)
    batch.resolve()
  }
}
