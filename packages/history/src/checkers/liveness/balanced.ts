import { eventsOf } from '../../events/event.ts'
import type { EventOf, HistoryEvent } from '../../events/event.ts'
import { Findings } from '../verdict.ts'
import type { Verdict } from '../verdict.ts'
import { BOUNDS } from './bounds.ts'
import type { Bounds } from './bounds.ts'
import { Calm, msBetween } from './calm.ts'

/**
 * Liveness J16: a region in which nothing changes any more has even leaderships: no leader has two shards more than another replica of one
 * of its shards. Judged at the end of the run, if all nodes still work.
 */
export function checkBalanced(history: readonly HistoryEvent[], bounds: Bounds = BOUNDS): Verdict {
  const findings = new Findings()
  const calm = new Calm(history)
  const accepts = eventsOf(history, 'rep.accept')
  let judged = 0
  for (const [region, commits] of Map.groupBy(eventsOf(history, 'e.commit'), (commit) => commit.region)) {
    const last = new Map(commits.map((commit) => [commit.shard, commit]))
    const shards = [...last.values()].filter(({ status, page }) => status !== 'gone' && page !== 'standby')
    const quietFrom = calm.from(Math.max(...commits.map(({ t }) => t)), bounds.balancedMs)
    if (quietFrom === undefined || msBetween(quietFrom, calm.endOfRun) < bounds.balancedMs) continue
    const working = new Set(accepts.filter(({ t }) => t > quietFrom).map(({ replica }) => replica))
    if (shards.some(({ replicas }) => replicas.some((node) => !working.has(node)))) continue
    judged += 1
    for (const complaint of unevenIn(shards))
      findings.violation(`${region}, unchanged for ${bounds.balancedMs} ms: ${complaint}`)
  }
  if (judged === 0) findings.gap('no region was at rest for long enough')
  return findings.verdict(`${judged} regions were at rest, with even leaderships`, { regions: judged })
}

function unevenIn(shards: readonly EventOf<'e.commit'>[]): string[] {
  const led = new Map<string, number>()
  for (const { leader } of shards) led.set(leader, (led.get(leader) ?? 0) + 1)
  return shards.flatMap(({ shard, leader, replicas }) => {
    const most = led.get(leader) ?? 0
    const idle = replicas.find((node) => most - (led.get(node) ?? 0) >= 2)
    return idle === undefined
      ? []
      : [`${leader} leads ${most} shards and ${idle} ${led.get(idle) ?? 0}, though both have shard ${shard}`]
  })
}
