import { poolName, regionId } from '@meridian/topology'
import type { NodeRecord } from '@meridian/topology'
import { expect, test } from 'vitest'
import { checkPoolIn, rangeCan } from './pool-checks.ts'

const [US, EU] = [regionId('us'), regionId('eu')]
const shop = { pool: poolName('shop') }
const node = (change: Partial<NodeRecord> = {}): NodeRecord => ({ duty: 'serving', ...change }) as NodeRecord

test.each<[string, object, NodeRecord[] | undefined, string | undefined]>([
  ['a node of the pool that is down', shop, [node({ ...shop, status: 'down' })], undefined],
  ['only reference nodes', shop, [node()], 'us has no node of pool shop'],
  ['a decommissioned node', shop, [node({ ...shop, duty: 'decommissioned' })], 'us has no node of pool shop'],
  ['nodes that are not known', shop, undefined, 'us has not reported which nodes it has'],
  ['no nodes yet, for the default pool', {}, [], undefined],
  ['only nodes of a named pool, for the default pool', {}, [node(shop)], 'us has no node of the default pool'],
])('a region with %s', (_, range, nodes, refusal) => {
  const check = () => checkPoolIn(() => nodes, range, [US])
  if (refusal === undefined) expect(check).not.toThrow()
  else expect(check).toThrow(refusal)
})

test('a range can do what the nodes of all its regions can', () => {
  const nodesOf = (region: string) => [node(), node({ ...shop, abilities: region === US ? ['split', 'lag'] : ['lag'] })]
  const range = { ...shop, owner: US, standbys: [EU] }
  expect([rangeCan(nodesOf, range, 'lag'), rangeCan(nodesOf, range, 'split')]).toEqual([true, false])
  expect(rangeCan(nodesOf, { ...range, standbys: [] }, 'split')).toBe(true)
})
