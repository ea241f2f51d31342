import { nodeId, rangeId, regionId } from '@meridian/topology'
import type { NodeRecord, Page } from '@meridian/topology'
import { packedSamples } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { REGION_TIMING } from '../region-timing.ts'
import { repairsOf } from './standby-repair.ts'
import { Rig } from '../../test/rig.ts'
import type { RigServer } from '../../test/rig.ts'
import { range } from '../../test/rig-ranges.ts'

const { standbyRepairMs } = REGION_TIMING
const TIMING = { ...REGION_TIMING, replaceAfterMs: standbyRepairMs, balanceAfterMs: Infinity }
const US = regionId('us')

/**
 * A region that follows a range of us, with two shards on a, b and c. Node d is up too. us feeds the copies by default.
 */
async function following(timing = TIMING) {
  const rig = new Rig(timing)
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  const opened = await rig.open('1:-', 'm')
  rig.ranges.set('1:-@us/eu#2')
  rig.others.put('us', { ...opened, generation: range('1:-#2').generation })
  await rig.pass(1000)
  rig.positions.feedStandbys = true
  return { rig, server }
}

const pageOf = (server: RigServer): Page | undefined => server.view.pages.get(rangeId(1))?.page
const replicasOf = (server: RigServer): string =>
  pageOf(server)
    ?.shards.map(({ replicas }) => replicas.join(''))
    .join(' ') ?? 'none'

it('a standby replica is replaced after its node was down for long, one replica at a time', async () => {
  const { rig, server } = await following()
  await using _ = rig
  await rig.join('d@z1 e@z2')
  expect(replicasOf(server)).toBe('abc abc')
  rig.node('a').kill()
  await rig.pass(standbyRepairMs)
  expect(replicasOf(server)).toBe('abc abc')
  await rig.pass(30_000)
  expect(replicasOf(server)).toBe('bcd bcd')
  rig.node('b').kill()
  await rig.pass(standbyRepairMs + 30_000)
  expect(replicasOf(server)).toMatch(/^cd[e] cd[e]$/)
  expect(rig.violations()).toEqual([])
})

it('two dead copies of a shard leave together, and new ones come one at a time', async () => {
  const { rig, server } = await following()
  await using _ = rig
  await rig.join('d@z1 e@z2')
  for (const node of 'ab') rig.node(node).kill()
  await rig.pass(standbyRepairMs + 40_000)
  expect(replicasOf(server)).toMatch(/^c[de] c[de]$/)
  await rig.pass(standbyRepairMs + 20_000)
  expect(replicasOf(server)).toMatch(/^c(de|ed) c(de|ed)$/)
  expect(rig.violations()).toEqual([])
})

it('a followed range gets as many replicas as it wants', async () => {
  const { rig, server } = await following()
  await using _ = rig
  await rig.join('d@z1')
  rig.ranges.want(rangeId(1), { replicas: 4 })
  await rig.pass(30_000)
  expect(replicasOf(server)).toBe('abcd abcd')
  rig.ranges.want(rangeId(1), { replicas: 2 })
  await rig.pass(2 * standbyRepairMs + 30_000)
  expect(replicasOf(server)).toMatch(/^\w{2} \w{2}$/)
  expect(rig.violations()).toEqual([])
})

it.each<[string, (rig: Rig) => void]>([
  ['the other replicas get no log', (rig) => (rig.positions.feedStandbys = false)],
  ['another replica still catches up', (rig) => rig.positions.lastIndexes.set('b', 9).set('c', 3)],
  ['another replica is down as well', (rig) => rig.node('b').kill()],
  ['a transfer moves the range', (rig) => rig.ranges.set('1:-@us/eu#2>!t1')],
  ['the feed of the owner is silent', (rig) => rig.others.ages.set(US, 60_000)],
  ["the owner's page is not known", (rig) => rig.others.drop('us', rangeId(1))],
])('a standby replica is not replaced while %s', async (_, spoil) => {
  const { rig, server } = await following()
  await using _rig = rig
  await rig.join('d@z1')
  rig.node('a').kill()
  await rig.pass(5000)
  spoil(rig)
  await rig.pass(standbyRepairMs + 40_000)
  expect(replicasOf(server)).toBe('abc abc')
})

it('missing standby replicas are added one at a time, with a pause between them', async () => {
  const rig = new Rig()
  await using _ = rig
  const server = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1')
  rig.positions.feedStandbys = true
  rig.ranges.set('1:-@us/eu')
  const other = await following()
  const theirs = pageOf(other.server)
  await other.rig[Symbol.asyncDispose]()
  if (theirs === undefined) throw new Error('no page')
  rig.others.put('us', { ...theirs, role: 'owner', generation: range('1:-').generation })
  await rig.pass(REGION_TIMING.followGraceMs + 1000)
  expect(replicasOf(server)).toBe('a a')
  await rig.join('b@z2 c@z3')
  await rig.pass(20_000)
  expect(replicasOf(server)).toMatch(/^a[bc] a[bc]$/)
  await rig.pass(standbyRepairMs + 20_000)
  expect(replicasOf(server)).toMatch(/^a(bc|cb) a(bc|cb)$/)
})

it('a node that is leaving loses its standby replicas, and is then decommissioned', async () => {
  const { rig, server } = await following()
  await using _ = rig
  await rig.join('d@z1')
  await rig.pass(3000)
  await server.setDuty(nodeId('a'), 'leaving', false, rig.signal)
  await rig.pass(20_000)
  expect(replicasOf(server)).toBe('bcd bcd')
  expect(server.view.nodes.get(nodeId('a'))?.node.duty).toBe('decommissioned')
})

it('added nodes get standby copies, and a shard gives the next one when the last one has caught up', async () => {
  const { rig, server } = await following(REGION_TIMING)
  await using _ = rig
  for (const node of 'abc') rig.positions.lastIndexes.set(node, 9)
  await rig.join('d@z1 e@z2 f@z3')
  await rig.pass(REGION_TIMING.balanceAfterMs + 20_000)
  expect(replicasOf(server)).toMatch(/^[abc]{2}[def] [abc]{2}[def]$/)
  rig.positions.lastIndexes.clear()
  await rig.pass(10_000)
  expect(replicasOf(server).split('').toSorted().join('')).toBe(' abcdef')
  const outlook = await server.controller.acting(({ balancer }) => balancer.outlook())
  expect(outlook).toMatchObject({ moving: 0, waits: undefined, replicas: { steps: [] } })
  // A repair does not wait because of these moves.
  await server.setDuty(nodeId('d'), 'leaving', false, rig.signal)
  await rig.pass(20_000)
  expect(replicasOf(server)).not.toContain('d')
  expect(rig.violations()).toEqual([])
})

it('the plan for a region of many nodes pauses now and then, and fills many nodes', () => {
  const nodes = Array.from({ length: 10_000 }, (_, at) => {
    const status = at === 0 ? 'down' : 'up'
    return { nodeId: `n${at}`, zone: 'a', address: `n${at}:1`, capacity: 1, status, duty: 'serving' } as NodeRecord
  })
  const shards = Array.from({ length: 100 }, () => ({ replicas: ['n0', 'n1', 'n2'].map(nodeId) }))
  const { pages } = packedSamples(8, shards, { role: 'standby' })
  const sight = { pages, nodes, lost: new Set([nodeId('n0')]), wanted: () => 3, load: new Map() }
  const plan = [...repairsOf({ ...sight, isRecent: () => false, repairsMax: 200 })]
  expect(plan.filter((repair) => repair === undefined)).toHaveLength(2)
  expect(new Set(plan.flatMap((repair) => repair?.added ?? [])).size).toBe(200)
})
