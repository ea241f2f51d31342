import { expect, it } from 'vitest'
import { siteBeside } from './joiner.ts'
import { opensSecondSite } from './sites.ts'

/** A region such as a2 is at the site a. */
const topology = (ids: string) => ({
  regions: ids.split(' ').map((id) => ({ id, site: id.length > 1 ? id[0] : undefined, postgres: [{ pool: 'shop' }] })),
})

it('finds the site, also after its first region was removed, and when the command runs again', () => {
  expect(siteBeside(topology('a2 b'), 'a3', 'a2')).toBe('a')
  expect(siteBeside(topology('a a2'), 'a2', 'a')).toBe('a')
})

it.each([
  ['a2', 'x', 'the regions are: a, b'],
  ['a', 'a', 'beside itself'],
  ['b', 'a', 'has joined already'],
])('refuses %s beside %s', (region, beside, words) => {
  expect(() => siteBeside(topology('a b'), region, beside)).toThrow(words)
})

it.each([
  ['a b', true],
  ['a a2', false],
  ['a a2 b', true],
  ['a b b2', false],
  ['a b c', false],
])('the last of %s becomes the standby of all tenants: %s', (ids, expected) => {
  expect(opensSecondSite(topology(ids), { region: ids.split(' ').at(-1), pool: 'shop' })).toBe(expected)
})
