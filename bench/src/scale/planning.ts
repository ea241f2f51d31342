import { loadOf, planPages } from '@meridian/region'
import type { StoredPage } from '@meridian/region'
import { factsOf, nodeId, nodesById, revision, sum } from '@meridian/topology'
import type { NodeRecord, Page, RangeDescriptor, RegionId } from '@meridian/topology'
import { distributionOf } from '../distribution.ts'
import { speedLine } from '../speed-line.ts'
import type { SpeedLine } from '../speed-line.ts'
import { rangeOf, ZONES } from './layout.ts'

const DEATHS = 21
/** Pages that the controller looks at in one round: those that changed, and those that are not as they should be. */
type Agenda = Map<Page['rangeId'], StoredPage>

/** How long the controller's core needs to give the shards of dead nodes new leaders. Nothing is committed. */
export function planning(region: RegionId, pages: readonly Page[], nodes: readonly NodeRecord[]): SpeedLine[] {
  const stored = pages.map((page): StoredPage => ({ page, modRevision: revision(1) }))
  const load = loadOf({ pages: new Map(stored.map((each) => [each.page.rangeId, each])), nodes })
  const ranges = new Map(pages.map((page): [number, RangeDescriptor] => [page.rangeId, rangeOf(page, region)]))
  /** @returns the time of each round, ms */
  const planned = (isDead: (node: NodeRecord, at: number) => boolean): number[] => {
    const now = nodes.map((node, at): NodeRecord => (isDead(node, at) ? { ...node, status: 'down' } : node))
    const dead = new Set(now.filter(({ status }) => status === 'down').map(({ nodeId }) => nodeId))
    const isHit = (page: Page): boolean => factsOf(page).leaders.some(({ nodeId }) => dead.has(nodeId))
    const agenda: Agenda = new Map(stored.filter(({ page }) => isHit(page)).map((each) => [each.page.rangeId, each]))
    // The view makes this index when a node changes, not the plan.
    nodesById(now)
    const roundsMs: number[] = []
    while (agenda.size > 0) {
      const beganMs = performance.now()
      const { txns } = planPages({
        ...NOTHING_ELSE,
        region,
        nodes: now,
        load,
        pages: agenda,
        ranges: [...agenda.keys()].flatMap((id) => ranges.get(id) ?? []),
      })
      roundsMs.push(performance.now() - beganMs)
      const puts = txns.flatMap((txn) => txn.puts)
      if (puts.length === 0 || puts.some(isHit)) throw new Error('assertion: a dead node still leads')
      for (const { rangeId } of puts) agenda.delete(rangeId)
    }
    return roundsMs
  }
  const zone = planned((node) => node.zone === ZONES[0])
  const one = Array.from({ length: DEATHS }, (_, death) => sum(planned((_node, at) => at === death)))
  const led = load.get(nodes[0]?.nodeId ?? nodeId('n0'))?.leaders
  return [
    speedLine(`plan for the death of a node with ${led} leaderships`, 'ms', distributionOf(one).p50),
    speedLine('plan for the death of a third of the nodes', 'ms', sum(zone)),
    speedLine('one slice of that plan, p99', 'ms', distributionOf(zone).p99),
  ]
}

const NOTHING_ELSE = {
  rangesRevision: revision(1),
  ownerPage: () => undefined,
  isHeld: () => false,
  leaderRequests: new Map(),
  handOversMax: 0,
  isLost: () => false,
  openings: new Map(),
  isOverdue: () => false,
  isUnfollowed: () => false,
}
