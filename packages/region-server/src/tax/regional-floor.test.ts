import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { MeridianError } from '@meridian/topology'
import { expect, it, onTestFinished } from 'vitest'
import { RegionalFloor } from './regional-floor.ts'

/**
 * A tier whose reads take `readsMs`, one after the other, and a disk whose writes take `fsyncsMs`. Undefined is a
 * failure.
 */
async function measured(readsMs: readonly (number | undefined)[], fsyncsMs: readonly (number | undefined)[]) {
  const clock = new ManualClock()
  const cluster = new MemoryCluster({ clock })
  const memory = new MemoryStore(cluster)
  let [reads, fsyncs] = [0, 0]
  const store = Object.create(memory, {
    txn: { value: memory.txn.bind(memory) },
    list: {
      value: async () => {
        const tookMs = readsMs[reads++ % readsMs.length]
        if (tookMs === undefined) throw new MeridianError('UNAVAILABLE', 'away')
        await clock.sleep(tookMs)
        return { records: [], revision: cluster.revision, raftTerm: 1n }
      },
    },
  }) as MemoryStore
  const fsync = () => {
    const tookMs = fsyncsMs[fsyncs++ % fsyncsMs.length]
    return tookMs === undefined ? Promise.reject(new Error('EIO')) : Promise.resolve(tookMs)
  }
  const floor = new RegionalFloor({ store, fsync, clock, log: silentLogger })
  const stop = new AbortController()
  const running = floor.run(stop.signal)
  onTestFinished(async () => {
    stop.abort()
    await clock.advance(10_000)
    await running
    await cluster[Symbol.asyncDispose]()
  })
  return { floor, seconds: (count: number) => clock.advance(1000 * count) }
}

it('the floor of a commit is the fastest confirmed read plus the fastest fsync of the last minute', async () => {
  const { floor, seconds } = await measured([3, 1, 2], [0.5, undefined, 0.25])
  expect(floor.commits(1)).toEqual({ floorMs: undefined, reason: 'the tier and the disk have not been measured yet' })
  for (let second = 0; second < 20; second += 1) await seconds(1)
  expect(floor.commits(1)).toEqual({ floorMs: 1.25, reason: 'confirmed read 1.00 ms + fsync 0.25 ms' })
  expect(floor.commits(2)).toEqual({
    floorMs: 2.5,
    reason: '2 commits of: confirmed read 1.00 ms + fsync 0.25 ms',
  })
})

it('after a slow first fsync, the floor is the fastest commit', async () => {
  const { floor, seconds } = await measured([1], [22])
  await seconds(1)
  for (const tookMs of [3, 2, 30]) floor.committed(tookMs)
  expect(floor.commits(1)).toEqual({ floorMs: 2, reason: 'fastest commit 2.00 ms' })
})

it('the floor is unknown while the tier has not answered', async () => {
  const { floor, seconds } = await measured([undefined], [0.5])
  for (let second = 0; second < 10; second += 1) await seconds(1)
  expect(floor.commits(1).floorMs).toBeUndefined()
})

it('the age of the last confirmed read is known', async () => {
  const { floor, seconds } = await measured([100, undefined, undefined, 100], [0.5])
  await seconds(1)
  expect(floor.answerAgeMs()).toBe(900)
  for (let second = 1; second < 6; second += 1) await seconds(1)
  expect(floor.answerAgeMs()).toBe(5900)
  await seconds(1)
  expect(floor.answerAgeMs()).toBeLessThan(1000)
})
