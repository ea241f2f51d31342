import { compareTokens, formatToken, tokensEqual } from '@meridian/topology'
import type { NodeId, Token } from '@meridian/topology'
import type { LogBase } from './lineage.ts'
import type { LogEntry } from './log-entry.ts'
import type { Quarantined } from './quarantine.ts'
import type { ReplicaRequest, ReplicaResponse } from './replica-message.ts'
import type { Effect, ReplicaState, Role } from './replica-state.ts'

/** One step of a replica: its time, its disk writes and its effects. */
export interface Turn {
  readonly nowMs: number
  readonly effects: Effect[]
  staged: (Effect & { kind: 'stage' | 'inherit' }) | undefined
  install: { readonly id: number; readonly base: LogBase } | undefined
  readonly quarantine: Quarantined[]
  truncateFrom: number | undefined
  readonly append: LogEntry[]
  /** True if something must be written to disk, even if it is only the promise. */
  writes: boolean
}

export function newTurn(nowMs: number): Turn {
  return {
    nowMs,
    effects: [],
    staged: undefined,
    install: undefined,
    quarantine: [],
    truncateFrom: undefined,
    append: [],
    writes: false,
  }
}

/** Returns the effects, with the disk write first. So replies that wait for the disk also wait for this write. */
export function endTurn(state: ReplicaState, turn: Turn): Effect[] {
  const staged = turn.staged === undefined ? [] : [turn.staged]
  if (!turn.writes) return [...staged, ...turn.effects]
  const ticket = state.nextTicket++
  state.unpersisted.push({ ticket, lastIndex: state.log.lastIndex })
  const { promised, commitIndex } = state
  const { install, quarantine, truncateFrom, append } = turn
  return [
    ...staged,
    { kind: 'persist', ticket, write: { promised, commitIndex, install, quarantine, truncateFrom, append } },
    ...turn.effects,
  ]
}

export function send(turn: Turn, to: NodeId, request: ReplicaRequest): void {
  turn.effects.push({ kind: 'send', to, request })
}

export function reply(turn: Turn, id: number, response: ReplicaResponse, durable = true): void {
  turn.effects.push({ kind: 'reply', id, durable, response })
}

export function appendEntry(state: ReplicaState, turn: Turn, entry: LogEntry): void {
  if (compareTokens(entry.token, state.promised) > 0)
    throw new Error(`entry ${entry.index} of ${formatToken(entry.token)} above the promise`)
  state.log.append(entry)
  turn.append.push(entry)
  turn.writes = true
}

/**
 * Removes uncommitted entries from the end. Committed entries may have been acknowledged, so removing them is an error
 * that ends the process.
 */
export function truncate(state: ReplicaState, turn: Turn, from: number): void {
  if (from <= state.commitIndex)
    throw new Error(`I19: truncation from ${from} would drop entries committed up to ${state.commitIndex}`)
  if (turn.append.length > 0) throw new Error('a turn truncates before it appends')
  state.log.truncateFrom(from)
  forgetDurable(state, from - 1)
  turn.truncateFrom = from
  turn.writes = true
}

/** Entries above `index` on disk, or on their way to it, no longer belong to this log. */
export function forgetDurable(state: ReplicaState, index: number): void {
  state.durableIndex = Math.min(state.durableIndex, index)
  for (const write of state.unpersisted) write.lastIndex = Math.min(write.lastIndex, index)
}

/**
 * Applies L1. Returns false if `token` is refused or untold. If the token is above the one that this replica leads under, its
 * leadership ends.
 */
export function promise(state: ReplicaState, turn: Turn, token: Token, why: string): boolean {
  const decided = state.rules.checkPromise(state.promised, token, state.told)
  if (decided === 'refused' || decided === 'untold') return false
  if (decided === 'raised') {
    state.promised = token
    turn.writes = true
    // The running fetch belongs to an earlier leader or leadership.
    state.incoming = undefined
    if (state.role.kind !== 'follower' && !tokensEqual(state.role.token, token)) stepDown(state, turn, why)
  }
  return true
}

export function changeRole(state: ReplicaState, turn: Turn, role: Role, why: string): void {
  const from = roleName(state.role)
  state.role = role
  turn.effects.push({ kind: 'role', from, to: roleName(role), token: state.promised, why })
}

export function roleName(role: Role): string {
  return role.kind === 'leading' && role.serving ? 'serving' : role.kind
}

/** Answers all waiting callers: writes get "unknown", because the next leader may have them, and reads are refused. */
export function stepDown(state: ReplicaState, turn: Turn, why: string): void {
  const { role } = state
  if (role.kind === 'follower') return
  if (role.kind === 'leading') {
    for (const write of role.writes) turn.effects.push({ kind: 'unknown', id: write.id, why })
    for (const read of [...(role.round?.reads ?? []), ...role.reads]) {
      turn.effects.push({ kind: 'refuse', id: read.id, code: 'NOT_LEADER', why })
    }
  }
  changeRole(state, turn, { kind: 'follower' }, why)
}
