import { keyOfText, rangeContains } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { sendAppends } from './feed.ts'
import { historyNote } from './key-history.ts'
import { appendOwn } from './lead.ts'
import type { WriteItem } from './log-entry.ts'
import { mergeItems } from './merge-piece.ts'
import type { MergePiece } from './merge-piece.ts'
import { inPieces } from './offer.ts'
import type { ReplicaState } from './replica-state.ts'
import type { SessionRecord } from './session-table.ts'
import type { Turn } from './turn.ts'

const NO_KEYS: KeyRange = { start: keyOfText('-'), end: keyOfText('-') }

/**
 * The state of a frozen leader, for the log of the shard that it is merged with (L10). Each piece stands alone, so one
 * that is appended twice does no harm.
 */
export function mergePieces(state: ReplicaState, keys: KeyRange): MergePiece[] {
  const { values: all, sessions } = state.shard.full()
  const { installBytesMax } = state.bounds
  const parts = inPieces({ values: all.filter(([key]) => rangeContains(keys, key)), sessions: [] }, installBytesMax)
  const boundAt = (at: number) => (at === 0 ? keys.start : (parts[at]?.values[0]?.[0] ?? keys.end))
  const through = doubtfulThrough(state, keys)
  return [
    ...parts.map((part, at) => ({ ...part, keys: { start: boundAt(at), end: boundAt(at + 1) } })),
    ...sessionPieces(state, [...sessions.map((record) => expired(record, through)), ...historyNote(state.log, keys)]),
  ]
}

/** Appends the pieces of the other shard. Only for a frozen leader that has its barrier. @param keys of this shard */
export function onAbsorb(
  state: ReplicaState,
  turn: Turn,
  keys: KeyRange,
  pieces: readonly (readonly WriteItem[])[],
): void {
  const { role, log } = state
  if (role.kind !== 'leading' || role.freeze === undefined) throw new Error('L10: only a frozen leader absorbs a shard')
  const through = doubtfulThrough(state, keys)
  const floors = state.shard.full().sessions.map((record) => ({ ...expired(record, through), runs: [] }))
  for (const items of [...sessionPieces(state, floors).map(mergeItems), ...pieces])
    appendOwn(state, turn, role, { index: log.lastIndex + 1, token: role.token, session: '', items })
  // Writes wait until every replica has the pieces. So they go together, and do not wait for the answer to an earlier append.
  for (const progress of role.progress.values()) progress.inFlight = undefined
  sendAppends(state, turn, role)
}

function sessionPieces({ bounds }: ReplicaState, sessions: readonly SessionRecord[]): MergePiece[] {
  return inPieces({ values: [], sessions }, bounds.installBytesMax).map((part) => ({ ...part, keys: NO_KEYS }))
}

/**
 * The last entry that may be a write to a key of another shard. Such an entry is from before a cut. If it was undecided
 * then, this shard may have applied it, and the shard of its key not. After a merge it must not count as applied.
 */
function doubtfulThrough({ log }: ReplicaState, keys: KeyRange): number {
  const foreign = log
    .above(log.base.index)
    .findLast(({ session, items }) => session !== '' && items.some(({ key }) => !rangeContains(keys, key)))
  // Trimmed entries do not show their keys. But a cut raises the generation.
  const own = log.runs.find(({ token }) => token.generation === log.last.token.generation)?.first ?? Infinity
  return foreign?.index ?? Math.min(log.base.index, own - 1)
}

/** The session, in which all sequences have expired that were applied up to this index. */
function expired(record: SessionRecord, through: number): SessionRecord {
  const floor = record.runs.findLast(({ index }) => index <= through)?.last ?? record.floor
  return { ...record, floor, runs: record.runs.filter(({ first }) => first > floor) }
}
