import { encodeRange, GlobalMap, keyOfText, keyspaceName, rangeKey, regionId } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, it } from 'vitest'
import { regionRights } from './region-rights.ts'

/** Each says that it has no end, as a forged one would. */
function stored(name: string, from: string, owner: string) {
  const [keyspace, start] = [keyspaceName(name), keyOfText(from)]
  const range = rangeSample(1, { keyspace, start, end: keyOfText(''), owner: regionId(owner), standbys: [] })
  return { key: rangeKey(keyspace, start), value: encodeRange(range) }
}
const ranges = [
  stored('k', '', 'us'),
  stored('k', 'a', 'ap'),
  stored('k', 'c', 'us'),
  stored('k', 'x', 'ap'),
  stored('k2', '', 'us'),
]
const rightsWith = (...more: typeof ranges) => regionRights(['us', 'ap'].map(regionId), ['ap'], [...more, ...ranges])

it('a confined region writes its own records and ranges, and the others everything', () => {
  const rights = rightsWith().get('servers.ap') ?? []
  const mayWrite = (key: string) =>
    rights === 'everything' || rights.some(({ start, end }) => start <= key && key < end)
  const own = [
    '/region/ap',
    '/member/ap',
    '/store/ap',
    '/events/ap/head',
    '/range/k/61',
    '/range/k/62ff',
    '/range/k/ff',
    '/stamp',
    '/op/x',
  ]
  const others = [
    '/region/us',
    '/region/ap-2',
    '/range/k/',
    '/range/k/63',
    '/range/k2/',
    '/range/k0/',
    '/access',
    '/events/global/0',
    '/webhook/x',
    '/settings',
    '/inc',
    '/elect/authority/1',
    '/journal/x',
    '/drain/ap',
    '/budget-hold/x',
  ]
  expect([...own, ...others].filter(mayWrite)).toEqual(own)
  expect(rightsWith().get('servers.us')).toBe('everything')
})

it('a split changes no rights', () => {
  expect(rightsWith(stored('k', 'b', 'ap'))).toEqual(rightsWith())
})

it('a record under an own key does not replace the range of another region', () => {
  const forged = { ...stored('k', 'c', 'ap'), key: '/range/k/62' }
  const map = new GlobalMap()
  map.apply([...ranges, forged])
  expect(map.ranges.find(keyspaceName('k'), keyOfText('c'))?.owner).toBe('us')
  expect(rightsWith(forged)).toEqual(rightsWith())
})
