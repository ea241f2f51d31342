import { describe, expect, it } from 'vitest'
import { isAfterReadsOf, isCurrent, viewAfter } from './copy-watch.ts'

describe('a copy lease', () => {
  const NEVER = { completeAtMs: -Infinity, currentAtMs: -Infinity, leasedAtMs: -Infinity, globalAtMs: -Infinity }
  const polled = {
    isOn: true,
    state: 'complete',
    ageMs: 500,
    isLeased: true,
    isUnread: false,
    purges: 0,
    receipts: {},
  } as const
  const leased = viewAfter(NEVER, polled, 10_000)
  const moving = viewAfter(leased, { ...polled, state: 'coming', ageMs: null, isLeased: false }, 10_500)
  const outdated = viewAfter(NEVER, { ...polled, isLeased: false }, 10_000)
  const old = viewAfter(leased, { ...polled, ageMs: 60_000, isLeased: false }, 69_500)

  it.each([
    ['while it runs', 11_000, leased, false],
    ['just after its end', 11_600, leased, false],
    ['long after its end', 14_000, leased, true],
    ['that an exact read can do without', 11_000, outdated, false],
    ['that is unknown', 14_000, undefined, false],
  ])('tells whether a poll of the owner is newer than all reads: %s', (_, sentAtMs, copy, wanted) => {
    expect(isAfterReadsOf(viewAfter(NEVER, polled, sentAtMs), copy)).toBe(wanted)
  })

  it.each([
    ['counts from the echo', leased, 11_400, 2_000, -Infinity, true],
    ['ends before the age, for the drift of clocks', leased, 11_490, 2_000, -Infinity, false],
    ['bridges a move', moving, 11_400, 2_000, -Infinity, true],
    ['is not given while writers do not wait', outdated, 10_000, 2_000, -Infinity, false],
    ['is stricter for a role that asks for it', leased, 10_000, 100, -Infinity, false],
    ['lasts for a role that allows old rows', old, 70_000, 3_600_000, -Infinity, true],
    ['but not without its own write', old, 70_000, 3_600_000, 20_000, false],
    ['nor without a recent poll of a complete copy', moving, 12_000, 3_600_000, -Infinity, false],
  ])('%s', (_, view, nowMs, maxAgeMs, floorMs, wanted) => {
    expect(isCurrent(view, nowMs, { sinceMs: nowMs, maxAgeMs, floorMs })).toBe(wanted)
  })

  const receipt = (node: string, lsn: number, atMs = 9_900) => ({ address: node, node, lsn, atMs })

  it.each([
    ['is renewed by the receipts of all sources', { receipts: { us: 7, ap: 9 } }, 9_900],
    ['as far as the oldest that is applied', { receipts: { us: 7, ap: 8 } }, 9_700],
    ['but not before one of each is', { receipts: { us: 6, ap: 9 } }, 9_500],
    ['nor if a source has given none', { receipts: { us: 7, ap: 9, sa: 1 } }, 9_500],
    ['unless that owns nothing', { receipts: { us: 7, ap: 9, sa: 1 }, followed: ['us', 'ap'] }, 9_900],
    ['nor while the copy is incomplete', { receipts: { us: 7, ap: 9 }, ageMs: null }, -Infinity],
  ])('%s', (_, status, wanted) => {
    const expected = [receipt('ap', 8, 9_700), receipt('us', 7), receipt('ap', 9)]
    expect(viewAfter(NEVER, { ...polled, ...status }, 10_000, expected).leasedAtMs).toBe(wanted)
  })

  it.each([
    ['are not checked by an old schema', {}, Infinity],
    ['are exact until shortly before the right ends', { globalRightMs: 1_000 }, 10_980],
    ['are unknown without the right', { globalRightMs: 0, homeNode: 'eu' }, -Infinity],
    ['are as new as a receipt of the home', { globalRightMs: 0, homeNode: 'us' }, 9_900],
    ['but not of a former home', { globalRightMs: 0, homeNode: null }, -Infinity],
    ['are at least as new as a complete copy', { globalRightMs: 0, ageMs: 5_000, receipts: {} }, 5_000],
  ])('global rows %s', (_, status, wanted) => {
    const after = viewAfter(leased, { ...polled, ageMs: null, receipts: { us: 7 }, ...status }, 10_000, [
      receipt('us', 7),
    ])
    expect(after.globalAtMs).toBe(wanted)
  })

  it('is not renewed by receipts in the reading database, although they show that it has the latest commits', () => {
    const view = viewAfter(NEVER, { ...polled, receipts: { eu: 7 } }, 10_000, [
      { ...receipt('eu', 7), isReading: true },
    ])
    expect(view).toMatchObject({ currentAtMs: 9_900, leasedAtMs: 9_500 })
  })
})
