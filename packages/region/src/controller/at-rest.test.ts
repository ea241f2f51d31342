import { RENEWALS_KEY } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { NODE_WAIT_MS, Rig } from '../../test/rig.ts'

it('a controller at rest reads the renewals rarely, and still notices a silent node in time', async () => {
  await using rig = new Rig()
  const { store, view } = await rig.server('s1')
  await rig.join('a@z1 b@z2 c@z3')
  await rig.pass(4000)
  using list = vi.spyOn(store, 'list')
  // The nodes renew together, every 2 s: two commits, and a pause that needs no more than one read.
  await rig.pass(20_000)
  expect(list.mock.calls.filter(([key]) => key === RENEWALS_KEY).length).toBeLessThanOrEqual(30)
  const node = rig.node('a')
  node.kill()
  await rig.pass(NODE_WAIT_MS + 600)
  expect(view.nodes.get(node.id)?.node.status).toBe('down')
})

it('a controller opens a range without reading the renewals again', async () => {
  await using rig = new Rig()
  const { store, view } = await rig.server('s1')
  await rig.join('a@z1 b@z2 c@z3')
  await rig.pass(4000)
  using list = vi.spyOn(store, 'list')
  while (list.mock.calls.length === 0) await rig.pass(50)
  list.mockClear()
  await rig.open('1:-')
  expect(view.pages.size).toBe(1)
  expect(list).not.toHaveBeenCalled()
})
