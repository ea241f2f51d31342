import { keyOfText, nodeId, rangeId, shardId, zoneId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { NODE_WAIT_MS, Rig } from '../../test/rig.ts'
import type { RigServer } from '../../test/rig.ts'
import { nodeStatuses } from '../node-leases/node-leases.ts'
import { REGION_TIMING, RegionLimits } from '../region-timing.ts'
import type { Balancer } from './balancer.ts'
import { movesOf } from '../replica-move/move-driver.ts'

const BOUNDS = ['c', 'e', 'g', 'i', 'k', 'm', 'o', 'q'].map(keyOfText)
const AFTER_MS = 30_000

async function opened(balanceAfterMs = AFTER_MS) {
  const rig = new Rig({ ...REGION_TIMING, balanceAfterMs })
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  await rig.open('1:-', ...BOUNDS)
  await rig.pass(3000)
  return { rig, server }
}

/** `a3 b3 c3`: how many shards each node leads. */
function led(server: RigServer): string {
  const counts = new Map<string, number>()
  for (const shard of server.view.pages.get(rangeId(1))?.page.shards ?? []) {
    const leader = shard.status === 'assigned' ? shard.leader : '-'
    counts.set(leader, (counts.get(leader) ?? 0) + 1)
  }
  return [...counts]
    .map(([node, count]) => `${node}${count}`)
    .toSorted()
    .join(' ')
}

async function restart(rig: Rig, server: RigServer, id: string): Promise<void> {
  await rig.node(id).stop(server, rig.signal)
  await rig.pass(1000)
  await rig.node(id).register(server, rig.signal)
  rig.node(id).paused = false
  await rig.pass(1000)
}

describe('leaderships (R24)', () => {
  it('are evened out after a restart of the region, once it was at rest for a while', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    for (const id of ['a', 'b', 'c']) await restart(rig, server, id)
    expect(led(server)).not.toContain('c')
    const before = led(server)
    await rig.pass(AFTER_MS - 5000)
    expect(led(server)).toBe(before)
    await rig.pass(25_000)
    expect(led(server)).toBe('a3 b3 c3')
    const { revision } = server.view
    const page = server.view.pages.get(rangeId(1))
    await rig.pass(2 * AFTER_MS)
    expect(server.view.revision).toBeGreaterThan(revision)
    expect(server.view.pages.get(rangeId(1))).toBe(page)
    expect(rig.violations()).toEqual([])
  })

  it('go to the zone where their range wants them, and return there after a failure', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    rig.ranges.want(rangeId(1), { leaderZones: [zoneId('z9'), zoneId('z2')] })
    await rig.pass(2 * AFTER_MS)
    expect(led(server)).toBe('b9')
    await restart(rig, server, 'b')
    expect(led(server)).not.toContain('b')
    await rig.pass(3 * AFTER_MS)
    expect(led(server)).toBe('b9')
    expect(rig.violations()).toEqual([])
  })

  it('stay where they are while a node is down or drained, and if it is switched off', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    await restart(rig, server, 'c')
    rig.node('b').kill()
    await rig.pass(NODE_WAIT_MS + AFTER_MS + 5000)
    expect(led(server)).toMatch(/^a\d( c\d)?$/)
    const before = led(server)
    await rig.pass(2 * AFTER_MS)
    expect(led(server)).toBe(before)

    const off = await opened(Infinity)
    await using _off = off.rig
    await restart(off.rig, off.server, 'c')
    await off.rig.pass(3 * AFTER_MS)
    expect(led(off.server)).not.toContain('c')
  })

  it('go to a node only when it has caught up', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    rig.positions.stuck.add('c')
    await restart(rig, server, 'c')
    await rig.pass(2 * AFTER_MS)
    expect(led(server)).not.toContain('c')
    rig.positions.stuck.clear()
    await rig.pass(20_000)
    expect(led(server)).toBe('a3 b3 c3')
  })

  it('go on being evened out by the next controller', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    await restart(rig, server, 'c')
    await rig.pass(AFTER_MS - 3000)
    const other = await rig.server('s2')
    await server.stop()
    await rig.pass(AFTER_MS - 5000)
    expect(led(other)).not.toContain('c')
    await rig.pass(20_000)
    expect(led(other)).toBe('a3 b3 c3')
  })

  it('that somebody handed over by hand differ by one at most, and are left alone then', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    const handing = server.controller.handOver(shardId(rangeId(1), 0), nodeId('b'), rig.signal)
    await rig.pass(3000)
    await handing
    await rig.pass(AFTER_MS + 5000)
    expect(led(server)).toBe('a3 b3 c3')
  })
})

/** `a6 b6 c6`: how many replicas each node holds. */
const held = (server: RigServer): string =>
  nodeStatuses(server.view)
    .map(({ nodeId: id, shardsHeld }) => `${id}${shardsHeld}`)
    .join(' ')

describe('replicas (R24)', () => {
  it('fill nodes that are added, and leaderships follow', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    expect(held(server)).toBe('a9 b9 c9')
    await rig.join('d@z1 e@z2 f@z3')
    await rig.pass(AFTER_MS - 5000)
    expect(held(server)).toBe('a9 b9 c9 d0 e0 f0')
    await rig.pass(60_000)
    expect(held(server)).toMatch(/^a[45] b[45] c[45] d[45] e[45] f[45]$/)
    for (const { replicas, change } of server.view.pages.get(rangeId(1))?.page.shards ?? []) {
      expect(new Set(replicas.map((id) => rig.node(id).zone)).size).toBe(3)
      expect(change).toBeUndefined()
    }
    expect(led(server)).toMatch(/^a[12] b[12] c[12] d[12] e[12] f[12]$/)
    expect(movesOf(server.view)).toHaveLength(12)
    const page = server.view.pages.get(rangeId(1))
    await rig.pass(2 * AFTER_MS)
    expect(server.view.pages.get(rangeId(1))).toBe(page)
    expect(rig.violations()).toEqual([])
  })

  it('stay with the others while moves to the new node fail, and fill it afterwards', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    await rig.join('d@z1')
    rig.positions.stuck.add('d')
    await rig.pass(2 * AFTER_MS + 3 * REGION_TIMING.moveDeadlineMs)
    expect(held(server)).toBe('a9 b9 c9 d0')
    expect(movesOf(server.view).length).toBeLessThanOrEqual(3 * RegionLimits.balanceMovesMax)
    const { waits } = await server.controller.acting(({ balancer }) => balancer.outlook())
    expect(waits).toMatch(/^node d gets no replicas for up to .*: moves to it failed twice$/)
    rig.positions.stuck.clear()
    await rig.pass(RegionLimits.suspectMs)
    expect(held(server)).toMatch(/^a[45] b9 c9 d[45]$/)
    expect(rig.violations()).toEqual([])
  })
})

describe('an operator', () => {
  const balancer = <T>(server: RigServer, act: (balancer: Balancer) => Promise<T>): Promise<T> =>
    server.controller.acting(({ balancer: present }) => act(present))

  it('sees what would move, and starts it without the wait, even if it is switched off', async () => {
    const { rig, server } = await opened(Infinity)
    await using _ = rig
    const look = () => balancer(server, (present) => present.outlook())
    expect(await look()).toMatchObject({ replicas: { steps: [] }, leaders: { steps: [], imbalance: 1 } })
    await rig.join('d@z1 e@z2 f@z3')
    await rig.pass(1000)
    const before = await look()
    expect(before).toMatchObject({ waits: expect.stringContaining('switched off'), replicas: { imbalance: 2 } })
    expect(before.replicas.steps).toHaveLength(12)
    expect(before.replicas.imbalanceAfter).toBeLessThan(1.2)
    // The new nodes lead nothing yet, but will hold replicas.
    expect(before.leaders.steps).not.toEqual([])
    await balancer(server, async (present) => present.begin())
    await rig.pass(40_000)
    expect(held(server)).toMatch(/^a[45] b[45] c[45] d[45] e[45] f[45]$/)
    expect(await look()).toMatchObject({ moving: 0, replicas: { steps: [] }, leaders: { steps: [] } })
    await rig.join('g@z1')
    await rig.pass(3 * AFTER_MS)
    expect(held(server)).toMatch(/g0$/)
  })

  it('aborts it: copies that run are taken back, and their target is not blamed', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    await rig.join('d@z1')
    rig.positions.stuck.add('d')
    await balancer(server, async (present) => present.begin())
    await rig.pass(3000)
    expect(held(server)).toBe('a9 b9 c9 d4')
    await balancer(server, (present) => present.pause(true, rig.signal))
    expect(await server.controller.acting(({ moves }) => moves.abortBalancing(rig.signal))).toBe(4)
    rig.positions.stuck.clear()
    await rig.pass(3000)
    expect(held(server)).toBe('a9 b9 c9 d0')
    await balancer(server, (present) => present.pause(false, rig.signal))
    await rig.pass(AFTER_MS)
    expect(held(server)).toBe('a5 b9 c9 d4')
  })

  it('pauses it, also for the next controller, and resumes it', async () => {
    const { rig, server } = await opened()
    await using _ = rig
    await rig.join('d@z1 e@z2 f@z3')
    await balancer(server, (present) => present.pause(true, rig.signal))
    await balancer(server, (present) => present.pause(true, rig.signal))
    const other = await rig.server('s2')
    await server.stop()
    await rig.pass(3 * AFTER_MS)
    expect(held(other)).toBe('a9 b9 c9 d0 e0 f0')
    expect(await balancer(other, (present) => present.outlook())).toMatchObject({ paused: true, waits: 'it is paused' })
    await expect(balancer(other, async (present) => present.begin())).rejects.toMatchObject({ code: 'REGION_BUSY' })
    await balancer(other, (present) => present.pause(false, rig.signal))
    await rig.pass(5000)
    expect(held(other)).not.toBe('a9 b9 c9 d0 e0 f0')
  })
})
