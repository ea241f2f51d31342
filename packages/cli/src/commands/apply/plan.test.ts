import { readFileSync } from 'node:fs'
import { desiredExcess, parseDesired, yamlText } from '@meridian/deploy/desired'
import { keyspaceName, RangeMap, regionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { exported } from './exported.ts'
import { changed, planOf } from './plan.ts'
import { unlistedIn } from './unlisted.ts'

const REGIONS = ['us-east', 'eu-west']
const page = readFileSync(new URL('../../../../../docs/operating/desired-state.md', import.meta.url), 'utf8')
const EXAMPLE = /```yaml\n([^`]+)/.exec(page)?.[1] ?? ''
const read = (text: string) => parseDesired(text, 'f.yaml', planOf(parseDesired(text, 'f.yaml'), [], REGIONS).problems)
const applied = (map: RangeMap, text: string, count = Infinity) =>
  planOf(read(text), map.list(), REGIONS)
    .steps.slice(0, count)
    .reduce((next, { change }) => changed(next, change), map)
const world = applied(RangeMap.empty, EXAMPLE)
const NOTHING = { steps: [], held: [], problems: [] }

test('an apply that is interrupted at any step converges, and its export changes nothing', () => {
  const moved = EXAMPLE.replaceAll(/us-east|eu-west/g, (id) => (id === 'us-east' ? 'eu-west' : 'us-east')).replace(
    'FR',
    String.raw`\x00\xff 007`,
  )
  for (const [from, text] of [
    [RangeMap.empty, EXAMPLE],
    [world, moved],
  ] as const)
    for (let count = 0; count < 12; count += 1) {
      const ranges = applied(applied(from, text, count), text).list()
      expect(ranges.length).toBeGreaterThan(1)
      expect(planOf(read(text), ranges, REGIONS)).toEqual(NOTHING)
      expect(planOf(read(yamlText(exported(ranges))), ranges, REGIONS)).toEqual(NOTHING)
    }
})

test('a takeover is reported, and undone only on request', () => {
  const [east, west] = REGIONS.map(regionId) as [never, never]
  const taken = world
    .list(keyspaceName('towns'))
    .map((range) => (range.owner === east ? { ...range, owner: west, standbys: [east], returnTo: east } : range))
  expect(planOf(read(EXAMPLE), taken, REGIONS)).toMatchObject({
    steps: [],
    held: [expect.stringContaining('takeover')],
  })
  expect(planOf(read(EXAMPLE), taken, REGIONS, { failBack: true }).steps.map(({ change }) => change.kind)).toEqual([
    'transfer',
  ])
})

test('an error names file and line', () => {
  expect(() => read(EXAMPLE.replace('owner: eu-west', 'owner: mars'))).toThrow(/^f\.yaml:8:\d+ .*no region mars/)
})

test('tabs are named as the cause', () => {
  expect(() => read(EXAMPLE.replaceAll(/^ +/gm, '\t'))).toThrow(/^f\.yaml:2:1 [^\n]*tabs[^\n]*spaces$/)
})

test('an export changes nothing after a region that a rule names was removed', () => {
  const ranges = world
    .list()
    .map((range) => ({ ...range, spares: ['gone'], keyspaceResidency: ['eu-west', 'gone', 'us-east'] })) as never
  expect(planOf(parseDesired(yamlText(exported(ranges)), 'f.yaml'), ranges, REGIONS)).toEqual(NOTHING)
})

test('an export of 50,000 ranges with rules is within the limits of a file, and a larger file is noticed', () => {
  const regions = ['ap-southeast', ...REGIONS]
  const range = { ...world.list()[0], start: 'tenant-1000001', standbys: regions.slice(0, 2), residency: regions }
  const [head, entry] = yamlText(exported([range] as never)).split(/(?<=ranges:\n)/)
  expect(desiredExcess(head + entry.repeat(50_000))).toBeUndefined()
  expect(desiredExcess(head + entry.repeat(200_000))).toBe('more than 25 MiB')
})

test('keyspaces and bounds that the file lacks are told, unless it has no such section', () => {
  const unlisted = (text: string) => unlistedIn(read(text), world.list())
  expect(unlisted(EXAMPLE)).toEqual({ keyspaces: [], bounds: [] })
  expect(unlisted('roles: []')).toEqual({ keyspaces: [], bounds: [] })
  expect(unlisted(EXAMPLE.replace('towns', 'other')).keyspaces).toEqual(['towns'])
  expect(unlisted(EXAMPLE.replace('FR', 'GB')).bounds).toEqual([expect.stringContaining('towns/FR')])
})

test('a new keyspace of a pool reads numbers as its nodes do', () => {
  const file = parseDesired(EXAMPLE.replace('ranges:', 'pool: shop\n    ranges:').replace('FR', "'50'"), 'f.yaml')
  const nodes = [{ pool: 'shop', abilities: ['integer-keys'], status: 'up', duty: 'serving' }] as never
  expect(planOf(file, [], REGIONS, { nodes }).steps[1]?.change).toMatchObject({ at: ['50'.padStart(19, '0')] })
  expect(planOf(file, [], REGIONS).problems).toMatchObject([{ message: expect.stringContaining('no node of pool') }])
})

test.each([
  ['towns', { pool: 'towns' }],
  ['other', {}],
])('a new keyspace that names no pool, beside the node pool %s', (pool, placement) => {
  const nodes = [{ pool, status: 'up', duty: 'serving' }] as never
  const { steps } = planOf(parseDesired(EXAMPLE, 'f.yaml'), [], REGIONS, { nodes })
  expect(steps[0]?.change).toHaveProperty('placement', placement)
})

const tenant = (range: string, keyspace = '') =>
  parseDesired(`keyspaces: [{name: t, ${keyspace} ranges: [{start: '', open: true, ${range}}]}]`, 'f.yaml')
const restricted = planOf(tenant('owner: us-east, residency: [us-east]'), [], REGIONS).steps.reduce(
  (next, { change }) => changed(next, change),
  RangeMap.empty,
)

test('a restricted range moves under a rule that allows both regions', () => {
  const { steps } = planOf(tenant('owner: eu-west, standbys: [], residency: [eu-west]'), restricted.list(), REGIONS)
  expect(steps.map(({ text }) => text)).toEqual([
    expect.stringContaining('residency eu-west,us-east, until'),
    expect.stringContaining('transfer from us-east to eu-west'),
    expect.stringContaining('standbys none'),
    expect.stringMatching(/residency eu-west$/),
  ])
})

test.each([
  ['owner: eu-west', '', 'its residency allows only us-east'],
  ['owner: eu-west, residency: [eu-west]', '', 'list its standbys'],
  ['owner: us-east', 'residency: [eu-west],', 'us-east is outside the residency'],
  ['owner: us-east, residency: [us-east, mars]', '', 'no region mars'],
])('a file against a rule is refused: %s %s', (range, keyspace, says) => {
  const { problems } = planOf(tenant(range, keyspace), restricted.list(), REGIONS)
  expect(problems.map(({ message }) => message)).toEqual([expect.stringContaining(says)])
})

test('a rule waits for a range that a takeover moved', () => {
  const taken = restricted.list().map((range) => ({ ...range, returnTo: regionId('eu-west') }))
  const { held, problems } = planOf(tenant('owner: eu-west, standbys: [], residency: [eu-west]'), taken, REGIONS)
  expect(problems).toEqual([])
  expect(held).toEqual([expect.stringContaining('takeover'), expect.stringContaining('waits')])
})
