import { compareTokens, tokensEqual } from '@meridian/topology'
import type { NodeId, OperationId } from '@meridian/topology'
import type { LogPosition } from './log-entry.ts'
import { onAppend, onConfirm, onFetch, onSeal } from './follow.ts'
import { onAbsorb } from './absorb.ts'
import { advanceCommit } from './commit.ts'
import { feedAll, onAppended, onUnansweredAppend, sendAppends } from './feed.ts'
import { onInherit } from './inherit.ts'
import { askForState, onStatePiece, onUnansweredState } from './install.ts'
import { expireWrites, onWrite } from './lead.ts'
import { expireOffer, onState } from './offer.ts'
import { onConfirmed, onRead, tickReads } from './read.ts'
import type { ReplicaRequest, ReplicaResponse } from './replica-message.ts'
import type { Effect, ReplicaEvent, ReplicaState } from './replica-state.ts'
import { askForSeals, goOn, onFetched, onOwnPromiseDurable, onSealed, restart, startSealing } from './take-over.ts'
import { markTrim } from './trim.ts'
import { endTurn, newTurn, promise, reply, stepDown } from './turn.ts'
import type { Turn } from './turn.ts'

/**
 * Handles one event of a shard replica. It changes `state` in place, because a log is too large to copy, and returns
 * the effects in order. It is deterministic and uses no clock, disk or network. A thrown Error means a broken
 * invariant. The process must then end, because its next steps cannot be trusted.
 */
export function step(state: ReplicaState, event: ReplicaEvent, nowMs: number): Effect[] {
  const turn = newTurn(nowMs)
  handle(state, turn, event)
  return endTurn(state, turn)
}

function handle(state: ReplicaState, turn: Turn, event: ReplicaEvent): void {
  switch (event.kind) {
    case 'assign':
      return onAssign(state, turn, event)
    case 'request':
      return onRequest(state, turn, event.id, event.from, event.request)
    case 'response':
      return onResponse(state, turn, event.from, event.request, event.response)
    case 'unanswered':
      return onUnanswered(state, turn, event.from, event.request)
    case 'write':
      return onWrite(state, turn, event.id, event.session, event.items)
    case 'read':
      return onRead(state, turn, event.id)
    case 'inherit':
      return onInherit(state, turn, event)
    case 'absorb':
      return onAbsorb(state, turn, event.keys, event.pieces)
    case 'persisted':
      return onPersisted(state, turn, event.ticket)
    case 'tick':
      return onTick(state, turn)
  }
}

/** True if the request needs a promise of a token that the region has not told of yet. It would be refused. */
export function isEarly(state: ReplicaState, { kind, token }: Pick<ReplicaRequest, 'kind' | 'token'>): boolean {
  return (
    (kind === 'seal' || kind === 'append') && state.rules.checkPromise(state.promised, token, state.told) === 'untold'
  )
}

/** True if this replica may need to act because of time alone. */
export function wantsTicks({ role, incoming, offer }: ReplicaState): boolean {
  return role.kind !== 'follower' || incoming !== undefined || offer !== undefined
}

/**
 * The end of all writes that were or will be acknowledged under this leader, if it is frozen for `operation`. Undefined
 * if it is not frozen or if a write is undecided. The leader accepts no new writes under this token.
 */
export function barrierOf({ role, commitIndex, log }: ReplicaState, operation: OperationId): LogPosition | undefined {
  if (role.kind !== 'leading' || !role.serving || role.freeze !== operation || commitIndex !== log.lastIndex)
    return undefined
  return { index: log.lastIndex, token: role.token }
}

function onAssign(state: ReplicaState, turn: Turn, event: ReplicaEvent & { kind: 'assign' }): void {
  const { role } = state
  const { told = event.token } = event
  if (state.told === undefined || compareTokens(told, state.told) > 0) state.told = told
  const leadsNow = role.kind !== 'follower' && tokensEqual(role.token, event.token)
  if (!event.leads) {
    // The region decided on a higher token. Adopting it at once is safe: the old leader only stops earlier.
    if (compareTokens(event.token, state.promised) > 0) promise(state, turn, event.token, 'another leader was named')
    else if (leadsNow) stepDown(state, turn, 'the region ended this leadership')
  } else if (leadsNow) {
    role.learners = event.learners
    if (role.kind === 'leading') {
      feedAll(state, role)
      sendAppends(state, turn, role, true)
    }
  } else if (compareTokens(event.token, state.promised) >= 0) {
    startSealing(state, turn, event, 'named leader')
  }
}

function onRequest(
  state: ReplicaState,
  turn: Turn,
  id: number,
  from: NodeId | undefined,
  request: ReplicaRequest,
): void {
  if (isEarly(state, request)) return reply(turn, id, { kind: 'refused', code: 'TOKEN_MISMATCH' }, false)
  switch (request.kind) {
    case 'seal':
      return onSeal(state, turn, id, request)
    case 'append':
      return onAppend(state, turn, id, from, request)
    case 'fetch':
      return onFetch(state, turn, id, request)
    case 'confirm':
      return onConfirm(state, turn, id, request)
    case 'state':
      return onState(state, turn, id, request)
    default:
      return reply(turn, id, { kind: 'refused', code: 'INVALID_ARGUMENT' })
  }
}

function onResponse(
  state: ReplicaState,
  turn: Turn,
  from: NodeId,
  request: ReplicaRequest,
  response: ReplicaResponse,
): void {
  if (request.kind === 'state') return onStateResponse(state, turn, from, request, response)
  const { role } = state
  if (role.kind === 'follower' || !tokensEqual(role.token, request.token)) return
  if (
    (response.kind === 'seal' || response.kind === 'append' || response.kind === 'confirm') &&
    compareTokens(response.promised, role.token) > 0
  ) {
    // If the region has not told of that token, the other replica may be lying. It counts as one that does not answer.
    if (!promise(state, turn, response.promised, `${from} has promised a higher token`))
      onUnanswered(state, turn, from, request)
    return
  }
  if (response.kind === 'refused') return onUnanswered(state, turn, from, request)
  if (role.kind === 'sealing' && response.kind === 'seal') return onSealed(state, turn, role, from, response)
  if (role.kind === 'fetching' && response.kind === 'fetch' && role.inFlight === request)
    return onFetched(state, turn, role, response)
  if (role.kind !== 'leading') return
  if (response.kind === 'append' && request.kind === 'append') onAppended(state, turn, role, from, request, response)
  if (response.kind === 'confirm' && request.kind === 'confirm') onConfirmed(state, turn, role, from, request, response)
}

function onStateResponse(
  state: ReplicaState,
  turn: Turn,
  from: NodeId,
  request: ReplicaRequest,
  response: ReplicaResponse,
): void {
  const { incoming } = state
  if (incoming === undefined || incoming.inFlight !== request) return
  if (response.kind !== 'state') return onUnanswered(state, turn, from, request)
  if (onStatePiece(state, turn, incoming, response) && state.role.kind === 'fetching')
    goOn(state, turn, state.role, response.base.index)
}

function onUnanswered(state: ReplicaState, turn: Turn, from: NodeId, request: ReplicaRequest): void {
  const { role, incoming } = state
  if (incoming !== undefined && incoming.inFlight === request) {
    if (role.kind === 'fetching') restart(state, turn, role, `${from} did not send its state`)
    else onUnansweredState(state, turn, incoming)
  }
  if (role.kind === 'fetching' && role.inFlight === request) restart(state, turn, role, `${from} did not send its log`)
  if (role.kind === 'leading' && request.kind === 'append') onUnansweredAppend(state, turn, role, from, request)
}

function onPersisted(state: ReplicaState, turn: Turn, ticket: number): void {
  for (let [first] = state.unpersisted; first !== undefined && first.ticket <= ticket; [first] = state.unpersisted) {
    state.durableIndex = first.lastIndex
    state.unpersisted.shift()
  }
  const { role } = state
  if (role.kind === 'sealing') onOwnPromiseDurable(state, turn, role, ticket)
  else if (role.kind === 'leading') {
    advanceCommit(state, turn, role)
    if (state.role.kind === 'leading') sendAppends(state, turn, state.role)
  }
}

function onTick(state: ReplicaState, turn: Turn): void {
  const { role } = state
  expireOffer(state, turn)
  askForState(state, turn)
  if (role.kind === 'sealing') askForSeals(state, turn, role)
  if (role.kind !== 'leading') return
  expireWrites(state, turn, role)
  tickReads(state, turn, role)
  markTrim(state, turn, role)
  sendAppends(state, turn, role, true)
}
