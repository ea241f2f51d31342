import { eventsOf } from '../events/event.ts'
import type { EventOf, HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { constantsOf } from './run-facts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/** Rounding error of milliseconds stored as doubles. */
const ROUNDING_MS = 0.001

/**
 * Safety I11: leases are counted correctly. A check passes only before its deadline minus the guard. The deadline is at most
 * (sent + granted) of an acknowledged renewal of the same life of the node. For the region lease, the answer must also have
 * confirmed this range under this generation. `sent` comes from the sent renewal, not from its answer. No answer grants more
 * than L, or the budget of its range. A lease that the node has forgone allows no read. A witness of G saw the commit of every renewal that G acknowledged.
 */
export function checkLeaseArithmetic(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const constants = constantsOf(history)
  const checks = eventsOf(history, 'node.check')
  const renewals = checkRenewals(history, findings)
  const grants = new Grants(history)
  for (const check of checks) {
    const { node, shard, localMs, deadlineMs, guardMs, mode, lease } = check
    const what = `${node} passed a ${mode} of shard ${shard} at local time ${localMs} ms`
    if (localMs >= deadlineMs - guardMs)
      findings.violation(`${what}, less than the guard of ${guardMs} ms before ${deadlineMs}`)
    if (mode === 'read-lease' && guardMs < constants.guardMs)
      findings.violation(`${what}, with a guard of ${guardMs} ms instead of ${constants.guardMs}`)
    const until = grants.until(check)
    if (until === undefined) findings.violation(`${what}, but no ${lease} lease had been acknowledged to it`)
    else if (deadlineMs > until + ROUNDING_MS)
      findings.violation(
        `${what}, with a deadline of ${deadlineMs} ms, but its acknowledged ${lease} lease ended at ${until}`,
      )
    else if (lease === 'node' && localMs >= (grants.until(check, 'relied') ?? -Infinity) - guardMs)
      findings.violation(`${what}, with a lease that it had forgone`)
  }
  if (checks.length === 0) findings.gap('no lease was checked')
  return findings.verdict(`${checks.length} checks, each within an acknowledged lease`, {
    checks: checks.length,
    renewals,
  })
}

type Check = EventOf<'node.check'>

interface Grant {
  readonly t: number
  readonly untilMs: number
}

/** The leases granted to each life of each node, according to its own renewals. */
class Grants {
  readonly #grants = new Map<string, Grant[]>()

  constructor(history: readonly HistoryEvent[]) {
    const { nodeLeaseMs, regionLeaseMs } = constantsOf(history)
    const sent = sentTimes(history)
    for (const { node, nodeEpoch, counter, sentLocalMs, leaseMs, forgone, t } of eventsOf(history, 'nl.ack')) {
      const from = Math.min(sentLocalMs, sent.get(`nl ${node} ${nodeEpoch} ${counter}`) ?? sentLocalMs)
      const grant = { t, untilMs: from + Math.min(leaseMs, nodeLeaseMs) }
      this.#note(`node ${node} ${nodeEpoch}`, grant)
      if (forgone !== true) this.#note(`relied ${node} ${nodeEpoch}`, grant)
    }
    const budgets = new Map<number, number>()
    for (const { range, budgetMs = 0 } of eventsOf(history, 'g.commit'))
      budgets.set(range, Math.max(budgetMs, budgets.get(range) ?? 0))
    for (const { node, pinc, sentLocalMs, remainingMs, ranges, t } of eventsOf(history, 'rl.confirm'))
      for (const { range, gen } of ranges) {
        const untilMs = sentLocalMs + Math.min(remainingMs, Math.max(regionLeaseMs, budgets.get(range) ?? 0))
        this.#note(`region ${node} ${pinc} ${range} ${gen}`, { t, untilMs })
      }
  }

  /** The latest possible end of the lease of a check, on the node's clock; undefined: there was no lease. */
  until(
    { node, nodeEpoch, pinc, lease, range, token, t }: Check,
    kind: 'node' | 'relied' = 'node',
  ): number | undefined {
    const gen = parseToken(token).generation
    const name = lease === 'node' ? `${kind} ${node} ${nodeEpoch}` : `region ${node} ${pinc} ${range} ${gen}`
    const earlier = (this.#grants.get(name) ?? []).filter((grant) => grant.t <= t)
    return earlier.length === 0 ? undefined : Math.max(...earlier.map(({ untilMs }) => untilMs))
  }

  #note(name: string, grant: Grant): void {
    const known = this.#grants.get(name)
    if (known === undefined) this.#grants.set(name, [grant])
    else known.push(grant)
  }
}

/** When each renewal was sent, on the sender's clock; the earliest time if it was sent again. */
function sentTimes(history: readonly HistoryEvent[]): ReadonlyMap<string, number> {
  const sent = new Map<string, number>()
  const note = (name: string, ms: number): void => {
    sent.set(name, Math.min(ms, sent.get(name) ?? ms))
  }
  for (const { node, nodeEpoch, counter, sentLocalMs } of eventsOf(history, 'nl.renew')) {
    note(`nl ${node} ${nodeEpoch} ${counter}`, sentLocalMs)
  }
  for (const { proc, pinc, region, term, counter, sentLocalMs } of eventsOf(history, 'rl.renew')) {
    note(`rl ${proc} ${pinc} ${region} ${term} ${counter}`, sentLocalMs)
  }
  return sent
}

/** Checks each answer to a renewal. Returns their number. */
function checkRenewals(history: readonly HistoryEvent[], findings: Findings): number {
  const { nodeLeaseMs, regionLeaseMs } = constantsOf(history)
  const sent = sentTimes(history)
  const commits = eventsOf(history, 'rl.commit')
  const committed = new Set(commits.map(({ region, term, counter, rev }) => `${region} ${term} ${counter} ${rev}`))
  const regional = eventsOf(history, 'rl.ack')
  for (const { proc, pinc, region, term, counter, rev, leaseMs, sentLocalMs } of regional) {
    const what = `renewal ${counter} of ${region} in term ${term}`
    if (leaseMs > regionLeaseMs) findings.violation(`${what} grants ${leaseMs} ms; the maximum is ${regionLeaseMs} ms`)
    const left = sent.get(`rl ${proc} ${pinc} ${region} ${term} ${counter}`)
    if (left !== undefined && sentLocalMs > left)
      findings.violation(`${what} counts from ${sentLocalMs} ms, but was sent at ${left}`)
    if (commits.length > 0 && !committed.has(`${region} ${term} ${counter} ${rev}`))
      findings.violation(`${what} was acknowledged at revision ${rev} but never committed`)
  }
  const ofNodes = eventsOf(history, 'nl.ack')
  for (const { node, nodeEpoch, counter, leaseMs, sentLocalMs } of ofNodes) {
    const what = `renewal ${counter} of ${node} in life ${nodeEpoch}`
    if (leaseMs > nodeLeaseMs) findings.violation(`${what} grants ${leaseMs} ms; the maximum is ${nodeLeaseMs} ms`)
    const left = sent.get(`nl ${node} ${nodeEpoch} ${counter}`)
    if (left !== undefined && sentLocalMs > left)
      findings.violation(`${what} counts from ${sentLocalMs} ms, but was sent at ${left}`)
  }
  return regional.length + ofNodes.length
}
