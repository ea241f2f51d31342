import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { parseToken } from '../events/token-text.ts'
import { FinalState } from './final-state.ts'
import { wasTaken } from './lost-branches.ts'
import { isAnswered, nameOfRequest, operationsOf } from './operations.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'
import { shardPartsOf } from './shard-parts.ts'

/**
 * Safety I22 when only the final state was read. It covers writes that a region acknowledged before it was lost. Those in
 * the region's report are missing from the final state at their index; all others are present.
 * Void without a report: a returning region also reports an empty quarantine.
 */
export function checkDeclaredRows(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const reports = eventsOf(history, 'quarantine.report')
  const { rangeAt, withParts } = shardPartsOf(history)
  // A write belongs to the part that has its key in the end, also if the shard was cut after the report.
  const reported = new Map(
    reports.flatMap(({ shard, entries }) =>
      withParts(shard).flatMap((part) => entries.map((entry) => [`${part} ${nameOfRequest(entry)}`, entry.idx])),
    ),
  )
  const taken = wasTaken(history)
  const state = new FinalState(history)
  const acknowledged = operationsOf(history)
    .filter(isAnswered)
    .filter(({ tier, f }) => tier === 'data' && f === 'write')
  let [lost, again] = [0, 0]
  for (const { name, shard, key, value, idx, token } of acknowledged) {
    const row = state.at(key)
    const declared = reported.get(`${shard} ${name}`)
    if (declared === undefined) {
      if (row === undefined && state.complete(key.slice(0, key.indexOf('/'))))
        findings.violation(`${key}, acknowledged at index ${idx} of shard ${shard}, is lost but in no report`)
    } else if (BigInt(declared) !== idx) again += 1
    // The new owner uses the same indexes again.
    else if (row?.value === value && BigInt(row.index) === idx)
      findings.violation(`${key}, acknowledged at index ${idx} of shard ${shard}, is reported as lost but is present`)
    else {
      lost += 1
      if (taken?.(rangeAt(shard, parseToken(token).generation), parseToken(token).generation) === false)
        findings.violation(
          `${key}, acknowledged at index ${idx} of shard ${shard}, is lost although no region had taken over the range`,
        )
    }
  }
  if (reports.length === 0) findings.gap('no region reported its quarantine')
  return findings.verdict(`${lost} acknowledged writes were lost with their region, and all were declared`, {
    acknowledged: acknowledged.length,
    lost,
    // Acknowledged again after the takeover, with the same identity.
    again,
    reports: reports.length,
  })
}
