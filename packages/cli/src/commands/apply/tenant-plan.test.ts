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

const ruled = (rule: string): string => HOME.replace('open', `residency: ${rule}, open`)
const all = (ranges: readonly RangeDescriptor[], change: object) => ranges.map((range) => ({ ...range, ...change }))
const ONLY_EU = '{ tenant: 42, owner: eu, standbys: [], residency: [eu] }'

test.each([
  ['residency', file(ONLY_EU, ruled('none'))],
  ['keyspaceResidency', file(ONLY_EU).replace('ranges', 'residency: none, ranges')],
])('a tenant has a rule after each step that replaces the %s by its own', (field, text) => {
  for (const ranges of [whole, placed()]) {
    let map = RangeMap.empty.apply(all(ranges, { [field]: ['eu', 'us'] }))
    const ruleOf = (tenant: string) => {
      const range = map.find(whole[0].keyspace, spanOfTenant('bigint', tenant).start)
      return range?.residency ?? range?.keyspaceResidency
    }
    expect(plan(text, map.list()).problems).toEqual([])
    for (const { change } of plan(text, map.list()).steps) {
      map = changed(map, change)
      expect(ruleOf('42')).toBeDefined()
    }
    expect(['41', '42', '43'].map(ruleOf)).toEqual([undefined, ['eu'], undefined])
  }
})

test.each(['[eu, us]', 'none'])('an entry with the residency %s loosens no rule by omission', (rule) => {
  const ranges = placed({ standbys: [], residency: ['eu'] })
  const run = [ranges[0], { ...ranges[1], end: ranges[3].end }, ranges[4]]
  const stated = [42, 43, 44].map((tenant) => `{ tenant: ${tenant}, owner: eu, residency: ${rule} }`).join()
  for (const present of [ranges, run]) {
    for (const tenants of ['', '{ tenant: 42, owner: eu }'])
      expect(plan(file(tenants, ruled(rule)), present).problems).toMatchObject([
        { message: expect.stringContaining('loosen the residency eu of shop/42') },
      ])
    expect(plan(file(stated, ruled(rule)), present).problems).toEqual([])
  }
})

test('a tenant keeps its bounds if an interim rule makes its neighbours equal to it', () => {
  const ranges = placed({ owner: 'us', standbys: ['eu'], residency: ['ap', 'eu', 'us'] })
  const text = file(
    '{ tenant: 42, owner: us, residency: [ap, eu, us] }',
    "{ start: '', owner: ap, standbys: [eu], residency: [ap, eu] }",
  )
  expect(steps(text, [ranges[0], ranges[1], { ...ranges[2], end: ranges[4].end }]).slice(0, 2)).toEqual([
    'shop/42: keep this bound',
    'shop/43: keep this bound',
  ])
})

test('an export has all digits of a bound in JSON, and the number in YAML', () => {
  const ranges = placed({ cutFor: undefined })
  expect(exported(ranges, nodes, 'json').keyspaces[0].ranges[1].start).toBe('0000000000000000042')
  expect(exported(ranges, nodes, 'yaml').keyspaces[0].ranges[1].start).toBe('42')
})
