import { expect, it } from 'vitest'
import { fatesOf } from './fates.ts'

/** Parses an owner, followed by its standbys. */
const placed = (regions: string) => ({ owner: regions.split(' ')[0], standbys: regions.split(' ').slice(1) })

it.each([
  ['a first restriction', 'us', ['us eu'], 'eu', 'complete-copy forwarded', 'forwarded'],
  ['a first restriction', 'us', ['us eu'], 'eu', 'row-in-copy forwarded', 'forwarded'],
  ['a first restriction', 'us', ['us eu'], 'eu', 'complete-copy', 'refused'],
  ['a first restriction', 'eu', ['us eu'], 'eu', 'complete-copy forwarded', 'waiting'],
  ['a first restriction', 'eu', ['us eu'], 'eu', 'complete-copy owner', 'refused'],
  ['an opposite restriction', 'us', ['us eu', 'eu'], 'us', 'complete-copy forwarded', 'refused'],
  ['an opposite restriction', 'eu', ['us eu', 'eu'], 'us', 'row-in-copy forwarded', 'forwarded'],
  ['an opposite restriction', 'us', ['us eu', 'eu'], 'us', 'complete-copy probed', 'forwarded'],
  ['an opposite restriction', 'eu', ['us eu', 'eu'], 'us', 'rows-of-one-owner probed', 'forwarded'],
  ['a move', 'us', ['us eu'], 'eu us', 'rows-of-one-owner probed', 'refused'],
  ['a move', 'us', ['us eu'], 'eu us', 'complete-copy probed', 'waiting'],
  ['a complete copy without an owner', 'us', ['us eu'], 'ap eu', 'complete-copy forwarded', 'refused'],
  ['a move', 'us', ['us eu'], 'eu us', 'complete-copy owner', 'waiting'],
  ['a move', 'us', ['us eu'], 'eu us', 'row-in-copy forwarded', undefined],
  ['a second move', 'us', ['us eu', 'eu us'], 'eu us', 'complete-copy forwarded', undefined],
  ['a move', 'us', ['us eu'], 'eu us', 'tenant-with-home', 'refused'],
  ['a move', 'us', ['us eu'], 'eu us', 'of-a-later-release', undefined],
  ['another standby', 'us', ['us eu'], 'us eu ap', 'mixed-write', undefined],
])('judges %s, seen from %s: case %#', (_, region, others, to, statement, expected) => {
  const [staying, change] = [others.map(placed), { from: placed('us eu'), to: placed(to) }]
  const fatesIn = fatesOf([...staying, change.from], { home: undefined, changes: [change], staying: () => staying })
  const [need, route] = statement.split(' ')
  expect(fatesIn(region)?.({ need, route })?.kind).toBe(expected)
})

it.each([
  [
    'an opposite restriction',
    ['us eu', 'eu'],
    'us',
    { need: 'complete-copy', route: 'forwarded', dependsOnRows: true },
  ],
  ['a first restriction', ['us eu'], 'eu', { need: 'complete-copy', route: 'owner', dependsOnRows: true }],
  ['a first restriction', ['us eu'], 'eu', { need: 'row-in-copy' }],
  ['a move', ['us eu'], 'eu us', { need: 'rows-of-one-owner', route: 'probed', dependsOnRows: true }],
])('only warns of what %s breaks for certain rows: case %#', (_, others, to, statement) => {
  const [staying, change] = [others.map(placed), { from: placed('us eu'), to: placed(to) }]
  const fatesIn = fatesOf([...staying, change.from], { home: undefined, changes: [change], staying: () => staying })
  expect(fatesIn('us')?.(statement)?.kind).toBe('risky')
})
