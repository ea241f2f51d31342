import { poolName, regionId } from '@meridian/topology'
import type { RegionRecord } from '@meridian/topology'
import { expect, it } from 'vitest'
import { takeoverWorld } from '../../test/takeover-world.ts'
import { EAST, WEST } from '../../test/world.ts'
import { checkNamedTarget } from './named-target.ts'

const AP = regionId('ap-southeast')

it.each([
  { named: [undefined], owner: AP },
  { named: [WEST], owner: WEST },
  { named: [AP, WEST], owner: WEST },
])('the controller polls for the best copy, unless the last request names one: $named', async ({ named, owner }) => {
  await using world = await takeoverWorld(6, poolName('shop'), [WEST, AP])
  world.positions.set(AP, 9n)
  world.lose()
  for (const target of named) await world.failOver(false, target)
  await world.seconds(13)
  expect(world.owner()).toBe(owner)
})

it('a standby cannot be named while a surviving server would ignore that', async () => {
  await using world = await takeoverWorld()
  const check = (region: typeof WEST, version: string) => (): void => {
    const record = { region, releases: [{ server: 'a:1', version, format: 6 }] } as unknown as RegionRecord
    checkNamedTarget({ ranges: world.view.ranges, regions: new Map([[region, record]]) }, EAST, WEST)
  }
  expect(check(AP, '0.6.0')).toThrow('would ignore --to')
  expect(check(AP, '0.10.0')).not.toThrow()
  expect(check(EAST, '0.6.0')).not.toThrow()
})
