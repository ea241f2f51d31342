import type { UsageRow } from '@meridian/protocol'
import { lostMsOf, sumOfFlows, usageOf } from '@meridian/tax'
import { Counter, Gauge } from 'prom-client'
import type { Registry } from 'prom-client'

/** Tenants with a label of their own. */
const NAMED_MAX = 20
/** The gauge covers this many reports: a minute. */
const REPORTS = 30
const CAUSES = { distance: 'distanceMs', standby: 'standbyMs', global: 'globalMs', hold: 'holdMs' } as const

type Losses = readonly (readonly [tenant: string, lostMs: number])[]

/** The result takes the rows of each report. @param named gets the metric that names tenants */
export function countUsage(registry: Registry, named: Registry): (rows: readonly UsageRow[]) => void {
  const counter = (name: string, help: string, labelNames = ['owner']): Counter =>
    new Counter({ name, help, labelNames, registers: [registry] })
  const transactions = counter(
    'meridian_postgres_proxy_transactions_total',
    'Transactions, by the owner of their tenant.',
  )
  const roundTrips = counter('meridian_postgres_proxy_round_trips_total', 'Waits of clients for a database.')
  const waited = counter('meridian_postgres_proxy_waited_seconds_total', 'All the time that clients waited.')
  const lost = counter(
    'meridian_postgres_proxy_lost_seconds_total',
    'The part of it that is latency tax, by cause: distance, standby, global or hold.',
    ['owner', 'cause'],
  )
  let recent: Losses[] = []
  named.registerMetric(
    new Gauge({
      name: 'meridian_postgres_proxy_tenant_lost_seconds',
      help: `At least this latency tax in the last minute, for the ${NAMED_MAX} tenants that lost most.`,
      labelNames: ['tenant'],
      registers: [],
      collect() {
        this.reset()
        for (const [tenant, ms] of largest(recent.flat(), NAMED_MAX)) this.set({ tenant }, ms / 1000)
      },
    }),
  )
  return (rows) => {
    const flows = rows.map(({ tenant, owner, counts }) => ({ tenant, owner, usage: usageOf(counts) }))
    for (const [owner, own] of Map.groupBy(flows, (flow) => flow.owner)) {
      const usage = sumOfFlows(own)
      transactions.inc({ owner }, usage.transactions)
      roundTrips.inc({ owner }, usage.roundTrips + usage.globalRoundTrips)
      waited.inc({ owner }, usage.waitedMs / 1000)
      for (const [cause, field] of Object.entries(CAUSES)) lost.inc({ owner, cause }, usage[field] / 1000)
    }
    const losses = flows.flatMap(({ tenant, usage }): Losses =>
      tenant === undefined ? [] : [[tenant, lostMsOf(usage)]],
    )
    recent = [...recent.slice(1 - REPORTS), largest(losses, 10 * NAMED_MAX)]
  }
}

function largest(losses: Losses, count: number): Losses {
  const sums = new Map<string, number>()
  for (const [tenant, ms] of losses) if (ms > 0) sums.set(tenant, (sums.get(tenant) ?? 0) + ms)
  return [...sums].toSorted(([, a], [, b]) => b - a).slice(0, count)
}
