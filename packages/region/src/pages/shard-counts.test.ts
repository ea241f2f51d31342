import { nodeEpoch, nodeId } from '@meridian/topology'
import { pageSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { ShardCounts } from './shard-counts.ts'

const [A, B, C] = [nodeId('a'), nodeId('b'), nodeId('c')]
const ledBy = (life: number) => ({ status: 'assigned', leader: A, leaderNodeEpoch: nodeEpoch(life) }) as const

it('follows the pages: copies of other regions are held but not owned, and leaderships of all lives count', () => {
  const owned = pageSample(1, [
    { replicas: [A, B], ...ledBy(1) },
    { replicas: [A, B], ...ledBy(2) },
  ])
  const copy = pageSample(2, [{ replicas: [B] }], { role: 'standby' })
  const counts = new ShardCounts([owned, copy])
  const table = () => [A, B, C].map((node) => ({ ...counts.holdings(node), owned: counts.owned(node) }))
  expect(table()).toEqual([
    { led: 2, held: 2, owned: 2 },
    { led: 0, held: 3, owned: 2 },
    { led: 0, held: 0, owned: 0 },
  ])
  counts.replace(owned, pageSample(1, [{ replicas: [A, C], ...ledBy(2) }]))
  counts.replace(copy, pageSample(2, [{ replicas: [B] }]))
  expect(table()).toEqual([
    { led: 1, held: 1, owned: 1 },
    { led: 0, held: 1, owned: 1 },
    { led: 0, held: 1, owned: 1 },
  ])
})
