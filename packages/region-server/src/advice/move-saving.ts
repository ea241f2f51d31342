import type { MoveSaving, TaxFlow, TaxPoint } from '@meridian/protocol'
import { lostMsOf, sumOfFlows } from '@meridian/tax'
import type { costModel } from '@meridian/tax'

/** As the usual window of advice. */
const BEFORE_MS = 3_600_000

export interface LastMove {
  readonly from: string
  readonly to: string
  readonly before: readonly TaxFlow[]
  readonly after: readonly TaxFlow[]
}

/** Counts name the owner of their time, so nothing about a move needs to be stored. @param points oldest first */
export function lastMoveIn(points: readonly TaxPoint[], to: string): LastMove | undefined {
  const at = points.findLastIndex(({ flows }) => flows.some(({ owner }) => owner !== to))
  const last = points[at]
  const from = last?.flows.find(({ owner }) => owner !== to)?.owner
  if (last === undefined || from === undefined) return undefined
  const flowsOf = (some: readonly TaxPoint[], region: string): TaxFlow[] =>
    some.flatMap(({ flows }) => flows.filter(({ owner }) => owner === region))
  const hour = points.slice(0, at + 1).filter(({ toWallMs }) => toWallMs > last.toWallMs - BEFORE_MS)
  return { from, to, before: flowsOf(hour, from), after: flowsOf(points.slice(at), to) }
}

export function savingOf({ from, to, ...flows }: LastMove, predict: ReturnType<typeof costModel>): MoveSaving {
  const [before, after] = [sumOfFlows(flows.before), sumOfFlows(flows.after)]
  const lostEachMs = (usage: typeof before): number => (lostMsOf(usage) - usage.holdMs) / usage.transactions
  const costMs = (owner: string): number => predict(flows.before, owner)?.totalMs ?? NaN
  const known = (ms: number): number | undefined => (Number.isFinite(ms) ? ms : undefined)
  return {
    from,
    to,
    transactionsBefore: before.transactions,
    transactionsAfter: after.transactions,
    predictedMs: known((costMs(from) - costMs(to)) / before.transactions),
    measuredMs: known(lostEachMs(before) - lostEachMs(after)),
  }
}
