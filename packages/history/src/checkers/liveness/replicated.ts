import { eventsOf } from '../../events/event.ts'
import type { HistoryEvent } from '../../events/event.ts'
import { Findings } from '../verdict.ts'
import type { Verdict } from '../verdict.ts'
import { BOUNDS } from './bounds.ts'
import type { Bounds } from './bounds.ts'
import { Calm, msBetween } from './calm.ts'

/** Replicas of a shard if its range does not say how many it wants. */
export const USUAL_REPLICAS = 3

/**
 * Liveness J17: some time after the last fault, and after the last change of owner or policy, each shard has as many replicas as its range
 * wants. Judged at the end of the run, if the region has so many nodes.
 */
export function checkReplicated(history: readonly HistoryEvent[], bounds: Bounds = BOUNDS): Verdict {
  const findings = new Findings()
  const calm = new Calm(history)
  const ranges = new Map<number, { readonly owner: string; readonly wanted: number; readonly since: number }>()
  for (const { range, owner, replicas: wanted = USUAL_REPLICAS, status, t } of eventsOf(history, 'g.commit')) {
    const before = ranges.get(range)
    if (status === 'gone') ranges.delete(range)
    else if (before?.owner !== owner || before.wanted !== wanted) ranges.set(range, { owner, wanted, since: t })
  }
  let judged = 0
  for (const [region, commits] of Map.groupBy(eventsOf(history, 'e.commit'), (commit) => commit.region)) {
    const nodes = new Set(commits.flatMap(({ replicas }) => replicas))
    for (const { shard, range: id, replicas, status } of new Map(commits.map((each) => [each.shard, each])).values()) {
      const range = ranges.get(id)
      if (status === 'gone' || range?.owner !== region || nodes.size < range.wanted) continue
      const quietFrom = calm.from(range.since, bounds.replicatedMs)
      if (quietFrom === undefined || msBetween(quietFrom, calm.endOfRun) < bounds.replicatedMs) continue
      judged += 1
      if (replicas.length === range.wanted) continue
      findings.violation(
        `shard ${shard} of ${region} has ${replicas.length} replicas, and ${range.wanted} are wanted for ${bounds.replicatedMs} ms`,
      )
    }
  }
  if (judged === 0) findings.gap('no shard was at rest for long enough')
  return findings.verdict(`${judged} shards have as many replicas as wanted`, { shards: judged })
}
