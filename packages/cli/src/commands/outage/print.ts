import type { Outage } from '@meridian/protocol'
import { counted, failoverAdvice, formatMs, formatTenant } from '@meridian/topology'
import type { OutageReport, TenantOutcome } from './report.ts'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Layout } from '../../print/table.ts'

export const STALE = 'the global tier does not answer this server, so it may not know of an outage'

const timeText = (wallMs: number): string => new Date(wallMs).toISOString().replace(/\.\d+/, '')
const pauseText = (ms: number | null): string => (ms === null ? 'unknown' : formatMs(ms))

export const outageLines = (outages: readonly Outage[], layout: Layout): string[] =>
  outages.length === 0
    ? ['no outage is known']
    : tableLines(
        ['keyspace', 'region', 'term', 'since', 'state'].map((title) => ({ title, wrap: title === 'state' })),
        outages.map(({ keyspace, region, term, sinceWallMs, ongoing, rangesStopped }) => [
          printable(keyspace),
          printable(region),
          String(term),
          timeText(sinceWallMs),
          ongoing ? `lasts; ${counted(rangesStopped, 'range')} not taken over` : 'over',
        ]),
        layout,
      )

export const OUTCOME_TITLES = ['tenant', 'state', 'pause', 'lost', 'why'] as const

const STATES: Readonly<Record<string, (owner: string) => string>> = {
  stopped: () => 'cannot write',
  'taken-over': () => 'taken over',
  resumed: (owner) => `waited for ${owner}`,
}

/** A pause that lasts counts from the wait for the lease, which starts over when the global tier is in trouble. */
function tenantPauseText({ state, mayWrite, pauseMs }: TenantOutcome): string {
  const isOpen = state === 'stopped'
  const bound = mayWrite === true ? 'up to ' : isOpen && pauseMs !== null ? 'at least ' : ''
  return `${bound}${pauseText(pauseMs)}${isOpen ? ' so far' : ''}`
}

/** A row for the home and each tenant, as plain text. */
export function outcomeRows({ home, tenants }: OutageReport): string[][] {
  const row = (name: string, each: TenantOutcome): string[] => [
    name,
    each.mayWrite === true ? 'may still write' : (STATES[each.state]?.(printable(each.owner)) ?? printable(each.state)),
    tenantPauseText(each),
    String(each.lostTransactions ?? 'unknown'),
    printable([each.why, each.brokenRule].filter((text) => text !== '').join('; ')),
  ]
  const nameOf = ({ tenant, wholeRange, rangeId }: TenantOutcome): string =>
    wholeRange ? `(all of range ${rangeId}, from ${formatTenant(tenant) || 'its start'})` : formatTenant(tenant)
  return [...(home ? [row('(global tables)', home)] : []), ...tenants.map((each) => row(nameOf(each), each))]
}

/** While a range waits, that wait is the longest pause, and it has not ended. */
function longestPauseText({ home, tenants, rangesStopped, longestPauseMs }: OutageReport): string {
  const stopped = [...(home ? [home] : []), ...tenants].filter(({ state }) => state === 'stopped')
  const worst = stopped.find(({ mayWrite }) => mayWrite !== true) ?? stopped[0]
  if (worst !== undefined) return tenantPauseText({ ...worst, pauseMs: longestPauseMs })
  return `${pauseText(longestPauseMs)}${rangesStopped > 0 ? ' so far' : ''}`
}

/** What is true of all tenants. */
export function outageSummary(report: OutageReport): string[] {
  const { keyspace, cause, ongoing, rangesTaken, rangesStayed, lostTransactions, lostUnknown } = report
  return [
    `${keyspace}: ${cause}, ${ongoing ? 'since' : 'at'} ${timeText(report.sinceWallMs)}${ongoing ? '' : '. It is back'}`,
    `${counted(rangesTaken, 'range')} taken over, ${rangesStayed} not. Longest pause: ${longestPauseText(report)}`,
    `Lost transactions: ${lostTransactions ?? `unknown. ${lostUnknown}`}`,
    ...(report.needsPerson === true ? [`Not taken over: ${failoverAdvice(report.region)}`] : []),
    ...report.gaps.map((gap) => `Tenants may be missing: ${gap}`),
  ].map((line) => printable(line))
}

export function outageReportLines(report: OutageReport, layout: Layout): string[] {
  const rows = outcomeRows(report)
  const columns = OUTCOME_TITLES.map((title) =>
    title === 'pause' || title === 'lost' ? { title, align: 'right' as const } : { title, wrap: title !== 'state' },
  )
  return [...outageSummary(report), ...(rows.length === 0 ? [] : ['', ...tableLines(columns, rows, layout)])]
}
