import type { EvacuatedRange, RegionHealth, ReplicaMove } from '@meridian/protocol'
import { generation, jsonText, regionId } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { describe, expect, it, test } from 'vitest'
import { operationSample, plannedSample } from '../../test/operation-samples.ts'
import { beginProgress, lookAgain } from '../change/transfer-progress.ts'
import { evacuationJson, evacuationLines, progressText } from '../commands/region/print-evacuation.ts'
import { moveJson, moveLines } from '../commands/shard/print-moves.ts'
import { OPERATION_ROWS_MAX, operationJson, operationLines, operationPage, timeJson } from './operations.ts'
import { plain } from './paint.ts'
import { isFree, PLAN_ROWS_MAX, plannedJson, plannedLines, plannedOf } from './planned.ts'
import { regionLines } from '../commands/region/print.ts'
import { transferJson, transferLine } from './transfer.ts'

const layout = { width: 80, paint: plain }
const nowMs = 1_007_900
/** Text that would clear a terminal, and is longer than one. */
const hostile = `\u001b[2J${'very '.repeat(60)}\u202e`

function expectTame(lines: readonly string[]): void {
  for (const line of lines) {
    expect(Array.from(line).length, line).toBeLessThanOrEqual(layout.width)
    expect(line).not.toMatch(/\p{C}/u)
  }
}

describe('the list of operations', () => {
  const takeover = operationSample({
    operation: 'takeover:us:4',
    kind: 'takeover',
    phase: 'taking',
    keyspace: '',
    rangeId: 0,
    target: '',
    moved: 40,
    left: 17,
    note: 'eu-west is the first standby that copies',
  })

  it('shows what each operation changes and its age', () => {
    expect(operationLines([operationSample({ phase: 'follow', note: 'lag 1200' }), takeover], nowMs, layout)).toEqual([
      'operation      phase    what                            age  note',
      'cli-1          copying  cities range 12: us -> eu     7.9 s  lag 1200',
      'takeover:us:4  taking   us: 40 ranges taken, 17 left  7.9 s  eu-west is the',
      '                                                             first standby that',
      '                                                             copies',
    ])
    expect(operationLines([], nowMs, layout)).toEqual(['no operations'])
  })

  it('shows all fields of a single operation', () => {
    expect(operationPage(operationSample(), nowMs, layout)).toEqual([
      'operation  cli-1',
      'kind       transfer',
      'what       cities range 12: us -> eu',
      'generation 4 at its start',
      'phase      preparing',
      'note       preparing eu',
      'reason     upgrade',
      'started    1970-01-01T00:16:40.000Z, 7.9 s ago',
      'updated    1970-01-01T00:16:40.500Z',
    ])
  })

  it('escapes control characters, fits into the width, and has a limited number of rows', () => {
    const bad = operationSample({
      operation: hostile,
      note: hostile,
      reason: hostile,
      phase: 'done',
      keyspace: hostile,
    })
    expectTame(operationPage(bad, nowMs, layout))
    const lines = operationLines(
      Array.from({ length: OPERATION_ROWS_MAX + 5 }, () => bad),
      nowMs,
      layout,
    )
    expectTame(lines)
    expect(lines.at(-1)).toBe('and 5 more; use --json to see all')
    expect(jsonText(operationJson(bad))).not.toContain('\u001b')
  })

  it('has null in JSON for times that are not valid', () => {
    expect(timeJson(0n)).toBeNull()
    expect(timeJson(2n ** 63n)).toBeNull()
    expect(timeJson(1n)).toBe('1970-01-01T00:00:00.001Z')
  })
})

describe('the plan of transfers', () => {
  it('lists the busiest ranges first, and names the obstacles', () => {
    const plan = plannedOf([
      plannedSample(1, { writesPerS: 2 }),
      plannedSample(2, { target: '', obstacles: ['it has no standby'] }),
      plannedSample(3, { writesPerS: 200, lagEntries: 1200n, remarks: ['eu has no standby page yet'] }),
      { ...plannedSample(4), range: undefined },
    ])
    expect(plannedLines(plan, layout)).toEqual([
      'range  keyspace  start  from  to       shards   lag  writes/s  cost ms',
      '    3  cities    k3     us    eu            3  1200     200.0    140.5',
      '    1  cities    k1     us    eu            3     0       2.0    140.5',
      '    2  cities    k2     us    nowhere       3     0       0.0    140.5',
      '',
      'range 2: it has no standby',
      'range 3: eu has no standby page yet',
    ])
    expect(plan.map(isFree)).toEqual([true, true, false])
    expect(plannedJson(plan[2] ?? expect.fail('three'))).toMatchObject({ range: { rangeId: 2 }, target: null })
  })

  it('escapes control characters, fits into the width, and has a limited number of rows', () => {
    const plan = plannedOf(
      Array.from({ length: PLAN_ROWS_MAX + 100 }, (_, at) =>
        plannedSample(at + 1, { obstacles: [hostile], target: hostile }),
      ),
    )
    expectTame(plannedLines(plan, layout))
    const lines = plannedLines(
      plan.map((planned) => ({ ...planned, obstacles: ['no standby'], target: 'eu' })),
      layout,
    )
    expect(lines.length).toBeLessThan(120)
    expect(lines).toContain('and 100 more; use --json to see all')
    expect(plannedLines(plan, { ...layout, width: Number.POSITIVE_INFINITY })).toHaveLength(2 * plan.length + 2)
  })
})

test('a completed transfer is printed in one line, with the time without writes', () => {
  const begun = beginProgress(operationSample({ phase: 'follow' }), 0)
  const frozen = lookAgain(begun, operationSample({ phase: 'freeze' }), 1900)
  const done = lookAgain(frozen, operationSample({ phase: 'done', ended: true }), 2300)
  const range = rangeSample(12, { owner: regionId('eu'), generation: generation(5) })
  expect(transferLine(done, range, 2310)).toBe(
    'range 12: eu owns it now, generation 4 -> 5, in 2.3 s, frozen for about 2.3 s',
  )
  expect(transferJson(done, range, 2310)).toMatchObject({
    operation: { operation: 'cli-1' },
    range: { owner: 'eu', generation: 5n },
    phases: [
      { phase: 'follow', ms: 1900 },
      { phase: 'freeze', ms: 400 },
      { phase: 'done', ms: 0 },
    ],
    frozenMsMax: 2300,
    tookMs: 2310,
  })
})

test('an evacuation shows its progress, and at the end the ranges that were not moved', () => {
  const range = (rangeId: number, change: Partial<EvacuatedRange> = {}): EvacuatedRange => ({
    rangeId,
    keyspace: 'cities',
    start: Buffer.from('k'),
    source: 'us',
    target: '',
    operation: '',
    phase: '',
    reason: '',
    ...change,
  })
  const operation = operationSample({ kind: 'evacuate', operation: 'evacuate:us:1', target: '', moved: 1, left: 3 })
  const running = [range(4, { phase: 'freeze' })]
  const begun = { operation, moved: [], running, staying: [] }
  expect(progressText(begun, 1500)).toBe('1 of 4 moved, 1.5 s; in progress: 4 freeze')
  const waiting = { ...begun, running: [], operation: { ...operation, note: hostile } }
  expect(progressText(waiting, 1500)).not.toMatch(/\p{C}/u)
  expect(operationLines([operation], nowMs, layout)[1]).toContain('us: 1 ranges moved out, 3 left')

  const moved = [range(1, { target: 'eu', operation: 'evacuate:us:1:1' })]
  const staying = [range(2, { reason: hostile }), range(3, { reason: 'RANGE_BUSY: no' })]
  const ended = { operation, moved, running: [], staying }
  const lines = evacuationLines(ended, 2000, layout)
  expectTame(lines)
  expect(lines.slice(-2)).toEqual(['and 1 more', '1 range moved in 2.0 s, 3 not moved'])
  expect(evacuationJson(regionId('us'), ended, 2000)).toMatchObject({
    region: 'us',
    moved: [{ rangeId: 1, source: 'us', target: 'eu', operation: 'evacuate:us:1:1' }],
    left: [{ rangeId: 2 }, { rangeId: 3, reason: 'RANGE_BUSY: no' }],
    tookMs: 2000,
  })
})

describe('the list of regions', () => {
  const health: RegionHealth = {
    region: 'us',
    displayName: 'US',
    status: 'live',
    term: 3n,
    counter: 900n,
    silentMs: 1400n,
    drained: false,
    rangesOwned: 57,
    rangesFollowed: 4,
    continuesMs: 8100n,
    continuesBy: 'lease',
    works: ['writes and reads of 57 ranges'],
    impaired: [],
    lagEntries: 1200n,
    lagRanges: 4,
  }

  it('shows how long each region can write without the global tier, and what works', () => {
    const lost: RegionHealth = {
      ...health,
      region: 'eu',
      status: 'silent',
      drained: true,
      continuesMs: 0n,
      continuesBy: '',
      lagRanges: 0,
      works: [],
      impaired: ['no agent renews its lease', hostile],
    }
    const lastDrill = {
      operation: '',
      name: 'lose',
      verdict: 'failed',
      ended: '2027-01-05T09:30:10.000Z',
      recoveryMs: 9500,
    }
    expect(regionLines([{ ...health, lastDrill }], layout).slice(-2)).toEqual([
      '  drill     lose at 2027-01-05 09:30 UTC: failed, RTO 9.5 s',
      '  rehearsed never',
    ])
    const lines = regionLines([health, lost], layout)
    expectTame(lines)
    expect(lines.slice(0, 7)).toEqual([
      'region  status           term  silent  owns  standby   lag  may write for',
      'us      live                3   1.4 s    57        4  1200  8.1 s, by lease',
      'eu      silent, drained     3   1.4 s    57        4     -  none',
      '',
      'us',
      '  works     writes and reads of 57 ranges',
      '',
    ])
  })
})

test('replica moves are listed, and control characters in names are escaped', () => {
  const move: ReplicaMove = {
    operation: 'cli-2',
    shardId: '12.0',
    from: 'us-n1',
    to: 'us-n4',
    phase: 'joining',
    note: '',
    startedWallMs: 1_000_000n,
  }
  expect(moveLines([move], nowMs, layout)).toEqual([
    'operation  shard  from   to     phase      age  note',
    'cli-2      12.0   us-n1  us-n4  joining  7.9 s',
  ])
  expectTame(moveLines([{ ...move, from: hostile, to: hostile, note: hostile, operation: hostile }], nowMs, layout))
  expect(moveJson(move)).toMatchObject({ started: '1970-01-01T00:16:40.000Z' })
})
