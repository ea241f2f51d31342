import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { goalOf } from './goals.ts'
import { withRuns } from './next-step.ts'
import { Waves } from './waves.ts'

const from = { owner: regionId('us'), standbys: [] }
const goals = withRuns(
  Array.from({ length: 3000 }, (_, at) => goalOf('bigint', { tenant: `${2 * at}`, from, to: from })),
)

it.each([
  [1000, [64, 512, 1000, 1000]],
  [20_000, [64, 32, 16, 16]],
])('waves of %i ms have the sizes %j, although one tenant never ends', (tookMs, sizes) => {
  const waves = new Waves(goals)
  const seen = sizes.map((_, at) => {
    for (const goal of [...waves.begun].slice(1)) waves.begun.delete(goal)
    waves.advance(at * tookMs)
    return waves.begun.size
  })
  expect(seen).toEqual(sizes)
})
