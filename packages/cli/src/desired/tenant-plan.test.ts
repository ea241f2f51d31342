import { parseDesired, yamlText } from '@meridian/deploy/desired'
import { RangeMap, spanOfTenant } from '@meridian/topology'
import type { RangeDescriptor } from '@meridian/topology'
import { expect, test } from 'vitest'
import { exported } from './exported.ts'
import { changed, planOf } from './plan.ts'

const nodes = [{ pool: 'shop', abilities: ['integer-keys', 'relabel'], status: 'up', duty: 'serving' }] as never
const HOME = "{ start: '', owner: us, standbys: [eu], open: true }"
const file = (tenants: string, ranges = HOME): string =>
  `keyspaces: [{ name: shop, pool: shop, ranges: [${ranges}], tenants: [${tenants}] }]`
const plan = (text: string, ranges: readonly RangeDescriptor[]) =>
  planOf(parseDesired(text, 'f.yaml'), ranges, ['us', 'eu', 'ap'], { nodes })
const steps = (...given: Parameters<typeof plan>): string[] => plan(...given).steps.map(({ text }) => text)

const whole = plan(file(''), [])
  .steps.reduce((map, { change }) => changed(map, change), RangeMap.empty)
  .list()
/** As a job leaves it: 42 and 44 are in eu. */
const placed = (change: object = {}) =>
  ['0', '42', '43', '44', '45'].map((tenant, at, all) => ({
    ...whole[0],
    rangeId: at + 1,
    start: spanOfTenant('bigint', tenant).start,
    end: spanOfTenant('bigint', all[at + 1] ?? '0').start,
    ...(at > 0 && { cutFor: ['job'] }),
    ...(at % 2 === 1 && { owner: 'eu', standbys: ['us'], ...change }),
  })) as unknown as RangeDescriptor[]

test('placed tenants are exported as tenants, and come back by one job', () => {
  const ranges = placed({ residency: ['eu', 'us'] })
  const document = exported(ranges, nodes)
  expect(document.keyspaces).toMatchObject([{ ranges: [{ start: '' }], tenants: [{ tenant: '42' }, { tenant: '44' }] }])
  expect(plan(yamlText(document), ranges)).toEqual({ steps: [], held: [], problems: [] })
  expect(steps(yamlText(document), []).at(-1)).toMatch(
    /^shop: place 2 tenants: 42 in eu, standbys us, residency eu,us; 44/,
  )
})

test('a tenant that the file does not name goes back, unless a takeover has moved it', () => {
  const text = file('{ tenant: 42, owner: eu }')
  expect(steps(text, placed())).toEqual(['shop: place 1 tenant: 44 in us, standbys eu'])
  expect(plan(text, placed({ returnTo: 'us' }))).toMatchObject({
    steps: [],
    held: [expect.stringContaining('shop/44 left us')],
  })
})

test('a bound of a job is made permanent before an entry beside it changes', () => {
  const text = file('{ tenant: 42, owner: eu }, { tenant: 44, owner: eu }', `${HOME}, { start: '45', owner: eu }`)
  expect(steps(text, placed())).toEqual(['shop/45: keep this bound', 'shop/45: transfer from us to eu'])
})

test.each([
  [file('{ tenant: 42, owner: eu }, { tenant: 042, owner: eu }'), 'named twice'],
  [file('{ tenant: x, owner: eu }'), 'use an integer'],
  [file('{ tenant: 1, owner: mars }'), 'no region mars'],
  [file('{ tenant: 1, owner: us, residency: [eu] }'), 'outside the residency'],
  [file('{ tenant: 1, owner: eu, residency: [eu] }', HOME.replace('us', 'ap')), 'would copy it to ap'],
])('refuses %s', (text, message) => {
  expect(plan(text, whole).problems).toMatchObject([
    { path: ['keyspaces', 0, 'tenants', expect.any(Number)], message: expect.stringContaining(message) },
  ])
})
