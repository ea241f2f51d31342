import { silentLogger, systemClock as clock } from '@meridian/loop'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Pulse, PULSE_EVERY_MS } from './pulse.ts'
import { WatchLoop } from './watch.ts'

/** A watch that has settled, with a database whose digest and faults the test sets. */
async function start() {
  vi.useFakeTimers()
  const stop = new AbortController()
  onTestFinished(() => {
    stop.abort()
    vi.useRealTimers()
  })
  const world = { digest: 'a', memory: 0, tookMs: 0, readings: 0 }
  const poll = vi.fn(() => Promise.resolve('settled'))
  const pulse = new Pulse(clock)
  const watch = { name: 'the tables', inputs: ['catalog'], memory: () => world.memory, pauseMs: () => 250, poll }
  const loop = new WatchLoop(watch, pulse, clock, silentLogger)
  loop.run(stop.signal).catch(() => {})
  /** @returns how often the watch ran */
  const pass = async (ms) => {
    poll.mockClear()
    for (let passed = 0; passed < ms; passed += PULSE_EVERY_MS) {
      await pulse.read((names) => {
        world.readings += Number(names.includes('catalog'))
        return Promise.resolve({ catalog: [world.digest, world.tookMs] })
      })
      await vi.advanceTimersByTimeAsync(PULSE_EVERY_MS)
    }
    return poll.mock.calls.length
  }
  await pass(1_000)
  return { world, poll, loop, pass }
}

it.each([{ digest: 'b' }, { memory: 1 }])('runs once, at the first heartbeat after the change %o', async (change) => {
  const { world, pass } = await start()
  expect(await pass(5_000)).toBe(0)
  Object.assign(world, change)
  expect([await pass(PULSE_EVERY_MS), await pass(5_000)]).toEqual([1, 0])
})

it('keeps running while its input is unknown, or its work is unfinished', async () => {
  const { world, poll, pass } = await start()
  world.digest = null
  expect(await pass(1_000)).toBeGreaterThanOrEqual(4)
  world.digest = 'a'
  poll.mockResolvedValue('unfinished')
  expect(await pass(2_000)).toBe(8)
})

it('runs again after a change during its poll', async () => {
  const { world, poll, pass } = await start()
  poll.mockImplementationOnce(() => clock.sleep(500).then(() => 'settled'))
  world.digest = 'b'
  await pass(PULSE_EVERY_MS)
  world.digest = 'c'
  expect(await pass(2_000)).toBe(1)
})

it('finds a fault that no input shows, reports the gap, and polls from then on', async () => {
  const { poll, loop, pass } = await start()
  poll.mockResolvedValueOnce('found')
  await pass(61_000)
  expect(loop.note).toMatch(/change of the tables late/)
  expect(await pass(1_000)).toBe(4)
})

it('reports no gap if the next heartbeat shows the change', async () => {
  const { world, poll, loop, pass } = await start()
  poll.mockImplementationOnce(() => {
    world.digest = 'b'
    return Promise.resolve('found')
  })
  await pass(61_000)
  expect([world.digest, loop.note, await pass(1_000)]).toEqual(['b', undefined, 0])
})

it('reads an expensive input less often, but at least every two seconds', async () => {
  const { world, pass } = await start()
  world.tookMs = 500
  await pass(2_000)
  world.readings = 0
  await pass(10_000)
  expect(world.readings).toBe(5)
})
