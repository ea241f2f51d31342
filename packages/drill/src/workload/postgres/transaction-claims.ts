import { eventsOf } from '@meridian/history'
import type { HistoryEvent } from '@meridian/history'
import { checkLostList, checkSums, Findings } from '@meridian/history/checkers'
import type { Verdict } from '@meridian/history/checkers'
import { DECLARED, NO_LOSS, wasTakenOver } from '../workload-claim.ts'
import type { Judgement } from '../workload-claim.ts'

/** Of the workload `postgres`. */
export function transactionClaims(history: readonly HistoryEvent[]): Judgement {
  const list = eventsOf(history, 'txn.listed').at(-1)
  const [listed, isListed] = [new Set(list?.ids), list?.complete === true]
  const stored = new Map(eventsOf(history, 'txn.stored').map(({ tenant, ids }) => [tenant, new Set(ids)]))
  const acknowledged = eventsOf(history, 'txn').filter(({ status }) => status === 'ok')
  const lost = acknowledged
    .filter(({ tenant, id }) => stored.get(tenant)?.has(id) === false)
    .map((event) => ({ event, key: event.id, declared: listed.has(event.id) }))
  const unread = [...new Set(acknowledged.map(({ tenant }) => tenant))].filter((tenant) => !stored.has(tenant))

  const checkNoLoss = (): Verdict => {
    const findings = new Findings()
    if (acknowledged.length === 0) findings.gap('no transaction was acknowledged')
    for (const tenant of unread) findings.gap(`tenant ${tenant} was not read`)
    for (const { key, declared } of lost) if (!declared) findings.violation(`${key} was acknowledged, and is lost`)
    const held =
      lost.length === 0
        ? `all ${acknowledged.length} acknowledged transactions are present`
        : `${lost.length} of ${acknowledged.length} acknowledged transactions were lost with their region, and declared`
    return findings.verdict(held, {
      acknowledged: acknowledged.length,
      declared: lost.filter(({ declared }) => declared).length,
    })
  }
  const checkDeclared = (): Verdict => {
    const verdict = checkLostList(history)
    // That checker wants a loss to look at. Here a takeover that loses nothing is a result too.
    const isEmpty = verdict.verdict === 'unknown' && verdict.counts['lost'] === 0
    return isEmpty ? { ...verdict, verdict: 'valid' } : verdict
  }
  const checkAllSums = (): Verdict => {
    const verdict = checkSums(history)
    const isPartial = verdict.verdict === 'valid' && unread.length > 0
    return isPartial ? { ...verdict, verdict: 'unknown', why: `tenant ${unread[0]} was not read` } : verdict
  }
  return {
    events: history,
    lost,
    unread: acknowledged.filter(({ tenant }) => !stored.has(tenant)).length,
    isListed,
    claims: [
      { name: 'no-loss', says: NO_LOSS, check: checkNoLoss, excused: true },
      {
        name: 'declared',
        says: DECLARED,
        check: checkDeclared,
        applies: () => lost.length > 0 || wasTakenOver(history),
      },
      { name: 'sums', says: 'transactions are whole, and none that was refused is stored', check: checkAllSums },
    ],
  }
}
