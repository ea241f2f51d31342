import { expect, it } from 'vitest'
import { checkSeed, newTally } from '../../support/differential/check.ts'
import { World } from '../../support/differential/world.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)

it('random sessions get the answers of one PostgreSQL or a clear error, while tenants move and streams lag', async () => {
  await using world = await World.start(servers)
  const tally = newTally()
  for (const seed of [1, 2, 3]) await checkSeed(world, seed, { works: 25, moves: 1, lagsMs: [200, 200] }, tally)
  expect(tally.answered).toBeGreaterThan(150)
}, 400_000)
