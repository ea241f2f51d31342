import { foreignThrough } from './foreign-writes.ts'
import { appendOwn } from './lead.ts'
import { trimMarkItems } from './log-entry.ts'
import type { Leading, Progress, ReplicaState } from './replica-state.ts'
import type { Turn } from './turn.ts'

const TRIM_ENTRIES_MIN = 8

/**
 * Marks the entries that need not be kept. They are committed, so a quorum has them on disk, and every replica that
 * answers has them. A replica that does not answer or is too slow must later install the state.
 */
export function markTrim(state: ReplicaState, turn: Turn, role: Leading): void {
  const { bounds, log } = state
  // The log of a frozen leader ends at the reported barrier, and the target needs all of it.
  if (!role.serving || role.freeze !== undefined || role.markIndex > state.commitIndex) return
  const foreign = turn.nowMs - role.sinceMs >= bounds.foreignKeptMs ? foreignThrough(state, role) : 0
  const hasForeign = foreign > log.base.index
  if (!hasForeign && log.length <= bounds.logEntriesMax && log.bytes <= bounds.logBytesMax) return
  const full = log.length > bounds.logEntriesHeld || log.bytes > bounds.logBytesHeld
  let held = Math.min(state.commitIndex, state.durableIndex)
  for (const progress of role.progress.values()) {
    if (!full && !isSilent(progress, turn.nowMs, bounds.silentMs)) held = Math.min(held, needed(state, progress))
  }
  // Trim many entries at once, because each mark is an entry too. But a quiet log must lose the writes of other shards (L12).
  if (hasForeign && held >= foreign) held = Math.max(held, foreign + bounds.logEntriesKept)
  else if (held - bounds.logEntriesKept - log.base.index < TRIM_ENTRIES_MIN) return
  role.markIndex = log.lastIndex + 1
  appendOwn(state, turn, role, { index: role.markIndex, token: role.token, session: '', items: trimMarkItems(held) })
}

function isSilent(progress: Progress, nowMs: number, silentMs: number): boolean {
  return progress.silentSinceMs !== undefined && nowMs - progress.silentSinceMs > silentMs
}

/** Entries above this index will be requested. A replica that fetches the state will need the entries after it. */
function needed(state: ReplicaState, progress: Progress): number {
  const fetches = progress.installing || progress.next <= state.log.base.index
  return fetches ? (state.offer?.base.index ?? state.commitIndex) : progress.match
}
