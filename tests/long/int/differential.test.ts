import { seedOf } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { checkSeed, newTally } from '../../support/differential/check.ts'
import { World } from '../../support/differential/world.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)
/** From a start that is printed. `MERIDIAN_SEED=N MERIDIAN_STORIES=1` plays one again. */
const STORIES = Number(process.env['MERIDIAN_STORIES'] ?? 40)

it(
  'many random sessions get the answers of one PostgreSQL or a clear error',
  async () => {
    await using world = await World.start(servers)
    const tally = newTally()
    for (let seed = seedOf(), left = STORIES; left > 0; left--, seed = (seed + 1) >>> 0)
      await checkSeed(
        world,
        seed,
        { works: 40, moves: 2, lagsMs: seed % 4 === 0 ? [300, 4000] : [100, 300, 300] },
        tally,
      )
    expect(tally.answered).toBeGreaterThan(80 * STORIES)
  },
  300_000 + 60_000 * STORIES,
)
