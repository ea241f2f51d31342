import { Recorder } from '@meridian/history'
import type { HistoryEntry } from '@meridian/history'
import { describe, expect, it } from 'vitest'
import { judgeWorkload } from './judge-workload.ts'

const LAYOUT: HistoryEntry = {
  kind: 'drill.workload',
  keyspace: 'k',
  ranges: [{ prefix: 'eu/', owner: 'eu' }],
  clients: [{ name: 'c', region: 'us' }],
}
const TAKEOVER: HistoryEntry = { kind: 'drill.seen', what: 'operation', subject: 'takeover eu 1', from: '', to: 'done' }

/** Entry number n happens at the time 10 n. A write begins just before, unless it has a start of its own. */
function judged(...entries: readonly (HistoryEntry | readonly HistoryEntry[])[]) {
  const recorder = new Recorder(() => 0)
  for (const [at, entry] of [LAYOUT, ...entries.flat()].entries())
    recorder.record(entry.kind === 'write' && entry.t0 < 0 ? { ...entry, t0: 10 * at - 5 } : entry, 10 * at)
  const { claims, lost } = judgeWorkload(recorder.events)
  return {
    ...Object.fromEntries(claims.map(({ claim, verdict }) => [claim, verdict])),
    lost: lost.map(({ key, declared, client, range }) => `${key} ${client}>${range}${declared ? ' declared' : ''}`),
  }
}

describe('keys and values', () => {
  /** The value is also the sequence of the write. */
  const write = (key: string, value: string, index: number, gen = 1, more = {}): HistoryEntry => ({
    kind: 'write',
    client: 'c',
    t0: -1,
    keyspace: 'k',
    key: `eu/${key}`,
    value,
    status: 'ok',
    session: 'c:1.0',
    sequence: value,
    shard: '1.0',
    index: String(index),
    token: `g${gen}.e1`,
    duplicate: false,
    code: '',
    ...more,
  })
  let reads = 0
  const read = (value: string, gen = 1): HistoryEntry[] => {
    const request = { client: 'c', cseq: `read-${(reads += 1)}` }
    const call = { tier: 'data', shard: '1.0', key: 'k/eu/r', f: 'read', mode: 'quorum', expected: '', op: '' } as const
    return [
      { kind: 'req.inv', ...request, ...call, value: '' },
      { kind: 'req.ok', ...request, value, idx: '9', token: `g${gen}.e1`, duplicate: false },
    ]
  }
  const rows = (...stored: readonly (readonly [string, string, number])[]): HistoryEntry[] => [
    ...stored.map(([key, value, index]): HistoryEntry => {
      return { kind: 'row', keyspace: 'k', key: `eu/${key}`, value, index: String(index) }
    }),
    { kind: 'scan', keyspace: 'k', rows: stored.length },
  ]
  const quarantine = (...lost: readonly (readonly [string, number])[]): HistoryEntry => ({
    kind: 'quarantine.report',
    shard: '7.3',
    range: 0,
    gen: '1',
    entries: lost.map(([cseq, index]) => ({ client: 'c:1.0', cseq, idx: String(index) })),
  })
  const calm = [write('r', '1', 1), ...read('1')]
  const valid = { 'no-loss': 'valid', 'registers-search': 'valid' }

  it('leaves out the claims that a calm run does not touch', () => {
    expect(judged(calm, rows(['r', '1', 1]), quarantine())).toEqual({ ...valid, lost: [] })
  })

  it('accepts declared losses, and reads that saw them before the takeover', () => {
    const lost = [write('r', '2', 2), write('u', '3', 3), ...read('2')]
    // The new owner uses index 2 again.
    const after = [TAKEOVER, ...read('1', 2), write('r', '4', 2, 2)]
    expect(judged(calm, lost, after, rows(['r', '4', 2]), quarantine(['2', 2], ['3', 3]))).toEqual({
      ...valid,
      declared: 'valid',
      lost: ['eu/r us>eu declared', 'eu/u us>eu declared'],
    })
  })

  it('accepts a read of a write that was lost unanswered, and sent again', () => {
    const resent = write('r', '2', 2, 2, { t0: 35 })
    expect(judged(calm, read('2'), read('1', 2), resent, rows(['r', '2', 2]), quarantine())).toMatchObject(valid)
  })

  it.each([
    ['a stale read', [write('r', '2', 2), ...read('1')], '2', []],
    [
      'a value that comes back without a new owner',
      [...read('2'), ...read('1'), write('r', '2', 2, 1, { t0: 35 })],
      '2',
      [],
    ],
    ['a lost value at the new owner', [write('r', '2', 2), ...read('2', 2)], '1', [['2', 2] as const]],
  ])('finds %s', (_, events, last, listed) => {
    const verdicts = judged(calm, events, rows(['r', last, Number(last)]), quarantine(...listed))
    expect(verdicts).toMatchObject({ 'no-loss': 'valid', 'registers-search': 'invalid' })
  })

  it.each([
    ['invalid', 'complete', [quarantine()]],
    ['unknown', 'not complete', []],
  ])('calls a loss that is not declared %s if the quarantine is %s', (verdict, _, report) => {
    expect(judged(calm, write('u', '2', 2), rows(['r', '1', 1]), report)).toMatchObject({
      'no-loss': verdict,
      declared: verdict,
      lost: ['eu/u us>eu'],
    })
  })

  it('knows of no loss, and of no success, without the final read', () => {
    expect(judged(calm, quarantine())).toMatchObject({ 'no-loss': 'unknown', lost: [] })
  })

  it('finds a stored write that was reported as failed, and one that was applied twice', () => {
    const writes = [write('f', '2', 0, 1, { status: 'failed' }), write('u', '3', 3)]
    const stored = rows(['r', '1', 1], ['f', '2', 2], ['u', '3', 4])
    expect(judged(calm, writes, stored, quarantine())).toMatchObject({ failed: 'invalid', 'at-most-once': 'invalid' })
  })

  it('compares no indexes of two parts of a shard', () => {
    const parts = [write('a', '2', 2, 1, { duplicate: true }), write('z', '3', 2, 1, { session: 'd:1.0' })]
    const stored = rows(['r', '1', 1], ['a', '2', 2], ['z', '3', 2])
    expect(judged(calm, parts, stored, quarantine())).toEqual({ ...valid, 'at-most-once': 'valid', lost: [] })
  })
})

describe('transactions', () => {
  const sent = ['a', 'b'].map((id): HistoryEntry => ({
    kind: 'txn',
    client: 'c',
    t0: 0,
    tenant: 'eu/',
    id,
    status: 'ok',
    error: '',
  }))
  const stored = (ids: string[], sum = 5): HistoryEntry => ({
    kind: 'txn.stored',
    t0: 99,
    tenant: 'eu/',
    ids,
    sum,
    expectedSum: 5,
  })
  const listed = (ids: string[], complete = true): HistoryEntry => ({ kind: 'txn.listed', ids, complete })
  const all = (noLoss: string, declared: string, ...lost: string[]) => ({
    'no-loss': noLoss,
    declared,
    sums: 'valid',
    lost,
  })

  it.each([
    ['a calm run', [stored(['a', 'b']), listed([])], { 'no-loss': 'valid', sums: 'valid', lost: [] }],
    ['a takeover without a loss', [TAKEOVER, stored(['a', 'b']), listed([])], all('valid', 'valid')],
    ['a takeover without a list', [TAKEOVER, stored(['a', 'b']), listed([], false)], all('valid', 'unknown')],
    ['a declared loss', [stored(['a']), listed(['b'])], all('valid', 'valid', 'b us>eu declared')],
    ['a hidden loss', [stored(['a']), listed([])], all('invalid', 'invalid', 'b us>eu')],
    ['a loss without a list', [stored(['a']), listed([], false)], all('unknown', 'unknown', 'b us>eu')],
    ['a wrong sum', [stored(['a', 'b'], 6), listed([])], { 'no-loss': 'valid', sums: 'invalid', lost: [] }],
    ['a tenant that was not read', [listed([])], { 'no-loss': 'unknown', sums: 'unknown', lost: [] }],
  ])('judges %s', (_, end, expected) => {
    expect(judged(sent, end)).toEqual(expected)
  })
})
