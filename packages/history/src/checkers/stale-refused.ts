import { eventsOf } from '../events/event.ts'
import type { HistoryEvent, ProbeEvent } from '../events/event.ts'
import { FinalState, nameOf } from './final-state.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

const OPERATIONS: readonly ProbeEvent['operation'][] = ['write', 'read-quorum', 'read-lease']

/**
 * A former leader refuses every request under its old token, in any mode, and none of these writes is in the final state. A
 * request without a clear answer is not a refusal, so it leaves the claim unknown.
 */
export function checkStaleRefused(history: readonly HistoryEvent[], keyspace: string): Verdict {
  const state = new FinalState(history)
  const findings = new Findings()
  const probes = eventsOf(history, 'probe')
  const counts: Record<string, number> = { probes: probes.length }
  for (const operation of OPERATIONS) {
    const refused = probes.filter((probe) => probe.operation === operation && probe.outcome === 'refused')
    counts[operation] = refused.length
    if (refused.length === 0) findings.gap(`there was no refused ${operation}`)
  }
  if (!state.complete(keyspace)) findings.gap(`the read of keyspace ${keyspace} did not finish`)
  for (const probe of probes) {
    const what = `${probe.operation} of shard ${probe.shard} under ${probe.token} at ${probe.node}`
    if (probe.outcome === 'answered') findings.violation(`${what} was answered`)
    else if (probe.outcome === 'unknown') findings.gap(`${what} had no clear answer (${probe.code})`)
    if (probe.operation !== 'write') continue
    const place = { keyspace, key: probe.key }
    if (state.row(place)?.value === probe.value) findings.violation(`${nameOf(place)} was refused but is stored`)
  }
  return findings.verdict(`${probes.length} requests under old tokens were refused and had no effect`, counts)
}
