import { rangeContains } from '@meridian/topology'
import type { Key, KeyRange } from '@meridian/topology'
import type { LogEntry } from './log-entry.ts'
import { mergePieceOf } from './merge-piece.ts'
import type { ReplicaLog } from './replica-log.ts'
import type { Leading, ReplicaState } from './replica-state.ts'

// A part of a cut inherits the whole log (L9), and with it writes to the keys of the other parts. Residency rules may forbid
// these writes where this shard is allowed (L12).

function foreignKeys(entry: LogEntry, own: KeyRange): Key[] {
  const keys =
    entry.session === '' ? (mergePieceOf(entry)?.values.map(([key]) => key) ?? []) : entry.items.map(({ key }) => key)
  return keys.filter((key) => !rangeContains(own, key))
}

/** The last entry before this leadership that has a key of another shard. 0: none has. */
export function foreignThrough({ log, keys }: ReplicaState, role: Leading): number {
  if (keys === undefined) return 0
  const isForeign = (entry: LogEntry): boolean => entry.index < role.barrierIndex && foreignKeys(entry, keys).length > 0
  return (role.foreignThrough ??= log.above(0).findLast(isForeign)?.index ?? 0)
}

/** The keys of other shards that the log has: one interval for those below its own keys, and one for those above. */
export function foreignSpans(log: ReplicaLog, own: KeyRange): KeyRange[] {
  const keys = log.above(0).flatMap((entry) => foreignKeys(entry, own))
  return [...Map.groupBy(keys.toSorted(), (key) => key < own.start).values()].map((side) => ({
    start: side[0] as Key,
    end: `${side.at(-1)}\0` as Key,
  }))
}
