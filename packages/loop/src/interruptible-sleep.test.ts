import { describe, expect, it } from 'vitest'
import { InterruptibleSleep } from './interruptible-sleep.ts'
import { ManualClock } from './testing.ts'

const never = new AbortController().signal

describe('InterruptibleSleep', () => {
  it('ends a wait at once when it is interrupted, also a wait that begins afterwards', async () => {
    const sleep = new InterruptibleSleep(new ManualClock())
    const waiting = sleep.wait(60_000, never)
    sleep.interrupt()
    await waiting
    sleep.interrupt()
    await sleep.wait(60_000, never)
  })

  it('cancels running work when it is interrupted, and the next wait ends at once', async () => {
    const sleep = new InterruptibleSleep(new ManualClock())
    const cut = sleep.during(
      never,
      (signal) => new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason))),
    )
    sleep.interrupt()
    expect(await cut).toBeUndefined()
    await sleep.wait(60_000, never)
  })

  it('does not affect work that ends by itself, and passes its errors on', async () => {
    const sleep = new InterruptibleSleep(new ManualClock())
    sleep.interrupt()
    expect(await sleep.during(never, () => Promise.resolve(7))).toBe(7)
    await expect(sleep.during(never, () => Promise.reject(new Error('no')))).rejects.toThrow('no')
    const over = AbortSignal.abort(new Error('over'))
    await expect(sleep.during(over, () => Promise.reject(new Error('no')))).rejects.toThrow('over')
  })
})
