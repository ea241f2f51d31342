import { counter, flag, list, nodeId, object, optional, RecordCodec, regionId, text } from '@meridian/topology'
import type { KeyspaceName, NodeId, RegionId } from '@meridian/topology'

export const READERS_PREFIX = '/readers/'

export const readersKey = (keyspace: KeyspaceName): string => READERS_PREFIX + keyspace

/** A database for which the home of the global rows waits before it acknowledges a write. */
export interface Reader {
  readonly nodeId: NodeId
  readonly region: RegionId
  /** The run of its server that has every acknowledged write. */
  readonly boot: string
  /** The home is about to stop waiting for it, so it may neither read nor take over. */
  readonly leaving: boolean
}

/** The readers of a keyspace's global rows, including the home (SPEC G19). */
export interface ReaderRecord {
  readonly readers: readonly Reader[]
  /** While the first range has this generation, a reader takes it over by itself and without a loss. */
  readonly takeableGeneration?: bigint | undefined
}

export const readerCodec = new RecordCodec<ReaderRecord>('readers of global rows', {
  readers: list(object<Reader>({ nodeId: text(nodeId), region: text(regionId), boot: text(), leaving: flag })),
  takeableGeneration: optional(counter()),
})
