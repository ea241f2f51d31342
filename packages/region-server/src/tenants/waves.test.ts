import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { goalOf } from './goals.ts'
import { withRuns } from './next-step.ts'
import { Waves } from './waves.ts'

const from = { owner: regionId('us'), standbys: [] }
const to = { owner: regionId('eu'), standbys: [] }
const goals = withRuns(Array.from({ length: 4000 }, (_, at) => goalOf('bigint', { tenant: `${2 * at}`, from, to })))

it.each([
  ['small tenants on a fast cluster', 1e4, [0, 1, 2, 3], [1000, 1000, 1000, 1000]],
  ['a cluster that is slow at any size', 1e4, [0, 30, 60, 90], [1000, 1000, 1000, 1000]],
  ['an overloaded cluster', 1e4, [0, 2, 42, 242], [1000, 1000, 250, 16]],
  ['larger tenants', 1e7, [0, 1, 2], [107, 108, 108]],
  ['very large tenants', 1e10, [0, 1], [16, 17]],
  ['tenants of unknown size', undefined, [0, 1], [256, 257]],
])('waves fit %s, although one tenant never ends', async (_what, bytes, seconds, sizes) => {
  const waves = new Waves(goals)
  const seen = []
  for (const second of seconds) {
    for (const goal of [...waves.begun].slice(1)) waves.begun.delete(goal)
    await waves.advance(1000 * second, (runs) => Promise.resolve(bytes && runs.map(() => bytes)))
    seen.push(waves.begun.size)
  }
  expect(seen).toEqual(sizes)
})

it('moves to a standby in small waves, because they share no copy', async () => {
  const waves = new Waves(goals.map((goal) => ({ ...goal, from: { ...from, standbys: [to.owner] } })))
  await waves.advance(0, (runs) => Promise.resolve(runs.map(() => 1)))
  expect(waves.begun.size).toBe(256)
})
