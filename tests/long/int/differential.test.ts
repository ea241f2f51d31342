import { seedOf } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { checkSeed, checkStory, newTally } from '../../support/differential/check.ts'
import { storyOf } from '../../support/differential/generate.ts'
import { mixedStory } from '../../support/differential/mixed.ts'
import { play } from '../../support/differential/play.ts'
import { restrictedStory } from '../../support/differential/restricted.ts'
import { World } from '../../support/differential/world.ts'
import { sharedServers } from '../../support/postgres-regions.ts'

const servers = sharedServers(2)
const stack = new AsyncDisposableStack()
let world: World
beforeAll(async () => void (world = stack.use(await World.start(servers))), 400_000)
afterAll(() => stack.disposeAsync())
/** From a start that is printed. `MERIDIAN_SEED=N MERIDIAN_STORIES=1` plays one again. */
const STORIES = Number(process.env['MERIDIAN_STORIES'] ?? 40)

it(
  'many random sessions get the answers of one PostgreSQL or a clear error',
  async () => {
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

it(
  'during a restriction, ordinary requests run, and no other session gets a wrong answer',
  async () => {
    const tally = newTally()
    for (let seed = seedOf(), left = STORIES / 4; left > 0; left--, seed = (seed + 1) >>> 0) {
      await play(world, restrictedStory(seed, seed % 2 === 0 ? 'us' : 'eu', 100, seed % 4 < 2), tally)
      const story = storyOf(seed, { works: 150, moves: 0, lagsMs: [100, 300] }, await world.oids())
      const steps = story.steps.map((step) => ({ ...step, mayBeRefused: true }))
      await play(world, { ...story, steps: [{ kind: 'begin', condition: 'restriction' }, ...steps] }, tally)
    }
    expect(tally.answered).toBeGreaterThan(100 * STORIES)
  },
  300_000 + 60_000 * STORIES,
)

it(
  'mixed transactions and unique values get the answers of one PostgreSQL, during moves or a restriction',
  async () => {
    const tally = newTally()
    for (let seed = seedOf(), left = STORIES / 4; left > 0; left--, seed = (seed + 1) >>> 0) {
      const isRestricted = seed % 4 < 2
      const story = mixedStory(seed, seed % 2 === 0 ? 'us' : 'eu', {
        works: 60,
        moves: isRestricted ? 0 : 2,
        lagsMs: [100, 300, 300],
      })
      const start = isRestricted ? [{ kind: 'begin', condition: 'restriction' } as const] : []
      await checkStory(world, seed, { ...story, steps: [...start, ...story.steps] }, tally)
    }
    expect(tally.answered).toBeGreaterThan(50 * STORIES)
  },
  300_000 + 60_000 * STORIES,
)
