import { formatTenant } from '@meridian/topology'
import { expect, it } from 'vitest'
import { brokenText, stoppedText } from '../../../packages/console/src/screens/outages/outage-words.ts'
import { tenantOfText, tenantText } from '../../../packages/console/src/ui/tenant-text.ts'

it.each(['42', ' a b ', 'two\nlines', String.raw`\x41\\`, '\ufeffé\u202e', '東京\u2028', `<b>"'/`])(
  'writes the tenant %j as commands do, and reads it back',
  (tenant) => {
    expect(tenantText(tenant)).toBe(formatTenant(tenant))
    expect(tenantOfText(tenantText(tenant))).toBe(tenant)
  },
)

const hit = (state, more) => ({ state, brokenRule: '', stayed: '', wholeRange: false, ...more })
const report = (tenants, more) => ({
  outage: { ongoing: true, rangesStopped: 0 },
  tenants,
  gaps: [],
  nextPageToken: '',
  ...more,
})

it.each([
  ['nobody now', report([hit('taken-over')])],
  ['not known', report([hit('unknown')])],
  ['not known', report([], { gaps: ['a database does not answer'] })],
  ['at least 1 tenant', report([hit('stopped')], { nextPageToken: 'more' })],
  ['all of 1 range, global tables', report([hit('stopped', { wholeRange: true })], { home: hit('stopped') })],
  ['tenants of 2 ranges', report([], { outage: { ongoing: true, rangesStopped: 2 } })],
])('says who cannot write: %s', (text, of) => expect(stoppedText(of).text).toBe(text))

it.each([
  ['none', report([hit('stopped')])],
  ['not known', report([hit('stopped')], { nextPageToken: 'more' })],
  ['not known', report([], { gaps: ['a database does not answer'] })],
  ['1 tenant', report([hit('taken-over', { brokenRule: 'eu-west still has its rows' }), hit('stopped')])],
])('says whose rule is broken: %s', (text, of) => expect(brokenText(of).text).toBe(text))
