import { EVERY_KEY, parseShardId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { NODES, World } from '../../../test/sim/world.ts'
import type {
  Copy,
  DatabaseState,
  Mark,
  Position,
  SchemaState,
  Slot,
  Subscription,
  Ownership,
} from '../../stored/state.ts'
import { plan } from './plan.ts'
import { AGENT_LIMITS } from './step.ts'
import type { Assignment, Facts, Planned } from './step.ts'
import { forgottenWriter } from './writers.ts'

// Tests the planner in situations that the simulation seldom or never generates. Each case changes the state of two
// idle databases, of which `eu` is the standby of `us`.

const [US, EU, AP] = NODES
const world = new World({ seed: 0, majors: [17, 17] })
world.run(60)
const [owner, standby] = [world.database(US).observe(), world.database(EU).observe()]
const ownership = owner.copies[0] as Ownership
const STREAM = standby.streams[0]?.name ?? ''
const VOID = { ...EVERY_KEY, shard: parseShardId('1.0'), state: 'void' } as const
const EMPTY = { copies: [], fenceRows: [], open: {} }
const WRITTEN: Position = { ...ownership.position, n: 9, lsn: 500, wallMs: 2_000 }

type Change = Partial<DatabaseState>
/** The other database: changes to its state, the reason that it does not answer, or undefined while a poll is pending. */
type Peer = Change | string | undefined

const changed = (state: DatabaseState, peer: Peer) => (typeof peer === 'object' ? { ...state, ...peer } : peer)

function factsOf(self: typeof US, local: Change, peer: Peer, assignment: Partial<Assignment> = {}): Facts {
  const [own, other] = self === US ? [owner, standby] : [standby, owner]
  return {
    self,
    assignments: world.ranges.assignmentsOf(self).map((each) => ({ ...each, ...assignment })),
    local: { ...own, ...local },
    peers: new Map([[self === US ? EU : US, changed(other, peer)]]),
    synchronousStandby: undefined,
    limits: AGENT_LIMITS,
  }
}

function nameOf(step: Planned): string {
  if (step.kind === 'wait') return step.obstacle === undefined ? 'wait' : 'obstacle'
  return step.afterMs === undefined ? step.kind : `${step.kind} later`
}

/** The planned steps that lock the name `thing`, or by default those that lock key ranges. */
const stepsOn = (facts: Facts, thing?: string): string =>
  plan(facts)
    .filter(({ on }) => (thing === undefined ? typeof on !== 'string' : on === thing))
    .map(nameOf)
    .join(', ')

const schema = (more: Partial<SchemaState>) => ({ schema: { ...owner.schema, ...more } })
const marks = (of: DatabaseState, more: Partial<Mark>) => ({ marks: of.marks.map((each) => ({ ...each, ...more })) })
const subscription = (more: Partial<Subscription>) => ({
  subscriptions: standby.subscriptions.map((each) => ({ ...each, ...more })),
})
const endedAt = (endedMs: number, endedLsn: number | null = null) => ({
  boots: [{ id: 'first', system: null, endedMs, endedLsn }],
})
const STOPPED = subscription({ running: false })
const writing = (ageMs: number, isHere = false) => ({
  writers: [{ xid: '7', database: 'other', isHere, pid: 42, gid: null, ageMs }],
})
const givenUp = (was: Position = WRITTEN) => ({ copies: [{ ...VOID, was }] })
const deletedFor = (node: typeof US, boot: string): Change => ({
  ...EMPTY,
  successors: [{ node, boot, wallMs: 2_500, lsn: 1, deletedMs: 3_000 }],
})
const sealed: Copy = { ...ownership, state: 'sealed', position: WRITTEN }

describe('a leader', () => {
  const paused = schema({ isPaused: true })
  it.each<[string, Partial<Assignment>, Change, Peer, string]>([
    ['rests when it is open', {}, {}, 'down', ''],
    ['begins a range that no database knows', { generation: 3 }, EMPTY, EMPTY, 'begin-ownership'],
    ['begins the first generation without the others', {}, EMPTY, 'down', 'begin-ownership'],
    ['begins no later one while another may have its rows', { generation: 2 }, EMPTY, 'down', 'obstacle'],
    ['leaves adopted keys to their database', {}, EMPTY, { ...EMPTY, unclaimed: [EVERY_KEY] }, 'obstacle'],
    ['fetches no rows that still change', { generation: 2 }, { ...EMPTY, copies: [VOID] }, {}, 'obstacle'],
    [
      'fetches rows that stand still',
      { generation: 2 },
      { ...EMPTY, copies: [VOID] },
      { copies: [sealed] },
      'fetch-rows',
    ],
    [
      'first waits for its filters',
      { generation: 2 },
      { ...EMPTY, copies: [sealed], filters: [] },
      {},
      'begin-ownership later',
    ],
    ['does not open without the lease', { leased: false }, { open: {} }, 'down', 'wait'],
    ['nor in a pause', {}, { open: {}, ...paused }, 'down', 'wait'],
    ['opens again under a new epoch', { epoch: 9 }, {}, 'down', 'open-fence'],
    ['closes when it does not lead', { role: 'none' }, {}, 'down', 'close-fence'],
  ])('%s', (_, assignment, local, peer, expected) => {
    expect(stepsOn(factsOf(US, local, peer, assignment))).toBe(expected)
  })

  it('waits longer for its own steps than for a transaction of its database', () => {
    const waits = [{}, writing(5_000), writing(5_000, true)].map((more) => {
      const facts = factsOf(US, { ...EMPTY, copies: [sealed], filters: [], ...more }, {}, { generation: 2 })
      const begin = plan(facts).find((step) => step.kind === 'begin-ownership')
      return begin?.soonerMs ?? begin?.afterMs
    })
    expect(waits).toEqual([5_000, 5_000, 1_000])
  })

  it('pauses all writes for a change of the schema', () => {
    const barred = marks(owner, { barrier: 'pause-x' })
    const steps = [paused, { ...paused, ...barred }, barred].map((it) => stepsOn(factsOf(US, it, {}), 'all writes'))
    expect(steps).toEqual(['pause-writes', '', 'resume-writes'])
  })

  it.each<[string, Change, Peer, string, string | undefined]>([
    ['goes on if no standby has more', { standing: 'restored' }, {}, '', 'resumed'],
    ['finds that one has', { standing: 'started', ...endedAt(1) }, {}, '', 'behind'],
    ['also of a boot that it never saw', { standing: 'started', boots: [] }, {}, '', 'behind'],
    ['asks the others first', { standing: 'started' }, undefined, 'wait', undefined],
    ['needs no answer with a proof', { standing: 'started', lostWrites: false }, 'down', '', 'resumed'],
    ['needs it without one', { standing: 'started', lostWrites: null }, 'down', 'obstacle', undefined],
    ['waits for a person if writes are lost', { standing: 'restored', lostWrites: true }, {}, '', 'behind'],
    ['needs an answer after a restore', { standing: 'restored', lostWrites: null }, 'down', 'obstacle', undefined],
    ['stays behind when the standby falls silent', { standing: 'behind' }, 'down', 'obstacle', undefined],
  ])('whose server has started %s', (_, local, peer, expected, standing) => {
    const facts = factsOf(US, local, peer)
    expect([stepsOn(facts), plan(facts).find((step) => step.kind === 'set-standing')?.standing]).toEqual([
      expected,
      standing,
    ])
  })

  it('that is behind offers a transfer only if one can use the rows', () => {
    const offers = (peer: Change) =>
      JSON.stringify(plan(factsOf(US, { standing: 'behind', ...endedAt(1) }, peer))).includes('range transfer')
    expect([{}, { copies: [sealed] }].map(offers)).toEqual([true, false])
  })
})

describe('a standby', () => {
  it.each<[string, Change, Peer, string]>([
    ['never claims adopted rows', { ...EMPTY, unclaimed: [EVERY_KEY] }, {}, 'obstacle'],
    ['copies nothing that takes writes without a lease', { copies: [VOID] }, { unclaimed: [EVERY_KEY] }, 'wait'],
    ['copies nothing that the owner does not send it', { copies: [VOID] }, { filters: [] }, 'wait'],
    ['copies no other tables', { copies: [VOID] }, { tables: 'u' }, 'obstacle'],
    ['copies no rows of another form', { copies: [VOID] }, schema({ freezes: 1 }), 'obstacle'],
    ['deletes rows that the owner has', givenUp(), endedAt(2_000, 500), 'copy-rows'],
    ['keeps those of a later mark', givenUp(), endedAt(1_999), 'note-unlisted'],
    ['and those of a later commit', givenUp(), endedAt(2_000, 499), 'note-unlisted'],
    ['saves rows that differed', givenUp({ ...WRITTEN, differs: true }), {}, 'save-rows'],
    ['replaces a copy that cannot go on', { copies: [sealed] }, {}, 'replace-copy'],
    ['names the transaction that this waits for', { copies: [sealed] }, writing(60_000), 'replace-copy, obstacle'],
    [
      'also in a first copy',
      { copies: [{ ...ownership, state: 'copying', stream: STREAM, source: US }] },
      writing(60_000),
      'obstacle',
    ],
    ['keeps it while no stream from the owner runs', { copies: [sealed], ...STOPPED }, {}, 'obstacle'],
    ['and so it keeps rows that it has given up', { ...givenUp(), ...STOPPED }, {}, 'obstacle'],
    ['keeps it while the owner has other columns', { copies: [sealed] }, { columns: 'd' }, 'obstacle'],
    ['keeps it while the owner does not send its keys', { copies: [sealed] }, { filters: [] }, 'wait'],
    ['copies nothing over kept rows', { copies: [{ ...VOID, isKept: true }] }, {}, 'obstacle'],
  ])('%s', (_, local, peer, expected) => {
    expect(stepsOn(factsOf(EU, local, peer))).toBe(expected)
  })

  it.each<[string, Change, Peer, string]>([
    ['asks its region first', {}, {}, 'unfollow-owner later, release-copy later'],
    ['deletes rows that the owner has', givenUp(), {}, 'delete-rows'],
    ['keeps those that it has lost', givenUp(), endedAt(1_999), 'note-unlisted'],
    ['keeps them until it has read the others', givenUp(), undefined, 'wait'],
    [
      'deletes the rows of a deleted keyspace',
      givenUp(),
      { copies: [{ ...ownership, state: 'retired' }] },
      'delete-rows',
    ],
    [
      'keeps its own writes while no database owns them',
      givenUp({ ...WRITTEN, node: EU }),
      { copies: [sealed] },
      'wait',
    ],
  ])('that was removed %s', (_, local, peer, expected) => {
    expect(stepsOn({ ...factsOf(EU, local, peer), assignments: [] })).toBe(expected)
  })
})

describe('rows of a third database after a takeover', () => {
  const EARLY = { n: 1, lsn: 400 }
  it.each<[string, Partial<Position>, Peer, Partial<Position>, string]>([
    ['go if their writer has listed them', {}, EMPTY, EARLY, 'copy-rows'],
    [
      'stay if it relied on a restored database',
      {},
      givenUp({ ...WRITTEN, node: AP, boot: 'lost' }),
      EARLY,
      'note-unlisted',
    ],
    ['go if it deleted them for an owner that still has them', {}, deletedFor(AP, 'first'), EARLY, 'copy-rows'],
    ['stay if it deleted them for an owner that was restored', {}, deletedFor(AP, 'lost'), EARLY, 'note-unlisted'],
    ['go if they were written after that deletion', { wallMs: 4_000 }, deletedFor(AP, 'lost'), EARLY, 'copy-rows'],
    ['are saved if they are its own', { node: EU }, EMPTY, EARLY, 'save-rows'],
    ['are saved if the owner has only a mark of another boot', {}, 'down', { n: 99, boot: 'second' }, 'save-rows'],
    [
      'stay if they go beyond a hole',
      { lsn: 501, doubted: true },
      { ...EMPTY, ...endedAt(1) },
      { n: 99 },
      'note-unlisted',
    ],
  ])('%s', (_, was, us, taken, expected) => {
    const position = { ...ownership.position, node: AP, term: 'next', generation: 2 }
    const next = { ...ownership, position, since: position, history: { [US]: { ...WRITTEN, ...taken } } }
    const streams = standby.streams.map((each) => ({ ...each, source: AP }))
    const facts = factsOf(EU, { ...givenUp({ ...WRITTEN, ...was }), streams }, us, { generation: 2 })
    const peers = new Map(facts.peers).set(AP, { ...owner, node: AP, copies: [next] })
    expect(stepsOn({ ...facts, peers })).toBe(expected)
  })
})

it.each<[string, Change, Peer, boolean | undefined]>([
  ['are dropped if the new owner has the rows that their writer deleted', deletedFor(AP, 'first'), EMPTY, true],
  ['stay if that owner was restored', deletedFor(AP, 'lost'), EMPTY, false],
  [
    'stay if it was restored while their writer copied again',
    givenUp({ ...WRITTEN, node: AP, boot: 'lost' }),
    EMPTY,
    false,
  ],
  ['wait while that owner does not answer', deletedFor(AP, 'first'), 'down', undefined],
])('saved rows %s', (_, us, ap, isKnown) => {
  const facts = factsOf(EU, { saved: [{ shard: VOID.shard, at: JSON.stringify(WRITTEN) }] }, us)
  const peers = new Map(facts.peers).set(AP, changed({ ...owner, node: AP }, ap))
  expect(plan({ ...facts, peers }).find((step) => step.kind === 'settle-saved')?.isKnown).toBe(isKnown)
})

it('keeps WAL up to the limit for a database that has no slot and does not answer', () => {
  const steps = [owner.lsn + 1, owner.lsn + 1 + AGENT_LIMITS.slotBytesMax].map((lsn) =>
    stepsOn(factsOf(US, { slots: [], lsn }, 'down'), 'retention slot'),
  )
  expect(steps).toEqual(['', 'advance-retention-slot later'])
})

describe('a stream', () => {
  const frozen = schema({ freezes: 1 })
  const frozenAt = (barrier: string) => ({ ...frozen, ...marks(owner, { freezes: 1, frozenAt: barrier }) })
  const atPause = { ...frozen, ...marks(standby, { barrier: 'pause-x' }) }
  const failing = { ...subscription({ errors: 3 }), ...schema({ level: 4 }), ...marks(standby, { n: 1 }) }
  it.each<[string, Change, Peer, string]>([
    ['ends after a promotion', { timeline: '2' }, {}, 'drop-stream'],
    ['but not while the owner is gone', { timeline: '2' }, 'down', ''],
    ['nor while that is behind', {}, { standing: 'behind', slots: [] }, ''],
    [
      'of a first copy ends without its publication',
      { streams: standby.streams.map((it) => ({ ...it, kind: 'temporary' })) },
      {},
      'drop-stream later',
    ],
    ['copies a new table', { tables: 'u' }, { tables: 'u' }, 'refresh-stream'],
    ['goes on if both changed their tables at one barrier', atPause, frozenAt('pause-x'), 'wait'],
    ['ends if the owner did at another', atPause, frozenAt('pause-y'), 'drop-stream'],
    ['ends if the standby did at none', frozen, frozenAt('pause-x'), 'drop-stream'],
    ['stays until the owner has changed', frozen, {}, 'wait'],
    ['ends if a change has crossed its first copy', { ...frozen, ...subscription({ unready: 1 }) }, {}, 'drop-stream'],
    ['ends if an old row breaks a new constraint', failing, schema({ level: 4 }), 'drop-stream later'],
    ['but not before the owner has that version', failing, {}, ''],
  ])('%s', (_, local, peer, expected) => {
    expect(stepsOn(factsOf(EU, local, peer), STREAM)).toBe(expected)
  })
})

it('delays the start of a synchronous stream while a sealed copy has no assignment', () => {
  const delays = ['', STREAM].map((synchronousNames) => {
    const facts = factsOf(EU, { copies: [sealed], ...subscription({ enabled: false }) }, { synchronousNames })
    return plan({ ...facts, assignments: [] })
      .filter((step) => step.kind === 'start-stream')
      .map(nameOf)
  })
  expect(delays).toEqual([['start-stream'], ['start-stream later']])
})

describe('a slot', () => {
  const lsn = AGENT_LIMITS.slotBytesMax + 1
  const behind = { confirmed: 0, retainedBytes: lsn }
  const OURS = { system: '1' }
  it.each<[string, string, Partial<Slot>, Peer, string]>([
    ['whose reader is too far behind is dropped at once', STREAM, behind, 'down', 'drop-slot'],
    ['also if that still reads', STREAM, { ...behind, active: true }, marks(standby, { wallMs: 0 }), 'drop-slot'],
    ['but not if it has the last marks', STREAM, { ...behind, active: true }, {}, ''],
    ['whose WAL an open transaction holds stays', STREAM, { retainedBytes: lsn }, 'down', ''],
    ['of somebody else is never dropped', 'debezium', behind, OURS, ''],
    ['nor that of their first copy', 'pg_7_sync_8_9', behind, OURS, ''],
    ['of a first copy stays', 'pg_0_sync_8_1', {}, OURS, ''],
    ['unless that is too far behind', 'pg_0_sync_8_1', behind, OURS, 'drop-slot'],
    ['or was abandoned', 'pg_6_sync_8_1', {}, OURS, 'drop-slot later'],
  ])('%s', (_, name, more, peer, expected) => {
    const slots = [{ name, active: false, lost: false, confirmed: lsn, retainedBytes: 0, ...more }]
    expect(stepsOn(factsOf(US, { slots, lsn }, peer), name)).toBe(expected)
  })
})

it.each([
  [299_000, 0, undefined],
  [300_000, 0, /process 42 in the database other has been open for at least 5.0 min.*pg_terminate_backend\(42\)/],
  [4_000, 2 ** 30, undefined],
  [5_000, 2 ** 30, /keeps its WAL \(1 GiB so far\)/],
])('a transaction that is open for %i ms, and holds %i bytes, is named: %s', (ageMs, retainedBytes, expected) => {
  const retentionSlot = owner.retentionSlot && { ...owner.retentionSlot, retainedBytes }
  const text = forgottenWriter(factsOf(US, { ...writing(ageMs), retentionSlot, slots: [] }, {}))
  expect(text).toEqual(expected && expect.stringMatching(expected))
})

describe('the synchronous mode', () => {
  const awaiting = (facts: Facts): Facts => ({ ...facts, synchronousStandby: EU })
  const synchronousNames = plan(awaiting(factsOf(US, {}, {}))).find((it) => it.kind === 'set-synchronous')?.names ?? ''
  it.each<[string, Partial<Assignment>, Change, Peer, string]>([
    ['begins when the standby is close', {}, {}, {}, 'set-synchronous'],
    ['not while it catches up', {}, {}, marks(standby, { wallMs: 0 }), ''],
    ['leaves the setting of Patroni alone', {}, { synchronousNames: 'second' }, {}, ''],
    ['gives a standby up that confirms nothing', {}, { synchronousNames }, 'down', 'set-synchronous later'],
    ['never without the lease', { leased: false }, { synchronousNames, slots: [] }, 'down', ''],
  ])('%s', (_, assignment, local, peer, expected) => {
    expect(stepsOn(awaiting(factsOf(US, local, peer, assignment)), 'synchronous_standby_names')).toBe(expected)
  })
})

it.each<[string, Peer, number]>([
  ['still follows', {}, AGENT_LIMITS.deleteAfterMs],
  ['has stopped', { copies: [sealed] }, AGENT_LIMITS.idleMs],
  ['rests at a barrier', { copies: [{ ...sealed, position: { ...WRITTEN, barrier: 'last' } }] }, AGENT_LIMITS.idleMs],
])('an owner stops sending to a removed standby that %s', (_what, peer, afterMs) => {
  expect(plan(factsOf(US, {}, peer, { learners: [] })).filter(({ kind }) => kind === 'narrow-filter')).toMatchObject([
    { afterMs },
  ])
})
