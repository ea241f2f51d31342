import { unlessAborted } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { expect, it } from 'vitest'
import { Places } from './places.ts'

it('gives places in the order of arrival, and none to a holder whose time is over', async () => {
  const timers: (() => void)[] = []
  const sleep = (_: number, signal: AbortSignal): Promise<void> =>
    unlessAborted(new Promise((resolve) => timers.push(resolve)), signal)
  const places = new Places(2, { sleep } as Clock)
  const take = (holder: string): Promise<boolean> => places.take(holder, 1, new AbortController().signal)
  const [a, b, late, c, d] = ['a', 'b', 'late', 'c', 'd'].map(take)
  expect([await a, await b]).toEqual([true, true])
  timers[0]?.()
  expect(await late).toBe(false)
  places.release('late')
  places.release('a')
  places.release('a')
  expect(await c).toBe(true)
  timers[2]?.()
  expect(await d).toBe(false)
  places.release('b')
  expect(await take('e')).toBe(true)
})
