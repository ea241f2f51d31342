import { createHash } from 'node:crypto'
import type { Position } from '@meridian/topology'

/**
 * What the signature of a snapshot covers: its records in the order in which they are sent, and its position. The digest of
 * the map is not enough, because records can be chosen to give any digest.
 */
export class SnapshotHash {
  readonly #hash = createHash('sha256')

  add(key: string, value: Uint8Array): void {
    this.#hash.update(`${Buffer.byteLength(key)} ${value.length} ${key}`).update(value)
  }

  /** Call it after the last record. */
  end({ incarnation, revision }: Position): Uint8Array {
    return this.#hash.copy().update(`at ${incarnation} ${revision}`).digest()
  }
}
