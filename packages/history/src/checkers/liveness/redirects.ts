import { compareTokens } from '@meridian/topology'
import { eventsOf } from '../../events/event.ts'
import type { HistoryEvent } from '../../events/event.ts'
import { parseToken } from '../../events/token-text.ts'
import { nameOfRequest, operationsOf } from '../operations.ts'
import { Findings } from '../verdict.ts'
import type { Verdict } from '../verdict.ts'
import { BOUNDS } from './bounds.ts'
import type { Bounds } from './bounds.ts'
import { Calm, msBetween } from './calm.ts'

/**
 * Liveness J6: a request with a stale route reaches the right node at the next attempt, soon after its refusal. Measured are
 * requests without faults that were answered under the token of the first refusal, so that nothing changed in between. If
 * nodes record what they serve, that token must have been served before, because a new leader may have to seal first. The
 * writes of a router that had stopped following are counted by their attempts.
 */
export function checkRedirects(history: readonly HistoryEvent[], bounds: Bounds = BOUNDS): Verdict {
  const findings = new Findings()
  const calm = new Calm(history)
  const refusals = Map.groupBy(eventsOf(history, 'req.refused'), nameOfRequest)
  const follows = eventsOf(history, 'follow')
  const opened = openedIn(history)
  let [timed, slowestMs] = [0, 0]
  for (const operation of operationsOf(history)) {
    const [first, ...others] = refusals.get(operation.name) ?? []
    if (first === undefined || operation.status !== 'ok' || operation.token !== first.own) continue
    if (first.own === '' || compareTokens(parseToken(first.own), parseToken(first.token)) <= 0) continue
    if (calm.from(first.t, bounds.redirectMs) !== first.t) continue
    if (opened !== undefined && !((opened.get(`${operation.shard} ${first.own}`) ?? Infinity) <= first.t)) continue
    timed += 1
    const [attempts, ms] = [others.length + 2, msBetween(first.t, operation.returnedAt)]
    slowestMs = Math.max(slowestMs, ms)
    if (attempts > bounds.redirectAttempts) findings.violation(`${operation.name} took ${attempts} attempts`)
    else if (ms > bounds.redirectMs)
      findings.violation(`${operation.name} was answered ${ms.toFixed(0)} ms after the refusal by ${first.node}`)
  }
  for (const { shard, attempts } of follows) {
    if (attempts > bounds.redirectAttempts)
      findings.violation(`the write of a stale router to shard ${shard} took ${attempts} attempts`)
  }
  if (timed + follows.length === 0) findings.gap('no request with a stale route could be measured')
  return findings.verdict(`${timed + follows.length} requests had a stale route; all succeeded at the next attempt`, {
    timed,
    follows: follows.length,
    slowestMs: Math.round(slowestMs),
  })
}

/** When each token of each shard was first served; undefined if nodes do not record it. */
function openedIn(history: readonly HistoryEvent[]): ReadonlyMap<string, number> | undefined {
  const serves = eventsOf(history, 'node.serve')
  if (serves.length === 0) return undefined
  const opened = new Map<string, number>()
  for (const { shard, own, t } of serves) if (!opened.has(`${shard} ${own}`)) opened.set(`${shard} ${own}`, t)
  return opened
}
