import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/** I46: no node deletes the log of a shard while the record of its region names it as a replica. */
export function checkDeletions(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const commits = eventsOf(history, 'e.commit')
  const deletions = eventsOf(history, 'disk.log').filter(({ last }) => last === '0')
  for (const { replica, shard, t } of deletions) {
    const earlier = commits.filter((commit) => commit.shard === shard && commit.t <= t)
    for (const { status, replicas, prior = [], rev } of new Map(earlier.map((each) => [each.region, each])).values()) {
      if (status !== 'gone' && [...replicas, ...prior].includes(replica))
        findings.violation(`${replica} deleted shard ${shard}, though revision ${rev} names it as a replica`)
    }
  }
  if (deletions.length === 0) findings.gap('nothing was deleted')
  return findings.verdict(`${deletions.length} logs were deleted, none by a replica`, { deletions: deletions.length })
}
