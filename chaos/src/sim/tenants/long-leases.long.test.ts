import { seededRandom } from '@meridian/testkit'
import { EMPTY_KEY } from '@meridian/topology'
import { expect, test } from 'vitest'
import type { Bends } from '../cluster/bends.ts'
import { KEYSPACE as keyspace } from '../cluster/plan.ts'
import { withValues } from '../mutants/txn-bends.ts'
import { SimFence } from './sim-fence.ts'
import type { FenceFlaw } from './sim-fence.ts'
import { TenantWorld } from './tenant-world.ts'

const TWO_OWNERS = 'two fences are open'
const SLOW = { timeout: 1_200_000 }

interface Mutant {
  readonly flaw?: FenceFlaw
  readonly bends?: Bends
}

/** The first region owns the range. Everything that happens, happens to it. */
async function open(seed: number, standbys: readonly number[], { flaw, bends }: Mutant = {}) {
  const world = new TenantWorld(seed, {}, bends)
  const { processes, sim } = world
  const [servers, node] = [sim.plans[0]?.servers ?? [], sim.plans[0]?.nodes[0] ?? '']
  const fences = world.nodes.map((each) => new SimFence(sim, each, flaw))
  processes.areStopsPlanned = true
  await world.open([], standbys)
  const isUp = (name: string): boolean => sim.process(name).life?.alive === true
  const pass = async (ms: number): Promise<void> => {
    for (const endMs = sim.nowMs + ms; sim.nowMs < endMs; await world.pass(100))
      if (fences.filter(({ isOpen }) => isOpen).length > 1) throw new Error(TWO_OWNERS)
    expect(sim.failures).toEqual([])
  }
  await pass(3000)
  return {
    pass,
    /** The region whose fence is open; -1 if none is. */
    writer: () => fences.findIndex(({ isOpen }) => isOpen),
    owner: () => sim.plans.findIndex(({ region }) => region === world.ranges[0]?.owner),
    async stopNode() {
      if (isUp(node)) await world.finish(fences[0]?.leave() ?? Promise.resolve())
      processes.kill(node)
    },
    async stopServers() {
      await world.finish(Promise.all(servers.map((name) => processes.close(name))))
      for (const name of servers) processes.kill(name)
    },
    kill: () => world.kill(0),
    start() {
      for (const name of servers) if (!isUp(name)) processes.start(name)
      if (!isUp(node)) world.nodes[0]?.start()
    },
    addStandby() {
      const owner = world.ranges[0]?.owner ?? world.region(0)
      const assignments = [{ start: EMPTY_KEY, owner, standbys: [world.region(1)] }]
      return world.finish(world.mutate({ kind: 'assign', keyspace, assignments }))
    },
    move: () => world.finish(world.beginMove(EMPTY_KEY, 1).catch(() => {})),
  }
}

const STORIES = {
  async 'a region that is not back writes for two minutes, and is then taken over'(mutant?: Mutant) {
    const it = await open(1, [1, 2], mutant)
    await it.stopNode()
    await it.stopServers()
    await it.pass(115_000)
    expect([it.writer(), it.owner()]).toEqual([0, 0])
    await it.pass(15_000)
    expect([it.writer(), it.owner()]).toEqual([1, 1])
  },
  async 'a region whose agent stays away is taken over soon after the stop has run out'(mutant?: Mutant) {
    const it = await open(2, [1, 2], mutant)
    await it.stopNode()
    await it.pass(115_000)
    expect([it.writer(), it.owner()]).toEqual([0, 0])
    await it.pass(35_000)
    expect([it.writer(), it.owner()]).toEqual([1, 1])
  },
  async 'a region that is back is taken over as fast as before'(mutant?: Mutant) {
    const it = await open(3, [1, 2], mutant)
    await it.stopServers()
    await it.pass(30_000)
    expect([it.writer(), it.owner()]).toEqual([0, 0])
    it.start()
    await it.pass(20_000)
    it.kill()
    await it.pass(15_000)
    expect([it.writer(), it.owner()]).toEqual([1, 1])
  },
  async 'a range that has got a standby needs its lease again'(mutant?: Mutant) {
    const it = await open(4, [], mutant)
    await it.addStandby()
    await it.pass(10_000)
    it.kill()
    await it.pass(15_000)
    expect([it.writer(), it.owner()]).toEqual([1, 1])
  },
  async 'a range without a standby goes on, and is not given to a standby that it has not heard of'(mutant?: Mutant) {
    const it = await open(5, [], mutant)
    it.kill()
    await it.pass(20_000)
    expect([it.writer(), it.owner()]).toEqual([0, 0])
    await it.addStandby()
    await it.pass(15_000)
    expect([it.writer(), it.owner()]).toEqual([0, 0])
  },
}

test.each(Object.entries(STORIES))('%s', SLOW, (_, story) => story())

/** Each renewal records only the usual length. */
const UNRECORDED: Bends = {
  txn: (_life, _store, txn) =>
    withValues(txn, '/region/', (_, value) => {
      const record = JSON.parse(Buffer.from(value).toString()) as { leaseMs: number; usualLeaseMs?: number }
      return Buffer.from(JSON.stringify({ ...record, leaseMs: record.usualLeaseMs ?? record.leaseMs }))
    }),
}

const ENDLESS_UNRECORDED: Bends = {
  txn: (_life, _store, txn) => withValues(txn, '/endless/', () => Buffer.from('{"keys":[]}')),
}

test.each<[string, Mutant, number]>([
  ['a longer lease that is not recorded', { bends: UNRECORDED }, 0],
  ['a stop that ends before the fence is shortened', { flaw: 'ends the stop first' }, 2],
  ['an endless lease that outlasts its record', { flaw: 'never shortens' }, 3],
  ['an endless lease that is not recorded', { bends: ENDLESS_UNRECORDED }, 4],
])('catches %s', SLOW, async (_, mutant, story) => {
  await expect(Object.values(STORIES)[story]?.(mutant)).rejects.toThrow(TWO_OWNERS)
})

test.each([1, 2, 3, 4])('keeps one owner under random stops, starts and transfers: seed %i', SLOW, async (seed) => {
  const random = seededRandom(seed)
  const it = await open(seed, seed % 2 === 0 ? [] : [1, 2])
  const acts = ['stopNode', 'stopNode', 'stopServers', 'stopServers', 'start', 'start', 'start', 'kill'] as const
  for (let round = 0; round < 16; round++) {
    await it[round === 4 && seed % 2 === 0 ? 'addStandby' : round === 14 ? 'move' : random.pick(acts)]()
    await it.pass(random.pick([0, 200, 1000, 4000, 12_000]))
  }
  it.start()
  await it.pass(30_000)
  expect(it.writer()).not.toBe(-1)
})
