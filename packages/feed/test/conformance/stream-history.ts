import { incarnation, MapDigest, revision } from '@meridian/topology'
import type { Incarnation, Position, Revision, StreamId } from '@meridian/topology'
import type { RecordChange, Snapshot } from '../../src/snapshot.ts'

interface Life {
  /** The records at the start: none, or those of the backup. */
  readonly base: ReadonlyMap<string, Uint8Array>
  readonly commits: { readonly revision: Revision; readonly changes: readonly RecordChange[] }[]
}

/** All commits of an artificial store. It computes the correct view at any position. */
export class StreamHistory {
  readonly stream: StreamId
  readonly #lives = new Map<Incarnation, Life>([[incarnation(1), { base: new Map(), commits: [] }]])
  #head: Position = { incarnation: incarnation(1), revision: revision(1) }

  constructor(stream: StreamId) {
    this.stream = stream
  }

  get head(): Position {
    return this.#head
  }

  /** `skipped`: earlier revisions without a published change, such as elections and renewals. */
  commit(changes: readonly RecordChange[], skipped: number = 0): Position {
    this.pass(skipped + 1)
    this.#life(this.#head.incarnation).commits.push({ revision: this.#head.revision, changes })
    return this.#head
  }

  /** Adds revisions without a published change. */
  pass(revisions: number): void {
    this.#head = { ...this.#head, revision: revision(this.#head.revision + BigInt(revisions)) }
  }

  /** Restores the store from a backup taken at `to`. This starts a new incarnation. */
  restore(to: Revision): void {
    const base = this.recordsAt({ ...this.#head, revision: to })
    this.#head = { incarnation: incarnation(this.#head.incarnation + 1n), revision: to }
    this.#lives.set(this.#head.incarnation, { base, commits: [] })
  }

  /** Replays all commits from the beginning each time. This is slow, but simple and easy to verify. */
  recordsAt(position: Position): ReadonlyMap<string, Uint8Array> {
    if (position.revision === 0n && position.incarnation === 0n) return new Map()
    const { base, commits } = this.#life(position.incarnation)
    const records = new Map(base)
    for (const commit of commits) {
      if (commit.revision > position.revision) break
      for (const { key, value } of commit.changes) {
        if (value === undefined) records.delete(key)
        else records.set(key, value)
      }
    }
    return records
  }

  snapshotAt(position: Position = this.#head): Snapshot {
    const records = this.recordsAt(position)
    const digest = new MapDigest()
    for (const [key, value] of records) digest.toggle(key, value)
    return { stream: this.stream, position, records, digest: digest.value }
  }

  #life(of: Incarnation): Life {
    const life = this.#lives.get(of)
    if (life === undefined) throw new Error(`incarnation ${of} never was`)
    return life
  }
}
