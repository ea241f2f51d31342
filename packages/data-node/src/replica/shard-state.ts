import { EMPTY_KEY, EVERY_KEY, rangeContains } from '@meridian/topology'
import type { ErrorCode, Key, KeyRange, Token } from '@meridian/topology'
import type { ReplicaBounds } from './bounds.ts'
import type { LogEntry, WriteItem } from './log-entry.ts'
import { mergePieceOf } from './merge-piece.ts'
import type { MergePiece } from './merge-piece.ts'
import { SESSION_RUN_BYTES, SessionTable } from './session-table.ts'
import type { SessionRecord } from './session-table.ts'
import { SortedMap } from './sorted-map.ts'

/** No client has a session with a space. */
const UNKNOWN_SESSION = 'not known'

export interface StoredValue {
  readonly value: Uint8Array
  /** Index of the entry that stored the value. */
  readonly index: number
}

export interface ItemOutcome {
  readonly sequence: bigint
  /** The index at which it was applied. 0 if it was not applied. */
  readonly index: number
  /** True if an earlier attempt was already applied, at `index`. */
  readonly duplicate: boolean
  readonly refusal: ErrorCode | undefined
}

/** The state at `appliedIndex`, or its changes since the last checkpoint. */
export interface Checkpoint {
  readonly appliedIndex: number
  /** Undefined if the key was deleted. */
  readonly values: readonly (readonly [Key, StoredValue | undefined])[]
  readonly sessions: readonly SessionRecord[]
}

/** A part of the values and sessions of a state. */
export interface StatePiece {
  readonly values: readonly (readonly [Key, StoredValue])[]
  readonly sessions: readonly SessionRecord[]
}

export interface ScanSlice {
  readonly rows: readonly (readonly [Key, StoredValue])[]
  readonly count: number
  /** The next key to check. Undefined if the interval is complete. */
  readonly next: Key | undefined
}

/**
 * The result of the committed log: keys, values and the sessions' windows. It is deterministic: replicas that applied
 * the same entries have the same state. So the table of duplicates survives a change of leader.
 *
 * All of it is in memory; a larger shard needs another node.
 */
export class ShardState {
  #appliedIndex: number
  #values = new SortedMap(bytesOf)
  readonly #sessions: SessionTable
  #dirtyKeys = new SortedMap<true>()

  constructor(bounds: { readonly sessionSequencesMax: number; readonly sessionWindowsMax: number }, full?: Checkpoint) {
    this.#appliedIndex = full?.appliedIndex ?? 0
    for (const [key, stored] of full?.values ?? []) this.#values.set(key, stored)
    this.#sessions = new SessionTable(bounds, full?.sessions)
  }

  /** A copy with only the values of `keys`. Its next checkpoint continues the last one of this state. */
  part(bounds: ReplicaBounds, keys: KeyRange): ShardState {
    const part = new ShardState(bounds)
    part.#appliedIndex = this.#appliedIndex
    part.#values = this.#values.part(keys)
    part.#dirtyKeys = this.#dirtyKeys.part(keys)
    part.#sessions.copyFrom(this.#sessions)
    return part
  }

  get appliedIndex(): number {
    return this.#appliedIndex
  }

  get size(): number {
    return this.#values.size
  }

  /** Size of all keys and values. */
  get bytes(): number {
    return this.#values.bytes
  }

  /** The key at which a split would halve the bytes of `keys`. Undefined if there are fewer than two keys. */
  middle(keys: KeyRange = EVERY_KEY): Key | undefined {
    // A cut, or a merge that was aborted, may have left values of a neighbour.
    const { bytes } = this.#values.part(keys)
    let before = 0
    for (const [key, stored] of this.#values.entries(keys)) {
      const own = bytesOf(key, stored)
      if (before > 0 && before + own > bytes / 2) return key
      before += own
    }
    return undefined
  }

  get someKey(): Key | undefined {
    const [first] = this.#values.entries(EVERY_KEY)
    return first?.[0]
  }

  get(key: Key): StoredValue | undefined {
    return this.#values.get(key)
  }

  /** What the sessions remember. */
  get sessions(): Pick<SessionTable, 'status' | 'bare'> {
    return this.#sessions
  }

  /**
   * The outcome of a write before it is in the log: applied before, or refused for ever. Undefined if it must be
   * appended.
   */
  decided(session: string, sequence: bigint): ItemOutcome | undefined {
    const status = this.#sessions.status(session, sequence)
    switch (status.kind) {
      case 'applied':
        return { sequence, index: status.index, duplicate: true, refusal: undefined }
      case 'expired':
        return { sequence, index: 0, duplicate: false, refusal: 'SESSION_EXPIRED' }
      case 'fresh':
        return undefined
    }
  }

  /**
   * Applies the next committed entry. Returns one outcome per item of a write, and none for barriers and trim marks.
   */
  apply(entry: LogEntry, keys: KeyRange = EVERY_KEY): ItemOutcome[] {
    if (entry.index !== this.#appliedIndex + 1)
      throw new Error(`entry ${entry.index} applied after ${this.#appliedIndex}`)
    this.#appliedIndex = entry.index
    const piece = mergePieceOf(entry)
    if (piece !== undefined) this.#absorb(piece)
    if (entry.session === '') return []
    const outcomes: ItemOutcome[] = []
    for (const item of entry.items) {
      const decided = this.decided(entry.session, item.sequence)
      if (decided !== undefined) {
        outcomes.push(decided)
        continue
      }
      this.#sessions.add(entry.session, item.sequence, entry.index)
      // An inherited entry may be for another part of the shard that was cut.
      if (rangeContains(keys, item.key)) this.#store(item.key, item.value, entry.index)
      outcomes.push({ sequence: item.sequence, index: entry.index, duplicate: false, refusal: undefined })
    }
    return outcomes
  }

  #absorb({ keys, values, sessions }: MergePiece): void {
    // A cut, or a merge that was aborted, may have left values there.
    for (const [key] of this.#values.part(keys).entries(keys)) this.#store(key, undefined, 0)
    for (const [key, { value, index }] of values) this.#store(key, value, index)
    this.#sessions.absorb(sessions)
  }

  /** Whether keys, values and sessions have more bytes than this. */
  isLargerThan(bytes: number): boolean {
    let left = bytes - this.bytes
    for (const { session, runs } of this.#sessions.all()) left -= session.length + SESSION_RUN_BYTES * runs.length
    return left < 0
  }

  #store(key: Key, value: Uint8Array | undefined, index: number): void {
    this.#dirtyKeys.set(key, true)
    this.#values.set(key, value && { value, index })
  }

  /** Rows of [start, end) in key order. An empty `end` means no upper bound. */
  scan(
    start: Key,
    end: Key,
    bounds: { readonly rowsMax: number; readonly bytesMax: number; readonly countOnly: boolean },
  ): ScanSlice {
    const rows: [Key, StoredValue][] = []
    let count = 0
    let bytes = 0
    for (const [key, stored] of this.#values.entries({ start, end })) {
      if (!bounds.countOnly) {
        bytes += key.length + stored.value.length
        if (count >= bounds.rowsMax || (count > 0 && bytes > bounds.bytesMax)) return { rows, count, next: key }
        rows.push([key, stored])
      }
      count += 1
    }
    return { rows, count, next: undefined }
  }

  takeDirty(): Checkpoint {
    const values: [Key, StoredValue | undefined][] = []
    for (const [key] of this.#dirtyKeys.entries(EVERY_KEY)) values.push([key, this.#values.get(key)])
    this.#dirtyKeys = new SortedMap()
    return { appliedIndex: this.#appliedIndex, values, sessions: this.#sessions.takeDirty() }
  }

  /**
   * Rebuilds trimmed entries above `above` up to `through`, as far as the state still shows them. The state has the
   * sequences that are still in a window, and the values that were not replaced.
   *
   * A value can be matched to its sequence only if its entry has one of each. Otherwise, sequences get an empty key,
   * and values get the last sequence of their entry. Values whose sequences have expired get `UNKNOWN_SESSION`.
   */
  remains(above: number, through: number, tokenAt: (index: number) => Token): LogEntry[] {
    const within = (index: number): boolean => index > above && index <= through
    const stored = new Map<number, [Key, StoredValue][]>()
    for (const row of this.#values.entries(EVERY_KEY)) {
      const { index } = row[1]
      if (within(index)) stored.set(index, [...(stored.get(index) ?? []), row])
    }
    const entries: LogEntry[] = []
    for (const { session, runs } of this.#sessions.all()) {
      for (const { first, last, index } of runs) {
        if (!within(index)) continue
        const values = stored.get(index) ?? []
        const items: WriteItem[] = values.map(([key, { value }]) => ({ sequence: last, key, value }))
        if (first !== last || values.length !== 1) {
          for (let sequence = first; sequence <= last; sequence++)
            items.push({ sequence, key: EMPTY_KEY, value: undefined })
        }
        entries.push({ index, token: tokenAt(index), session, items })
      }
    }
    for (const { index } of entries) stored.delete(index)
    for (const [index, values] of stored) {
      const items = values.map(([key, { value }]) => ({ sequence: 0n, key, value }))
      entries.push({ index, token: tokenAt(index), session: UNKNOWN_SESSION, items })
    }
    return entries.sort((a, b) => a.index - b.index)
  }

  /** The complete current state. Reads all keys, but does not copy the values. */
  full(): StatePiece & { readonly appliedIndex: number } {
    return {
      appliedIndex: this.#appliedIndex,
      values: [...this.#values.entries(EVERY_KEY)],
      sessions: this.#sessions.all(),
    }
  }
}

const bytesOf = (key: Key, { value }: StoredValue): number => key.length + value.length
