import type { Position, StreamId } from '@meridian/topology'

/** All published records of one stream at one position. */
export interface Snapshot {
  readonly stream: StreamId
  readonly position: Position
  readonly records: ReadonlyMap<string, Uint8Array>
  /** Digest of `records`, 16 hex digits. A fetched snapshot with a wrong digest is discarded. */
  readonly digest: string
  /** This process has computed the digest from the records, so a follower takes it at once. */
  readonly isChecked?: boolean
}

/** Where a follower fetches snapshots: a region server, or a substitute in tests. Throws MeridianError UNAVAILABLE. */
export interface SnapshotSource {
  fetch(stream: StreamId, signal: AbortSignal): Promise<Snapshot>
}

/** One record of a stream before and after a change. Undefined means absent. */
export interface RecordChange {
  readonly key: string
  readonly value: Uint8Array | undefined
}
