import { Recorder } from '@meridian/history'
import type { DrillEndedEvent, DrillFaultEvent, HistoryEntry, HistoryEvent, SeenEvent } from '@meridian/history'
import { drillFile } from '../src/file/drill-file.ts'

/** A made-up drill, for tests. All times are seconds since its start. The region under test is eu. */
export interface Sample {
  /** As in a file, with the time at which each ends. */
  readonly steps: readonly (readonly [step: object, end: number])[]
  readonly objectives?: object
  readonly faults?: readonly (readonly [from: number, to: number, more?: Partial<DrillFaultEvent>])[]
  readonly seen?: readonly (readonly [at: number, what: SeenEvent['what'], subject: string, to: string])[]
  /** What becomes of a write. Default: it is acknowledged after 20 ms, and stored. */
  readonly fate?: (write: { client: string; range: string; at: number }) => Fate | undefined
  /** Unless it is `completed`, the last step is where the drill ends. */
  readonly outcome?: DrillEndedEvent['outcome']
  readonly more?: readonly (readonly [at: number, entry: HistoryEntry])[]
  readonly witnessed?: boolean
  /** Stands wherever a user's or a server's text can. */
  readonly text?: string
}

/** A number is the time of the acknowledgement. `declared` and `lost` writes are acknowledged. */
type Fate = number | 'failed' | 'unknown' | 'unsent' | 'declared' | 'lost'

const REGIONS = ['us', 'eu', 'ap']
const WRITES_PER_S = 2
const ns = (s: number): number => Math.round((1000 + s) * 1e9)

export function sampleHistory(sample: Sample): readonly HistoryEvent[] {
  const { steps, objectives = {}, faults = [], outcome = 'completed', witnessed = false, text = 'a text' } = sample
  const end = steps.at(-1)?.[1] ?? 0
  const drill = drillFile.parse({ name: 'sample', description: text, objectives, steps: steps.map(([step]) => step) })
  const entries: (readonly [number, HistoryEntry])[] = [
    [0, { kind: 'proc.start' }],
    [
      0,
      {
        kind: 'drill.begin',
        id: 'drill-1',
        drill,
        region: 'eu',
        regions: REGIONS,
        setting: 'lab',
        cluster: text,
        startedAt: '2026-03-01T09:30:00.000Z',
        requester: text,
        reason: text,
        versions: { [text]: text },
        seed: 1,
        command: ['drill', 'run', text],
        witnessed,
      },
    ],
    [
      0,
      {
        kind: 'drill.workload',
        keyspace: 'k',
        ranges: REGIONS.map((owner) => ({ prefix: `${owner}/`, owner })),
        clients: REGIONS.map((region) => ({ name: region, region })),
      },
    ],
    [0, { kind: 'drill.predicted', ranges: 1, unavailableMs: 9400, lagWrites: 3, lagMs: 80 }],
    ...drill.steps.flatMap(({ name }, at): (readonly [number, HistoryEntry])[] => {
      const step = { kind: 'drill.step', number: at + 1, says: `${name} ${text}` } as const
      const phase = outcome === 'failed' && at === steps.length - 1 ? 'failed' : 'end'
      return [
        [steps[at - 1]?.[1] ?? 0, { ...step, phase: 'begin' }],
        [steps[at]?.[1] ?? 0, { ...step, phase }],
      ]
    }),
    ...faults.map(
      ([from, to, more]) =>
        [
          to,
          {
            kind: 'drill.fault',
            fault: 'kill',
            says: `kill ${text}`,
            t0: ns(from),
            on: ns(from),
            region: 'eu',
            whole: false,
            hit: [text],
            note: text,
            ...more,
          },
        ] as const,
    ),
    ...seenOf(sample),
    ...writesOf(sample, end),
    ...(sample.more ?? []),
    [end, { kind: 'drill.end', outcome, why: text }],
    [end + 100, { kind: 'proc.end' }],
  ]
  const recorder = new Recorder(() => 0)
  for (const [at, entry] of entries.toSorted((a, b) => a[0] - b[0])) recorder.record(entry, ns(at))
  return recorder.events
}

function seenOf({ seen = [] }: Sample): (readonly [number, HistoryEntry])[] {
  const first = REGIONS.flatMap((region): NonNullable<Sample['seen']> => [
    [0, 'owner', region, region],
    [0, 'leader', region, `${region}-1`],
    [0, 'region', region, 'live'],
    [0, 'health', region, 'ok'],
  ])
  const last = new Map<string, string>()
  return [...first, [0, 'global-leader', '', 'us'] as const, ...seen].map(([at, what, subject, to]) => {
    const from = last.get(`${what} ${subject}`) ?? ''
    last.set(`${what} ${subject}`, to)
    return [at, { kind: 'drill.seen', what, subject, from, to }]
  })
}

function writesOf({ fate }: Sample, end: number): (readonly [number, HistoryEntry])[] {
  const entries: (readonly [number, HistoryEntry])[] = []
  const declared: { client: string; cseq: string; idx: string }[] = []
  const read = { client: 'us', cseq: 'read-1' }
  let rows = 0
  for (let at = 0; at < end; at += 1 / WRITES_PER_S) {
    for (const client of REGIONS) {
      for (const range of REGIONS) {
        const became = fate?.({ client, range, at }) ?? at + 0.02
        if (became === 'unsent') continue
        const status = became === 'failed' || became === 'unknown' ? became : 'ok'
        const index = String(entries.length + 1)
        const row = { keyspace: 'k', key: `${range}/${client}-${at}`, value: index, index }
        const answer = { session: client, sequence: index, shard: range, token: 'g1.e1', duplicate: false, code: '' }
        entries.push([
          typeof became === 'number' ? became : at + 0.02,
          { kind: 'write', client, t0: ns(at), status, ...row, ...answer },
        ])
        if (became === 'declared') declared.push({ client, cseq: index, idx: index })
        if (typeof became !== 'number') continue
        entries.push([end + 99, { kind: 'row', ...row }])
        rows += 1
      }
    }
  }
  return [
    ...entries,
    // A read of a key that is written later.
    [
      0,
      {
        kind: 'req.inv',
        ...read,
        tier: 'data',
        shard: 'us',
        key: 'k/us/eu-4',
        f: 'read',
        mode: 'quorum',
        value: '',
        expected: '',
        op: '',
      },
    ],
    [0.01, { kind: 'req.ok', ...read, value: '', idx: '0', token: 'g1.e1', duplicate: false }],
    [end + 99, { kind: 'quarantine.report', shard: 'eu', range: 1, gen: '1', entries: declared }],
    [end + 99, { kind: 'scan', keyspace: 'k', rows }],
  ]
}

/** eu is lost from 5 s to 20 s. Its range takes writes again at 15.02 s, and pauses for a second when it returns. */
export const LOSS: Sample = {
  steps: [
    [{ wait: '5s' }, 5],
    [{ lose: {} }, 5],
    [{ until: 'writes-again' }, 20],
    [{ heal: 'all' }, 24],
    [{ return: 'eu' }, 28],
  ],
  objectives: { recoveryTime: '15s', lostWrites: 'declared' },
  faults: [[5, 20, { whole: true }]],
  seen: [
    [8, 'health', 'eu', 'late'],
    [14, 'region', 'eu', 'silent'],
    [14, 'operation', 'takeover eu 1', 'taking'],
    [14.4, 'owner', 'eu', 'us'],
    [14.8, 'leader', 'eu', 'us-2'],
    [22, 'region', 'eu', 'live'],
    [22, 'health', 'eu', 'ok'],
    [26.6, 'owner', 'eu', 'eu'],
    [26.8, 'leader', 'eu', 'eu-1'],
  ],
  fate: ({ client, range, at }) => {
    if (client === 'eu' && at > 5 && at < 22) return 'failed'
    if (range === 'eu' && at > 5 && at < 15) return 15.02
    return range === 'eu' && at === 26.5 ? 27.02 : undefined
  },
}
