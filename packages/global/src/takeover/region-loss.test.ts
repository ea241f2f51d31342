import { nodeId, rangeId, regionId } from '@meridian/topology'
import type { NodeRecord, RangeDescriptor } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it, test } from 'vitest'
import { regionLoss } from './region-loss.ts'
import type { LossFacts } from './region-loss.ts'
import { planTakes } from './takeover-plan.ts'
import type { TakeRight } from './takeover-plan.ts'

const [US, EU, AP] = [regionId('us'), regionId('eu'), regionId('ap')]

const node = (id: string, status: NodeRecord['status'], duty: NodeRecord['duty'] = 'serving') =>
  ({ nodeId: nodeId(id), status, duty, capacity: 4 }) as NodeRecord

function lossOf(ranges: readonly RangeDescriptor[], change: Partial<LossFacts> & { readonly brake?: string } = {}) {
  const plan = (right: Partial<TakeRight>) =>
    planTakes(
      { region: US, forced: false, poweredOff: false, goneMs: 0, ...right },
      {
        ranges,
        standbyFacts: (_, region) => ({ hasPage: region === EU }),
        importance: () => 0,
        holds: [],
        objection: () => undefined,
      },
    )
  const { brake, ...facts } = change
  return regionLoss(US, {
    forecast: { waitMs: 9000.2, brake, plan: plan({}), byHand: plan({ forced: true, poweredOff: true }) },
    voters: { left: 2, needed: 2, isLeader: false },
    ranges,
    shardsOf: () => 8,
    load: (id) => (id === rangeId(1) ? { writesPerS: 3, lagEntries: new Map([[EU, 40n]]) } : undefined),
    nodesOf: (region) =>
      region === EU ? [node('a', 'up'), node('b', 'down'), node('c', 'down', 'decommissioned')] : undefined,
    commitMs: 70.5,
    ...facts,
  })
}

const auto = rangeSample(1, { owner: US, standbys: [EU, AP] })
const manual = rangeSample(1, { owner: US, standbys: [EU], failover: 'manual', budgetMs: 60_000 })

test.each<[string, RangeDescriptor, Parameters<typeof lossOf>[1], object]>([
  [
    'taken over by itself',
    auto,
    {},
    { target: 'eu', byHand: false, unavailableMs: 9142n, lagEntries: 40n, writesPerS: 3, shards: 8 },
  ],
  [
    'taken over when an operator says so',
    manual,
    {},
    { target: 'eu', byHand: true, unavailableMs: undefined, lagEntries: 40n, why: 'fails over by hand only' },
  ],
  [
    'lost for others without a copy',
    rangeSample(1, { owner: US, standbys: [AP] }),
    {},
    { target: '', byHand: false, unavailableMs: undefined, why: 'ap has no standby page of it' },
  ],
  [
    'taken over by hand when the brake holds',
    auto,
    { brake: 'a partition' },
    { target: 'eu', byHand: true, unavailableMs: undefined, why: 'nothing is taken over' },
  ],
  [
    'not taken over without a majority of the global tier',
    auto,
    { voters: { left: 1, needed: 2, isLeader: true } },
    { target: '', byHand: false, unavailableMs: undefined, lagEntries: undefined, why: 'nothing is taken over' },
  ],
])('a range is %s', (_, range, change, expected) => {
  expect(lossOf([range], change).ranges).toEqual([expect.objectContaining(expected)])
})

it('says why nothing is taken over, and whether the global tier goes on', () => {
  expect(lossOf([auto])).toMatchObject({ waitMs: 9001n, brake: '', votersLeft: 2, votersNeeded: 2 })
  expect(lossOf([auto], { brake: 'a partition' }).brake).toBe('a partition')
  expect(lossOf([], { voters: { left: 1, needed: 2, isLeader: true } })).toMatchObject({
    brake: 'the global tier would have no majority without us: 1 of its voters would work, and it needs 2',
    leadsGlobal: true,
  })
})

it('says how much each standby region would have to do, and with which nodes', () => {
  expect(lossOf([auto, rangeSample(2, { owner: EU, standbys: [US] })]).heirs).toEqual([
    { region: 'ap', ranges: 0, shardsBefore: 0, shardsAfter: 0, nodesUp: 0, nodes: 0, capacity: 0, hasRoom: false },
    { region: 'eu', ranges: 1, shardsBefore: 8, shardsAfter: 16, nodesUp: 1, nodes: 2, capacity: 4, hasRoom: true },
  ])
})

it('ranges after the first batches wait for more commits', () => {
  const many = Array.from({ length: 897 }, (_, at) => rangeSample(at + 1, { owner: US, standbys: [EU] }))
  const times = new Set(lossOf(many).ranges.map(({ unavailableMs }) => unavailableMs))
  expect([...times]).toEqual([9142n, 9212n])
})
