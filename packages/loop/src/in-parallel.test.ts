import { once } from 'node:events'
import { describe, expect, it } from 'vitest'
import { inParallel } from './in-parallel.ts'

describe('work in parallel', () => {
  it('is done once for each item, with a limited number at a time', async () => {
    const done: number[] = []
    let [running, most] = [0, 0]
    await inParallel([1, 2, 3, 4, 5, 6, 7], { concurrentMax: 3 }, async (item) => {
      running += 1
      most = Math.max(most, running)
      await Promise.resolve()
      running -= 1
      done.push(item)
    })
    expect(done.toSorted((a, b) => a - b)).toEqual([1, 2, 3, 4, 5, 6, 7])
    expect(most).toBe(3)
  })

  it('ends with the first error, after the running work has ended', async () => {
    const begun: number[] = []
    const work = inParallel([1, 2, 3, 4, 5, 6], { concurrentMax: 2 }, async (item) => {
      begun.push(item)
      await Promise.resolve()
      if (item === 2) throw new Error('two')
    })
    await expect(work).rejects.toThrow('two')
    expect(begun.length).toBeLessThan(6)
  })

  it('aborts the running work after a failure, and reports the failure instead of the abort', async () => {
    const work = inParallel([1, 2], { concurrentMax: 2 }, async (item, signal) => {
      await Promise.resolve()
      if (item === 2) throw new Error('two')
      await once(signal, 'abort')
      signal.throwIfAborted()
    })
    await expect(work).rejects.toThrow('two')
  })

  it('starts nothing after an abort', async () => {
    const [begun, abort] = [[] as number[], new AbortController()]
    const work = (item: number): undefined => {
      if (begun.push(item) === 2) abort.abort(new Error('enough'))
    }
    await expect(inParallel([1, 2, 3], { concurrentMax: 1, signal: abort.signal }, work)).rejects.toThrow('enough')
    expect(begun).toEqual([1, 2])
  })
})
