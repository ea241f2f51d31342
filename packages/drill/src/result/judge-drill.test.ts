import type { HistoryEntry } from '@meridian/history'
import { describe, expect, test } from 'vitest'
import type { DrillResult, DrillVerdict } from './drill-result.ts'
import { judgeDrill } from './judge-drill.ts'
import { LOSS, sampleHistory } from '../../test/sample-history.ts'
import type { Sample } from '../../test/sample-history.ts'

const judged = (sample: Sample): DrillResult => judgeDrill(sampleHistory(sample))

/** `LOSS`, in which some writes have another fate. */
const lossWith = (fate: NonNullable<Sample['fate']>, more: Partial<Sample> = {}): Sample => ({
  ...LOSS,
  fate: (write) => fate(write) ?? LOSS.fate?.(write),
  ...more,
})

const losing = (fate: 'declared' | 'lost', more: Partial<Sample> = {}): Sample =>
  lossWith(
    ({ client, range, at }) => (client === 'us' && range === 'eu' && (at === 4 || at === 4.5) ? fate : undefined),
    more,
  )

/** A fault in eu from 5 s to 10 s, which nothing shows. */
const HARMLESS: Sample = {
  steps: [
    [{ wait: '5s' }, 5],
    [{ pause: {} }, 5],
    [{ until: 'taken-over' }, 16],
  ],
  faults: [[5, 10]],
}

describe('the loss of a region', () => {
  const result = judged(LOSS)

  test('has the recovery time that a writer in another region sees, and the failback apart', () => {
    expect(result).toMatchObject({ verdict: 'passed', recoveryMs: 10_000, writes: { failed: 0, excused: 99 } })
    expect(
      result.objectives.map(({ name, measured, limit, predicted, status }) => [
        name,
        measured,
        limit,
        predicted,
        status,
      ]),
    ).toEqual([
      ['recoveryTime', 10_000, 15_000, 9400, 'met'],
      ['failbackPause', 1000, 15_000, null, 'met'],
      ['lostWrites', 0, 'declared', 3, 'met'],
      ['lostAge', 0, null, 80, 'none'],
      ['failedWrites', 0, null, null, 'none'],
      ['takeovers', 1, null, null, 'none'],
    ])
    expect(result.pairs.find(({ client, range }) => client === 'eu' && range === 'us')).toMatchObject({
      outage: { ms: 500 },
      excused: { ms: 17_000 },
    })
  })

  test.each<[string, Sample['seen'], readonly (number | null)[]]>([
    ['all were seen', LOSS.seen, [2980, 6000, 400, 400, 220]],
    [
      'some were missed',
      LOSS.seen?.filter(([, what]) => what !== 'health' && what !== 'region'),
      [null, null, 9380, 400, 220],
    ],
    [
      'one was seen after the first write',
      LOSS.seen?.with(4, [15.2, 'leader', 'eu', 'us-2']),
      [2980, 6000, 400, 620, 0],
    ],
  ])('has phases that add up to it if %s', (_, seen = [], ms) => {
    expect(judged({ ...LOSS, seen }).recovery?.phases.map((phase) => phase.ms)).toEqual(ms)
  })

  test('lists the lost writes with their age', () => {
    expect(judged(losing('declared')).lost).toEqual([
      { key: 'eu/us-4', client: 'us', range: 'eu', atMs: 4020, ageMs: 980, declared: true, accepted: false },
      { key: 'eu/us-4.5', client: 'us', range: 'eu', atMs: 4520, ageMs: 480, declared: true, accepted: false },
    ])
  })

  test('counts no takeover if a silent region keeps its range until a person decides', () => {
    const seen = [
      [14, 'region', 'eu', 'silent'],
      [14, 'operation', 'takeover eu 1', 'braked'],
    ] as const
    expect(judged({ ...LOSS, seen }).objectives.find(({ name }) => name === 'takeovers')?.measured).toBe(0)
  })

  describe('with lostWrites: accepted', () => {
    /** The writes of 4 s and 4.5 s to eu are lost, and a step ends at `endS`. */
    const after = (ranges: string[], sinceS: number, endS = 14, fate: 'declared' | 'lost' = 'declared') => {
      const step = { fault: 'fail-over', proof: 'taken', accepted: { ranges, since: (1000 + sinceS) * 1e9 } }
      const faults = [...(LOSS.faults ?? []), [endS - 1, endS, step] as const]
      return judged(losing(fate, { objectives: { lostWrites: 'accepted' }, faults }))
    }

    test('passes if a step has given the lost writes up', () => expect(after(['eu'], 3).verdict).toBe('passed'))

    test.each([
      ['no step has accepted', judged(losing('declared', { objectives: { lostWrites: 'accepted' } })), 2],
      ['is of another range', after(['ap'], 3), 2],
      ['is older than the step has stated', after(['eu'], 4.3), 1],
      ['came after the step', after(['eu'], 3, 4.2), 1],
    ])('fails for a listed loss that %s', (_, { verdict, why }, count) => {
      expect([verdict, why]).toEqual(['failed', expect.stringContaining(`accepted the loss of ${count} acknowledged`)])
    })

    test('fails for an accepted loss that is not listed', () =>
      expect(after(['eu'], 3, 14, 'lost').verdict).toBe('failed'))
  })

  test('counts ages from the last write of a region that went on writing', () => {
    const { objectives } = judged(
      lossWith(({ client, range, at }) =>
        client === 'us' && range === 'eu' && at >= 6 && at <= 9 ? 'declared' : undefined,
      ),
    )
    expect(objectives.find(({ name }) => name === 'lostAge')?.measured).toBe(3000)
  })

  test('counts the ages of what a promotion has lost within that promotion, whatever happens later', () => {
    const promotion = [3, 4.8, { fault: 'promote', whole: false, proof: 'promoted' }] as const
    const { lost } = judged(losing('declared', { faults: [promotion, ...(LOSS.faults ?? [])] }))
    expect(lost?.map(({ ageMs }) => ageMs)).toEqual([500, 0])
  })

  test('takes no pause beside a migration for the effect of a fault', () => {
    const paused: Sample = {
      steps: [[{ cut: { from: 'us' } }, 10]],
      faults: [[5, 10]],
      fate: ({ at }) => (at > 6 && at < 9 ? 9.02 : undefined),
    }
    const migration = [6, 9, { fault: 'migrate', proof: 'migrated' }] as const
    expect(judged(paused).verdict).toBe('passed')
    expect(judged({ ...paused, faults: [migration] }).verdict).toBe('passed')
    expect(judged({ ...paused, faults: [[5, 10], migration] }).verdict).toBe('void')
    expect(judged({ ...paused, faults: [[6, 9, { fault: 'move-home' }]] }).verdict).toBe('void')
    const impaired = (until: number): Sample => ({
      ...paused,
      faults: [[5, 10], migration],
      seen: [
        [6.5, 'health', 'eu', 'late'],
        [until, 'health', 'eu', 'ok'],
      ],
    })
    expect([9, 10.5].map((until) => judged(impaired(until)).verdict)).toEqual(['void', 'passed'])
  })

  test('shows writes that wait out the outage as not served', () => {
    const { intervalMs, clients } = result.load
    expect(
      clients.map(({ region, sent, prompt }) => [region, prompt[8000 / intervalMs], sent[8000 / intervalMs]]),
    ).toEqual([
      ['ap', 2, 3],
      ['eu', 0, 3],
      ['us', 2, 3],
    ])
  })

  test('shows writes that a client skips in the outage as not served', () => {
    const { intervalMs, clients } = judged(
      lossWith(({ range, at }) => (range === 'eu' && at >= 6 && at <= 9 ? 'unsent' : undefined)),
    ).load
    const { sent, skipped } = clients.find(({ region }) => region === 'us') ?? {}
    expect([1000, 8000].map((ms) => [sent?.[ms / intervalMs], skipped?.[ms / intervalMs]])).toEqual([
      [3, 0],
      [2, 1],
    ])
  })

  test('names the claims about stores that nobody watched', () => {
    expect(result.notJudged.map(({ claim }) => claim)).toContain('one-owner')
  })
})

const MOVED: Sample['seen'] = [
  [6, 'owner', 'eu', 'us'],
  [6, 'leader', 'eu', 'us-2'],
]
const commits = (ok: (at: number) => boolean): Sample['more'] & {} =>
  Array.from({ length: 32 }, (_, at) => [at / 2, { kind: 'drill.commit', t0: 0, ok: ok(at / 2) }])

test.each<[string, Sample, DrillVerdict, string]>([
  ['declared losses', losing('declared'), 'passed', '2 acknowledged writes were lost'],
  [
    'a transfer alone',
    {
      steps: [
        [{ wait: '5s' }, 5],
        [{ transfer: {} }, 7],
      ],
      seen: MOVED,
    },
    'passed',
    'at most 500 ms',
  ],
  [
    'a takeover by hand during a wait',
    { steps: [[{ wait: '8s' }, 8]], seen: MOVED },
    'passed',
    'no acknowledged write',
  ],
  [
    'a write that is acknowledged after the end',
    { ...HARMLESS, fate: ({ range, at }) => (range === 'eu' && at > 5 ? 18.02 : undefined) },
    'passed',
    '13 s',
  ],
  [
    'an objective that is too tight',
    { ...LOSS, objectives: { recoveryTime: '9999ms' } },
    'failed',
    'was 10,000 ms, and the objective is at most 9,999 ms',
  ],
  [
    'a slow failback',
    lossWith(({ range, at }) => (range === 'eu' && at > 25 ? 45.02 : undefined)),
    'failed',
    'failback was 20 s',
  ],
  ['a loss that is not declared', losing('lost'), 'failed', 'does not hold'],
  ['more losses than allowed', losing('declared', { objectives: { lostWrites: 1 } }), 'failed', 'were 2 lost writes'],
  [
    'an older loss than allowed',
    losing('declared', { objectives: { lostWrites: 2, lostAge: '900ms' } }),
    'failed',
    'was 980 ms',
  ],
  ['a takeover that is not allowed', { ...LOSS, objectives: { takeovers: 0 } }, 'failed', 'was 1 takeover'],
  [
    'a failed write elsewhere',
    lossWith(({ client, at }) => (client === 'ap' && at === 6 ? 'unknown' : undefined), {
      objectives: { failedWrites: 2 },
    }),
    'failed',
    'were 3 failed writes',
  ],
  [
    'a slow global tier',
    { ...HARMLESS, objectives: { controlRecoveryTime: '3s' }, more: commits((at) => at <= 5 || at >= 9) },
    'failed',
    'global tier was 4 s',
  ],
  [
    'writes that never resume',
    { ...HARMLESS, fate: ({ range, at }) => (range === 'eu' && at > 5 ? 'failed' : undefined) },
    'failed',
    'had not resumed after 11 s',
  ],
  [
    'an open gap below the objective',
    { ...HARMLESS, objectives: { recoveryTime: '1m' }, fate: ({ at }) => (at > 5 ? 'failed' : undefined) },
    'failed',
    'had not resumed',
  ],
  [
    'clients only in the lost region',
    lossWith(({ client }) => (client === 'eu' ? undefined : 'unsent')),
    'failed',
    'could not be measured',
  ],
  ['stores without their witness', { ...LOSS, witnessed: true }, 'failed', 'It is not known whether'],
  ['a step that failed', { ...LOSS, outcome: 'failed' }, 'failed', 'Step 5 (return a text) failed'],
  ['a fault that was refused', { steps: [[{ pause: {} }, 1]], outcome: 'failed' }, 'failed', 'Step 1'],
  ['a violation in a drill that was stopped', losing('lost', { outcome: 'stopped' }), 'failed', 'does not hold'],
  [
    'writes that stop after a restless baseline',
    { ...HARMLESS, fate: ({ at }) => (at < 4.5 || at > 9 ? 'failed' : undefined) },
    'failed',
    'had not resumed after 7 s',
  ],
  ['a harmless fault', HARMLESS, 'void', 'kill a text'],
  ['a takeover that a harmless fault never caused', { ...HARMLESS, outcome: 'failed' }, 'void', 'had an effect'],
  [
    'one harmless fault of two',
    { ...LOSS, faults: [[1, 1.5, { says: 'the first' }], ...(LOSS.faults ?? [])] },
    'void',
    'the first',
  ],
  ['only waits', { steps: [[{ wait: '5s' }, 5]] }, 'void', 'no fault'],
  ['a return that moves nothing', { steps: [[{ return: 'eu' }, 5]] }, 'void', 'nothing moved'],
  ['a stop condition', { ...LOSS, outcome: 'stopped' }, 'stopped', 'was stopped: a text'],
])('the verdict of %s', (_, sample, verdict, why) => {
  expect(judged(sample)).toMatchObject({ verdict, why: expect.stringContaining(why) })
})

test('a history that is cut short during the steps is stopped, and meets no objective', () => {
  const history = sampleHistory(LOSS)
  for (const length of [2, 3, 200, 400, 500]) {
    const { verdict, recoveryMs, objectives } = judgeDrill(history.slice(0, length))
    expect([verdict, recoveryMs, objectives.filter(({ status }) => status === 'met')]).toEqual(['stopped', null, []])
  }
})

test('a history without its final reads is stopped, and says why the drill ended', () => {
  const history = sampleHistory({ ...LOSS, outcome: 'stopped', text: 'Ctrl-C' })
  const result = judgeDrill(history.slice(0, history.findIndex(({ kind }) => kind === 'drill.end') + 1))
  expect(result).toMatchObject({
    verdict: 'stopped',
    why: expect.stringContaining('Ctrl-C'),
    recoveryMs: 10_000,
    lost: null,
  })
  expect(judgeDrill(sampleHistory(LOSS).slice(0, -1)).verdict).toBe('stopped')
})

const REFUSED: HistoryEntry = {
  kind: 'refused',
  client: 'us',
  operation: 'write',
  shard: 's',
  node: 'n',
  token: '',
  code: 'X',
  adopted: false,
}
const refusals = (...times: readonly number[]): Partial<Sample> => ({ more: times.map((at) => [at, REFUSED]) })
const during = (at: number): boolean => at >= 5 && at <= 10

test.each<[string, Partial<Sample>, string | undefined]>([
  ['a new leader', { seen: [[12, 'leader', 'eu', 'eu-2']] }, 'got the leader eu-2'],
  ['a new leader long after', { seen: [[14, 'leader', 'eu', 'eu-2']] }, undefined],
  ['a new leader in another region', { seen: [[7, 'leader', 'ap', 'ap-2']] }, undefined],
  [
    'an evacuation',
    {
      steps: [
        [{ wait: '5s' }, 5],
        [{ evacuate: {} }, 10],
      ],
      faults: [[5, 10, { fault: 'evacuate' }]],
      seen: MOVED,
    },
    'went from eu to us',
  ],
  ['an election', { seen: [[7, 'global-leader', '', 'ap']] }, 'elected a leader in ap'],
  [
    'bad health',
    {
      seen: [
        [7, 'health', 'eu', 'no feed'],
        [10, 'health', 'eu', 'ok'],
      ],
    },
    'no feed',
  ],
  [
    'bad health for a moment',
    {
      seen: [
        [7, 'health', 'eu', 'slow'],
        [8.2, 'health', 'eu', 'ok'],
      ],
    },
    undefined,
  ],
  [
    'bad health as before',
    {
      seen: [
        [1, 'health', 'eu', 'slow'],
        [2, 'health', 'eu', 'ok'],
        [7, 'health', 'eu', 'slow'],
      ],
    },
    undefined,
  ],
  ['bad health of another region', { seen: [[7, 'health', 'ap', 'slow']] }, undefined],
  ['refusals', refusals(6, 7, 8), '3 requests were refused'],
  ['two refusals', refusals(6, 7), undefined],
  ['refusals as before', refusals(1, 3, 6, 7, 8), undefined],
  ['failed commits', { more: commits((at) => at < 6 || at > 7) }, '3 commits'],
  [
    'a gap of one range',
    { fate: ({ range, at }) => (range === 'eu' && at > 6 && at < 9 ? 9.02 : undefined) },
    'paused for 3 s',
  ],
  ['a hiccup of one range', { fate: ({ range, at }) => (range === 'eu' && at === 6.5 ? 7.3 : undefined) }, undefined],
  ['a runner that stood still', { fate: ({ at }) => (at > 6 && at < 9 ? 'unsent' : undefined) }, undefined],
  ['a low rate', { fate: ({ at }) => (at % 4 === 0 ? undefined : 'unsent') }, undefined],
  [
    'a slow link',
    { fate: ({ client, range, at }) => (during(at) && client !== range ? at + 0.12 : undefined) },
    'took 120 ms instead of 20 ms',
  ],
  ['a slow machine', { fate: ({ at }) => (during(at) ? at + 0.12 : undefined) }, undefined],
  [
    'some slow writes',
    { fate: ({ range, at }) => (during(at) && range === 'eu' && at % 1 === 0 ? at + 0.4 : undefined) },
    undefined,
  ],
  [
    "the drill's own transfer",
    {
      steps: [
        [{ wait: '5s' }, 5],
        [{ pause: {} }, 5],
        [{ transfer: {} }, 9],
        [{ wait: '7s' }, 16],
      ],
      seen: [...MOVED, [6, 'health', 'eu', 'changing owner'], [9, 'health', 'eu', 'ok']],
      fate: ({ range, at }) => (range === 'eu' && at > 6 && at < 9 ? 9.02 : undefined),
      ...refusals(6, 7, 8),
    },
    undefined,
  ],
])('whether a fault bit: %s', (_, sample, sign) => {
  const [fault] = judged({ ...HARMLESS, ...sample }).faults
  expect(fault).toMatchObject({
    bit: sign !== undefined,
    signs: sign === undefined ? [] : expect.arrayContaining([expect.stringContaining(sign)]),
  })
})
