import { eventsOf } from '../../events/event.ts'
import type { EventOf, HistoryEvent } from '../../events/event.ts'
import { Findings } from '../verdict.ts'
import type { Verdict } from '../verdict.ts'
import { NS_PER_MS } from '../run-facts.ts'
import type { Bounds } from './bounds.ts'
import { Calm } from './calm.ts'
import { USUAL_REPLICAS } from './replicated.ts'

/** A region at one time. */
interface RegionSight {
  readonly t: number
  /** Standby copies too. */
  readonly shards: readonly EventOf<'e.commit'>[]
  /** Those that work. */
  readonly nodes: readonly EventOf<'node.final'>[]
}

/** Liveness J18: in time after the last fault, each shard has its data on as many working nodes as its range wants. */
export function checkRepaired(history: readonly HistoryEvent[], { repairedMs }: Bounds): Verdict {
  const wanted = new Map(eventsOf(history, 'g.commit').map(({ range, replicas }) => [range, replicas]))
  const logs = eventsOf(history, 'disk.log')
  return judgeRegions(history, repairedMs, 'deadline', 'have all their replicas', ({ t, shards, nodes }) => {
    const ends = new Map(logs.filter((log) => log.t <= t).map((log) => [`${log.replica} ${log.shard}`, log.last]))
    return shards.flatMap(({ shard, range, replicas }) => {
      const count = Math.min(nodes.length, wanted.get(range) ?? USUAL_REPLICAS)
      const there = nodes.filter(({ node }) => replicas.includes(node) && Number(ends.get(`${node} ${shard}`)) > 0)
      return there.length === count ? [] : [`shard ${shard}: ${count} replicas wanted, ${there.length} there`]
    })
  })
}

/** Liveness J19: in the end, no node has data of a shard of which it is no replica. */
export function checkCleaned(history: readonly HistoryEvent[], { settledMs }: Bounds): Verdict {
  return judgeRegions(history, settledMs, 'end', 'have no leftovers', ({ shards, nodes }) =>
    nodes.flatMap(({ node, holds }) =>
      holds
        .filter((held) => !shards.some(({ shard, replicas }) => shard === held && replicas.includes(node)))
        .map((held) => `${node} still has data of shard ${held}`),
    ),
  )
}

/**
 * Liveness J20: in the end, each shard that a region owns or follows is in as many zones as possible, and none of its nodes has two replicas
 * and a tenth more than another one of its zone that could take it. All nodes have the same capacity.
 */
export function checkEvenReplicas(history: readonly HistoryEvent[], { settledMs }: Bounds): Verdict {
  return judgeRegions(history, settledMs, 'end', 'have even replicas', ({ shards, nodes }) => {
    const loads = nodes.map((each) => ({
      ...each,
      count: shards.filter(({ replicas }) => replicas.includes(each.node)).length,
    }))
    const differenceMax = Math.max(1, loads.reduce((sum, { count }) => sum + count, 0) / loads.length / 10)
    const zonesOf = (some: typeof loads): number => new Set(some.map(({ zone }) => zone)).size
    return shards.flatMap(({ shard, replicas, page }) => {
      if (page === 'standby' && replicas.length === 1) return []
      const own = loads.filter(({ node }) => replicas.includes(node))
      if (zonesOf(own) < Math.min(own.length, zonesOf(loads)))
        return [`shard ${shard} is in only ${zonesOf(own)} zones`]
      return own.flatMap((full) =>
        loads
          .filter((idle) => idle.zone === full.zone && !own.includes(idle) && full.count - idle.count > differenceMax)
          .map(
            (idle) =>
              `${full.node} has ${full.count} replicas and ${idle.node} ${idle.count}, which could take ${shard}`,
          ),
      )
    })
  })
}

/** Judges each region, if the run went on for `boundMs` after its last fault and its last change of a range. */
function judgeRegions(
  history: readonly HistoryEvent[],
  boundMs: number,
  when: 'deadline' | 'end',
  held: string,
  complaintsOf: (sight: RegionSight) => readonly string[],
): Verdict {
  const findings = new Findings()
  const { faults, endOfRun } = new Calm(history)
  const changes = [...faults.map(({ to }) => to), ...eventsOf(history, 'g.commit').map(({ t }) => t)]
  const deadline = Math.max(0, ...changes) + boundMs * NS_PER_MS
  const t = when === 'end' ? endOfRun : deadline
  const working = deadline > endOfRun ? [] : eventsOf(history, 'node.final').filter(({ works }) => works)
  const regions = Map.groupBy(working, ({ region }) => region)
  for (const [region, nodes] of regions) {
    const commits = eventsOf(history, 'e.commit').filter((commit) => commit.region === region && commit.t <= t)
    const last = new Map(commits.map((commit) => [`${commit.range} ${commit.shard}`, commit]))
    const shards = [...last.values()].filter(({ status }) => status !== 'gone')
    for (const complaint of complaintsOf({ t, shards, nodes }))
      findings.violation(`${region}, left alone for ${boundMs} ms: ${complaint}`)
  }
  if (regions.size === 0) findings.gap('no region was left alone for long enough')
  return findings.verdict(`${regions.size} regions ${held}`, { regions: regions.size })
}
