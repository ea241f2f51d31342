import { nodeEpoch, nodeId, regionId, zoneId } from '@meridian/topology'
import type { NodeDuty, NodeRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { lostNodes } from './lost-nodes.ts'

const NOW_MS = 1_000_000

/** `a b! c-60 d=leaving`: b is down, c has been down for 60 s, d is leaving. */
function nodesOf(text: string): NodeRecord[] {
  return text.split(' ').map((each) => {
    const [, id = '', down, ageS, , duty = 'serving'] = /^(\w)(!|-(\d+))?(=(\w+))?$/.exec(each) ?? []
    return {
      nodeId: nodeId(id),
      region: regionId('eu'),
      zone: zoneId('z1'),
      address: `${id}:1`,
      capacity: 100,
      nodeEpoch: nodeEpoch(1),
      status: down === undefined ? 'up' : 'down',
      duty: duty as NodeDuty,
      ...(ageS === undefined ? {} : { downSinceMs: NOW_MS - Number(ageS) * 1000 }),
    }
  })
}

it.each([
  ['a b c d', ''],
  ['a b c d=draining', ''],
  ['a b c d=leaving', 'd'],
  ['a b c d-60=decommissioned', 'd'],
  ['a b c d!', ''],
  ['a b c d-59', ''],
  ['a b c d-60', 'd'],
  ['a b c d-60=draining', 'd'],
  ['a b d-60', 'd'],
  // Half of the nodes are down: a partition.
  ['a b c-60 d-60', ''],
  ['a b c-60 d!', ''],
  ['a b=leaving c-60 d-60', 'b'],
  ['a b c-60 d-60 e', 'cd'],
  // Those that were decommissioned do not count.
  ['a b c d-60 e-60=decommissioned f-60=decommissioned', 'def'],
  ['a b c-60 d-60 e=decommissioned', 'e'],
  // Nor do those that were replaced: x and y hold nothing.
  ['a b c d-60 x-60 y-60', 'd'],
  ['a b c d-60 x-60 y!', 'd'],
  ['a b c d-60 x! y!', ''],
])('of the nodes %s, the replicas of "%s" go to others', (text, lost) => {
  const load = { get: (id: string) => ({ replicas: id < 'x' ? 1 : 0, leaders: 0 }) }
  const sight = { load, nodes: nodesOf(text), wallMs: NOW_MS, replaceAfterMs: 60_000 }
  expect([...lostNodes({ ...sight, isBraked: false })].toSorted().join('')).toBe(lost)
  const leaving = sight.nodes.filter(({ duty }) => duty === 'leaving' || duty === 'decommissioned')
  expect([...lostNodes({ ...sight, isBraked: true })]).toEqual(leaving.map(({ nodeId: id }) => id))
})
