import { regionId } from '@meridian/topology'
import { expect, it } from 'vitest'
import type { Placement } from '../tenants/placement.ts'
import { lostNeeds, migrationWarnings } from './lost-needs.ts'

/** The owner, and then the standbys. */
function placed(regions: string): Placement {
  const [owner = '', ...standbys] = regions.split(' ')
  return { owner: regionId(owner), standbys: standbys.map(regionId) }
}

it.each([
  ['the first move', 'us', ['us eu'], 'us eu', 'eu us', 'one-owner owner-at-home rows-of-one-owner tenant-at-home'],
  [
    'the first move, where it leads',
    'eu',
    ['us eu'],
    'us eu',
    'eu us',
    'at-home one-owner owner-at-home rows-of-one-owner tenant-at-home',
  ],
  ['a later move', 'us', ['us eu', 'eu us'], 'us eu', 'eu us', 'owner-at-home tenant-at-home'],
  ['a move back', 'us', ['us eu'], 'eu us', 'us eu', ''],
  ['one more standby', 'us', ['us eu'], 'us eu', 'us eu ap', ''],
  ['a restriction', 'us', ['us eu'], 'eu us', 'eu', 'complete-copy row-in-copy rows-of-one-owner'],
  ['a restriction, where it leads', 'eu', ['us eu'], 'eu us', 'eu', ''],
  [
    'a restriction, for a region without tenants',
    'ap',
    ['us eu'],
    'eu us',
    'eu',
    'complete-copy row-in-copy rows-of-one-owner',
  ],
  ['a restriction to the owner of all', 'us', ['us eu'], 'us eu', 'us', ''],
  ['a second restriction', 'us', ['us eu', 'eu'], 'eu us', 'eu', 'row-in-copy'],
  [
    'a move to a region without a complete copy',
    'ap',
    ['us eu', 'eu us'],
    'us eu',
    'ap us',
    'at-home complete-copy owner-at-home row-in-copy rows-of-one-owner tenant-at-home',
  ],
])('%s, seen from %s', (_, region, others, from, to, expected) => {
  const [staying, change] = [others.map(placed), { from: placed(from), to: placed(to) }]
  const lost = lostNeeds([...staying, change.from], { home: undefined, changes: [change], staying: () => staying })
  expect([...lost(regionId(region)).keys()].toSorted().join(' ')).toBe(expected)
})

it.each([
  ['the first restriction', ['us eu'], 'eu', [expect.stringMatching(/refused without schema run --rows$/)]],
  ['a second one', ['us eu', 'eu'], 'eu', []],
  ['one to another region', ['us eu', 'eu'], 'us', [expect.stringMatching(/no database would hold every tenant$/)]],
])('tells what %s does to migrations', (_, others, region, expected) => {
  const [staying, from] = [others.map(placed), placed('us eu')]
  const changes = [{ from, to: { ...placed(region), residency: [regionId(region)] } }]
  expect(migrationWarnings([...staying, from], { home: undefined, changes, staying: () => staying })).toEqual(expected)
})
