import { poolName, regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { takeoverWorld } from '../../test/takeover-world.ts'
import { WEST } from '../../test/world.ts'

const AP = regionId('ap-southeast')

it.each([
  { named: [undefined], owner: AP },
  { named: [WEST], owner: WEST },
  { named: [AP, WEST], owner: WEST },
])('the controller polls for the best copy, unless the last request names one: $named', async ({ named, owner }) => {
  await using world = await takeoverWorld(7, poolName('shop'), [WEST, AP])
  world.positions.set(AP, 9n)
  world.lose()
  for (const target of named) await world.failOver(false, target)
  await world.seconds(13)
  expect(world.owner()).toBe(owner)
})
