import type { NodeIdentity } from '@meridian/agent'
import { compareTokens } from '@meridian/topology'
import type { KeyRange, KeyspaceName, NodeId, ShardId, Version } from '@meridian/topology'
import type { LogBase } from '../replica/lineage.ts'
import type { LogEntry, LogPosition } from '../replica/log-entry.ts'
import type { Quarantined } from '../replica/quarantine.ts'
import type { DurableShard, Inheritance, ShardWrite } from '../replica/replica-state.ts'
import type { Checkpoint, StatePiece } from '../replica/shard-state.ts'

/** Where the next page of a quarantine listing begins. */
export type QuarantinePlace = LogPosition

export function comparePlaces(a: QuarantinePlace, b: QuarantinePlace): number {
  return a.index - b.index || compareTokens(a.token, b.token)
}

/** The keys of a shard. They never change. */
export interface ShardKeys extends KeyRange {
  readonly keyspace: KeyspaceName
}

/** What a node has of the schema of one keyspace. */
export interface StoredSchema {
  readonly held: Version
  /** The last version that the node has seen pass the gate. */
  readonly active: Version
  /** Number of the last version that is finished. */
  readonly contracted: number
}

export interface NodeStorageOptions {
  readonly dataDir: string
  readonly nodeId: NodeId
  /** Called once if a commit failed. It must end the process. Default: an uncaught exception. */
  readonly onFailure?: (error: unknown) => void
  /** Called with the error when the disk is full and commits wait, and with undefined when they continue. */
  readonly onSpace?: (error: unknown) => void
}

/**
 * All stored data of one node: its identity, and for each shard the promise, the log and checkpoints of the state.
 * There is one writer. Writes reach the disk in the order of their calls. No promise below resolves before that, and
 * none rejects.
 */
export interface NodeStorage extends AsyncDisposable {
  readonly identity: NodeIdentity
  /** Every shard that was ever written. */
  readonly shards: readonly ShardId[]
  storeIdentity(identity: NodeIdentity): Promise<void>
  readonly schemas: ReadonlyMap<KeyspaceName, StoredSchema>
  /** @param schema undefined: it is deleted */
  storeSchema(keyspace: KeyspaceName, schema: StoredSchema | undefined): Promise<void>
  /** The data of the shard that would survive a crash now, without writes that are not on disk yet. */
  load(shard: ShardId): DurableShard | undefined
  /** Undefined if they were never stored. */
  keysOf(shard: ShardId): ShardKeys | undefined
  storeKeys(shard: ShardId, keys: ShardKeys): Promise<void>
  /** Stores a part of a state beside the shard's current one. A part with another id replaces all staged parts. */
  stage(shard: ShardId, id: number, piece: StatePiece): Promise<void>
  /** Applied completely or not at all, together with the parts staged under the id of its `install`, if any. */
  write(shard: ShardId, write: ShardWrite): Promise<void>
  /** Replaces log and state, completely or not at all. Writes wait for it, so it must not take longer for more data. */
  inherit(shard: ShardId, inheritance: Inheritance): Promise<void>
  /** Stores a state at or above `base` and deletes the log up to `base`, both or neither. */
  checkpoint(shard: ShardId, delta: Checkpoint, base: LogBase): Promise<void>
  /**
   * Deletes log and state of a shard. The promise and the quarantine stay: a replica without its promise could accept
   * entries of an earlier leader.
   */
  forget(shard: ShardId): Promise<void>
  /** Number of entries in quarantine that are on disk. */
  quarantined(shard: ShardId): number
  /** In order of index and token. */
  quarantine(shard: ShardId, after: QuarantinePlace | undefined, limit: number): readonly Quarantined[]
  /** Replaces entries in quarantine by these, which have fewer items. One without items is deleted. */
  reduceQuarantine(shard: ShardId, entries: readonly LogEntry[]): Promise<void>
  /** Permanent: no log has these entries any more. */
  dropQuarantine(shard: ShardId): Promise<void>
  /** Resolves when all earlier writes are on disk. */
  settled(): Promise<void>
  /** Writes a test value, to check that the disk still works. */
  probe(nowMs: number): Promise<void>
}

/** @throws MeridianError WORLD_IN_USE, CONFIG_INVALID when the folder belongs to another node or format */
export type OpenNodeStorage = (options: NodeStorageOptions) => NodeStorage
