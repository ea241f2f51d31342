import { ManualClock } from '@meridian/loop/testing'
import { nodeId, rangeId, shardId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { RetryPacer } from './retry-pacer.ts'

it('shards call a silent node in turns, and all at once when it is back', async () => {
  const clock = new ManualClock()
  const pacer = new RetryPacer(clock, new AbortController().signal)
  const [node, other] = [nodeId('n1'), shardId(rangeId(2), 0)]
  let sent = 0
  for (let at = 0; at < 100; at += 1) {
    pacer.note(shardId(rangeId(1), at), node, false)
    void Promise.resolve(pacer.turn(shardId(rangeId(1), at), node)).then(() => (sent += 1))
  }
  await clock.advance(120)
  expect(sent).toBe(3)
  expect(pacer.turn(other, node)).toBeUndefined()
  pacer.note(other, node, true)
  await clock.advance(0)
  expect(sent).toBe(100)
})

it('a node that has been silent for long is called twice a second', async () => {
  const clock = new ManualClock()
  const pacer = new RetryPacer(clock, new AbortController().signal)
  const [node, shard] = [nodeId('n1'), shardId(rangeId(1), 0)]
  pacer.note(shard, node, false)
  await clock.advance(60_000)
  let sent = 0
  for (let at = 0; at < 100; at += 1) void Promise.resolve(pacer.turn(shard, node)).then(() => (sent += 1))
  await clock.advance(1100)
  expect(sent).toBe(3)
})
