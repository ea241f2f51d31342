import { expect, it } from 'vitest'
import { play } from '../../../test/sim/events.ts'
import { RealWorld } from '../../../test/sim/real-world.ts'
import { outcomeOf, REST, STORIES } from '../../../test/sim/stories.ts'
import { World } from '../../../test/sim/world.ts'
import { startPostgres } from '../../testing/index.ts'

it.each(Object.entries(STORIES))('PostgreSQL does what the model does in %s', async (_, events) => {
  await using server = await startPostgres({ settings: { wal_retrieve_retry_interval: '500ms' } })
  using real = new RealWorld(server)
  const major = await real.begin()
  const model = new World({ seed: 0, majors: [major, major] })
  const agree = async (after: string): Promise<void> => {
    play(model, REST)
    for (const db of model.databases.filter(({ node }) => model.agents.has(node))) {
      await expect
        .poll(() => real.outcome(db.node), { timeout: 60_000, interval: 200, message: `${db.node} after ${after}` })
        .toEqual(outcomeOf(db.observe(), db.disk.rows, db.disk.lost))
    }
  }
  await agree('the start')
  for (const event of events) {
    play(model, event)
    await real.play(event)
    await agree(event)
  }
})
