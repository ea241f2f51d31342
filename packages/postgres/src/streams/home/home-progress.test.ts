import { expect, it } from 'vitest'
import { play } from '../../../test/sim/events.ts'
import type { Event } from '../../../test/sim/events.ts'
import { REST } from '../../../test/sim/stories.ts'
import { World } from '../../../test/sim/world.ts'

// Tests when a tenant's move waits for its target to receive the global rows, which one region, the home, writes for all.

/** `us` is the home, and `eu` has the tenant `b`. */
function after(...events: Event[]): World {
  const world = new World({ seed: 0, majors: [17, 17, 17], hasGlobalRows: true })
  world.applications.isBusy = true
  for (const event of [REST, 'split us b', REST, 'transfer eu b', REST, ...events] as const) play(world, event)
  return world
}

it("does not freeze a tenant while the home's stream to the target is far behind", () => {
  const world = after('lag ap a', 'wait us 8', 'transfer ap b')
  for (let tick = 0; tick < 10; tick++) {
    world.run(1)
    expect(world.ranges.of('b')).toMatchObject({ owner: 'eu', isFrozen: false })
  }
  play(world, REST)
  expect(world.ranges.of('b').owner).toBe('ap')
})

it('moves a tenant while the home is lost, if the target has all that the source has', () => {
  expect(after('kill us', REST, 'stop us', 'wait us 6', 'transfer ap b', REST).ranges.of('b').owner).toBe('ap')
})
