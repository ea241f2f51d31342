import { readdir } from 'node:fs/promises'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'
import { jsonLines } from '../results-file.ts'
import { measureRelease } from './measure-release.ts'
import { missedAims, priceHeadline, priceTable } from './price-figures.ts'
import { spentMs } from './rig/process-cpu.ts'
import { parseStatements } from './rig/statement-log.ts'
import { QUICK } from './trial.ts'

const line = (release: string, part: string, figures: object, more = {}) => {
  const version = release === 'previous' ? '0.6.0' : '0.7.0'
  return { bench: 'price', release, version, commit: 'abc', part, figures, breakdowns: {}, ...more }
}
const RESULTS = jsonLines([
  { bench: 'run', date: '2027-01-01', commit: 'abc', cores: 2, cpu: 'CPU' },
  line('previous', 'cpu', { 'meridian.readCpuUs': 300, 'plain.readCpuUs': 200 }),
  line('checkout', 'cpu', {
    'meridian.readCpuUs': 120,
    'plain.readCpuUs': 100,
    'meridian.readMs': 0.3,
    'plain.readMs': 0.2,
  }),
  line('previous', 'idle', { cpuPercent: 60 }),
  line('checkout', 'idle', { cpuPercent: 36 }, { commit: 'def', breakdowns: { CPU: { servers: 20 } } }),
  line('previous', 'pause', {}, { rejected: 'it failed' }),
  line('checkout', 'pause', { awayMs: 300 }),
  line('previous', 'claims', { fewPerSecond: 25, manyPerSecond: 25 }),
  line('checkout', 'claims', { fewPerSecond: 50, manyPerSecond: 350 }),
  line('checkout', 'update', { fencedMs: 100, claimedMs: 110 }),
  line('checkout', 'standby', { 'meridian.writesPerSecond': 600, 'plain.writesPerSecond': 1000 }),
  line('previous', 'commit', { shareMs: 5 }),
  line('checkout', 'commit', { shareMs: -1 }),
])
const squeezed = (text: string): string => text.replaceAll(/ +/g, ' ')

it.each([
  'a read, µs | 100 | 300 (1.50x) | 120 (1.20x) | at most 1.3x | met |',
  '% of a core | | 60 | 36 (0.60x) | at most 0.5x | not met |',
  'one writer, ms | | not measured | 300 | at most 0.7x | not measured |',
  'commit, ms | | 5 | -1 | at most 0.7x | not measured |',
  'TPC-B | | not measured | not measured | at most 330,000 | not measured |',
  'beside 8 | | 25 (1.00x) | 350 (7.00x) | at least 6x | met |',
  'fence alone, ms | | not measured | 110 (1.10x) | at most 1.2x | met |',
  'in a second | 1,000 | not measured | 600 (0.60x) | at least 0.5x | met |',
  'Measured earlier, at commit def: idle.',
])('the table judges only what was measured: %s', (text) => {
  expect(squeezed(priceTable(RESULTS))).toContain(text)
})

it('the headline shows the added latency, and a missed aim shows its breakdown', () => {
  expect(squeezed(priceHeadline(RESULTS))).toContain('a read, ms | 0.2 | 0.3 (+0.10) |')
  expect(priceHeadline(RESULTS)).not.toMatch(/NaN|undefined/)
  expect(missedAims(RESULTS).map(squeezed)).toEqual(['idle, CPU\n 20 servers'])
})

it('after a part fails, its logs stay and the remaining parts get a new cluster', async () => {
  await using folder = await tempDir()
  const events: string[] = []
  const openCluster = async () => {
    events.push('start')
    return { [Symbol.asyncDispose]: async () => void events.push('stop') }
  }
  const parts = (['idle', 'cpu', 'pause'] as const).map((name) => ({
    name,
    async measure(_: unknown, cluster: () => Promise<AsyncDisposable>) {
      await cluster()
      if (name === 'cpu') throw new Error('broken')
      return { figures: {}, breakdowns: {} }
    },
  }))
  const trial = {
    ...QUICK,
    home: '',
    folder: folder.path,
    basePort: 0,
    signal: new AbortController().signal,
    progress() {},
  }
  for await (const { part, rejected } of measureRelease(trial, parts, openCluster)) events.push(rejected ?? part)
  expect(events).toEqual(['start', 'idle', 'broken', 'stop', 'start', 'pause', 'stop'])
  expect(await readdir(folder.path)).toHaveLength(1)
})

it('a process that exits counts only with the CPU time that it used in the period', () => {
  const parent = { kind: 'postmaster', parentKind: 'lab' }
  const before = new Map([
    [1, { ...parent, ms: 100 }],
    [2, { kind: 'backend', parentKind: 'postmaster', ms: 900 }],
  ])
  expect(spentMs(before, new Map([[1, { ...parent, ms: 1030 }]]))).toEqual({ postmaster: 30 })
})

it('the statements of both protocols are counted, and other log entries are not', () => {
  const entries = [
    'LOG:  statement: select\n\t42',
    'LOG:  execute <unnamed>: commit',
    'STATEMENT:  select',
    'LOG:  checkpoint',
  ]
  const log = entries.map((entry) => `@@1.5|app|pgbench|${entry}\n`).join('')
  expect(parseStatements('a', log)).toMatchObject([{ atMs: 1500, text: 'select N' }, { text: 'commit' }])
})
