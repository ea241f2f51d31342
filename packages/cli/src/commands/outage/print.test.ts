import { expect, test } from 'vitest'
import { outageSummary, outcomeRows } from './print.ts'

test.each([
  [{ state: 'stopped', pauseMs: 10_000 }, 'at least 10.0 s so far'],
  [{ state: 'stopped', pauseMs: 10_000, mayWrite: true }, 'up to 10.0 s so far'],
  [{ state: 'stopped', pauseMs: null }, 'unknown so far'],
  [{ state: 'taken-over', pauseMs: 10_000 }, '10.0 s'],
])('the pause of %o reads "%s"', (outcome, text) => {
  const tenant = { tenant: '42', owner: 'eu-west', why: '', brokenRule: '', ...outcome }
  expect(outcomeRows({ tenants: [tenant] })[0][2]).toBe(text)
})

test.each([
  [[{ state: 'taken-over' }], 0, '10.0 s'],
  [[{ state: 'taken-over' }], 1, '10.0 s so far'],
  [[{ state: 'stopped', mayWrite: true }], 1, 'up to 10.0 s so far'],
  [[{ state: 'stopped', mayWrite: true }, { state: 'stopped' }], 2, 'at least 10.0 s so far'],
])('the longest pause of %o, with %i stopped ranges, reads "%s"', (tenants, rangesStopped, text) => {
  const report = { tenants, rangesStopped, rangesTaken: 1, longestPauseMs: 10_000, sinceWallMs: 0, gaps: [] }
  expect(outageSummary(report)[1].split('Longest pause: ')[1]).toBe(text)
})
