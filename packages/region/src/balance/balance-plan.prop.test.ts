import {
  EMPTY_KEY,
  epoch,
  generation,
  keyOfText,
  keyspaceName,
  nodeEpoch,
  nodeId,
  placeReplicas,
} from '@meridian/topology'
import { beginMove, factsOf, LoadTally, rangeId, regionId, shardId, zoneId } from '@meridian/topology'
import type { NodeRecord, Page, Revision, Shard } from '@meridian/topology'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { seeded } from '../../test/rig.ts'
import { loadOf } from '../pages/page-world.ts'
import { BalancePlan, endText } from './balance-plan.ts'
import type { BalanceStep, BalanceWorld } from './balance-plan.ts'

const SHARDS_PER_PAGE = 500

interface Region {
  readonly nodes: readonly NodeRecord[]
  readonly pages: readonly Page[]
}

const nodeOf = (at: number, zones: number, capacity: number): NodeRecord => ({
  nodeId: nodeId(`n${String(at).padStart(4, '0')}`),
  region: regionId('eu'),
  zone: zoneId(`z${at % zones}`),
  address: 'a:1',
  capacity,
  nodeEpoch: nodeEpoch(1),
  status: 'up',
  duty: 'serving',
})

/** A region whose shards were placed while only the first `before` nodes were there, each led by a random replica. */
function regionOf(capacities: readonly number[], zones: number, shards: number, before: number, seed: number): Region {
  const random = seeded(seed)
  const nodes = capacities.map((capacity, at) => nodeOf(at, zones, capacity))
  const tally = new LoadTally(new Map())
  const pages: Page[] = []
  for (let first = 0; first < shards; first += SHARDS_PER_PAGE) {
    const id = rangeId(pages.length + 1)
    // As `nodesOfPage`: a page has few nodes, the least loaded ones.
    const known = nodes.slice(0, before)
    const least = known.toSorted((a, b) => (tally.get(a.nodeId)?.replicas ?? 0) - (tally.get(b.nodeId)?.replicas ?? 0))
    const own = known.length <= 24 ? known : least.slice(0, 24)
    const all = Array.from({ length: Math.min(SHARDS_PER_PAGE, shards - first) }, (_, at): Shard => {
      const replicas = placeReplicas(own, 3, tally.loads)
      for (const node of replicas) tally.add(node, { replicas: 1 })
      const leader = replicas[Math.floor(random() ** 2 * 3)] ?? nodeId('none')
      const start = at === 0 ? EMPTY_KEY : keyOfText(String(at).padStart(6, '0'))
      return {
        shardId: shardId(id, at),
        start,
        epoch: epoch(1),
        replicas,
        status: 'assigned',
        leader,
        leaderNodeEpoch: nodeEpoch(1),
      }
    })
    pages.push({
      rangeId: id,
      keyspace: keyspaceName(`k${id}`),
      role: 'owner',
      generation: generation(1),
      freeze: undefined,
      start: EMPTY_KEY,
      end: EMPTY_KEY,
      nextOrdinal: all.length,
      shards: all,
    })
  }
  return { nodes, pages }
}

function worldOf({ nodes, pages }: Region, moved: ReadonlySet<string> = new Set()): BalanceWorld {
  const stored = new Map(pages.map((page) => [page.rangeId, { page, modRevision: 1n as Revision }]))
  return { nodes, pages, load: loadOf({ pages: stored, nodes }), moved, suspects: new Set(), leaderZones: () => [] }
}

/** The region after a step was carried out. */
function after({ nodes, pages }: Region, what: 'leaders' | 'replicas', { shardId: id, from, to }: BalanceStep): Region {
  const moved = (shard: Shard): Shard => {
    if (shard.shardId !== id || shard.status !== 'assigned') return shard
    if (what === 'leaders') return { ...shard, leader: to }
    const replicas = shard.replicas.map((node) => (node === from ? to : node))
    return { ...shard, replicas, leader: shard.leader === from ? to : shard.leader }
  }
  return {
    nodes,
    pages: pages.map((page) =>
      page.shards.some(({ shardId: each }) => each === id) ? { ...page, shards: page.shards.map(moved) } : page,
    ),
  }
}

const stepsOf = (plan: BalancePlan): BalanceStep[] => [...plan.steps()].filter((step) => step !== undefined)

const countsOf = ({ nodes, load }: BalanceWorld, what: 'leaders' | 'replicas'): number[] =>
  nodes.map((node) => load.get(node.nodeId)?.[what] ?? 0)

/** No plan that reaches the same loads needs fewer moves. */
const leastMoves = (before: readonly number[], now: readonly number[]): number =>
  before.reduce((sum, count, at) => sum + Math.max(0, count - (now[at] ?? 0)), 0)

/** How many shards have two replicas in one zone although a zone has none. */
function crowded({ nodes, pages }: Region): number {
  const zones = new Map(nodes.map((node) => [node.nodeId, node.zone]))
  const most = Math.min(3, new Set(zones.values()).size)
  return pages
    .flatMap((page) => page.shards)
    .filter(({ replicas }) => new Set(replicas.map((node) => zones.get(node))).size < most).length
}

const small = fc
  .record({
    capacities: fc.array(fc.constantFrom(100, 100, 100, 200), { minLength: 4, maxLength: 12 }),
    zones: fc.integer({ min: 1, max: 5 }),
    shards: fc.integer({ min: 1, max: 120 }),
    added: fc.integer({ min: 0, max: 3 }),
    seed: fc.nat(),
  })
  .map(({ capacities, zones, shards, added, seed }) =>
    regionOf(capacities, zones, shards, Math.max(3, capacities.length - added), seed),
  )

describe.each(['leaders', 'replicas'] as const)('a plan for %s', (what) => {
  it('lowers the cost with each step, and moves nothing twice and little more than needed', () => {
    let [moves, leastInAll] = [0, 0]
    fc.assert(
      fc.property(small, (region) => {
        const steps = stepsOf(new BalancePlan(what, worldOf(region)))
        for (const { costBefore, costAfter, rule } of steps)
          expect(rule !== undefined || costAfter < costBefore, `${costBefore} -> ${costAfter}`).toBe(true)
        // The controller plans anew after each step.
        let now = region
        const ends = new Set<string>()
        let spread = 0
        let moved = 0
        for (;;) {
          const [step] = stepsOf(new BalancePlan(what, worldOf(now, ends)))
          if (step === undefined) break
          const { shardId: shard, from, to, rule } = step
          for (const end of [from, to]) {
            expect(ends.has(endText(shard, end)), `${shard} moves again`).toBe(false)
            ends.add(endText(shard, end))
          }
          moved += 1
          spread += Number(rule !== undefined)
          now = after(now, what, step)
        }
        if (what === 'replicas') expect(crowded(now)).toBe(0)
        leastInAll += spread + leastMoves(countsOf(worldOf(region), what), countsOf(worldOf(now), what))
        moves += Math.max(steps.length, moved)
      }),
    )
    // One small region may need more: a leadership only goes to another replica, so it may take two moves to bring one
    // from a node to another.
    expect(moves).toBeLessThanOrEqual(1.3 * leastInAll)
  })
})

it.each([
  // Within a tenth of the mean.
  [[210, 200, 190], 0],
  [[209, 209, 182], 5],
  [[215, 200, 185], 5],
  [[300, 300, 0], 187],
  // One shard more or less.
  [[3, 3, 2], 0],
  [[2, 1, 0], 1],
])('%j leaderships of three nodes: %i hand-overs', (counts, steps) => {
  const shards = counts.reduce((sum, count) => sum + count, 0)
  const { nodes, pages } = regionOf([100, 100, 100], 3, shards, 3, 1)
  const leaders = counts.flatMap((count, at) =>
    Array.from({ length: count }, () => nodes[at]?.nodeId ?? nodeId('none')),
  )
  const led = pages.map((page) => ({
    ...page,
    shards: page.shards.map((shard): Shard => ({
      ...shard,
      status: 'assigned',
      leader: leaders.pop() ?? nodeId('none'),
      leaderNodeEpoch: nodeEpoch(1),
    })),
  }))
  expect(stepsOf(new BalancePlan('leaders', worldOf({ nodes, pages: led })))).toHaveLength(steps)
})

it.each([
  [6, 9, 60],
  [9, 12, 3000],
  [90, 99, 20_000],
  [900, 999, 100_000],
])('%i nodes become %i: the new ones get their share, and no part of the plan takes 20 ms', (old, all, shards) => {
  const capacities = Array.from({ length: all }, () => 100)
  const world = worldOf(regionOf(capacities, 3, shards, old, 1))
  const partsMs: number[] = []
  let began = process.threadCpuUsage()
  const pause = (): void => {
    const { user, system } = process.threadCpuUsage(began)
    partsMs.push((user + system) / 1000)
    began = process.threadCpuUsage()
  }
  const plan = new BalancePlan('replicas', world)
  const counts = new Map(world.nodes.map((node) => [node.nodeId, world.load.get(node.nodeId)?.replicas ?? 0]))
  const before = [...counts.values()]
  let moves = 0
  for (const step of plan.steps()) {
    if (step === undefined) pause()
    else {
      moves += 1
      counts.set(step.from, (counts.get(step.from) ?? 0) - 1)
      counts.set(step.to, (counts.get(step.to) ?? 0) + 1)
    }
  }
  pause()
  expect(moves).toBeLessThanOrEqual(1.3 * leastMoves(before, [...counts.values()]))
  expect(plan.imbalance).toBeLessThanOrEqual(1.1)
  expect(Math.min(...counts.values())).toBeGreaterThan((0.8 * 3 * shards) / all)
  // A garbage collection may hit two parts, or one of fifty.
  expect(partsMs.toSorted((a, b) => b - a)[Math.max(2, Math.floor(partsMs.length / 50))] ?? 0).toBeLessThan(20)
})

it('leaders go to the best zone that their range names, and are evened out there', () => {
  const region = regionOf(
    Array.from({ length: 9 }, () => 100),
    3,
    90,
    9,
    1,
  )
  const zones = ['elsewhere', 'z2', 'z0'].map(zoneId)
  let now = region
  for (const step of stepsOf(new BalancePlan('leaders', { ...worldOf(region), leaderZones: () => zones })))
    now = after(now, 'leaders', step)
  const led = new Map(now.nodes.map(({ nodeId: id }) => [id, 0]))
  for (const { shards } of now.pages)
    for (const shard of shards) if (shard.status === 'assigned') led.set(shard.leader, (led.get(shard.leader) ?? 0) + 1)
  const counts = (zone: string): number[] =>
    now.nodes.filter((node) => node.zone === zone).map(({ nodeId: id }) => led.get(id) ?? 0)
  expect([counts('z0'), counts('z1')]).toEqual([
    [0, 0, 0],
    [0, 0, 0],
  ])
  expect(Math.max(...counts('z2')) - Math.min(...counts('z2'))).toBeLessThanOrEqual(4)
  expect(stepsOf(new BalancePlan('leaders', { ...worldOf(now), leaderZones: () => zones }))).toEqual([])
})

it('spreads replicas over the values of any label, and no later step takes that back', () => {
  fc.assert(
    fc.property(small, fc.integer({ min: 1, max: 4 }), (region, racks) => {
      const nodes = region.nodes.map((node, at) => ({ ...node, labels: { rack: `r${Math.floor(at / 2) % racks}` } }))
      const rackOf = new Map(nodes.map((node) => [node.nodeId, node.labels.rack]))
      const plan = new BalancePlan('replicas', { ...worldOf({ ...region, nodes }), spread: () => ['rack', 'host'] })
      stepsOf(plan)
      const used = region.pages
        .flatMap((page) => plan.after(page).shards)
        .map(({ replicas }) => new Set(replicas.map((node) => rackOf.get(node))).size)
      expect(Math.min(...used)).toBe(Math.min(3, new Set(rackOf.values()).size))
    }),
  )
})

it('added nodes get owned shards and standby copies alike, so that every node can lead', () => {
  const { nodes, pages: all } = regionOf([1, 1, 1, 1, 1, 1], 3, 2 * SHARDS_PER_PAGE, 3, 1)
  const followed = all.slice(1).map((page): Page => ({
    ...page,
    role: 'standby',
    shards: page.shards.map(({ shardId: id, start, replicas }) => ({
      shardId: id,
      start,
      replicas,
      epoch: epoch(1),
      status: 'leaderless',
    })),
  }))
  const world = {
    ...worldOf({ nodes, pages: all }),
    pages: all.slice(0, 1),
    standby: worldOf({ nodes, pages: followed }),
  }
  const steps = [...new BalancePlan('replicas', world).steps()].filter((step) => step !== undefined)
  expect(steps.filter((step) => step.shardId.startsWith('1.')).length / steps.length).toBeCloseTo(0.5, 1)
})

it('a second plan does not look at the shards of an even region again', () => {
  const world = { ...worldOf(regionOf([1, 1, 1], 3, 5000, 3, 1)), wellSpread: new WeakSet<Page>() }
  const pauses = () => [...new BalancePlan('replicas', world).steps()].length
  expect([pauses(), pauses()]).toEqual([5, 0])
})

it('the page after a plan is valid, also if one of its moves has begun meanwhile', () => {
  const region = regionOf([100, 100, 100, 100], 1, 12, 3, 1)
  const plan = new BalancePlan('replicas', worldOf(region))
  const [step] = stepsOf(plan)
  const [page] = region.pages
  const begun = page && step && beginMove(page, step.shardId, step.to, region.nodes)
  expect(begun?.ok && factsOf(plan.after(begun.page)).held.get(nodeId('n0003'))).toBe(9)
})
