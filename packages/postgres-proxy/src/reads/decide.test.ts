import { needsOf } from '@meridian/postgres/statements'
import { describe, expect, it } from 'vitest'
import { isCurrent, viewAfter } from './copy-watch.ts'
import { decide, isPlainWrite } from './decide.ts'
import type { Judged, Situation } from './decide.ts'
import { decideUses } from './per-database.ts'
import { maxAgeOf, ReadSettings } from './settings.ts'

const kinds = (...names) => new Set(names)
const statement = (reach, more: object = {}): Judged => ({
  reach,
  pins: reach === 'open' || reach === 'none' ? [] : ['pin'],
  writes: kinds(),
  locks: kinds(),
  regional: undefined,
  why: reach === 'open' ? 'does not confine notes to a tenant' : undefined,
  ...more,
})
const [writes, locks] = [{ writes: kinds('tenant') }, { locks: kinds('tenant') }]
const STATEMENTS = {
  'global read': statement('none'),
  'global lock': statement('none', { locks: kinds('global') }),
  job: statement('none', { regional: 'uses the local table jobs' }),
  'sign-up': statement('insert', { ...writes, pins: [] }),
  insert: statement('insert', writes),
  read: statement('pinned'),
  write: statement('pinned', writes),
  lock: statement('pinned', locks),
  delete: statement('keyed', { ...writes, needsLatest: true }),
  'open delete': statement('open', { ...writes, needsLatest: true }),
  'global delete': statement('none', { writes: kinds('global'), searchesGlobal: true }),
  copy: statement('open', { ...writes, onlyInserts: true }),
  xmin: statement('pinned', { ownerOnly: 'reads the system column xmin' }),
  'materialized view': statement('none', { homeOnly: 'uses the materialized view totals' }),
  setval: statement('none', { unproven: 'calls setval()' }),
  'dynamic SQL': statement('open', { unproven: 'calls run()', needsLatest: true }),
  'open read': statement('open'),
  'open write': statement('open', writes),
  'open lock': statement('open', locks),
  'clean-up': statement('open', { writes: kinds('global') }),
}
const USUAL: Situation = {
  owner: 'unknown',
  copy: 'current',
  hasLatest: true,
  mayLackGlobalRows: false,
  hasTenant: false,
  isReading: true,
  hasPolled: true,
  mayOwnAll: false,
  isOverdue: false,
  isAtHome: true,
  isAway: false,
  mayLeave: true,
  regional: undefined,
  isSerializable: false,
  hasOldSnapshot: false,
  keepsToOwned: false,
}

function outcome(judged: Judged, situation: Partial<Situation>): string {
  const decision = decide(judged, { ...USUAL, regional: judged.regional, ...situation })
  return decision.kind === 'refuse' ? decision.error.code : decision.kind
}

it.each([
  [{}, {}, /^Name the tenant that it works for/],
  [{}, { hasTenant: true, isAway: true }, /^Its transaction has left the region of its tenant/],
  [{ homeOnly: 'changes a role', changesRoles: true }, {}, /a tenant that the home owns.* a statement of its own/],
  [
    { homeOnly: 'changes a role', changesRoles: true },
    { hasTenant: true, isAway: true },
    /a tenant that the home owns/,
  ],
])('dynamic SQL with %j in the situation %j gets the hint %s', (more, situation, hint) => {
  expect(decide({ ...STATEMENTS['dynamic SQL'], ...more }, { ...USUAL, ...situation })).toMatchObject({
    error: { hint: expect.stringMatching(hint) },
  })
})

describe('the decision', () => {
  const [GO, NO] = ['go-to-owner', '0A000']
  const [here, elsewhere, frozen] = [{ owner: 'here' }, { owner: 'elsewhere' }, { owner: 'frozen' }] as const
  const stays = { mayLeave: false }

  it.each<[keyof typeof STATEMENTS, Partial<Situation>, string, string, string]>([
    ['global read', {}, 'run', 'run', 'run'],
    ['global lock', {}, 'run', 'run', 'run'],
    ['global lock', { isAtHome: false }, 'go-home', 'go-home', 'go-home'],
    ['global lock', { isAtHome: false, ...stays }, NO, NO, NO],
    ['job', {}, 'run', 'run', 'run'],
    ['job', { isAway: true }, 'go-back', 'go-back', 'go-back'],
    ['job', { isAway: true, ...stays }, NO, NO, NO],
    ['sign-up', {}, 'run', 'run', 'run'],
    ['insert', here, 'run', 'run', 'run'],
    ['insert', elsewhere, GO, GO, GO],
    ['insert', { ...elsewhere, keepsToOwned: true }, GO, GO, GO],
    ['insert', { ...elsewhere, ...stays }, 'run', 'wait', NO],
    ['insert', { ...elsewhere, regional: 'uses NOTIFY' }, NO, NO, NO],
    ['insert', { owner: 'unasked' }, 'look-up', 'look-up', 'look-up'],
    ['insert', { owner: 'missing', hasLatest: false }, 'wait', 'wait', NO],
    ['delete', { owner: 'unasked' }, 'look-up', 'look-up', 'look-up'],
    ['delete', { ...here, hasLatest: false }, 'run', 'run', 'run'],
    ['delete', { ...elsewhere, hasLatest: false }, GO, GO, GO],
    ['delete', { ...elsewhere, ...stays, hasLatest: false }, 'wait', 'wait', NO],
    ['delete', { owner: 'missing', hasLatest: false }, 'wait', 'wait', NO],
    ['delete', { owner: 'missing' }, 'run', 'wait', NO],
    ['lock', { owner: 'missing', hasLatest: false }, 'wait', 'wait', NO],
    ['open delete', { hasLatest: false, isOverdue: true }, '57P03', '57P03', NO],
    ['global delete', { isAtHome: false, mayLackGlobalRows: true }, 'go-home', 'go-home', 'go-home'],
    ['copy', { hasTenant: true }, 'run', 'run', 'run'],
    ['xmin', elsewhere, GO, GO, GO],
    ['xmin', {}, NO, NO, NO],
    ['materialized view', { isAtHome: false, hasTenant: true }, 'go-home', 'go-home', 'go-home'],
    ['materialized view', { isAtHome: false, ...stays }, NO, NO, NO],
    ['setval', here, NO, NO, NO],
    ['setval', { hasTenant: true }, 'run', 'run', 'run'],
    ['dynamic SQL', {}, NO, NO, NO],
    ['dynamic SQL', { hasTenant: true }, 'run', 'wait', NO],
    ['clean-up', { hasTenant: true }, 'run', 'wait', NO],
    ['open lock', { hasTenant: true }, NO, NO, NO],
    ['insert', { owner: 'missing' }, 'run', 'wait', NO],
    ['write', frozen, GO, GO, GO],
    ['write', { ...frozen, ...stays }, 'run', 'run', 'run'],
    ['read', here, 'run', 'run', 'run'],
    ['read', elsewhere, 'run', GO, GO],
    ['read', { ...elsewhere, hasPolled: false }, 'run', 'wait', GO],
    ['read', { ...elsewhere, ...stays }, 'run', 'wait', NO],
    ['read', { ...elsewhere, regional: 'uses NOTIFY' }, 'run', 'wait', NO],
    ['read', { ...elsewhere, isSerializable: true }, GO, GO, GO],
    ['read', { ...elsewhere, hasOldSnapshot: true }, GO, GO, GO],
    ['read', { owner: 'unasked' }, 'run', 'look-up', 'look-up'],
    ['read', { owner: 'missing' }, 'run', 'wait', NO],
    ['lock', here, 'run', 'run', 'run'],
    ['lock', elsewhere, GO, GO, GO],
    ['lock', { ...elsewhere, ...stays }, NO, NO, NO],
    ['lock', { owner: 'unasked' }, 'look-up', 'look-up', 'look-up'],
    ['lock', { owner: 'missing' }, 'run', 'wait', NO],
    ['open read', {}, 'run', 'wait', NO],
    ['open read', { hasPolled: false }, 'run', 'wait', 'wait'],
    ['open read', { isOverdue: true }, 'run', '57P03', NO],
    ['open read', { isSerializable: true }, NO, NO, NO],
    ['open read', { hasOldSnapshot: true }, '40001', 'wait', NO],
    ['open read', { hasOldSnapshot: true, isAway: true }, NO, 'wait', NO],
    ['open write', {}, 'run', 'wait', NO],
    ['open write', { keepsToOwned: true }, 'run', 'run', 'run'],
    ['open lock', {}, NO, NO, NO],
    ['open lock', { mayOwnAll: true }, 'wait', 'wait', 'wait'],
    ['open lock', { keepsToOwned: true }, 'run', 'run', 'run'],
    ['clean-up', { keepsToOwned: true }, 'run', 'wait', NO],
  ])('%s, %j: %s with a current copy, %s with a late one, %s without', (name, situation, ...wanted) => {
    const copies = ['current', 'late', 'absent'] as const
    expect(copies.map((copy) => outcome(STATEMENTS[name], { ...situation, copy }))).toEqual(wanted)
  })

  it.each<[keyof typeof STATEMENTS, Partial<Situation>, string]>([
    ['open read', {}, 'forward'],
    ['open read', { hasTenant: true }, 'forward'],
    ['open read', { completeCopy: 'late' }, 'forward'],
    ['open read', { completeCopy: 'late', isOverdue: true }, '57P03'],
    ['open read', stays, NO],
    ['open read', { regional: 'uses NOTIFY' }, NO],
    ['open read', { isSerializable: true }, NO],
    ['open write', {}, 'forward'],
    ['open lock', {}, NO],
    ['dynamic SQL', { hasTenant: true }, NO],
    ['clean-up', { keepsToOwned: true }, NO],
    ['lock', { owner: 'missing' }, 'forward'],
    ['read', { owner: 'missing' }, 'forward'],
    ['read', here, 'run'],
    ['read', elsewhere, GO],
    ['copy', { isGuarded: true }, 'run'],
  ])('%s, %j: %s if only another owner has a complete copy', (name, situation, wanted) => {
    expect(outcome(STATEMENTS[name], { copy: 'absent', completeCopy: 'current', ...situation })).toBe(wanted)
  })

  it('never runs on rows of another owner without a current copy, never locks them, and never waits for ever', () => {
    const flags = [
      'hasPolled',
      'mayOwnAll',
      'isOverdue',
      'isAtHome',
      'isAway',
      'mayLeave',
      'isSerializable',
      'hasOldSnapshot',
    ]
    const wrong: string[] = []
    for (const [name, judged] of Object.entries(STATEMENTS))
      for (const owner of ['elsewhere', 'unasked', 'missing', 'unknown'] as const)
        for (const copy of ['current', 'late', 'absent'] as const)
          for (let bits = 0; bits < 2 ** flags.length; bits++) {
            const at = { owner, copy, ...Object.fromEntries(flags.map((flag, n) => [flag, (bits >> n) % 2 === 1])) }
            const { isOverdue, hasOldSnapshot, mayLeave } = { ...USUAL, ...at }
            const kind = outcome(judged, at)
            const isSafe = copy === 'current' && !hasOldSnapshot && (!judged.locks.has('tenant') || owner === 'missing')
            const isRight =
              kind === 'run'
                ? judged.reach === 'none' || name === 'sign-up' || isSafe
                : kind === 'wait'
                  ? !isOverdue
                  : mayLeave || !kind.startsWith('go')
            if (!isRight) wrong.push(`${name} ${JSON.stringify(at)}: ${kind}`)
          }
    expect(wrong.slice(0, 3)).toEqual([])
  })
})

describe('what is announced', () => {
  /** Where the proxy leads the first statement of a transaction, whose tenant is in the database `owner`. */
  function isRefused(analysis, { owner, home, isComplete }): boolean {
    let [database, mayLeave, isFound] = ['reading', true, false]
    for (;;) {
      const copy = isComplete || database !== 'reading' ? 'current' : 'absent'
      const isLost = analysis.reach === 'keyed' && database !== owner && copy === 'absent'
      const known = isLost ? 'missing' : database === owner ? 'here' : 'elsewhere'
      const at = {
        owner: analysis.reach === 'open' ? 'unknown' : analysis.reach === 'keyed' && !isFound ? 'unasked' : known,
        copy,
        mayLeave,
        isAtHome: database === home,
        isAway: database !== 'reading',
      }
      const kind = outcome(analysis, at)
      const place = { isHome: database === home, ownsAll: false, regional: [], isOverdue: false }
      if (kind === 'run') return decideUses(analysis.perDatabase, place) !== 'run'
      if (kind === '0A000') return true
      if (kind === 'look-up') isFound = true
      else [database, mayLeave] = [{ 'go-home': home, 'go-to-owner': owner }[kind] ?? expect.fail(kind), false]
    }
  }
  const isMet = (need: string, analysis, { owner, home, isComplete }): boolean =>
    ({
      'one-owner': false,
      'tenant-at-home': owner === 'reading' && (home === 'reading' || !analysis.locks.has('global')),
      'rows-of-one-owner': isComplete,
      'complete-copy': isComplete,
      'row-in-copy': isComplete || owner === 'reading',
      'at-home': home === 'reading',
    })[need]

  const sets = [kinds(), kinds('tenant'), kinds('global'), kinds('tenant', 'global')]
  const uses = [
    { perDatabase: [] },
    { perDatabase: [], regional: 'uses the local table jobs' },
    { perDatabase: ['locks'], regional: 'uses an advisory lock' },
    { perDatabase: ['ids'] },
    { perDatabase: ['large-objects'], regional: 'uses a large object' },
    { perDatabase: ['two-phase'] },
    { perDatabase: ['schema'], regional: 'changes the schema' },
    { perDatabase: ['roles'] },
  ]
  const analyses = ['none', 'pinned', 'keyed', 'open']
    .flatMap((reach) => sets.flatMap((writes) => sets.map((locks) => ({ reach, writes, locks }))))
    .filter(({ reach, writes, locks }) => reach !== 'none' || !writes.union(locks).has('tenant'))
    .flatMap(({ reach, ...held }) =>
      uses.map((use) => statement(reach, { ...held, ...use, ...(reach === 'keyed' && { pins: [{ key: {} }] }) })),
    )
  const worlds = ['reading', 'other'].flatMap((owner) =>
    ['reading', 'far'].flatMap((home) => [true, false].map((isComplete) => ({ owner, home, isComplete }))),
  )
  const shown = (...all): string => JSON.stringify(all, (_, each) => (each instanceof Set ? [...each] : each))

  it('has each statement that is refused', () => {
    const unannounced = analyses.flatMap((analysis) =>
      worlds
        .filter(
          (world) => isRefused(analysis, world) && needsOf(analysis).every(({ need }) => isMet(need, analysis, world)),
        )
        .map((world) => shown(analysis, world)),
    )
    expect(unannounced.slice(0, 3)).toEqual([])
  })

  it('has no statement that runs everywhere, but for global writes, which the fence judges', () => {
    const needless = analyses.filter(
      (analysis) =>
        needsOf(analysis).length > 0 &&
        !analysis.writes.has('global') &&
        !worlds.some((world) => isRefused(analysis, world)),
    )
    expect(needless.slice(0, 3).map((each) => shown(each))).toEqual([])
  })
})

describe('a copy lease', () => {
  const NEVER = { completeAtMs: -Infinity, currentAtMs: -Infinity, leasedAtMs: -Infinity }
  const polled = {
    isOn: true,
    state: 'complete',
    ageMs: 500,
    isLeased: true,
    isUnread: false,
    purges: 0,
    receipts: {},
  } as const
  const leased = viewAfter(NEVER, polled, 10_000)
  const moving = viewAfter(leased, { ...polled, state: 'coming', ageMs: null, isLeased: false }, 10_500)
  const outdated = viewAfter(NEVER, { ...polled, isLeased: false }, 10_000)
  const old = viewAfter(leased, { ...polled, ageMs: 60_000, isLeased: false }, 69_500)

  it.each([
    ['counts from the echo', leased, 11_400, 2_000, -Infinity, true],
    ['ends before the age, for the drift of clocks', leased, 11_490, 2_000, -Infinity, false],
    ['bridges a move', moving, 11_400, 2_000, -Infinity, true],
    ['is not given while writers do not wait', outdated, 10_000, 2_000, -Infinity, false],
    ['is stricter for a role that asks for it', leased, 10_000, 100, -Infinity, false],
    ['lasts for a role that allows old rows', old, 70_000, 3_600_000, -Infinity, true],
    ['but not without its own write', old, 70_000, 3_600_000, 20_000, false],
    ['nor without a recent poll of a complete copy', moving, 12_000, 3_600_000, -Infinity, false],
  ])('%s', (_, view, nowMs, maxAgeMs, floorMs, wanted) => {
    expect(isCurrent(view, nowMs, { sinceMs: nowMs, maxAgeMs, floorMs })).toBe(wanted)
  })

  it.each([
    ['is renewed by the receipts of all sources', { us: 7, ap: 9 }, 500, 9_900],
    ['but not before the last one is applied', { us: 7, ap: 8 }, 500, 9_500],
    ['nor if a source has given none', { us: 7, ap: 9, sa: 1 }, 500, 9_500],
    ['nor while the copy is incomplete', { us: 7, ap: 9 }, null, -Infinity],
  ])('%s', (_, receipts, ageMs, wanted) => {
    const expected = [{ atMs: 9_900, lsns: new Map(Object.entries({ us: 7, ap: 9 })) }]
    expect(viewAfter(NEVER, { ...polled, receipts, ageMs }, 10_000, expected).leasedAtMs).toBe(wanted)
  })
})

describe('the settings', () => {
  it.each([
    ['', 2_000],
    ['1h', 3_600_000],
    [' 1.5 s', 1_500],
    ['0', 0],
    ['5min', 300_000],
  ])('read the age %j', (text, ms) => expect(maxAgeOf(text)).toBe(ms))

  it.each(['soon', '-1s', '1 hour', '1e9'])('refuse the age %j', (text) =>
    expect(maxAgeOf(text)).toMatchObject({ code: '22023' }),
  )

  it.each([
    ['BEGIN', true, false],
    ['BEGIN ISOLATION LEVEL SERIALIZABLE READ ONLY', true, true],
    ['set transaction read only, isolation level serializable;', true, true],
    ['begin isolation level read committed', true, false],
    [`begin isolation level serializable; set local meridian.rows = 'owned'`, false, false],
    ['SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL SERIALIZABLE', false, false],
    [`SET "meridian"."max_age" TO '1h'`, false, false],
    [`select set_config('meridian.rows', 'owned', true)`, false, false],
    ['DISCARD ALL', false, false],
  ])('after %s are known: %s, and serializable: %s', (sql, isKnown, isSerializable) => {
    const settings = new ReadSettings()
    settings.note(['', '', 'read committed'])
    settings.sent({ sql, shape: { isAtomic: sql.startsWith('select') } })
    expect(settings).toMatchObject({ isKnown, isSerializable })
    settings.endTransaction()
    expect(settings).toMatchObject({ isKnown, isSerializable: false })
  })
})

it('a plain write runs at its owner in every situation', () => {
  const flags = Object.keys(USUAL).filter((name) => typeof USUAL[name] === 'boolean')
  const all = Object.values(STATEMENTS).map((each) => ({ ...each, writes: each.writes.union(kinds('tenant')) }))
  const plain = all.flatMap((each) => [each, { ...each, reach: 'pinned' } as const]).filter(isPlainWrite)
  const outcomes = new Set<string>()
  for (let bits = 0; bits < 2 ** flags.length; bits++) {
    const chosen = Object.fromEntries(flags.map((name, at) => [name, ((bits >> at) & 1) === 1]))
    const at: Situation = { ...USUAL, ...chosen, owner: 'here', copy: 'absent', regional: 'uses NOTIFY' }
    for (const each of plain) outcomes.add(decide(each, at).kind)
  }
  expect([...outcomes]).toEqual(['run'])
})
