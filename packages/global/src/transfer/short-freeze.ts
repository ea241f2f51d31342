import { formatMs } from '@meridian/topology'
import { positionsOf } from './transfer-findings.ts'
import type { TransferFacts, TransferState } from './transfer-state.ts'

/** What the first freeze may take besides twice the usual time. */
const FREEZE_MS = 500
/** The freeze after so many thaws lasts up to `frozenMsMax`, and is the last. */
const THAWS_MAX = 8
/** Writes go on for so long between two freezes. */
const THAWED_MS = 2000
/** Of the time that the freeze was put off: transactions that are younger no longer count. Some tenants always have one. */
const TOLERATED_SHARE = 0.1

/** It doubles with every second thaw. So a range whose freeze is always slow still moves. */
const deadlineMs = ({ entry, usualMs = 0 }: TransferFacts): number =>
  (FREEZE_MS + 2 * usualMs) * Math.SQRT2 ** (entry.thaws ?? 0)

/** Whether writes should go on at the source. Only a freeze with an id of its own can be repeated. */
export function isToThaw(state: TransferState, facts: TransferFacts, nowMs: number): boolean {
  const { phase, freezeId, thaws = 0 } = facts.entry
  const { frozenMs = nowMs, pausedMs = nowMs, timing } = state
  if (phase !== 'freeze' || freezeId === undefined || thaws >= THAWS_MAX) return false
  return nowMs - pausedMs >= deadlineMs(facts) || nowMs - frozenMs >= timing.frozenMsMax
}

/** What a transfer waits for although its target is close. Undefined: it may freeze. */
export function whyDeferred(state: TransferState, facts: TransferFacts, nowMs: number): string | undefined {
  const { entry, source, isCrowded } = facts
  const { timing, sinceMs, deferredMs = nowMs } = state
  const oldestMs = Math.max(0, ...positionsOf(state, source?.shards ?? []).map(({ writingMs = 0 }) => writingMs))
  const toleratedMs = Math.max(deadlineMs(facts) / 2, (nowMs - deferredMs) * TOLERATED_SHARE)
  const patienceMs = entry.evacuation === undefined ? timing.installMsMax : timing.stallMsMax
  if (oldestMs > toleratedMs && Math.max(oldestMs, nowMs - deferredMs) < patienceMs)
    return `for a long transaction in ${entry.source}; it is rolled back when it is ${formatMs(patienceMs)} old`
  if (entry.thaws !== undefined && nowMs - sinceMs < THAWED_MS) return entry.note
  return isCrowded === true ? 'for its turn to freeze' : undefined
}
