import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { goalOf } from './goals.ts'
import { withRuns } from './next-step.ts'
import { Waves } from './waves.ts'

const from = { owner: regionId('us'), standbys: [] }
const goals = withRuns(
  Array.from({ length: 4000 }, (_, at) => goalOf('bigint', { tenant: `${2 * at}`, from, to: from })),
)

it.each([
  ['fast', [0, 1, 2, 3], [256, 1000, 1000, 1000]],
  ['slow at any size', [0, 30, 60, 90], [256, 768, 1000, 1000]],
  ['overloaded', [0, 2, 42, 242], [256, 1000, 250, 16]],
])('waves fit a cluster that is %s, although one tenant never ends', (_what, seconds, sizes) => {
  const waves = new Waves(goals)
  const seen = sizes.map((_, at) => {
    for (const goal of [...waves.begun].slice(1)) waves.begun.delete(goal)
    waves.advance(1000 * seconds[at])
    return waves.begun.size
  })
  expect(seen).toEqual(sizes)
})
