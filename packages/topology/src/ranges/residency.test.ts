import { describe, expect, it } from 'vitest'
import { rangeSample } from '../testing.ts'
import { decideOwnership } from './ownership.ts'
import { RangeMap } from './range-map.ts'
import { decodeRange, encodeRange } from '../records/record-codec.ts'

const base = { ...rangeSample(1), rangeId: 1, start: '', end: '', owner: 'eu', standbys: ['uk'], status: 'active' }
const { keyspace } = base
const context = { operation: 'now', stamp: { ...base.stamp, wallMs: 5000 }, nextRangeId: 100 }
const EUROPE = ['eu', 'uk']

const decide = (ranges, command) =>
  decideOwnership(RangeMap.empty.apply(ranges.map((each) => ({ ...base, ...each }))), { keyspace, ...command }, context)
const set = (regions, key?) => ({ kind: 'set-residency', regions, key })

describe('T13: a range stays within its rules', () => {
  const assign = (owner, standbys) => ({ kind: 'assign', assignments: [{ start: '', owner, standbys }] })
  describe.each(['residency', 'keyspaceResidency'])('%s', (field) => {
    it.each([
      ['a standby', {}, assign('eu', ['us'])],
      ['the owner of a vacant range', { status: 'vacant' }, assign('us', [])],
      ['a transfer', {}, { kind: 'begin-transfer', start: '', transfer: 'move', target: 'us' }],
      ['a takeover', { standbys: ['us'] }, { kind: 'take-over', from: 'eu', takes: [{ start: '', target: 'us' }] }],
    ])('refuses %s outside', (_, range, command) => {
      expect(decide([range], command).ok).toBe(true)
      expect(decide([{ ...range, [field]: EUROPE }], command).error).toMatchObject({
        code: 'RESIDENCY_VIOLATION',
        details: { forbidden: 'us', allowed: 'eu,uk' },
      })
    })

    it.each([
      [{ kind: 'split', at: ['m'] }],
      [{ kind: 'mark-lost', start: '' }],
      [{ kind: 'set-policy', start: '', failover: 'manual', budgetMs: 0 }],
    ])('is kept and stored by %o', (command) => {
      const { puts } = decide([{ [field]: EUROPE }], command)
      expect(new Set(puts.map((put) => decodeRange(encodeRange(put))[field].join()))).toEqual(new Set(['eu,uk']))
    })

    it('refuses a merge with a range that lacks the rule', () => {
      const halves = [{ end: 'm' }, { rangeId: 2, start: 'm', [field]: EUROPE }]
      expect(decide(halves, { kind: 'merge', at: 'm' }).error?.code).toBe('RESIDENCY_VIOLATION')
    })
  })

  it('refuses a new keyspace outside its rule', () => {
    const command = { kind: 'create-keyspace', owner: 'eu', standbys: ['us'], placement: { keyspaceResidency: EUROPE } }
    expect(decide([], command).error?.code).toBe('RESIDENCY_VIOLATION')
  })
})

describe('a new rule', () => {
  it.each([
    [{ standbys: ['us', 'uk'] }, `First: meridian replication set ${keyspace}/ --standbys uk`],
    [{ owner: 'us' }, `--to uk; then: meridian replication set ${keyspace}/ --standbys none`],
    [{ owner: 'us', status: 'vacant' }, `First: meridian range assign ${keyspace}/ --to uk --standbys none`],
    [{ standbys: ['us'], status: 'moving', operation: 'move' }, 'First: meridian ops wait move; '],
  ])('says what to move first for %o', (range, advice) => {
    expect(decide([range], set(EUROPE)).error?.message).toContain(advice)
  })

  it('leaves a lawful transfer running', () => {
    const { puts } = decide([{ status: 'frozen', operation: 'move' }], set(EUROPE, 'k'))
    expect(puts).toMatchObject([{ status: 'frozen', operation: 'move', residency: EUROPE }])
  })

  it('of the keyspace does not widen that of a range', () => {
    const [put] = decide([{ residency: EUROPE }], set([...EUROPE, 'us'])).puts
    expect(decide([put], { kind: 'begin-transfer', start: '', transfer: 'move', target: 'us' }).ok).toBe(false)
  })

  it('must leave a region', () => {
    expect(decide([{ residency: EUROPE }], set(['us'])).error?.message).toContain('no region is left')
  })

  it('changes one batch, and none if a later range breaks it', () => {
    const starts = ['', ...Array.from({ length: 49 }, (_, at) => `k${at + 10}`)]
    const ranges = starts.map((start, at) => ({ rangeId: at + 1, start, end: starts[at + 1] ?? '' }))
    expect(decide(ranges, set(EUROPE)).puts).toHaveLength(40)
    expect(decide(ranges.with(49, { ...ranges[49], owner: 'us' }), set(EUROPE)).ok).toBe(false)
  })
})

it('a range knows where it has been, also after a merge', () => {
  const drop = { kind: 'assign', assignments: [{ start: '', owner: 'eu', standbys: [] }] }
  expect(decide([{}], drop).puts[0].formerRegions).toEqual([{ region: 'uk', untilMs: 5000 }])
  expect(decide([{ status: 'vacant' }], drop).puts[0].formerRegions).toBeUndefined()
  const formerRegions = ['ap', 'uk'].map((region) => ({ region, untilMs: 1 }))
  const halves = [{ end: 'm' }, { rangeId: 2, start: 'm', standbys: ['us'], formerRegions }]
  expect(decide(halves, { kind: 'merge', at: 'm' }).puts[0].formerRegions).toEqual([
    { region: 'ap', untilMs: 1 },
    { region: 'us', untilMs: 5000 },
  ])
})
