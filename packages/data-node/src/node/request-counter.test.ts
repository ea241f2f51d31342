import { keyOfText } from '@meridian/topology'
import { expect, it } from 'vitest'
import { RequestCounter } from './request-counter.ts'

const numbered = (number: number): string => String(number).padStart(4, '0')

it.each<[string, number, (at: number) => string, string | undefined]>([
  ['are spread evenly', 1000, (at) => numbered(at % 16), '0008'],
  ['are mostly for the last keys', 1000, (at) => (at % 4 === 0 ? 'a' : `z${at % 4}`), 'z2'],
  ['are mostly for the first of two keys', 1000, (at) => (at % 3 === 0 ? 'b' : 'a'), 'b'],
  ['are nearly all for one key', 1000, (at) => (at % 10 === 0 ? 'b' : 'a'), undefined],
  ['have rising keys', 1000, numbered, undefined],
  ['are few', 20, (at) => numbered(at % 16), undefined],
])('the middle of requests that %s', (_, count, keyOf, middle) => {
  const counter = new RequestCounter()
  for (let at = 0; at < count; at++) counter.read(keyOfText(keyOf(at)))
  expect(counter.middle).toBe(middle)
})

it('clients cannot make a node keep any number of regions', () => {
  const counter = new RequestCounter()
  for (let at = 0; at < 1000; at++) counter.wrote(undefined, `r${at}`)
  expect([counter.writes.size, counter.writes.get('')]).toEqual([33, 968])
})
