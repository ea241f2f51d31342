import { nodeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { NODE_LEASE_MS, NODE_WAIT_MS, Rig } from '../../test/rig.ts'
import { LISTED_NODES_MAX } from './renewals.ts'

it('a large region stores only its late nodes, and declares only the silent one dead (R5)', async () => {
  await using rig = new Rig()
  const { view } = await rig.server('s1')
  await rig.pass(1000)
  await rig.join(Array.from({ length: LISTED_NODES_MAX + 10 }, (_, at) => `n${at}@z${at % 3}`).join(' '))
  const down = () => view.nodeRecords().flatMap(({ status, nodeId: id }) => (status === 'down' ? [id] : []))
  await rig.pass(2 * NODE_WAIT_MS)
  expect([view.renewals?.nodes.size, down()]).toEqual([0, []])

  const silent = rig.node('n7')
  const listed = new Set<string>()
  let silentMs = 0
  view.subscribe(() => {
    for (const id of view.renewals?.nodes.keys() ?? []) listed.add(id)
    silentMs = Math.max(silentMs, view.silentMs(nodeId('n8')))
  })
  silent.paused = true
  await rig.pass(NODE_LEASE_MS / 2)
  expect(down()).toEqual([])
  await rig.pass(NODE_WAIT_MS)
  expect([[...listed], down()]).toEqual([['n7'], ['n7']])
  expect(silentMs).toBeLessThan(NODE_LEASE_MS / 2)
})
