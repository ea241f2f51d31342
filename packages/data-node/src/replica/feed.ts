import type { NodeId } from '@meridian/topology'
import { advanceCommit } from './commit.ts'
import { foreignThrough } from './foreign-writes.ts'
import { lastPossible } from './lineage.ts'
import { voters } from './members.ts'
import type { AppendRequest, ReplicaResponse } from './replica-message.ts'
import type { Leading, Progress, ReplicaState, Sealing } from './replica-state.ts'
import { send } from './turn.ts'
import type { Turn } from './turn.ts'

/**
 * All receivers of the leader's appends: the other members and the learners.
 *
 * @param fedFrom see `Sealing`
 */
export function feedAll(state: ReplicaState, role: Leading, fedFrom?: Sealing['fedFrom']): void {
  const fed = new Set([...voters(role.members), ...role.learners])
  fed.delete(state.self)
  for (const replica of role.progress.keys()) if (!fed.has(replica)) role.progress.delete(replica)
  for (const replica of fed) {
    if (role.progress.has(replica)) continue
    role.progress.set(replica, {
      match: 0,
      next: Math.min(state.log.lastIndex + 1, fedFrom?.get(replica) ?? Infinity),
      inFlight: undefined,
      pausedUntilMs: 0,
      commitSent: 0,
      silentSinceMs: undefined,
      installing: false,
      isPaced: false,
    })
  }
}

/** Sends the missing entries, as many as fit, to each replica without a running append. */
export function sendAppends(state: ReplicaState, turn: Turn, role: Leading, alsoEmpty = false): void {
  for (const [replica, progress] of role.progress) {
    if (progress.inFlight !== undefined || turn.nowMs < progress.pausedUntilMs) continue
    const lacks = progress.next <= state.log.lastIndex || (alsoEmpty && progress.commitSent < state.commitIndex)
    if (lacks) sendAppend(state, turn, role, replica, progress)
  }
}

function sendAppend(state: ReplicaState, turn: Turn, role: Leading, replica: NodeId, progress: Progress): void {
  const { log } = state
  // A new copy may be in a region that is forbidden for the other parts of a cut. So it gets none of their writes (L12).
  const isNew = progress.next <= Math.max(1, log.base.index) && role.learners.includes(replica)
  const foreign = isNew && !state.rules.sendsForeignWrites ? foreignThrough(state, role) : 0
  if (foreign > state.commitIndex) return
  if (state.offer !== undefined && state.offer.base.index < foreign) state.offer = undefined
  const floor = Math.max(log.base.index, foreign)
  const trimmed = progress.next <= floor
  // If a replica must fetch the state, only ask if it has it by now.
  const asks = trimmed || progress.installing
  const previous = asks ? floor : progress.next - 1
  const token = log.tokenAt(previous)
  if (token === undefined) throw new Error(`nothing at ${previous} to join an append to`)
  const entries = asks
    ? []
    : log.slice(progress.next, {
        bytesMax: Math.min(state.bounds.appendBytesMax, progress.isPaced ? state.bounds.pacedBytesMax : Infinity),
        entriesMax: state.bounds.appendEntriesMax,
      })
  const request: AppendRequest = {
    kind: 'append',
    token: role.token,
    previous: { index: previous, token },
    entries,
    commitIndex: state.commitIndex,
    install: trimmed,
  }
  progress.inFlight = request
  progress.silentSinceMs ??= turn.nowMs
  // This request lets the replica commit only up to its last entry. Entries beyond that need another request.
  progress.commitSent = Math.min(state.commitIndex, previous + entries.length)
  send(turn, replica, request)
}

export function onAppended(
  state: ReplicaState,
  turn: Turn,
  role: Leading,
  from: NodeId,
  request: AppendRequest,
  response: ReplicaResponse & { kind: 'append' },
): void {
  const progress = role.progress.get(from)
  if (progress === undefined) return
  progress.silentSinceMs = undefined
  progress.isPaced = Number.isFinite(response.copyRate)
  const latest = progress.inFlight === request
  if (latest) progress.inFlight = undefined
  if (response.matched) {
    // Late answers count too: a replica keeps its entries on disk as long as the token is valid. It may have more
    // entries than were sent. If its log ends at an entry of this log, it equals this log up to there.
    const end = request.previous.index + request.entries.length
    const agreed = state.log.matches(response.last) ? Math.max(end, response.last.index) : end
    progress.match = Math.max(progress.match, agreed)
    progress.next = Math.max(progress.next, progress.match + 1)
    if (latest) progress.installing = false
    advanceCommit(state, turn, role)
  } else if (latest) {
    const at = lastPossible(state.log.runs, state.log.lastIndex, response.last)
    progress.next = Math.max(progress.match, at.index) + 1
    progress.installing = response.installing
    // The replica must fetch the state first. Sending entries does not help.
    if (response.installing || request.install) progress.pausedUntilMs = turn.nowMs + state.bounds.retryMs
  }
  if (state.role.kind === 'leading') sendAppends(state, turn, state.role)
}

export function onUnansweredAppend(
  state: ReplicaState,
  turn: Turn,
  role: Leading,
  from: NodeId,
  request: AppendRequest,
): void {
  const progress = role.progress.get(from)
  if (progress === undefined || progress.inFlight !== request) return
  progress.inFlight = undefined
  progress.commitSent = 0
  progress.pausedUntilMs = turn.nowMs + state.bounds.retryMs
}
