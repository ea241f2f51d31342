import { comparePositions, MapDigest, MeridianError, START_POSITION } from '@meridian/topology'
import type { Position, StreamId } from '@meridian/topology'
import type { RecordChange, Snapshot } from './snapshot.ts'

/**
 * All published records of one stream at one position. The digest is updated with each change. Values are shared with
 * the caller and never modified.
 */
export class StreamView {
  readonly stream: StreamId
  #records = new Map<string, Uint8Array>()
  #digest = new MapDigest()
  #position: Position = START_POSITION

  constructor(stream: StreamId) {
    this.stream = stream
  }

  get position(): Position {
    return this.#position
  }

  get records(): ReadonlyMap<string, Uint8Array> {
    return this.#records
  }

  /** 16 hex digits. */
  get digest(): string {
    return this.#digest.value
  }

  /**
   * Replaces the view with the snapshot. The follower's rule decides if that is allowed, and `isIntact` if the digest is right. Throws
   * MeridianError INVALID_ARGUMENT if the snapshot is of another stream.
   */
  reset(snapshot: Snapshot): void {
    if (snapshot.stream !== this.stream) {
      throw new MeridianError(
        'INVALID_ARGUMENT',
        `a snapshot of stream ${snapshot.stream} cannot replace stream ${this.stream}`,
      )
    }
    this.#records = new Map(snapshot.records)
    this.#digest = new MapDigest(snapshot.digest)
    this.#position = snapshot.position
  }

  clear(): void {
    this.#records = new Map()
    this.#digest = new MapDigest()
    this.#position = START_POSITION
  }

  /** Without changes, only the position rises. Throws if the position does not rise (FD1). */
  apply(position: Position, changes: readonly RecordChange[]): void {
    if (comparePositions(position, this.#position) <= 0) {
      throw new Error(
        `FD1: ${this.stream} is at revision ${this.#position.revision} and cannot apply revision ${position.revision}`,
      )
    }
    for (const { key, value } of changes) {
      const before = this.#records.get(key)
      if (before !== undefined) this.#digest.toggle(key, before)
      if (value === undefined) {
        this.#records.delete(key)
      } else {
        this.#digest.toggle(key, value)
        this.#records.set(key, value)
      }
    }
    this.#position = position
  }

  /** A copy that later changes do not affect. */
  snapshot(): Snapshot {
    return { stream: this.stream, position: this.#position, records: new Map(this.#records), digest: this.digest }
  }
}

/** Read-only access to a view. */
export type ReadonlyStreamView = Pick<StreamView, 'stream' | 'position' | 'records' | 'digest' | 'snapshot'>
