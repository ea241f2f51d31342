import type { ListTenantTaxResponse, TaxGap, TaxSummary, TaxUsage, TenantTax } from '@meridian/protocol'
import { usageOf } from '@meridian/tax'
import { shortMs } from '@meridian/tax/page'
import { counted, formatMs, formatTenant } from '@meridian/topology'
import { printable } from '../../print/printable.ts'
import { tableLines } from '../../print/table.ts'
import type { Column, Layout } from '../../print/table.ts'

export const CAUSES = [
  ['distance', 'distanceMs'],
  ['standby', 'standbyMs'],
  ['global', 'globalMs'],
  ['hold', 'holdMs'],
] as const

/** Null stands for unknown. */
export const tenantTaxJson = (keyspace: string, { tenants, summary, world, ...rest }: ListTenantTaxResponse) => ({
  keyspace,
  ...rest,
  summary: { ...summary, distanceShare: summary?.distanceShare ?? null },
  tenants: tenants.map((tenant) => ({
    ...tenant,
    best: tenant.best || null,
    predictions: tenant.predictions.map(({ region, cost }) => ({ region, cost: cost ?? null })),
  })),
  world: {
    ...world,
    databases: world?.databases.map((database) => ({
      ...database,
      standbyMs: database.standbyMs ?? null,
      readersMs: database.readersMs ?? null,
    })),
  },
})

export const percent = (share: number): string => `${Math.round(100 * share)} %`
export const wallTime = (wallMs: number): string => `${new Date(wallMs).toISOString().slice(0, 19)}Z`
export const windowMs = ({ window }: ListTenantTaxResponse): number =>
  (window?.toWallMs ?? 0) - (window?.fromWallMs ?? 0)
export const regionsOf = ({ world }: ListTenantTaxResponse): string[] =>
  world?.databases.map(({ region }) => region) ?? []

/** In ms for each transaction. */
export const msEach = (ms: number, { transactions }: TaxUsage = usageOf()): string =>
  transactions === 0 ? 'n/a' : ms === 0 ? '0' : shortMs(ms / transactions)

export function predictedText({ predictions, usage }: TenantTax, region: string): string {
  const prediction = predictions.find((one) => one.region === region)
  return prediction === undefined ? '-' : prediction.cost ? msEach(prediction.cost.totalMs, usage) : 'unknown'
}

/** The regions of its clients, the busiest first. */
export function clientsText({ flows, usage }: TenantTax): string {
  const shares = Array.from(
    Map.groupBy(flows, ({ clientRegion }) => clientRegion),
    ([region, own]) => [region, own.reduce((sum, flow) => sum + (flow.usage?.transactions ?? 0), 0)] as const,
  ).toSorted(([, a], [, b]) => b - a)
  const shareOf = (count: number): string =>
    shares.length > 1 && usage?.transactions ? ` ${percent(count / usage.transactions)}` : ''
  return shares.map(([region, count]) => region + shareOf(count)).join(', ')
}

export function gapText({ region, proxy, reason, fromWallMs, toWallMs, ongoing }: TaxGap): string {
  const time = ongoing
    ? `since ${wallTime(fromWallMs)}`
    : `for ${formatMs(toWallMs - fromWallMs)} from ${wallTime(fromWallMs)}`
  return `the clients of ${region}${proxy && ` at ${proxy}`} are unknown ${time}: ${reason}`
}

export function placementText({ presentMs, leastMs, misplaced }: TaxSummary): string {
  return misplaced === 0
    ? `With the present owners, the same transactions would lose ${formatMs(presentMs)}. No move is known to lower that.`
    : `With the present owners, the same transactions would lose ${formatMs(presentMs)}. Moving ${counted(misplaced, 'tenant')} would lower that to ${formatMs(leastMs)}.`
}

/** What the list of tenants leaves out. */
export function remarks({ tenants, summary }: ListTenantTaxResponse): string[] {
  const [rest, without, all] = [
    summary?.rest?.transactions,
    summary?.withoutTenant?.transactions,
    summary?.tenants ?? 0,
  ]
  return [
    ...(all > tenants.length ? [`${tenants.length} of ${all} tenants are listed. The sums cover all.`] : []),
    ...(rest
      ? [`${counted(rest, 'transaction')} of smaller tenants are only in the sums. ~ marks a lower bound.`]
      : []),
    ...(without ? [`The sums include ${counted(without, 'transaction')} without a tenant.`] : []),
  ]
}

export function tenantTaxLines(answer: ListTenantTaxResponse, layout: Layout): string[] {
  const { tenants, summary, unknown } = answer
  const gaps = unknown.map((gap) => printable(gapText(gap)))
  const { usage = usageOf(), distanceShare, lostMs = 0 } = summary ?? {}
  if (summary === undefined || distanceShare === undefined)
    return [`no proxy has counted a transaction in the last ${formatMs(windowMs(answer))}`, ...gaps]
  return [
    ...(tenants.length === 0 ? [] : [...measuredLines(answer, layout), '', ...predictedLines(answer, layout), '']),
    `In the last ${formatMs(windowMs(answer))}, ${counted(usage.transactions, 'transaction')} waited ${formatMs(usage.waitedMs)}, and lost ${formatMs(lostMs)} of it.`,
    `Distance is ${percent(distanceShare)} of all database time.`,
    placementText(summary),
    ...remarks(answer),
    ...gaps,
  ]
}

const figures = (...titles: readonly string[]): Column[] => titles.map((title) => ({ title, align: 'right' }))

function measuredLines({ tenants }: ListTenantTaxResponse, layout: Layout): string[] {
  const columns = [
    ...['tenant', 'clients'].map((title) => ({ title, wrap: true })),
    ...figures('transactions', 'lost', ...CAUSES.map(([title]) => title)),
  ]
  const rows = tenants.map((tenant) => {
    const { usage = usageOf(), estimated } = tenant
    const about = estimated ? '~' : ''
    return [
      formatTenant(tenant.tenant),
      printable(clientsText(tenant)),
      about + usage.transactions,
      about + formatMs(tenant.lostMs),
      ...CAUSES.map(([, field]) => msEach(usage[field], usage)),
    ]
  })
  return ['Measured: the time lost, and its causes in ms per transaction', ...tableLines(columns, rows, layout)]
}

function predictedLines(answer: ListTenantTaxResponse, layout: Layout): string[] {
  const regions = regionsOf(answer)
  const columns = [
    { title: 'tenant', wrap: true },
    { title: 'owner' },
    ...figures(...regions.map((id) => `in ${printable(id)}`)),
    { title: 'best' },
  ]
  const rows = answer.tenants.map((tenant) => [
    formatTenant(tenant.tenant),
    printable(tenant.owner),
    ...regions.map((region) => predictedText(tenant, region)),
    tenant.best === tenant.owner ? 'stay' : printable(tenant.best) || 'unknown',
  ])
  return ['Predicted: ms lost per transaction, with the owner in each region', ...tableLines(columns, rows, layout)]
}
