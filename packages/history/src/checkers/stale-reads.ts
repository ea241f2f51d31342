import type { HistoryEvent } from '../events/event.ts'
import { finalLogsOf } from './final-logs.ts'
import { LostBranches } from './lost-branches.ts'
import { isAnswered, operationsOf } from './operations.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I28: a stale read has every write that was acknowledged before the time that it states, and the value that the
 * log has at its index. Reads and writes that a takeover discarded are left out.
 */
export function checkStaleReads(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const lost = new LostBranches(history)
  const { logs } = finalLogsOf(history)
  const kept = operationsOf(history)
    .filter(isAnswered)
    .filter((operation) => operation.tier === 'data' && !lost.has(operation))
  const writes = Map.groupBy(
    kept.filter(({ f }) => f !== 'read'),
    ({ shard }) => shard,
  )
  let reads = 0
  for (const { name, shard, key, idx, value, asOf } of kept) {
    if (asOf === undefined) continue
    reads += 1
    const missing = writes.get(shard)?.find((write) => write.returnedAt < asOf && write.idx > idx)
    if (missing !== undefined)
      findings.violation(
        `${name} read shard ${shard} at index ${idx} as of ${asOf}, but ${missing.name} had been acknowledged at index ${missing.idx} before`,
      )
    const log = logs.get(shard)
    if (log === undefined || log.first > 1n || idx > log.committed) continue
    const held = log.items.findLast((item) => item.key === key && item.applied && item.idx <= idx)?.value ?? ''
    if (held !== value) findings.violation(`${name} read ${value} from ${key} at index ${idx}, but the log has ${held}`)
  }
  if (reads === 0) findings.gap('no stale read stated its age')
  return findings.verdict(`${reads} stale reads, none older than stated`, { reads })
}
