import { pageSample, rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { schemaGate } from './schema-gate.ts'

const NEXT = { version: 2, digest: 'b' }
const { signal } = new AbortController()
const led = { replicas: ['n1', 'n2', 'n3'], status: 'assigned', leader: 'n1', leaderNodeEpoch: 1n }

function ask({ ranges = [rangeSample(1)], page = pageSample(1, [led]), having = ['n1', 'n2'], leader = {} } = {}) {
  const nodes = led.replicas.map((nodeId) => ({
    nodeId,
    status: 'up',
    nodeEpoch: 1n,
    schemas: [{ keyspace: 'cities', ...(having.includes(nodeId) ? NEXT : { version: 1, digest: 'a' }) }],
    ...(nodeId === 'n1' && leader),
  }))
  const view = {
    ranges: { list: () => ranges },
    record: () => ({ modRevision: 7n }),
    mirror: { waitFor: async () => {} },
  }
  const store = { get: async () => ({ modRevision: 9n }) }
  const sights = { pageOf: (id) => (id === 1 ? page : undefined), nodesOf: () => nodes }
  return schemaGate(store, view, sights)('cities', NEXT, signal)
}

it.each([
  ['its leader n1 lacks schema version 2 of cities (it has 1)', { having: ['n2', 'n3'] }],
  ['most replicas of 1 shard lack the version', { having: ['n1'] }],
  ['its leader n1 is being replaced', { leader: { nodeEpoch: 2n } }],
  ['1 shard without a leader', { page: pageSample(1, [led, { replicas: led.replicas }]) }],
  ['cities/k1 in us: its page is not known here yet', { ranges: [rangeSample(1, { generation: 5n })] }],
  [
    'cities/k2 in us: its page is not known here yet; and 1 other range',
    { ranges: [1, 2, 3].map((id) => rangeSample(id)) },
  ],
])('the gate stays shut: %s', async (why, world) => {
  expect((await ask(world)).uncovered).toContain(why)
})

it.each([
  [1, ['/range/cities/6b31', '/range/cities/6b32']],
  [200, ['/stamp']],
])('its commit fails if a range changes, with %i vacant ones', async (vacant, keys) => {
  const others = Array.from({ length: vacant }, (_, at) => rangeSample(at + 2, { status: 'vacant' }))
  const { guards } = await ask({ ranges: [rangeSample(1), ...others] })
  expect(guards.map(({ key }) => key)).toEqual(keys)
})
