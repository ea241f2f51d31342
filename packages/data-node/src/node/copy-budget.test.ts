import { ManualClock } from '@meridian/loop/testing'
import { nodeId, rangeId, shardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { CopyBudget } from './copy-budget.ts'

it.each([
  ['one link is the limit', 'a1 a2 a3', [0, 2, 4]],
  ['the node is the limit', 'a1 b2 c3', [0, 1, 2]],
  ['a busy link does not hold up another', 'a1 a2 a3 b4', [0, 2, 4, 3]],
  ['who asks again keeps its turn', 'a1 a2 a2 a3', [0, 2, 2, 4]],
])('%s: parts for the nodes and shards %s are sent after %j s', async (_, parts, expected) => {
  const clock = new ManualClock()
  const budget = new CopyBudget(clock, { perNode: 1000, perLink: 500 })
  const beganMs = clock.nowMs()
  const sent = parts.split(' ').map(async ([to = '', shard]) => {
    await budget.take({ shard: shardId(rangeId(1), Number(shard)), to: nodeId(to), bytes: 1000 })
    return (clock.nowMs() - beganMs) / 1000
  })
  for (const ms of [0, 1000, 1000, 1000, 1000]) await clock.advance(ms)
  expect(await Promise.all(sent)).toEqual(expected)
})

it.each([
  ['8 MiB per second by default', {}, 1e9, 8 * 2 ** 20],
  ['enough to copy all data of the node in five minutes', {}, 6e9, 20e6],
  ['less on request', { atLeast: 128 * 1024 }, 6e9, 128 * 1024],
])('a copy that slows writes down keeps %s', async (_, rates, storedBytes, expected) => {
  const clock = new ManualClock()
  const budget = new CopyBudget(clock, rates, undefined, () => storedBytes)
  const writeForSeconds = async (tookMs: number) => {
    for (let write = 0; write < 40; write += 1) {
      budget.wrote(tookMs)
      await clock.advance(100)
    }
  }
  await writeForSeconds(5)
  budget.receives('a', 1000)
  await writeForSeconds(50)
  expect(budget.receives('a', 1000)).toBe(expected)
})
