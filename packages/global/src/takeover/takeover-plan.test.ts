import {
  generation,
  keyOfText,
  keyspaceName,
  operationId,
  RANGES_PER_COMMIT_MAX,
  rangeId,
  regionId,
  waitMsOf,
} from '@meridian/topology'
import type { RangeDescriptor, RegionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { rankStandbys } from './choose-standby.ts'
import { planTakes } from './takeover-plan.ts'
import type { StandbyFacts, TakeRight, TakeWorld } from './takeover-plan.ts'

/**
 * `1@us/eu/ap`: range 1 of us with standbys eu and ap, active. `?`: vacant. `~60`: manual failover with a budget of
 * 60 s. `k:`: in keyspace k.
 */
function range(text: string): RangeDescriptor {
  const match = /^(?:([a-z]+):)?(\d+)@([a-z]+)((?:\/[a-z]+)*)(\?)?(?:~(\d+))?$/.exec(text)
  if (match === null) throw new Error(`no range: ${text}`)
  const [, keyspace = 'cities', id = '', owner = '', standbys = '', vacant, budgetS] = match
  return {
    rangeId: rangeId(Number(id)),
    keyspace: keyspaceName(keyspace),
    start: keyOfText(id.padStart(4, '0')),
    end: keyOfText(String(Number(id) + 1).padStart(4, '0')),
    owner: regionId(owner),
    standbys: standbys.split('/').filter(Boolean).map(regionId),
    generation: generation(1),
    status: vacant === undefined ? 'active' : 'vacant',
    failover: budgetS === undefined ? 'auto' : 'manual',
    anyLag: true,
    budgetMs: budgetS === undefined ? 0 : Number(budgetS) * 1000,
    operation: operationId('o'),
    stamp: { wallMs: 1, counter: 0, origin: 'x' },
  }
}

interface Facts {
  readonly right?: Partial<TakeRight>
  /**
   * `eu-`: has no standby pages. `eu~`: lags in every range. `eu%`, `eu0`: some or all shards have no write quorum.
   * `eu^`: has not finished its copy. `eu*`: has enough to do. `eu!drained`: may not get ranges, with the reason.
   */
  readonly standbys?: string
  readonly holds?: TakeWorld['holds']
  readonly importance?: Readonly<Record<number, number>>
}

function plan(ranges: string, { right, standbys = '', holds = [], importance = {} }: Facts = {}) {
  const has = (mark: string) => standbys.split(' ').includes(mark)
  const objection = (region: RegionId) =>
    standbys
      .split(' ')
      .find((each) => each.startsWith(`${region}!`))
      ?.slice(region.length + 1)
  return planTakes(
    { region: regionId('us'), forced: false, poweredOff: false, goneMs: 0, ...right },
    {
      ranges: ranges.split(' ').map(range),
      standbyFacts: (_, region) => ({
        hasPage: !has(`${region}-`),
        unfinished: has(`${region}^`),
        lagging: has(`${region}~`),
        ...(has(`${region}%`) ? { stopped: 'some' } : has(`${region}0`) ? { stopped: 'all' } : {}),
        ...(has(`${region}*`) ? { strain: 'has enough to do' } : {}),
      }),
      importance: (id) => importance[id] ?? 0,
      holds,
      objection,
    },
  )
}

/** `1>eu 2>ap`; `|` separates batches. */
const text = ({ batches }: ReturnType<typeof plan>): string =>
  batches.map(({ takes }) => takes.map(({ rangeId: id, target }) => `${id}>${target}`).join(' ')).join(' | ')

test.each<[string, Partial<StandbyFacts>, Partial<StandbyFacts>, boolean, string]>([
  ['within the limit', { lossMsMax: 5000 }, {}, false, '1 to eu, its first standby'],
  [
    'the first is beyond it',
    { lossMsMax: 5001 },
    { lossMsMax: 0 },
    false,
    '1 to ap, eu is further behind than the lag limit of 5.0 s',
  ],
  [
    'none is known to be within it',
    { lossMsMax: 5001 },
    {},
    false,
    '1 left: eu is further behind than the lag limit of 5.0 s, ap is not known to be within the lag limit of 5.0 s',
  ],
  [
    'an operator accepts the loss',
    { lossMsMax: 5001 },
    {},
    true,
    '1 to eu, its first standby, although it is further behind than the lag limit of 5.0 s',
  ],
  [
    'the second is synchronous',
    { lossMsMax: 0 },
    { lossMsMax: 0, synchronous: true },
    false,
    '1 to ap, its synchronous standby',
  ],
  [
    'the synchronous one still copies',
    { lossMsMax: 0 },
    { lossMsMax: 0, synchronous: true, unfinished: true },
    true,
    '1 to eu, its first standby',
  ],
  [
    'the first lacks the pool',
    { lossMsMax: 0, unfit: 'has no node of pool shop' },
    { lossMsMax: 0 },
    true,
    '1 to ap, eu has no node of pool shop',
  ],
])('a range with a lag limit: %s', (_, eu, ap, forced, note) => {
  const planned = planTakes(
    { region: regionId('us'), forced, poweredOff: false, goneMs: 0 },
    {
      ranges: [{ ...range('1@us/eu/ap'), maxLagMs: 5000 }],
      standbyFacts: (__, region) => ({ hasPage: true, ...(region === 'eu' ? eu : ap) }),
      importance: () => 0,
      holds: [],
      objection: () => undefined,
    },
  )
  expect(planned.note).toBe(note)
})

test.each<[string, string, Facts, string, string]>([
  ['the first standby', '1@us/eu/ap', {}, '1>eu', '1 to eu, its first standby'],
  ['ranges of other regions stay', '1@eu/us 2@us/eu', {}, '2>eu', '1 to eu, its first standby'],
  ['a drained standby is skipped', '1@us/eu/ap', { standbys: 'eu!is-drained' }, '1>ap', '1 to ap, eu is-drained'],
  [
    'a standby without a page is skipped',
    '1@us/eu/ap',
    { standbys: 'eu-' },
    '1>ap',
    '1 to ap, eu has no standby page of it',
  ],
  [
    'a copy that is not finished is never taken automatically',
    '1@us/eu',
    { standbys: 'eu^' },
    '',
    '1 left: eu has not finished its copy of it',
  ],
  [
    'an operator may take a copy that is not finished',
    '1@us/eu',
    { standbys: 'eu^', right: { forced: true } },
    '1>eu',
    '1 to eu, its first standby, although it has not finished its copy of it',
  ],
  ['a vacant range needs no page', '1@us/eu?', { standbys: 'eu-' }, '1>eu', '1 to eu, its first standby'],
  [
    'a standby that lags is skipped if another one can take the range',
    '1@us/eu/ap',
    { standbys: 'eu~' },
    '1>ap',
    '1 to ap, eu lags',
  ],
  [
    'a standby that lags is chosen if there is no other one',
    '1@us/eu/ap',
    { standbys: 'eu~ ap-' },
    '1>eu',
    '1 to eu, its first standby, although it lags',
  ],
  [
    'a standby with too few nodes for some shards is skipped if another one can take the range',
    '1@us/eu/ap',
    { standbys: 'eu%' },
    '1>ap',
    '1 to ap, eu has no write quorum for some of its shards',
  ],
  [
    'a standby that could write to no shard gets nothing, even if there is no other one',
    '1@us/eu/ap 2@us/eu?',
    { standbys: 'eu0 ap-' },
    '2>eu',
    '1 left: eu has no write quorum for it, ap has no standby page of it; 1 to eu, its first standby',
  ],
  [
    'a standby without capacity is skipped if another one can take the range',
    '1@us/eu/ap 2@us/eu',
    { standbys: 'eu*' },
    '1>ap 2>eu',
    '1 to ap, eu has enough to do; 1 to eu, its first standby, although it has enough to do',
  ],
  [
    'no standby can take the range',
    '1@us/eu/ap',
    { standbys: 'eu- ap!late' },
    '',
    '1 left: eu has no standby page of it, ap late',
  ],
  ['the range has no standby', '1@us', {}, '', '1 left: it has no standby'],
  ['the range has manual failover', '1@us/eu~60', {}, '', '1 left: fails over by hand only'],
  [
    'manual failover, before the budget has ended',
    '1@us/eu~60',
    { right: { forced: true, goneMs: 60_000 } },
    '',
    '1 left: waits for the budget of its owner to end, 61.5 s after its last renewal, or for --powered-off',
  ],
  [
    'manual failover, after the budget has ended',
    '1@us/eu~60',
    { right: { forced: true, goneMs: waitMsOf(60_000) } },
    '1>eu',
    '1 to eu, its first standby',
  ],
  [
    'manual failover, region attested to be off',
    '1@us/eu~60',
    { right: { forced: true, poweredOff: true } },
    '1>eu',
    '1 to eu, its first standby',
  ],
])('%s', (_, ranges, facts, takes, note) => {
  const made = plan(ranges, facts)
  expect({ takes: text(made), note: made.note }).toEqual({ takes, note })
})

test('the hold of a lowered budget protects exactly its keys until the old budget has run out', () => {
  const hold = { ...range('2@us'), operation: operationId('lower'), budgetMs: 60_000 }
  const at = (knownMs: number) => text(plan('1@us/eu 2@us/eu 3@us/eu', { holds: [{ ...hold, knownMs }] }))
  expect(at(waitMsOf(60_000) - 1)).toBe('1>eu 3>eu')
  expect(at(waitMsOf(60_000))).toBe('1>eu 2>eu 3>eu')
  const other = { ...hold, keyspace: keyspaceName('other'), knownMs: 0 }
  expect(text(plan('2@us/eu', { holds: [other] }))).toBe('2>eu')
  expect(text(plan('2@us/eu', { holds: [{ ...hold, knownMs: 0 }], right: { poweredOff: true } }))).toBe('2>eu')
})

test('a takeover is complete if only an operator can move the rest, but not if a standby may still become able to', () => {
  expect(plan('1@us/eu~60 2@us/eu').settled).toBe(true)
  expect(plan('1@us').settled).toBe(true)
  expect(plan('1@us/eu', { standbys: 'eu-' }).settled).toBe(false)
  expect(plan('1@us/eu~60', { right: { forced: true } }).settled).toBe(false)
})

test('ranges are taken over by importance, then by range id, in full batches of one keyspace each', () => {
  expect(text(plan('1@us/eu 2@us/eu 3@us/eu', { importance: { 3: 9, 2: 1 } }))).toBe('3>eu 2>eu 1>eu')
  expect(text(plan('1@us/eu k:2@us/eu 3@us/eu k:4@us/eu'))).toBe('1>eu 3>eu | 2>eu 4>eu')
  const many = Array.from({ length: 2 * RANGES_PER_COMMIT_MAX + 1 }, (_, index) => `${index + 1}@us/eu`).join(' ')
  expect(plan(many).batches.map(({ takes }) => takes.length)).toEqual([RANGES_PER_COMMIT_MAX, RANGES_PER_COMMIT_MAX, 1])
})

const US_LOST: TakeRight = { region: regionId('us'), forced: false, poweredOff: false, goneMs: 0 }
const worldWith = (eu: Partial<StandbyFacts>, ap: Partial<StandbyFacts>): TakeWorld => ({
  ranges: [range('1@us/eu/ap')],
  standbyFacts: (_, region) => ({ hasPage: true, ...(region === 'eu' ? eu : ap) }),
  importance: () => 0,
  holds: [],
  objection: () => undefined,
})
const applied = (index: bigint, more: Partial<StandbyFacts> = {}): Partial<StandbyFacts> => ({
  position: { generation: 2n, index, isStreaming: false },
  lagging: false,
  ...more,
})
const streaming = (index: bigint): Partial<StandbyFacts> => ({ position: { generation: 2n, index, isStreaming: true } })
const [BY_HAND, TO_EU] = [{ forced: true }, { forced: true, target: regionId('eu') }]
const [ALONE, LAGS] = [{ outOfStep: 'is not in step' }, { lagging: true }]
const [STRAINED, UNFIT] = [{ strain: 'is strained' }, { unfit: 'is unfit' }]

test.each<[string, Partial<StandbyFacts>, Partial<StandbyFacts>, Partial<TakeRight>, string]>([
  [
    'neither is in step',
    applied(5n, ALONE),
    applied(9n, ALONE),
    BY_HAND,
    'to ap, eu is behind ap, although it is not in step',
  ],
  ['the first is slightly behind', applied(8n), applied(9n), {}, 'to ap, eu is behind ap'],
  ['both lag', applied(5n, LAGS), applied(9n, LAGS), {}, 'to ap, eu is behind ap, although it lags'],
  ['both are equal', applied(9n), applied(9n), {}, 'to eu, its first standby'],
  ['both keep up with a running owner', streaming(8n), streaming(9n), {}, 'to eu, its first standby'],
  ['the first is unknown', {}, applied(9n), {}, 'to ap, eu has not reported its position'],
  [
    'the first still has the log of an earlier owner',
    { position: { generation: 1n, index: 99n, isStreaming: false } },
    applied(9n),
    {},
    'to ap, eu is behind ap',
  ],
  [
    'the first still copies',
    { unfinished: true },
    LAGS,
    BY_HAND,
    'to ap, eu has not finished its copy of it, although it lags',
  ],
  [
    'the synchronous one has every acknowledged write',
    applied(9n),
    applied(8n, { synchronous: true }),
    {},
    'to ap, its synchronous standby',
  ],
  ['a strained one is slightly ahead', applied(9n, STRAINED), applied(8n), {}, 'to ap, eu is strained'],
  [
    'a strained one is far ahead',
    applied(1n, LAGS),
    applied(99n, STRAINED),
    {},
    'to ap, eu is behind ap, although it is strained',
  ],
  [
    'the much better one is excluded',
    applied(1n, LAGS),
    applied(99n, UNFIT),
    BY_HAND,
    'left: ap has a newer copy than eu, but is unfit. To accept the loss, add --to eu',
  ],
  [
    'the operator accepts that',
    applied(1n, LAGS),
    applied(99n, UNFIT),
    TO_EU,
    'to eu, named by the operator, although it lags',
  ],
  [
    'the operator names the worse one',
    applied(5n),
    applied(9n, { synchronous: true }),
    TO_EU,
    'to eu, named by the operator',
  ],
  ['the named one is excluded', applied(9n, UNFIT), applied(9n), TO_EU, 'left: eu is unfit'],
  [
    'the named one is no standby of this range',
    applied(5n),
    applied(9n),
    { forced: true, target: regionId('sa') },
    'to ap, eu is behind ap',
  ],
])('the choice between two copies: %s', (_, eu, ap, right, note) => {
  const planned = planTakes({ ...US_LOST, ...right }, worldWith(eu, ap))
  expect(planned.note).toBe(`1 ${note}`)
})

const NO_USERS = { globalRows: { missing: true } }
const usersUntil = (wallMs: number): Partial<StandbyFacts> => ({ globalRows: { missing: false, wallMs } })
const [OLD_USERS, RECENT_USERS, ALL_USERS] = [usersUntil(1000), usersUntil(59_800), usersUntil(60_000)]
const EU_LACKS = 'eu lacks the global rows, and takes no writes until it has them'
const [EU_OLDER, AP_NEWEST] = ['eu has older global rows than ap', 'ap has the newest global rows']

test.each<[string, Partial<StandbyFacts>, Partial<StandbyFacts>, { forced?: boolean; isHome?: true }, string[]]>([
  ['the first has none', applied(9n, NO_USERS), applied(9n, ALL_USERS), BY_HAND, ['ap', EU_LACKS]],
  ['the first has none, and both lag', { ...LAGS, ...NO_USERS }, { ...LAGS, ...ALL_USERS }, {}, ['ap', EU_LACKS]],
  ['a closed range is avoided', applied(9n, NO_USERS), applied(8n, ALL_USERS), {}, ['ap', EU_LACKS]],
  ['by hand, no write is given up', applied(9n, NO_USERS), applied(8n, ALL_USERS), BY_HAND, [EU_LACKS, 'ap']],
  ['the other one lags', applied(99n, NO_USERS), applied(1n, { ...LAGS, ...ALL_USERS }), {}, [EU_LACKS, 'ap']],
  ['the synchronous one has none', { synchronous: true, ...NO_USERS }, ALL_USERS, {}, [EU_LACKS, 'ap']],
  ['the first has old ones', applied(9n, OLD_USERS), applied(9n, ALL_USERS), {}, ['ap', EU_OLDER]],
  ['old ones cost no writes of tenants', applied(9n, OLD_USERS), applied(8n, ALL_USERS), {}, [EU_OLDER, 'ap']],
  ['both follow a running home', applied(9n, RECENT_USERS), applied(9n, ALL_USERS), {}, ['eu', 'ap']],
  [
    'one does not report them',
    applied(9n),
    applied(9n, ALL_USERS),
    {},
    ['eu has not reported the age of its global rows', 'ap'],
  ],
  ['the home is lost', applied(8n, RECENT_USERS), applied(9n, ALL_USERS), { isHome: true }, [AP_NEWEST, EU_OLDER]],
  [
    'the home is lost, and ap has set a tenant aside',
    applied(9n, OLD_USERS),
    applied(5n, ALL_USERS),
    { isHome: true },
    [AP_NEWEST, EU_OLDER],
  ],
])('global rows in the ranking of standbys: %s', (_, eu, ap, { forced = false, isHome }, expected) => {
  const lost = { ...range('1@us/eu/ap'), ...(isHome && { start: keyOfText('') }) }
  const ranked = rankStandbys(lost, { ...US_LOST, forced }, worldWith(eu, ap))
  expect(ranked.map(({ region, globalRows }) => `${region} ${globalRows.remark ?? ''}`.trim())).toEqual(expected)
})
