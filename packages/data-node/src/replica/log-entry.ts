import type { Key, Token } from '@meridian/topology'

export interface WriteItem {
  /** Number of this write in its client's session. Each (session, sequence) is applied at most once (I20). */
  readonly sequence: bigint
  readonly key: Key
  /** Undefined: delete the key. */
  readonly value: Uint8Array | undefined
}

/**
 * One entry of a shard's log. There are four kinds:
 * - a write: a client's session and its items, all applied at this entry's index;
 * - a barrier: no session and no items. It is the first entry of a leader. When it is committed, everything below it is
 *   decided;
 * - a merge piece: no session, and a part of the state of another shard (`merge-piece.ts`);
 * - a trim mark: no session, and one item whose sequence is an index. Entries up to this index need not be kept. The
 *   mark is in the log because a replica does not know what the others have.
 */
export interface LogEntry {
  /** From 1, without gaps. */
  readonly index: number
  /** The token of the leader that appended it. It never falls along the log (I15). */
  readonly token: Token
  readonly session: string
  readonly items: readonly WriteItem[]
}

/** The end of a log, or of its trimmed part. */
export interface LogPosition {
  readonly index: number
  readonly token: Token
}

/** Size of an entry for byte limits: its keys and values, plus a fixed amount. */
export function entryBytes(entry: LogEntry): number {
  let bytes = 64 + entry.session.length
  for (const item of entry.items) bytes += 16 + item.key.length + (item.value?.length ?? 0)
  return bytes
}

/** The index of a trim mark: entries up to it need not be kept. Undefined for every other entry. */
export function trimMarkIndex(entry: LogEntry): number | undefined {
  const [mark] = entry.items
  return entry.session === '' && mark !== undefined && mark.value === undefined ? Number(mark.sequence) : undefined
}

export function trimMarkItems(index: number): readonly WriteItem[] {
  return [{ sequence: BigInt(index), key: '' as Key, value: undefined }]
}
