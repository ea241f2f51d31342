import { rangeId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { Rig } from '../../test/rig.ts'
import { watchPages } from './page-watch.ts'

it('tests a page that has failed again only after it or its range has changed', async () => {
  await using rig = new Rig()
  const { view } = await rig.server('s1')
  await rig.pass(1000)
  await rig.join('a@z1 b@z2 c@z3')
  await rig.open('1:-m')
  const tested = []
  const found = watchPages({ view, ranges: rig.ranges, ended: rig.signal }, (page) => {
    tested.push(page.rangeId)
    return rig.ranges.get(page.rangeId)?.replicas === 5
  })
  const look = () => ({ found: found().map((page) => page.rangeId), tested: tested.splice(0) })
  expect(look()).toEqual({ found: [], tested: [1] })
  await rig.pass(3000)
  expect(look()).toEqual({ found: [], tested: [] })
  await rig.open('2:m-')
  expect(look()).toEqual({ found: [], tested: [2] })
  rig.ranges.want(rangeId(1), { replicas: 5 })
  expect([look(), look()]).toEqual(Array(2).fill({ found: [1], tested: [1] }))
})
