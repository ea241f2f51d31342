import { storyOf } from './generate.ts'
import type { Size } from './generate.ts'
import { Fault, play } from './play.ts'
import type { Tally } from './play.ts'
import { shorter, tell } from './story.ts'
import type { Story } from './story.ts'
import type { World } from './world.ts'

/** How long a failing story is shortened, ms. */
const SHORTEN_MS = 90_000

export const newTally = (): Tally => ({ answered: 0, refused: {} })

/** Plays the random sessions of a seed. @throws as `checkStory` */
export async function checkSeed(world: World, seed: number, size: Size, tally: Tally): Promise<void> {
  await checkStory(world, seed, storyOf(seed, size, await world.oids()), tally)
}

/** Plays a story. @throws Error with the shortest story that was found to fail in the same way */
export async function checkStory(world: World, seed: number, whole: Story, tally: Tally): Promise<void> {
  let story = whole
  let fault = await faultOf(world, story, tally)
  if (fault === undefined) return
  story = { ...story, steps: story.steps.slice(0, (fault.step ?? Infinity) + 1) }
  const endMs = performance.now() + SHORTEN_MS
  for (let tries = shorter(story), next = tries.next(); !next.done && performance.now() < endMs; next = tries.next()) {
    const found = await faultOf(world, next.value, newTally())
    if (found?.kind !== fault.kind) continue
    ;[story, fault] = [next.value, found]
    tries = shorter(story)
  }
  throw new Error(`seed ${seed}: ${fault.message}\n${tell(story)}`)
}

const faultOf = (world: World, story: Story, tally: Tally): Promise<Fault | undefined> =>
  play(world, story, tally).then(
    () => undefined,
    (error: unknown) => (error instanceof Fault ? error : Promise.reject(error)),
  )
