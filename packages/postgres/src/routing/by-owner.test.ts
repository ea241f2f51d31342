import { describe, expect, it } from 'vitest'
import { needsOf } from '../forecast/need.ts'
import { routeByOwner } from './by-owner.ts'
import { run } from './outcomes.ts'
import { routeUses } from './per-database.ts'
import { needsHome } from './pinning.ts'

const kinds = (...names) => new Set(names)
const statement = (reach, more: object = {}) => ({
  shape: '',
  touches: kinds(),
  perDatabase: [],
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
  'copy in a query': statement('open', { ...writes, onlyInserts: true, copyTenant: 'tenant' }),
  xmin: statement('pinned', { ownerOnly: 'reads the system column xmin' }),
  'materialized view': statement('none', { homeOnly: 'uses the materialized view totals' }),
  setval: statement('none', { unproven: 'calls setval()' }),
  'dynamic SQL': statement('open', { unproven: 'calls run()', needsLatest: true }),
  'open read': statement('open'),
  'open write': statement('open', writes),
  'open lock': statement('open', locks),
  'clean-up': statement('open', { writes: kinds('global') }),
}
const USUAL = {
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
  isExact: false,
  hasOldSnapshot: false,
  keepsToOwned: false,
}

function factsOf(at) {
  return {
    session: {
      hasTenant: at.hasTenant,
      areSettingsKnown: true,
      isSerializable: at.isSerializable,
      isExact: at.isExact,
      keepsToOwned: at.keepsToOwned,
      regional: [],
    },
    transaction: {
      isAway: at.isAway,
      hasLocked: !at.mayLeave,
      regional: at.regional,
      isApartFromSession: () => false,
      hasOldSnapshot: () => at.hasOldSnapshot,
      hasEarlySnapshot: () => at.hasEarlySnapshot,
      mayRenewSnapshot: () => true,
    },
    database: {
      state: at.mayOwnAll ? 'owner' : at.copy === 'absent' ? 'absent' : 'complete',
      ownsAll: false,
      hasChecks: true,
      isReading: at.isReading,
      hasPolled: at.hasPolled,
      hasLatest: at.hasLatest,
      isHome: () => at.isAtHome,
      isCurrent: () => at.copy === 'current',
      isFollowing: () => !at.mayLackGlobalRows,
      hasOneSource: () => at.holder === undefined,
    },
    statement: { isQuery: true, isAtomic: true, isOverdue: () => at.isOverdue },
    answers: { holderOf: () => at.holder },
  }
}

function routeIn(analysis, situation) {
  const at = { ...USUAL, ...situation }
  return routeByOwner({ analysis, facts: factsOf(at), owner: at.owner, completeCopy: at.completeCopy })
}

const GOES = {
  owner: 'go-to-owner',
  home: 'go-home',
  'session-database': 'go-back',
  'complete-copy': 'forward',
  'new-snapshot': 'restart',
}

function outcome(analysis, situation): string {
  const result = routeIn(analysis, situation)
  if (result.kind === 'refuse') return result.refusal.code
  return result.kind === 'go' ? GOES[result.to] : result.reason === 'keys' ? 'look-up' : result.kind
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
  expect(routeIn({ ...STATEMENTS['dynamic SQL'], ...more }, situation)).toMatchObject({
    refusal: { hint: expect.stringMatching(hint) },
  })
})

// The usual situations are in `tests/int/postgres/routing-cases/`. These rows add those that depend on timing or on a move.
describe('the decision', () => {
  const [GO, NO] = ['go-to-owner', '0A000']
  const [here, elsewhere, frozen] = [{ owner: 'here' }, { owner: 'elsewhere' }, { owner: 'frozen' }] as const
  const stays = { mayLeave: false }
  const behind = { isExact: true, hasLatest: false }

  it.each<[keyof typeof STATEMENTS, object, string, string, string]>([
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
    ['materialized view', { isAtHome: false, hasTenant: true }, 'go-home', 'go-home', 'go-home'],
    ['materialized view', { isAtHome: false, ...stays }, NO, NO, NO],
    ['setval', here, NO, NO, NO],
    ['setval', { hasTenant: true }, 'run', 'run', 'run'],
    ['dynamic SQL', { hasTenant: true }, 'run', 'wait', NO],
    ['clean-up', { hasTenant: true }, 'run', 'wait', NO],
    ['open lock', { hasTenant: true }, NO, NO, NO],
    ['insert', { owner: 'missing' }, 'run', 'wait', NO],
    ['write', frozen, GO, GO, GO],
    ['write', { ...frozen, ...stays }, 'run', 'run', 'run'],
    ['read', { ...elsewhere, hasPolled: false }, 'run', 'wait', GO],
    ['read', { ...elsewhere, ...stays }, 'run', 'wait', NO],
    ['read', { ...elsewhere, regional: 'uses NOTIFY' }, 'run', 'wait', NO],
    ['read', { ...elsewhere, isSerializable: true }, GO, GO, GO],
    ['read', { ...elsewhere, hasOldSnapshot: true }, GO, GO, GO],
    ['read', { owner: 'unasked' }, 'run', 'look-up', 'look-up'],
    ['read', { owner: 'missing' }, 'run', 'wait', NO],
    ['read', { ...behind, ...here }, 'run', 'run', 'run'],
    ['read', { ...behind, ...elsewhere }, 'wait', GO, GO],
    ['read', { ...behind, ...elsewhere, mayLackGlobalRows: true }, GO, GO, GO],
    ['read', { ...behind, ...elsewhere, holder: 'unproven' }, 'ask', GO, GO],
    ['read', { ...behind, ...elsewhere, holder: 'current' }, 'run', GO, GO],
    ['read', { ...behind, ...frozen }, GO, GO, GO],
    ['read', { ...behind, owner: 'unasked' }, 'look-up', 'look-up', 'look-up'],
    ['read', { ...behind, owner: 'missing' }, 'wait', 'wait', NO],
    ['read', { ...behind, ...elsewhere, isExact: false }, 'run', GO, GO],
    ['open read', behind, 'wait', 'wait', NO],
    ['open read', { ...behind, hasTenant: true }, 'wait', 'wait', NO],
    ['open read', { ...behind, isOverdue: true }, '57P03', '57P03', NO],
    ['open read', { isExact: true }, 'run', 'wait', NO],
    ['open read', { isExact: true, hasEarlySnapshot: true }, 'restart', 'wait', NO],
    ['open read', { isExact: true, hasOldSnapshot: true, hasTenant: true }, NO, 'wait', NO],
    ['copy', behind, 'run', 'wait', NO],
    ['lock', { owner: 'unasked' }, 'look-up', 'look-up', 'look-up'],
    ['lock', { owner: 'missing' }, 'run', 'wait', NO],
    ['open read', { hasPolled: false }, 'run', 'wait', 'wait'],
    ['open read', { isOverdue: true }, 'run', '57P03', NO],
    ['open read', { isSerializable: true }, NO, NO, NO],
    ['open read', { hasOldSnapshot: true }, '40001', 'wait', NO],
    ['open read', { hasOldSnapshot: true, isAway: true }, NO, 'wait', NO],
    ['open write', {}, 'run', 'wait', NO],
    ['open write', { keepsToOwned: true }, 'run', 'run', 'run'],
    ['open lock', { mayOwnAll: true }, 'wait', 'wait', 'wait'],
    ['open lock', { keepsToOwned: true }, 'run', 'run', 'run'],
    ['clean-up', { keepsToOwned: true }, 'run', 'wait', NO],
  ])('%s, %j: %s with a current copy, %s with a late one, %s without', (name, situation, ...wanted) => {
    const copies = ['current', 'late', 'absent'] as const
    expect(copies.map((copy) => outcome(STATEMENTS[name], { ...situation, copy }))).toEqual(wanted)
  })

  it.each<[keyof typeof STATEMENTS, object, string]>([
    ['open read', { completeCopy: 'late' }, 'forward'],
    ['open read', { isSerializable: true }, NO],
    ['open write', {}, 'forward'],
    ['open lock', {}, NO],
    ['dynamic SQL', { hasTenant: true }, NO],
    ['clean-up', { keepsToOwned: true }, NO],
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
                ? judged.reach === 'none' || name === 'sign-up' || name === 'copy in a query' || isSafe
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
      if (kind === 'run') return routeUses(analysis, factsOf({ ...USUAL, ...at }), run('owned-here')).kind !== 'run'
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

it('a plain write runs at its owner in every situation', () => {
  const flags = Object.keys(USUAL).filter((name) => typeof USUAL[name] === 'boolean')
  const all = Object.values(STATEMENTS).map((each) => ({ ...each, writes: each.writes.union(kinds('tenant')) }))
  const isPlainWrite = (each): boolean =>
    each.reach !== 'none' && each.reach !== 'open' && each.regional === undefined && !needsHome(each)
  const plain = all.flatMap((each) => [each, { ...each, reach: 'pinned' } as const]).filter(isPlainWrite)
  const outcomes = new Set<string>()
  for (let bits = 0; bits < 2 ** flags.length; bits++) {
    const chosen = Object.fromEntries(flags.map((name, at) => [name, ((bits >> at) & 1) === 1]))
    const at = { ...chosen, owner: 'here', copy: 'absent', regional: 'uses NOTIFY' }
    for (const each of plain) outcomes.add(routeIn(each, at).kind)
  }
  expect([...outcomes]).toEqual(['run'])
})
