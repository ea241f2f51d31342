import { EMPTY_KEY, EVERY_KEY, keyOfText, nodeId, operationId, parseShardId, rangeId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { ALL_ROWS } from '../agent-sql.ts'
import { publicationName, streamName, tagOf } from '../names.ts'
import type { Copy, DatabaseState, Mark, Position, Slot, StillCopy, StreamCopy, Subscription, Term } from '../state.ts'
import { plan } from './plan.ts'
import { AGENT_LIMITS } from './step.ts'
import type { Duty, Facts, Planned } from './step.ts'

// `us` owned the shard in the term OLD, and `eu` followed it.
const [US, EU] = [nodeId('us'), nodeId('eu')]
const [OLD, NEW, NEWER] = ['a'.repeat(12), 'b'.repeat(12), 'c'.repeat(12)] as const
const SHARD = { ...EVERY_KEY, shard: parseShardId('1.0') }
const LEFT = { start: EMPTY_KEY, end: keyOfText('m'), shard: parseShardId('2.1') }
const STREAM = streamName(OLD, tagOf(EU))
const AT_MARK: Position = { node: US, term: OLD, generation: 1, epoch: 1, n: 9, wallMs: 0, slot: STREAM, lsn: 500 }
const AT_BARRIER: Position = { ...AT_MARK, barrier: 'x' }

const duty = (role: Duty['role'], generation: number, more: Partial<Duty> = {}): Duty => ({
  ...SHARD,
  rangeId: rangeId(1),
  role,
  generation,
  epoch: 1,
  freeze: undefined,
  learners: [],
  leased: true,
  ...more,
})
const term = (more: Partial<Term> = {}): Term => ({
  ...SHARD,
  id: OLD,
  node: US,
  rangeId: rangeId(1),
  generation: 1,
  history: {},
  lsn: 100,
  beganMs: 0,
  continuable: true,
  tables: 't',
  openedEpoch: 1,
  synchronous: false,
  ...more,
})
const after = (base: Position, more: Partial<Term> = {}): Term =>
  term({ id: NEW, generation: 2, lsn: 700, base, history: { [base.node]: base }, ...more })
const still = (state: StillCopy['state'], position = AT_MARK, more: Partial<StillCopy> = {}): StillCopy => ({
  ...SHARD,
  state,
  position,
  history: {},
  tables: 't',
  timeline: '1',
  ...more,
})
const streamed = (state: StreamCopy['state']): StreamCopy => ({
  ...still('sealed'),
  state,
  stream: STREAM,
  source: US,
  failover: false,
})
const VOID: Copy = { ...SHARD, state: 'void' }
const mark = (more: Partial<Mark> = {}): Mark => ({
  term: OLD,
  epoch: 1,
  n: 9,
  wallMs: 0,
  barrier: null,
  ended: false,
  tables: 't',
  columns: 'c',
  synchronous: null,
  timeline: null,
  level: 0,
  freezes: 0,
  frozenAt: null,
  ...more,
})
const slot = (name: string, more: Partial<Slot> = {}): Slot => ({
  name,
  active: false,
  lost: false,
  confirmed: 500,
  retainedBytes: 0,
  ...more,
})
const subscription = (more: Partial<Subscription> = {}): Subscription => ({
  name: STREAM,
  oid: 7,
  enabled: true,
  running: true,
  flushes: false,
  missing: 0,
  unready: 0,
  errors: 0,
  copying: null,
  ...more,
})
const database = (more: Partial<DatabaseState> = {}): DatabaseState => ({
  node: US,
  keyspace: 'shop',
  keyType: 'text',
  installed: true,
  major: 18,
  system: '1',
  timeline: '1',
  nowMs: 1e6,
  lsn: 1_000,
  tables: 't',
  columns: 'c',
  schema: { version: 0, digest: '', level: 0, freezes: 0, isPaused: false },
  failoverSlots: false,
  synchronousNames: '',
  maySynchronize: true,
  standing: 'resumed',
  boots: [],
  saved: [],
  copies: [],
  terms: [],
  marks: [],
  slots: [],
  spare: slot('spare', { confirmed: 100 }),
  subscriptions: [],
  open: null,
  unclaimed: [],
  publications: [ALL_ROWS, publicationName(SHARD), publicationName(LEFT)].map((name) => ({
    name,
    current: true,
    settled: true,
  })),
  ...more,
})
const schema = (more: Partial<DatabaseState['schema']>) => ({ schema: { ...database().schema, ...more } })
/** A database that leads the last of these terms. */
function leading(terms: readonly Term[], more: Partial<DatabaseState> = {}): DatabaseState {
  const { id, node, generation, shard, start, end } = terms.at(-1) ?? term()
  const copy = still('leading', { ...AT_MARK, node, term: id, generation }, { shard, start, end })
  return database({ node, terms, copies: [copy], marks: [mark({ term: id })], slots: [slot(STREAM)], ...more })
}
const following = (state: StreamCopy['state'], more: Partial<DatabaseState> = {}): DatabaseState =>
  database({ copies: [streamed(state)], marks: [mark()], subscriptions: [subscription()], ...more })

type Peer = DatabaseState | string | undefined
function planned(
  self: typeof US,
  duties: Duty[],
  local: DatabaseState,
  peer: Peer,
  more: Partial<Facts> = {},
): Planned[] {
  const peers = new Map([[self === US ? EU : US, peer]])
  return plan({ self, duties, local, peers, synchronousStandby: undefined, limits: AGENT_LIMITS, ...more })
}
/** The steps on keys, such as `seal`, `seal later` or `obstacle`. */
const onKeys = (steps: readonly Planned[]): string =>
  steps
    .filter(({ on }) => typeof on !== 'string')
    .map((step) =>
      step.kind === 'wait'
        ? step.obstacle
          ? 'obstacle'
          : 'wait'
        : step.kind + (step.afterMs === undefined ? '' : ' later'),
    )
    .join(', ')

describe('a leader', () => {
  const OPEN = { open: { [SHARD.shard]: 'g1.e1' } }
  const frozen = duty('leader', 1, { epoch: 2, freeze: operationId('move') })
  const left = duty('leader', 2, LEFT)
  const paused = (epoch: number) => ({ marks: [mark({ barrier: 'pause-x', epoch })] })
  const unsettled = { publications: [{ name: publicationName(LEFT), current: true, settled: false }] }
  it.each<[string, Duty, DatabaseState, Peer, string]>([
    ['begins a range that no database knows', duty('leader', 3), database(), database(), 'begin'],
    ['begins the first generation without the others', duty('leader', 1), database(), 'down', 'begin'],
    ['takes no rows for a beginning while another may have them', duty('leader', 2), database(), 'down', 'obstacle'],
    [
      'leaves adopted keys to their database',
      duty('leader', 1),
      database(),
      database({ unclaimed: [EVERY_KEY] }),
      'obstacle',
    ],
    ['does not begin keys that another has', duty('leader', 2), database(), leading([term()]), 'claim'],
    ['seals a complete copy', duty('leader', 2), following('following'), 'down', 'seal'],
    ['continues a sealed copy', duty('leader', 2), database({ copies: [still('sealed')] }), 'down', 'begin'],
    ['never opens a first copy', duty('leader', 2), following('copying'), 'down', 'abandon'],
    ['stays closed without rows', duty('leader', 2), database({ copies: [VOID] }), 'down', 'obstacle'],
    [
      'does not fetch rows that still change',
      duty('leader', 2),
      database({ copies: [VOID] }),
      leading([term()]),
      'obstacle',
    ],
    [
      'fetches rows that stand still',
      duty('leader', 2),
      database({ copies: [VOID] }),
      database({ copies: [still('retired')] }),
      'fetch',
    ],
    ['opens its term', duty('leader', 1), leading([term()]), 'down', 'open'],
    ['does not open without the lease', duty('leader', 1, { leased: false }), leading([term()]), 'down', 'wait'],
    ['rests when it is open', duty('leader', 1), leading([term()], OPEN), 'down', ''],
    ['opens again under a new epoch', duty('leader', 1, { epoch: 2 }), leading([term()], OPEN), 'down', 'open'],
    ['closes when it does not lead', duty('none', 1), leading([term()], OPEN), 'down', 'close'],
    ['freezes', frozen, leading([term()], OPEN), 'down', 'freeze'],
    [
      'repeats a barrier of an earlier epoch',
      frozen,
      leading([term()], { marks: [mark({ barrier: 'x' })] }),
      'down',
      'freeze',
    ],
    ['rests at its barrier', frozen, leading([term()], { marks: [mark({ barrier: 'x', epoch: 2 })] }), 'down', ''],
    [
      'freezes for its schema',
      duty('leader', 1),
      leading([term()], { ...OPEN, ...schema({ isPaused: true }) }),
      'down',
      'freeze',
    ],
    ['opens when that pause is over', duty('leader', 1), leading([term()], paused(1)), 'down', 'open'],
    ['takes no barrier of a pause for a transfer', frozen, leading([term()], paused(2)), 'down', 'freeze'],
    ['ends the term at a split', left, leading([term()], OPEN), 'down', 'retire'],
    ['first waits for older transactions', left, leading([term()], unsettled), 'down', 'retire later'],
  ])('%s', (_, wanted, local, peer, expected) => {
    expect(onKeys(planned(US, [wanted], local, peer))).toBe(expected)
  })
})

describe('a standby', () => {
  const sealedAt = (position: Position): DatabaseState => database({ copies: [still('sealed', position)] })
  const owner = leading([term()])
  const next = (base: Position, more: Partial<Term> = {}): DatabaseState => leading([after(base, more)])
  it.each<[string, number, DatabaseState, Peer, string]>([
    ['claims keys first', 1, database(), owner, 'claim'],
    ['never claims adopted rows', 1, database({ unclaimed: [EVERY_KEY] }), owner, 'obstacle'],
    [
      'copies nothing that takes writes without a lease',
      1,
      database({ copies: [VOID] }),
      { ...owner, unclaimed: [EVERY_KEY] },
      'wait',
    ],
    ['copies', 1, database({ copies: [VOID] }), owner, 'copy'],
    ['copies no other tables', 1, database({ copies: [VOID], tables: 'u' }), owner, 'obstacle'],
    [
      'starts its subscription',
      1,
      following('copying', { subscriptions: [subscription({ enabled: false })] }),
      owner,
      'start',
    ],
    [
      'waits for the last table',
      1,
      following('copying', { subscriptions: [subscription({ unready: 1 })] }),
      owner,
      'wait',
    ],
    ['is complete then', 1, following('copying'), owner, 'complete'],
    [
      'is not complete after the end of the term',
      1,
      following('copying', { marks: [mark({ ended: true })] }),
      owner,
      'abandon',
    ],
    ['rests', 1, following('following'), owner, ''],
    ['keeps its copy while the owner is gone', 1, following('following', { timeline: '2' }), 'down', ''],
    ['copies again after its promotion', 1, following('following', { timeline: '2' }), owner, 'abandon'],
    ['copies again without its slot', 1, following('following'), { ...owner, slots: [] }, 'abandon'],
    ['copies a new table', 1, following('following', { tables: 'u' }), { ...owner, tables: 'u' }, 'refresh'],
    ['reads on to the barrier', 2, following('following'), next(AT_BARRIER), 'seal later'],
    ['seals at the barrier', 2, following('following', { marks: [mark({ barrier: 'x' })] }), next(AT_BARRIER), 'seal'],
    ['seals after a takeover', 2, following('following'), next(AT_MARK), 'seal'],
    ['continues from the barrier', 2, sealedAt({ ...AT_BARRIER, lsn: 501 }), next(AT_BARRIER), 'continue'],
    ['continues from the same LSN', 2, sealedAt(AT_MARK), next(AT_MARK), 'continue'],
    ['does not continue from the same mark alone', 2, sealedAt({ ...AT_MARK, lsn: 501 }), next(AT_MARK), 'abandon'],
    ['does not continue in doubt', 2, sealedAt({ ...AT_MARK, doubted: true }), next(AT_MARK), 'abandon'],
    [
      'does not continue past an older transaction',
      2,
      sealedAt(AT_MARK),
      next(AT_MARK, { continuable: false }),
      'abandon',
    ],
    ['does not continue without the WAL', 2, sealedAt(AT_MARK), next(AT_MARK, { lsn: 99 }), 'abandon'],
    ['deletes nothing before the new owner has begun', 2, sealedAt(AT_MARK), database({ copies: [VOID] }), 'wait'],
  ])('%s', (_, generation, local, peer, expected) => {
    expect(onKeys(planned(EU, [duty('standby', generation)], local, peer))).toBe(expected)
  })

  const changed = schema({ freezes: 1 })
  const changedAt = (frozenAt: string) => ({ ...owner, ...changed, marks: [mark({ freezes: 1, frozenAt })] })
  const atPause = following('following', { ...changed, marks: [mark({ barrier: 'pause-x', wallMs: 1e6 })] })
  const failing = { subscriptions: [subscription({ errors: 3, running: false })], ...schema({ level: 4 }) }
  it.each<[string, DatabaseState, Peer, string]>([
    ['goes on if both changed their tables at one barrier', atPause, changedAt('pause-x'), 'wait'],
    ['copies again if the owner did at another', atPause, changedAt('pause-y'), 'abandon'],
    ['copies again if it did at none', following('following', changed), changedAt('pause-x'), 'abandon'],
    ['keeps its rows until the owner has changed', following('following', changed), owner, 'obstacle'],
    [
      'gives up a first copy that a change has crossed',
      following('copying', { ...changed, marks: [] }),
      changedAt('x'),
      'abandon',
    ],
    ['copies no rows of another form', database({ copies: [VOID] }), changedAt('pause-x'), 'obstacle'],
    [
      'copies again if an old row breaks a new constraint',
      following('following', failing),
      { ...owner, ...schema({ level: 4 }) },
      'abandon later, start later',
    ],
    ['but not before the owner has that version', following('following', failing), owner, 'start later'],
  ])('%s', (_, local, peer, expected) => {
    expect(onKeys(planned(EU, [duty('standby', 1)], local, peer))).toBe(expected)
  })

  it('continues a term from before a change only with rows from before it', () => {
    const ahead = { ...next(AT_BARRIER), ...changed }
    const steps = (local: DatabaseState) => onKeys(planned(EU, [duty('standby', 2)], local, ahead))
    expect([steps(sealedAt(AT_BARRIER)), steps({ ...sealedAt(AT_BARRIER), ...changed })]).toEqual([
      'continue',
      'abandon',
    ])
  })

  it('goes through the terms of two splits one by one', () => {
    const terms = [after(AT_BARRIER), after({ ...AT_BARRIER, term: NEW }, { ...LEFT, id: NEWER, generation: 3 })]
    const [step] = planned(EU, [duty('standby', 3, LEFT)], sealedAt(AT_BARRIER), leading(terms)).filter(
      ({ on }) => typeof on !== 'string',
    )
    expect(step).toMatchObject({ kind: 'continue', term: { id: NEW } })
  })

  it('asks its region before it deletes a range that it does not follow', () => {
    expect(onKeys(planned(EU, [], following('following'), owner))).toBe('unfollow later, release later')
    expect(onKeys(planned(EU, [], sealedAt(AT_MARK), owner))).toBe('release later')
    expect(onKeys(planned(EU, [], database({ copies: [VOID] }), owner))).toBe('forget')
  })
})

describe('a former owner', () => {
  const split = [term(), after(AT_BARRIER)]
  const fromEu = { ...AT_MARK, node: EU, term: 'other', generation: 0 }
  const gap = expect.any(String) as string
  it.each<[string, Term[], Position, Partial<DatabaseState>, object]>([
    ['has lost nothing after a barrier', [term()], AT_BARRIER, { slots: [] }, { from: undefined, gap: undefined }],
    [
      'lists from the LSN of the new owner',
      [term()],
      AT_MARK,
      {},
      { from: { slot: STREAM, lsn: 500 }, gap: undefined },
    ],
    [
      'lists after a barrier that was taken back',
      [term({ openedEpoch: 3 })],
      AT_BARRIER,
      {},
      { from: { slot: STREAM } },
    ],
    [
      'lists after the barrier of a pause',
      [term()],
      { ...AT_MARK, barrier: 'pause-x' },
      {},
      { from: { slot: STREAM } },
    ],
    ["lists from the parent's slot after a missed split", split, AT_MARK, {}, { from: { slot: STREAM, lsn: 500 } }],
    [
      'lists a term that was never followed from its start',
      split,
      AT_BARRIER,
      {},
      { from: { slot: undefined, lsn: 700 }, gap: undefined },
    ],
    ['tells that its slot is gone', [term()], AT_MARK, { slots: [] }, { from: undefined, gap }],
    ['tells that the spare slot has passed', split, AT_BARRIER, { spare: slot('spare', { confirmed: 701 }) }, { gap }],
    ['tells that the new owner is in doubt', [term()], { ...AT_MARK, doubted: true }, {}, { from: { lsn: 500 }, gap }],
    [
      'tells that the new owner lacks what came from a third',
      [term({ history: { [EU]: fromEu } })],
      { ...fromEu, lsn: 499 },
      {},
      { gap },
    ],
  ])('%s', (_, terms, taken, more, expected) => {
    const { id, generation } = terms.at(-1) ?? term()
    const local = leading(terms, { copies: [still('retired', { ...AT_BARRIER, term: id, generation })], ...more })
    const successor = leading([after(taken, { id: NEWER, node: EU, generation: 5 })])
    // Also if it is no standby of the range.
    for (const duties of [[duty('standby', 5)], []])
      expect(planned(US, duties, local, successor).filter(({ on }) => typeof on !== 'string')).toMatchObject([
        { kind: 'list', ...expected },
      ])
  })
})

describe('slots', () => {
  const led = [duty('leader', 2, { learners: [EU] })]
  const split = [term(), after(AT_BARRIER)]
  const part = (confirmed: number): Slot => slot(streamName(NEW, tagOf(EU)), { confirmed })
  const huge = { retainedBytes: AGENT_LIMITS.slotBytesMax + 1 }
  it.each<[string, Slot[], string[], number | undefined]>([
    ["a parent's stays until its standby reads the part", [slot(STREAM), part(700)], [], 700],
    ['then it is dropped, and the spare one moves on', [slot(STREAM), part(701)], [STREAM], 1_000],
    ['but not while it is read', [slot(STREAM, { active: true }), part(701)], [], 1_000],
    ['one with too much WAL is dropped at once', [slot(STREAM, { ...huge, active: true })], [STREAM], 700],
    [
      'those of others are never dropped',
      [slot('debezium', huge), slot('pg_7_sync_8_9', { ...huge, active: true })],
      [],
      undefined,
    ],
    [
      'that of an abandoned first copy is dropped',
      [slot('pg_7_sync_8_1'), slot('pg_6_sync_8_1')],
      ['pg_6_sync_8_1'],
      undefined,
    ],
  ])('%s', (_, slots, dropped, lsn) => {
    const steps = planned(US, led, leading(split, { slots }), following('following'))
    expect(steps.flatMap((step) => (step.kind === 'drop-slot' ? [step.name] : []))).toEqual(dropped)
    expect(steps.find((step) => step.kind === 'advance-spare')?.lsn).toBe(lsn)
  })

  it('ends a stream that still carries keys to a database that follows only a part of them', () => {
    const duties = [duty('leader', 2, LEFT), duty('leader', 2, { start: LEFT.end, learners: [EU] })]
    const steps = planned(
      US,
      duties,
      leading(split, { slots: [slot(STREAM, { active: true })] }),
      following('following'),
    )
    expect(steps.filter(({ kind }) => kind === 'drop-slot')).toMatchObject([
      { name: STREAM, afterMs: AGENT_LIMITS.deleteAfterMs },
    ])
  })
})

describe('the synchronous mode', () => {
  const NAMES = `ANY 1 (${STREAM})`
  const awaited = (more: Partial<DatabaseState> = {}): DatabaseState =>
    leading([term({ synchronous: true })], { synchronousNames: NAMES, open: { [SHARD.shard]: 'g1.e1' }, ...more })
  const idle = (more: Partial<DatabaseState>): DatabaseState =>
    awaited({ terms: [term()], synchronousNames: '', slots: [slot(STREAM, { active: true })], ...more })
  const frozen = { epoch: 2, freeze: operationId('move') }
  const later = { kind: 'set-synchronous', synchronous: false, afterMs: AGENT_LIMITS.synchronousWaitMs, progress: 500 }
  it.each<[string, Partial<Duty>, DatabaseState, object[]]>([
    ['begins when the standby is close', {}, idle({}), [{ kind: 'set-synchronous', synchronous: true }]],
    ['not while it catches up', {}, idle({ marks: [mark({ n: 99 })] }), []],
    ['leaves the setting of Patroni alone', {}, idle({ synchronousNames: 'second' }), []],
    ['and that of another database', {}, idle({ synchronousNames: `ANY 1 (${streamName(NEW, tagOf(EU))})` }), []],
    [
      'opens only when commits wait',
      {},
      awaited({ synchronousNames: '', open: null }),
      [{ kind: 'wait' }, { ...later, progress: 0 }, { names: NAMES }],
    ],
    ['gives a standby up that confirms nothing', {}, awaited(), [later]],
    ['never without the lease', { leased: false }, awaited({ slots: [] }), []],
    ['waits for the stream during a freeze', frozen, awaited(), [{ kind: 'freeze' }]],
    ['but not after the barrier', frozen, awaited({ marks: [mark({ barrier: 'x', epoch: 2 })] }), [{ names: '' }]],
  ])('%s', (_, more, local, expected) => {
    const steps = planned(US, [duty('leader', 1, { learners: [EU], ...more })], local, following('following'), {
      synchronousStandby: EU,
    })
    expect(steps.filter(({ kind }) => kind !== 'advance-spare' && kind !== 'unpublish')).toMatchObject(expected)
  })
})

describe('after a start of the server', () => {
  const LATE = { ...AT_MARK, boot: 'first', wallMs: 2_000 }
  const booted = (endedMs: number, standing: DatabaseState['standing'] = 'resumed', endedLsn: number | null = null) =>
    leading([term()], { standing, boots: [{ id: 'first', endedMs, endedLsn }], slots: [] })
  const standby = following('following', { marks: [mark({ boot: 'first', wallMs: 2_000 })] })

  it.each<[string, DatabaseState, Peer, string, string | undefined]>([
    ['goes on if no standby has more', booted(2_000, 'restored'), standby, '', 'resumed'],
    ['finds that one has', booted(1_999, 'started'), standby, '', 'behind'],
    ['also of a boot that it never saw', { ...booted(9_000, 'started'), boots: [] }, standby, '', 'behind'],
    ['asks the others first', booted(2_000, 'started'), undefined, 'wait', undefined],
    ['needs no answer after a restart', booted(2_000, 'started'), 'down', '', 'resumed'],
    ['needs it after a restore', booted(2_000, 'restored'), 'down', 'obstacle', undefined],
    ['stays behind when the standby falls silent', booted(1_999, 'behind'), 'down', 'obstacle', undefined],
  ])('an owner %s', (_, local, peer, expected, standing) => {
    const steps = planned(US, [duty('leader', 1)], local, peer)
    expect([onKeys(steps), steps.find((step) => step.kind === 'stand')?.standing]).toEqual([expected, standing])
  })

  const givenUp = (more: object = {}) => database({ copies: [{ ...VOID, was: LATE, ...more }] })
  it.each<[string, DatabaseState, Peer, string]>([
    ['keeps its copy while the owner is behind', standby, booted(1_999, 'behind'), ''],
    ['and while no agent has looked at it', standby, booted(1_999, 'unrecorded'), ''],
    [
      'keeps a copy with a hole while the owner is away',
      { ...standby, marks: [mark({ hasHole: true })] },
      'down',
      'obstacle',
    ],
    ['deletes rows that the owner has', givenUp(), booted(2_000, 'resumed', 500), 'copy'],
    ['keeps those of a later mark', givenUp(), booted(1_999), 'unlisted'],
    ['and those of a later commit', givenUp(), booted(2_000, 'resumed', 499), 'unlisted'],
    ['saves rows that differed', givenUp({ was: { ...LATE, differs: true } }), booted(2_000), 'save'],
    ['copies nothing over kept rows', givenUp({ was: undefined, isKept: true }), booted(1_999), 'obstacle'],
  ])('a standby %s', (_, local, peer, expected) => {
    expect(onKeys(planned(EU, [duty('standby', 1)], local, peer))).toBe(expected)
  })

  it('a removed standby keeps rows that the owner has lost', () => {
    expect([1_999, 2_000].map((ms) => onKeys(planned(EU, [], givenUp(), booted(ms))))).toEqual(['unlisted', 'forget'])
  })
})

describe('rows that may be the last copy', () => {
  const AP = nodeId('ap')
  const WRITTEN = { ...AT_MARK, boot: 'first', wallMs: 2_000 }
  const endedAt = (endedMs: number) => ({ boots: [{ id: 'first', endedMs, endedLsn: null }] })
  const givenUp = (was: Position) => database({ copies: [{ ...VOID, was }], ...endedAt(2_000) })
  const apFrom = (base: Position) => leading([after(base, { node: AP })])
  const early = apFrom({ ...WRITTEN, n: 1, lsn: 400 })
  const standby = [duty('standby', 2)]
  const ahead = database({ copies: [still('sealed', AT_BARRIER)], marks: [mark({ term: NEW })] })

  it.each<[string, Duty[], DatabaseState, Peer, Peer, string]>([
    ['go if their writer has listed them', standby, givenUp(WRITTEN), database(endedAt(2_000)), early, 'copy'],
    [
      'stay if it relied on a database that was restored',
      standby,
      givenUp(WRITTEN),
      givenUp({ ...WRITTEN, node: AP }),
      early,
      'unlisted',
    ],
    [
      'are saved if they are its own, and the owner lacks them',
      standby,
      givenUp({ ...WRITTEN, node: EU }),
      database(),
      early,
      'save',
    ],
    [
      'are saved if the owner has only a mark of another boot',
      standby,
      givenUp(WRITTEN),
      'down',
      apFrom({ ...WRITTEN, n: 99, boot: 'second' }),
      'save',
    ],
    [
      'stay if they go beyond a hole and the new owner',
      standby,
      givenUp({ ...WRITTEN, lsn: 501, doubted: true }),
      database(endedAt(1_999)),
      apFrom({ ...WRITTEN, n: 99 }),
      'unlisted',
    ],
    [
      'are saved before a fetch while their writer is away',
      [duty('leader', 2)],
      givenUp(WRITTEN),
      'down',
      database({ copies: [still('sealed')] }),
      'save',
    ],
    [
      'are fetched although an older stream has not ended',
      [duty('leader', 3)],
      database({ copies: [VOID] }),
      database({ copies: [still('retired', { ...AT_BARRIER, generation: 2 })] }),
      following('following'),
      'fetch',
    ],
    [
      'are saved if their writer leads again without their term',
      standby,
      givenUp(WRITTEN),
      leading([term({ id: NEW, generation: 2 })], endedAt(2_000)),
      database(),
      'save',
    ],
    ['stay at a removed standby until it has read the others', [], givenUp(WRITTEN), undefined, undefined, 'wait'],
    [
      'are sealed there when nobody leads, so that they can be fetched',
      [],
      following('following'),
      database(),
      database(),
      'seal later',
    ],
    [
      'do not continue a term that their stream has run into',
      standby,
      ahead,
      database(),
      apFrom(AT_BARRIER),
      'abandon',
    ],
  ])('%s', (_, duties, local, us, ap, expected) => {
    const peers = new Map([
      [US, us],
      [AP, ap],
    ])
    expect(onKeys(planned(EU, duties, local, us, { peers }))).toBe(expected)
  })

  it('stay at a former owner if a restored one has counted their marks again', () => {
    const retired = still('retired', { ...AT_BARRIER, node: EU, term: NEW, generation: 2 })
    const local = leading([after(WRITTEN, { node: EU })], { copies: [retired] })
    const successor = after({ ...WRITTEN, n: 10, boot: 'second' }, { id: NEWER, generation: 3 })
    const listOf = (ms: number) => planned(EU, [], local, leading([successor], endedAt(ms)))[0]
    expect([2_000, 1_999].map(listOf)).toMatchObject([
      { kind: 'list', gap: undefined },
      { kind: 'list', gap: expect.stringContaining('also lacks') as string },
    ])
  })

  it('are offered for a transfer only if one can use them', () => {
    const local = leading([term()], { standing: 'behind', ...endedAt(1_999) })
    const offers = (peer: DatabaseState) =>
      planned(US, [duty('leader', 1)], local, peer).some(
        (it) => it.kind === 'wait' && it.obstacle?.includes('range transfer'),
      )
    const marks = [mark({ boot: 'first', wallMs: 2_000 })]
    const peers = [
      following('following', { marks }),
      following('copying', { marks }),
      database({ copies: [still('sealed', WRITTEN)] }),
    ]
    expect(peers.map(offers)).toEqual([true, false, false])
  })
})
