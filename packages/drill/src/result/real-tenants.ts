import { printable } from '@meridian/cli'
import type { OutageReport } from '@meridian/cli'
import { eventsOf } from '@meridian/history'
import type { HistoryEvent, MovedTenants } from '@meridian/history'
import { counted, formatMs, formatTenant } from '@meridian/topology'

/** What the servers said about the real tenants. Null if they could not be asked. `read-drill.ts` checks those of a file. */
export function outagesOf(history: readonly HistoryEvent[]): readonly OutageReport[] | null {
  const reports = eventsOf(history, 'drill.outage').map(({ report }) => report as OutageReport | null)
  return reports.every((report) => report !== null) ? reports : null
}

export const movesOf = (history: readonly HistoryEvent[]): readonly MovedTenants[] =>
  eventsOf(history, 'drill.moves').map(({ keyspace, ranges, longestFreezeMs, tenants, gaps }) => ({
    keyspace,
    ranges,
    longestFreezeMs,
    tenants,
    gaps,
  }))

const freezeText = (ms: number | null): string => (ms === null ? 'unknown' : formatMs(ms))

export const movesSummary = ({ keyspace, ranges, longestFreezeMs, gaps }: MovedTenants): string[] =>
  [
    `${keyspace}: planned moves froze ${counted(ranges, 'range')}. Longest freeze: ${freezeText(longestFreezeMs)}`,
    ...gaps.map((gap) => `Tenants may be missing: ${gap}`),
  ].map((line) => printable(line))

/** At most so many tenants with their freeze, the longest first. */
export const movedRows = ({ tenants }: MovedTenants, count: number): string[][] =>
  tenants
    .toSorted((a, b) => (b.freezeMs ?? Number.MAX_VALUE) - (a.freezeMs ?? Number.MAX_VALUE))
    .slice(0, count)
    .map(({ tenant, freezeMs }) => [formatTenant(tenant), freezeText(freezeMs)])

/** Over all outages. Null: not known. */
export function tenantMeasures(outages: readonly OutageReport[] | null) {
  const joined = (of: (each: OutageReport) => number | null, join: (a: number, b: number) => number): number | null =>
    outages?.reduce<number | null>((sum, each) => {
      const value = each.gaps.length > 0 ? null : of(each)
      return sum === null || value === null ? null : join(sum, value)
    }, 0) ?? null
  return {
    pauseMs: joined(({ longestPauseMs }) => longestPauseMs, Math.max),
    lost: joined(
      ({ lostTransactions }) => lostTransactions,
      (a, b) => a + b,
    ),
    isStopped: outages?.some(({ ongoing, rangesStopped }) => ongoing && rangesStopped > 0) ?? false,
  }
}

/** The same outage with at most so many tenants: first those that could not leave, then those that lost most. */
export function worstTenants(report: OutageReport, count: number): OutageReport {
  const tenants = report.tenants.toSorted(
    (a, b) =>
      Number(a.state === 'taken-over') - Number(b.state === 'taken-over') ||
      (b.lostTransactions ?? 0) - (a.lostTransactions ?? 0) ||
      (b.pauseMs ?? 0) - (a.pauseMs ?? 0),
  )
  return { ...report, tenants: tenants.slice(0, count) }
}
