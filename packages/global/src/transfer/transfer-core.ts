import type { NodeId, ShardId } from '@meridian/topology'
import type { AbortCause, TransferEntry, TransferPhase } from '../journal/journal.ts'
import { isToThaw, whyDeferred } from './short-freeze.ts'
import { find, freezeOf, isBehind, isFrozenStage } from './transfer-findings.ts'
import type { Finding, TransferSignal } from './transfer-findings.ts'
import { counts } from './transfer-lag.ts'
import { TRANSFER_TIMING } from './transfer-state.ts'
import type {
  Barrier,
  Position,
  TransferCommand,
  TransferEffect,
  TransferFacts,
  TransferState,
} from './transfer-state.ts'

export type TransferEvent =
  | { readonly kind: 'observed'; readonly nowMs: number; readonly facts: TransferFacts }
  /** A node's answer. It covers only the shards in `asked`. */
  | {
      readonly kind: 'positions'
      readonly node: NodeId
      readonly asked: readonly ShardId[]
      readonly positions: readonly Position[]
    }
  | { readonly kind: 'barriers'; readonly barriers: readonly Barrier[] }
  /** The command has ended, with or without effect. The journal shows which. */
  | { readonly kind: 'settled' }

type Row = Readonly<Record<TransferSignal, TransferPhase>>

/** A phase stays the same for every signal that is not in `changes`. */
const row = (phase: TransferPhase, changes: Partial<Row>): Row => ({
  paged: phase,
  close: phase,
  barred: phase,
  caught: phase,
  owned: phase,
  cleaned: phase,
  late: phase,
  lost: phase,
  thawed: phase,
  ...changes,
})

/**
 * The next phase for each phase and signal. From `freeze` on no phase is skipped, because without barriers nobody can
 * know that the target has caught up. After `owned` there is no way back. Before it there is no way forward without
 * `caught`.
 */
export const TRANSFER_TRANSITIONS: Readonly<Record<TransferPhase, Row>> = {
  prepare: row('prepare', { paged: 'follow', late: 'aborting', lost: 'aborted' }),
  follow: row('follow', { close: 'freeze', late: 'aborting', lost: 'aborted' }),
  freeze: row('freeze', { barred: 'catch-up', late: 'aborting', lost: 'aborted' }),
  'catch-up': row('catch-up', { caught: 'commit', late: 'aborting', lost: 'aborted' }),
  commit: row('commit', { owned: 'clean', late: 'aborting', lost: 'aborted' }),
  clean: row('clean', { cleaned: 'done', late: 'done' }),
  done: row('done', {}),
  aborting: row('aborting', { thawed: 'aborted', late: 'aborted' }),
  aborted: row('aborted', {}),
}

export function initialTransfer(entry: TransferEntry, nowMs: number, timing = TRANSFER_TIMING): TransferState {
  return {
    timing,
    phase: entry.phase,
    sinceMs: nowMs,
    frozenMs: undefined,
    progressMs: nowMs,
    score: -1,
    copied: new Map(),
    copiedBytes: 0n,
    barriers: new Map(),
    positions: new Map(),
    note: entry.note,
    notedMs: nowMs,
    busy: false,
  }
}

/** Decides everything about one transfer. Pure: it returns what is to be done as effects. */
export function step(state: TransferState, event: TransferEvent): readonly [TransferState, readonly TransferEffect[]] {
  switch (event.kind) {
    case 'positions': {
      // Earlier answers about other shards stay valid: only shards that lack something are asked about again.
      const told = new Map(state.positions.get(event.node))
      for (const shard of event.asked) told.delete(shard)
      for (const position of event.positions) told.set(position.shardId, position)
      const copied = new Map(state.copied)
      for (const { shardId, copiedBytes = 0n } of event.positions)
        if (copiedBytes > (copied.get(`${event.node} ${shardId}`) ?? 0n))
          copied.set(`${event.node} ${shardId}`, copiedBytes)
      const isComparing =
        state.isComparing === true || event.positions.some((each) => each.comparison === 'running' && counts(each))
      const streams = event.positions.some((each) => each.behindMs !== undefined && counts(each))
      const positions = new Map(state.positions).set(event.node, told)
      return [{ ...state, copied, isComparing, positions, ...(streams && { streamedMs: 'just now' }) }, []]
    }
    case 'barriers': {
      const barriers = new Map(state.barriers)
      for (const barrier of event.barriers) {
        const known = barriers.get(barrier.shardId)
        if (known === undefined || !isBehind(barrier, known)) barriers.set(barrier.shardId, barrier)
      }
      return [{ ...state, barriers }, []]
    }
    case 'settled':
      return [{ ...state, busy: false }, []]
    case 'observed':
      return observed(state, event.facts, event.nowMs)
  }
}

function observed(
  before: TransferState,
  facts: TransferFacts,
  nowMs: number,
): readonly [TransferState, readonly TransferEffect[]] {
  let state = before
  // The journal decides the phase. Only the phases between `freeze` and `commit` are known to this process alone.
  const stored = facts.entry.phase
  if (stored !== state.phase && !(stored === 'freeze' && isFrozenStage(state.phase))) {
    state = { ...state, phase: stored, sinceMs: nowMs, progressMs: nowMs, score: -1 }
  }
  const copiedBytes = state.copied.values().reduce((sum, bytes) => sum + bytes, 0n)
  if (copiedBytes > state.copiedBytes) state = { ...state, copiedBytes, progressMs: nowMs }
  if (state.isComparing === true) state = { ...state, isComparing: false, progressMs: nowMs }
  if (state.streamedMs === 'just now') state = { ...state, streamedMs: nowMs }
  if (state.busy) return [state, []]
  if (isFrozenStage(state.phase)) state = { ...state, frozenMs: state.frozenMs ?? nowMs }
  if (isFrozenStage(state.phase) && facts.source?.frozenFor === freezeOf(facts.entry))
    state = { ...state, pausedMs: state.pausedMs ?? nowMs }
  for (;;) {
    let finding = find(state, facts)
    const deferred = finding.signal === 'close' ? whyDeferred(state, facts, nowMs) : undefined
    if (deferred !== undefined) {
      finding = { ...finding, signal: undefined, note: deferred }
      state = { ...state, progressMs: nowMs, deferredMs: state.deferredMs ?? nowMs }
    }
    if (finding.score > state.score) state = { ...state, score: finding.score, progressMs: nowMs }
    const late = finding.signal === undefined ? lateness(state, finding, facts, nowMs) : undefined
    const signal = finding.signal ?? (late === undefined ? undefined : 'late')
    if (state.phase === 'commit' && signal === 'caught') return commanded(state, 'commit', 'clean', finding.note)
    if (finding.signal === undefined && late?.cause !== 'refused' && isToThaw(state, facts, nowMs))
      return commanded(state, 'thaw', 'follow', `to freeze again: writes waited too long ${finding.note}`)
    const next = signal === undefined ? state.phase : TRANSFER_TRANSITIONS[state.phase][signal]
    if (next === state.phase) return waiting(state, facts, finding, nowMs)
    const command = commandTo(next, signal)
    const note = late?.note ?? finding.note
    if (command === undefined) {
      state = { ...state, phase: next, sinceMs: nowMs, progressMs: nowMs, score: -1, note }
      continue
    }
    // A range that was not frozen does not need to thaw.
    const phase = command === 'abort' && !isFrozenStage(state.phase) ? 'aborted' : next
    return commanded(state, command, phase, note, command === 'abort' ? late?.cause : undefined)
  }
}

/** The phase changes only when the journal shows it, because a command may have no effect. */
function commanded(
  state: TransferState,
  command: TransferCommand,
  phase: TransferPhase,
  note: string,
  abortCause?: AbortCause,
): readonly [TransferState, readonly TransferEffect[]] {
  const effect = { kind: 'command', command, phase, note, ...(abortCause === undefined ? {} : { abortCause }) } as const
  return [{ ...state, note, busy: true }, [effect]]
}

function waiting(
  state: TransferState,
  { entry }: TransferFacts,
  { note: waits, doing: note = waits, asks }: Finding,
  nowMs: number,
): readonly [TransferState, readonly TransferEffect[]] {
  // While writes are refused, a note is not worth a commit. After that the note says how the transfer ended, and stays.
  const told = note === entry.note || (state.phase !== 'prepare' && state.phase !== 'follow')
  if (told || nowMs - state.notedMs < state.timing.noteEveryMs) return [{ ...state, note }, asks]
  const [noted, command] = commanded({ ...state, notedMs: nowMs }, 'note', state.phase, note)
  return [noted, [...asks, ...command]]
}

/** The commit at G that leads to this phase. Undefined: the phase is not stored. */
function commandTo(to: TransferPhase, signal: TransferSignal | undefined): TransferCommand | undefined {
  if (signal === 'lost') return 'end'
  switch (to) {
    case 'follow':
    case 'freeze':
      return to
    case 'aborting':
      return 'abort'
    case 'done':
    case 'aborted':
      return 'end'
    case 'prepare':
    case 'catch-up':
    case 'commit':
    case 'clean':
      return undefined
  }
}

interface Lateness {
  readonly cause: AbortCause
  readonly note: string
}

/** Why the transfer waits no longer. Undefined: it still waits. */
function lateness(state: TransferState, finding: Finding, facts: TransferFacts, nowMs: number): Lateness | undefined {
  const { timing, phase } = state
  const { note } = finding
  const late = (text: string): Lateness => ({ cause: 'late', note: text })
  if (phase === 'clean' || phase === 'aborting') {
    const over = nowMs - state.sinceMs >= timing.cleanMsMax
    return over ? late(`${facts.entry.note}; stopped waiting ${note}`) : undefined
  }
  if (facts.objection !== undefined && phase !== 'commit') {
    return { cause: 'refused', note: `${facts.entry.target} ${facts.objection}` }
  }
  if (finding.refusal !== undefined) return { cause: 'refused', note: finding.refusal }
  const streams = typeof state.streamedMs === 'number' && nowMs - state.streamedMs < timing.stallMsMax
  const patienceMs = finding.installing || streams ? timing.installMsMax : timing.stallMsMax
  if (nowMs - state.progressMs >= patienceMs) return late(`no progress for ${patienceMs} ms: it waited ${note}`)
  if (state.frozenMs !== undefined && nowMs - state.frozenMs >= timing.frozenMsMax) {
    return late(`frozen for ${timing.frozenMsMax} ms: it waited ${note}`)
  }
  return undefined
}
