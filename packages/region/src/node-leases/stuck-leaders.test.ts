import { nodeEpoch, nodeId, openPage, revision, zoneId } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { range } from '../../test/rig-ranges.ts'
import { EU, Rig } from '../../test/rig.ts'
import { StuckLeaders } from './stuck-leaders.ts'

/** Node `a` leads the only shard. It renews, but its assignments no longer arrive. */
async function unassigned() {
  const rig = new Rig()
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  await rig.open('1:-')
  await rig.pass(3000)
  const a = rig.node('a')
  a.unassigned = true
  const state = (): string => {
    const leaders = [...server.view.pages.values()].flatMap(({ page }) => page.shards)
    const leads = leaders.some((shard) => shard.status === 'assigned' && shard.leader === a.id)
    return `${server.view.nodes.get(a.id)?.node.status}, ${leads ? 'leads' : 'follows'}`
  }
  /** A transfer freezes the range, and is aborted. */
  const change = async (): Promise<void> => {
    rig.ranges.set('1:-=!t1')
    await rig.pass(500)
    rig.ranges.set('1:-')
  }
  return Object.assign(rig, { a, state, change })
}

it('a leader that misses a change of its shard is replaced within 45 s (R33)', async () => {
  await using rig = await unassigned()
  await rig.pass(60_000)
  expect(rig.state(), 'it has missed nothing yet').toBe('up, leads')
  await rig.change()
  await rig.pass(15_000)
  expect(rig.state()).toBe('up, leads')
  await rig.pass(29_000)
  expect(rig.state()).toBe('down, follows')
  expect(rig.violations()).toEqual([])
})

it('a leader that catches up in time stays', async () => {
  await using rig = await unassigned()
  await rig.change()
  await rig.pass(25_000)
  rig.a.unassigned = false
  await rig.pass(60_000)
  expect(rig.state()).toBe('up, leads')
  expect(rig.a.leases.at(-1)?.untilMs).toBeGreaterThan(rig.clock.nowMs())
})

/** Whether the last renewal is refused. Node `a` renews for 40 s with each `[life, applied revision]`; its page has revision 9. */
function isStuck(replicas: number, reports: readonly (readonly [number, number])[]): boolean {
  const nodes = ['a', 'b', 'c'].map((id): NodeRecord => {
    const place = { nodeId: nodeId(id), region: EU, zone: zoneId(id), address: `${id}.test:7001` }
    return { ...place, capacity: 1, nodeEpoch: nodeEpoch(1), status: 'up', duty: 'serving' }
  })
  const opened = openPage(range('1:-'), [], nodes.slice(0, replicas), replicas, new Map())
  if (!opened.ok) throw opened.error
  const { page } = opened
  const pages = new Map([[page.rangeId, { page, modRevision: revision(9n) }]])
  const stuck = new StuckLeaders({ pages, pagesOf: () => [page] })
  const renewals = reports.flatMap(([life, applied]) =>
    Array.from({ length: 20 }, () => ({
      nodeId: nodeId('a'),
      nodeEpoch: nodeEpoch(life),
      appliedRevision: revision(BigInt(applied)),
    })),
  )
  return renewals.map((report, at) => stuck.note(report, 2000 * at)).at(-1) === true
}

it.each([
  ['lacks the change', 3, [[1, 8]], true],
  ['has it', 3, [[1, 9]], false],
  ['is the only replica', 1, [[1, 8]], false],
  ['still waits for its first assignments', 3, [[1, 0]], false],
  [
    'applies none in its next life either',
    3,
    [
      [1, 8],
      [3, 0],
    ],
    true,
  ],
] as const)('a leader that %s', (_, replicas, reports, expected) => {
  expect(isStuck(replicas, reports)).toBe(expected)
})
