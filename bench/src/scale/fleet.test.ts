import { expect, it } from 'vitest'
import { sharesOf } from './fleet.ts'

it.each([
  [10_000, 300, 'full 150, light 2502, light 2346, cut full 150, cut light 2502, cut light 2350'],
  [301, 400, 'full 150, cut full 151'],
  [30, 0, 'light 15, cut light 15'],
])('%i nodes, of which %i are full, have these processes: %s', (nodes, full, expected) => {
  const shares = sharesOf(nodes, full)
  const texts = shares.map(
    ({ from, to, isLight, isCut }) => `${isCut ? 'cut ' : ''}${isLight ? 'light' : 'full'} ${to - from}`,
  )
  expect(texts.join(', ')).toBe(expected)
  expect(shares.filter(({ from }) => from % 3 !== 0)).toEqual([])
})
