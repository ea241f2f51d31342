import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import type { Checker } from './checker.ts'
import { finalLogsOf } from './final-logs.ts'
import { isAnswered, nameOfRequest, operationsOf } from './operations.ts'
import { shardPartsOf } from './shard-parts.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I22: no report names a write that was acknowledged and is in the final log, at whatever index. Writing it back
 * would overwrite newer values. Only for reports that were read once they were complete. A merge after a cut makes
 * sessions forget (L10), so such histories are not judged.
 */
function checkSentAgain(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const merged = new Set([...shardPartsOf(history).merges.values()].map(({ into }) => into))
  if (
    merged.size > 0 &&
    eventsOf(history, 'e.commit').some(({ shard, cut }) => cut !== undefined && !merged.has(shard))
  ) {
    findings.gap('shards were both cut and merged')
    return findings.verdict('', {})
  }
  const reports = eventsOf(history, 'quarantine.report')
  const reported = new Set(reports.flatMap(({ entries }) => entries.map(nameOfRequest)))
  const { logs } = finalLogsOf(history)
  for (const { name, shard, idx } of operationsOf(history).filter(isAnswered)) {
    if (reported.has(name) && logs.get(shard)?.items.some((item) => item.request === name && item.idx === idx) === true)
      findings.violation(`${name} is reported as lost, but was acknowledged and kept at index ${idx} of shard ${shard}`)
  }
  if (reported.size === 0) findings.gap('no write was reported as lost')
  return findings.verdict(`none of ${reported.size} reported writes was kept`, { reported: reported.size })
}

export const SENT_AGAIN: Checker = {
  invariant: 'I22',
  name: 'sent-again',
  says: 'a write that was sent again and kept is not reported as lost',
  needs: [['quarantine.report'], ['log.end']],
  check: checkSentAgain,
}
