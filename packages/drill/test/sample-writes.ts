import { Recorder } from '@meridian/history'
import type { HistoryEntry, HistoryEvent, SqlLane, SqlOperationEvent, SqlTable } from '@meridian/history'
import { tablesOf } from '../src/workload/postgres/all/write-ledger.ts'

// A made-up history of every kind of write, in which all claims hold. Times are seconds. The regions are us and eu.

/** An operation, and what has become of its rows. Default: an acknowledged write is present, and any other absent. */
export interface SampleOperation extends SqlLane, Partial<Omit<SqlOperationEvent, keyof SqlLane | 't0'>> {
  readonly at: number
  /** Default: 0.1 */
  readonly took?: number
  readonly present?: readonly SqlTable[]
  readonly listed?: readonly SqlTable[]
}

export interface SampleWrites {
  readonly operations?: readonly SampleOperation[]
  /** Other events, with their time. */
  readonly more?: readonly (readonly [number, HistoryEntry])[]
  /** Changes an event, or leaves it out. */
  readonly edit?: (entry: HistoryEntry) => HistoryEntry | undefined
}

export const ns = (seconds: number): number => Math.round((1000 + seconds) * 1e9)
/** The faults have ended. */
export const END = 100

const REGIONS = ['us', 'eu']
const GLOBAL = 'global rows'
const REGISTER = 'register of eu'
const HEALING: readonly SampleOperation[] = REGIONS.map((region) => ({
  operation: 'insert',
  region,
  range: region,
  at: END + 1,
}))
const HEALTHY: readonly SampleOperation[] = [
  { operation: 'unique', region: 'us', range: 'us', at: 1, subject: 'summit' },
  { operation: 'unique', region: 'eu', range: 'eu', at: 1, subject: 'summit', status: 'failed', code: '23505' },
  { operation: 'mixed', region: 'eu', range: 'eu', at: 1 },
  { operation: 'global', region: 'eu', range: GLOBAL, at: 1, id: 'op-900' },
  { operation: 'next-request', region: 'us', range: GLOBAL, at: 2, subject: 'op-900', value: 1 },
  { operation: 'counter', region: 'us', range: 'eu', at: 1, subject: 'counter', value: 1 },
  { operation: 'counter', region: 'eu', range: 'eu', at: 2, subject: 'counter', value: 2 },
  { operation: 'register', region: 'eu', range: 'eu', at: 1, subject: REGISTER, value: 1 },
  { operation: 'register', region: 'eu', range: 'eu', at: 10, subject: REGISTER, value: 2 },
  { operation: 'register-read', region: 'eu', range: 'eu', at: 10.2, subject: REGISTER, value: 2 },
  { operation: 'register-read', region: 'us', range: 'eu', at: 11, subject: REGISTER, value: 2 },
  { operation: 'routed-insert', region: 'eu', range: 'eu', at: 1, id: 'op-899' },
  { operation: 'search', region: 'us', range: 'eu', at: 2, subject: 'op-899', value: 1 },
  { operation: 'restricted', region: 'us', range: 'restricted tenant', at: 1 },
  { operation: 'sum', region: 'us', range: 'all tenants', at: 1, value: 300 },
  ...HEALING,
]

export function sampleWrites({
  operations = [],
  more = [],
  edit = (entry) => entry,
}: SampleWrites): readonly HistoryEvent[] {
  const all = [...HEALTHY, ...operations].map((each, at) => {
    const { id = `op-${at}`, status = 'ok', listed = [] } = each
    const { present = status === 'ok' ? tablesOf(each).filter((table) => !listed.includes(table)) : [] } = each
    return { ...each, id, status, present, listed }
  })
  const stored = (table: SqlTable, range: string): HistoryEntry => {
    const own = all.filter((each) => each.present.includes(table) && (table === 'users' || each.range === range))
    const increments = own.flatMap(({ operation, value = 0 }) => (operation === 'counter' ? [value] : []))
    const rows = own.map(({ id, subject, value }) => [id, table === 'values' ? `${subject}` : `${value}`] as const)
    const counter = increments.length === 0 ? [] : [['counter', `${Math.max(...increments)}`] as const]
    return { kind: 'sql.stored', table, range, rows: [...rows, ...counter] }
  }
  const final: HistoryEntry[] = [
    { kind: 'txn.listed', ids: [], complete: true },
    { kind: 'txn.stored', t0: ns(END + 10), tenant: '1', ids: ['us/us/0'], sum: 100, expectedSum: 100 },
    {
      kind: 'sql.listed',
      rows: all.flatMap(({ id, listed }) => listed.map((table) => [table, id] as const)),
      complete: true,
    },
    stored('users', GLOBAL),
    ...[...REGIONS, 'restricted tenant'].flatMap((range) => [stored('entries', range), stored('values', range)]),
    ...REGIONS.map((region): HistoryEntry => ({ kind: 'sql.leftovers', region, prepared: [], locks: [] })),
    { kind: 'sql.claims', tenants: [{ tenant: '1', claims: 1, values: 1 }] },
    { kind: 'sql.verified', rows: 9, differences: [], orphans: [], unchecked: [] },
    { kind: 'sql.residency', region: 'us', rows: 0 },
  ]
  const entries: (readonly [number, HistoryEntry])[] = [
    [
      0,
      {
        kind: 'drill.workload',
        keyspace: 'shop',
        ranges: REGIONS.map((owner, at) => ({ prefix: String(at + 1), owner })),
        clients: REGIONS.map((region) => ({ name: region, region })),
      },
    ],
    [
      0,
      {
        kind: 'sql.workload',
        lanes: HEALING.map(({ operation, region, range }) => ({ operation, region, range })),
        regions: REGIONS,
        total: 300,
        restricted: { tenant: '3', regions: ['eu'] },
        synchronous: false,
      },
    ],
    [1, { kind: 'txn', client: 'us', t0: ns(0.9), tenant: '1', id: 'us/us/0', status: 'ok', error: '', code: '' }],
    ...all.map((each) => {
      const { at, took = 0.1, present: _, listed: __, ...event } = each
      return [at + took, { kind: 'sql', t0: ns(at), code: '', error: '', ...event }] as const
    }),
    [END, { kind: 'sql.end' }],
    ...final.map((entry) => [END + 10, entry] as const),
    ...more,
  ]
  const recorder = new Recorder(() => 0)
  for (const [at, entry] of entries.toSorted((a, b) => a[0] - b[0])) {
    const edited = edit(entry)
    if (edited !== undefined) recorder.record(edited, ns(at))
  }
  return recorder.events
}
