import { eventsOf } from '../events/event.ts'
import type { HistoryEvent } from '../events/event.ts'
import { Findings } from './verdict.ts'
import type { Verdict } from './verdict.ts'

/**
 * Safety I14: before a shard is first served under a token, a write quorum of its replicas has sealed the token. The replicas
 * are those that the region committed with the token. While the set changes, a quorum of each set is needed. Replicas in
 * standby regions seal too, but do not count.
 */
export function checkQuorumSeals(history: readonly HistoryEvent[]): Verdict {
  const findings = new Findings()
  const sets = new Map<string, readonly (readonly string[])[]>()
  for (const { shard, gen, epoch, replicas, prior, status, page } of eventsOf(history, 'e.commit')) {
    if (status !== 'gone' && page !== 'standby')
      sets.set(`${shard} g${gen}.e${epoch}`, prior === undefined ? [replicas] : [replicas, prior])
  }
  const seals = Map.groupBy(eventsOf(history, 'rep.seal'), ({ shard, token }) => `${shard} ${token}`)
  const served = new Set<string>()
  for (const serve of eventsOf(history, 'node.serve')) {
    const name = `${serve.shard} ${serve.own}`
    if (served.has(name)) continue
    served.add(name)
    const needed = sets.get(name)
    if (needed === undefined) {
      findings.gap(`the replicas of shard ${serve.shard} under ${serve.own} were not recorded`)
      continue
    }
    const by = new Set((seals.get(name) ?? []).filter(({ t }) => t <= serve.t).map(({ replica }) => replica))
    for (const replicas of needed) {
      const counted = replicas.filter((replica) => by.has(replica))
      const quorum = Math.floor(replicas.length / 2) + 1
      if (counted.length < quorum)
        findings.violation(
          `${serve.node} served shard ${serve.shard} under ${serve.own}, sealed by ${counted.length} of ${replicas.length} replicas (${counted.join(' ') || 'none'})`,
        )
    }
  }
  if (served.size === 0) findings.gap('no request was served')
  return findings.verdict(`${served.size} tokens served, each after a quorum had sealed it`, {
    tokens: served.size,
    seals: seals.size,
  })
}
