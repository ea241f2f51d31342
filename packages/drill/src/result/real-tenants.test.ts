import type { OutageReport } from '@meridian/cli'
import type { HistoryEntry, HistoryEvent } from '@meridian/history'
import { expect, test } from 'vitest'
import { LOSS, sampleHistory } from '../../test/sample-history.ts'
import { judgeDrill } from './judge-drill.ts'
import { reportPage } from './page/report-page.ts'

const TENANT = { state: 'taken-over', owner: 'us', pauseMs: 9500, lostTransactions: 2, stayed: '', why: '' }
const OUTAGE: OutageReport = {
  keyspace: 'shop',
  region: 'eu',
  term: 2,
  ongoing: false,
  sinceWallMs: 0,
  cause: 'eu did not renew its lease',
  rangesStopped: 0,
  rangesTaken: 1,
  rangesStayed: 0,
  longestPauseMs: 9500,
  lostTransactions: 2,
  lostUnknown: '',
  tenants: [{ ...TENANT, tenant: '<b>007', residency: [], brokenRule: '', wholeRange: false, rangeId: 1 }],
  home: null,
  more: false,
  gaps: [],
}

function judgedWith(...entries: HistoryEntry[]) {
  const history = sampleHistory(LOSS)
  const t = history.at(-1)?.t ?? 0
  return judgeDrill([...history, ...entries.map((entry) => ({ ...entry, t }) as HistoryEvent)])
}

test.each<[string, Partial<OutageReport> | null, string, RegExp]>([
  ['in time', {}, 'passed', /paused for at most/],
  ['late', { longestPauseMs: 16_000 }, 'failed', /pause of a tenant was 16/],
  ['still down', { ongoing: true, rangesStopped: 1 }, 'failed', /pause of a tenant/],
  ['in a silent database', { gaps: ['us does not answer'] }, 'failed', /could not be measured/],
  ['not told', null, 'failed', /could not be measured/],
])('real tenants that are %s', (_, more, verdict, why) => {
  const result = judgedWith({ kind: 'drill.outage', report: more && { ...OUTAGE, ...more } })
  expect([result.verdict, result.why]).toEqual([verdict, expect.stringMatching(why)])
})

const moved = (freezeMs: number | null): HistoryEntry => ({
  kind: 'drill.moves',
  keyspace: 'shop',
  ranges: 1,
  longestFreezeMs: freezeMs,
  tenants: [{ tenant: '<b>007', freezeMs }],
  gaps: [],
})

test.each([
  [900, 'passed', /paused for at most/],
  [16_000, 'failed', /pause of a tenant was 16/],
  [null, 'failed', /could not be measured/],
])('a planned move that froze a tenant for %s ms', (freezeMs, verdict, why) => {
  const result = judgedWith(moved(freezeMs))
  expect([result.verdict, result.why]).toEqual([verdict, expect.stringMatching(why)])
})

test.each([{ kind: 'drill.outage', report: OUTAGE } as const, moved(900)])(
  'a tenant of $kind stays text on the page',
  (entry) => {
    const page = reportPage(judgedWith(entry))
    expect(page).toContain('b&gt;007')
    expect(page).not.toContain('<b>007')
  },
)

test.each([
  ['check', ['unsure', 'ok'], 'passed'],
  ['check', ['ok', 'unsure'], 'failed'],
  ['check', ['failed', 'ok'], 'failed'],
  ['workload', ['failed', 'ok'], 'passed'],
  ['workload', ['ok', 'failed'], 'failed'],
] as const)("the user's %s with the runs %j", (role, outcomes, verdict) => {
  const ran = { kind: 'drill.program', role, region: 'us', t0: 0, how: 'exit code 3', output: 'its words' } as const
  const result = judgedWith(...outcomes.map((outcome) => ({ ...ran, outcome })))
  expect([result.verdict, result.why.includes('its words')]).toEqual([verdict, verdict === 'failed'])
})
