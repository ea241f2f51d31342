import { expect, test } from 'vitest'
import { outcomeRows } from './print.ts'

test.each([
  [{ state: 'stopped', pauseMs: 10_000 }, 'at least 10.0 s so far'],
  [{ state: 'stopped', pauseMs: 10_000, mayWrite: true }, 'up to 10.0 s so far'],
  [{ state: 'stopped', pauseMs: null }, 'unknown so far'],
  [{ state: 'taken-over', pauseMs: 10_000 }, '10.0 s'],
])('the pause of %o reads "%s"', (outcome, text) => {
  const tenant = { tenant: '42', owner: 'eu-west', why: '', brokenRule: '', ...outcome }
  expect(outcomeRows({ tenants: [tenant] })[0][2]).toBe(text)
})
