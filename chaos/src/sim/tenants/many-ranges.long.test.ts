import { EMPTY_KEY } from '@meridian/topology'
import { expect, test } from 'vitest'
import { KEYSPACE as keyspace } from '../cluster/plan.ts'
import { tenant, TenantWorld } from './tenant-world.ts'

/** Both runs lose the region at the same point between two renewals. */
const LOST_AT_MS = 100_000

/** Virtual time counts round trips and timers, not work. @returns ms until its first and its last range can be written again */
async function loseRegion(ranges: number) {
  const world = await new TenantWorld(1).open()
  await world.finish(
    world.mutate({ kind: 'set-policy', keyspace, start: EMPTY_KEY, failover: 'auto', budgetMs: 0, maxLagMs: 1000 }),
  )
  await world.finish(
    world.cut(
      world.operation(),
      Array.from({ length: ranges - 1 }, (_, at) => tenant(at + 1)),
    ),
  )
  await world.finish(world.alternate())
  await world.pass(LOST_AT_MS - world.sim.nowMs)
  const writable = (): number => world.nodes[1]?.writable().length ?? 0
  expect(writable()).toBe(ranges / 2)
  world.kill(0)
  await world.until('the first range', () => writable() > ranges / 2)
  const firstMs = world.sim.nowMs - LOST_AT_MS
  await world.until('the last range', () => writable() === ranges)
  expect(world.sim.failures).toEqual([])
  return { firstMs, lastMs: world.sim.nowMs - LOST_AT_MS }
}

test('10,000 ranges with a lag limit are taken over nearly as soon as 4', { timeout: 900_000 }, async () => {
  const [few, many] = [await loseRegion(4), await loseRegion(10_000)]
  expect(many.firstMs).toBeLessThan(1.2 * few.firstMs)
  expect(many.lastMs).toBeLessThan(2 * few.lastMs)
})
