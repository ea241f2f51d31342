import { keyBytes, keyOfBytes } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import { decodeSession, encodeSession } from '../storage/session-codec.ts'
import type { LogEntry, WriteItem } from './log-entry.ts'
import type { SessionRecord } from './session-table.ts'
import type { StatePiece, StoredValue } from './shard-state.ts'

/** A part of the state of another shard. Its values replace all values of `keys`, and its sessions are added. */
export interface MergePiece extends StatePiece {
  readonly keys: KeyRange
}

/**
 * The items of the log entry of a piece. The first one has the interval as key and value. A value has its index as
 * sequence. A session has sequence 0, and its name as key.
 */
export function mergeItems({ keys, values, sessions }: MergePiece): WriteItem[] {
  return [
    { sequence: 0n, key: keys.start, value: keyBytes(keys.end) },
    ...values.map(([key, { value, index }]) => ({ sequence: BigInt(index), key, value })),
    ...sessions.map((record) => ({ sequence: 0n, key: record.session as Key, value: encodeSession(record) })),
  ]
}

type Content = Pick<LogEntry, 'session' | 'items'>

export const isMergePiece = ({ session, items }: Content): boolean => session === '' && items[0]?.value !== undefined

/** Undefined for every other entry. @throws Error if it does not decode */
export function mergePieceOf(entry: Content): MergePiece | undefined {
  if (entry.session !== '') return undefined
  const [head, ...rest] = entry.items
  if (head?.value === undefined) return undefined
  const values: [Key, StoredValue][] = []
  const sessions: SessionRecord[] = []
  for (const { sequence, key, value } of rest) {
    if (value === undefined) throw new Error('an item of a merge piece has no value')
    if (sequence === 0n) sessions.push(decodeSession(key, value))
    else values.push([key, { value, index: Number(sequence) }])
  }
  return { keys: { start: head.key, end: keyOfBytes(head.value) }, values, sessions }
}
