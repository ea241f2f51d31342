import { expect, it } from 'vitest'
import { countAudit } from './audit-report.ts'

const report = (found: object) => JSON.stringify({ metadata: { vulnerabilities: { low: 0, high: 0, ...found } } })

it.each([
  ['passed', report({}), '', /^$/],
  ['passed', report({ low: 2 }), '', /2 low/],
  ['failed', report({ high: 1 }), '', /1 high/],
  ['failed', report({ critical: 1 }), '', /1 critical/],
  ['skipped', '', 'The audit endpoint\n │ responded with 405', /endpoint responded with 405/],
  ['skipped', '{"error":{"code":"ENOTFOUND"}}', '', /ENOTFOUND/],
  ['skipped', '', '', /no answer in time/],
])('an audit counts as %s: %s', (outcome, stdout, stderr, says) => {
  const { complaints, ...tally } = countAudit(stdout, stderr)
  expect(tally).toEqual({ passed: 0, failed: 0, skipped: 0, [outcome]: 1 })
  expect(complaints.join()).toMatch(says)
})
