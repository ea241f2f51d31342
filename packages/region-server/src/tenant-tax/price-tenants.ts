import type { TaxFlow, TaxSummary, TaxWorld, TenantTax, UsageRow } from '@meridian/protocol'
import { costModel, lostMsOf, sumOfFlows, usageOf } from '@meridian/tax'
import type { Usage } from '@meridian/tax'
import { getOrInsert } from '@meridian/topology'

/** By the region of the clients. */
export type RowsByRegion = ReadonlyMap<string, { readonly rows: readonly UsageRow[] }>

/** Where a tenant is, and may be. */
export interface TenantPlace {
  readonly owner: string
  /** Undefined: all regions. */
  readonly allowed: readonly string[] | undefined
  readonly isHome: boolean
}

export function flowOf(clientRegion: string, { owner, counts }: UsageRow, world?: TaxWorld): TaxFlow {
  const usage = usageOf(counts)
  // A proxy cannot tell the wait for the standby from the work of the statement that commits.
  const { standbyMs } = world?.databases.find(({ region }) => region === owner) ?? {}
  if (standbyMs) usage.standbyMs = Math.min(usage.standbyMs, usage.commits * standbyMs)
  return { clientRegion, owner, usage }
}

/** One for each pair of regions. */
export function summedFlows(flows: readonly TaxFlow[]): TaxFlow[] {
  return [...Map.groupBy(flows, ({ clientRegion, owner }) => `${clientRegion} ${owner}`)]
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([, pair]) => pair.slice(0, 1).map((first) => ({ ...first, usage: sumOfFlows(pair) })))
}

type Price = (tenant: string, place: TenantPlace, flows: TaxFlow[], estimated: boolean) => TenantTax

export function pricing(world: TaxWorld): Price {
  const predict = costModel(world)
  const regions = world.databases.map(({ region }) => region)
  return (tenant, { owner, allowed, isHome }, flows, estimated) => {
    const mayOwn = (region: string): boolean => region === owner || (!isHome && allowed?.includes(region) !== false)
    const predictions = regions.filter(mayOwn).map((region) => ({ region, cost: predict(flows, region) }))
    const presentMs = predictions.find(({ region }) => region === owner)?.cost?.totalMs
    let [best, savingMs] = [presentMs === undefined ? '' : owner, 0]
    const usage = sumOfFlows(flows)
    // Without a transaction, nothing tells what a move would save.
    for (const { region, cost } of usage.transactions > 0 ? predictions : []) {
      const savedMs = (presentMs ?? -Infinity) - (cost?.totalMs ?? Infinity)
      if (savedMs > savingMs) [best, savingMs] = [region, savedMs]
    }
    return { tenant, owner, usage, lostMs: lostMsOf(usage), flows, predictions, best, savingMs, estimated, isHome }
  }
}

/** All tenants, the most time lost first. */
export function priceTenants(
  answers: RowsByRegion,
  world: TaxWorld,
  placeOf: (tenant: string) => TenantPlace,
): { tenants: TenantTax[]; summary: TaxSummary; traffic: TaxFlow[] } {
  const [all, rest, withoutTenant]: [TaxFlow[], TaxFlow[], TaxFlow[]] = [[], [], []]
  const named = new Map<string, { flows: TaxFlow[]; estimated: boolean }>()
  for (const [region, { rows }] of answers)
    for (const row of rows) {
      const flow = flowOf(region, row, world)
      all.push(flow)
      if (row.isRest) rest.push(flow)
      else if (row.tenant === undefined) withoutTenant.push(flow)
      else {
        const own = getOrInsert(named, row.tenant, () => ({ flows: [], estimated: false }))
        own.flows.push(flow)
        own.estimated ||= row.estimated
      }
    }
  const traffic = summedFlows(all)
  const price = pricing(world)
  const mayBeInRest = (flows: readonly TaxFlow[]): boolean =>
    rest.some(({ clientRegion }) => flows.every((flow) => flow.clientRegion !== clientRegion))
  const tenants = Array.from(named, ([tenant, { flows, estimated }]) =>
    price(tenant, placeOf(tenant), flows, estimated || mayBeInRest(flows)),
  ).sort((a, b) => b.lostMs - a.lostMs || (a.tenant < b.tenant ? -1 : 1))
  return { tenants, traffic, summary: summaryOf(tenants, traffic, sumOfFlows(rest), sumOfFlows(withoutTenant)) }
}

function summaryOf(tenants: readonly TenantTax[], traffic: TaxFlow[], rest: Usage, withoutTenant: Usage): TaxSummary {
  const usage = sumOfFlows(traffic)
  const measuredMs = (each = usageOf()): number => lostMsOf(each) - each.holdMs
  let [presentMs, savingMs] = [measuredMs(rest) + measuredMs(withoutTenant), 0]
  for (const tenant of tenants) {
    const present = tenant.predictions.find(({ region }) => region === tenant.owner)
    presentMs += present?.cost?.totalMs ?? measuredMs(tenant.usage)
    savingMs += tenant.savingMs
  }
  return {
    usage,
    lostMs: lostMsOf(usage),
    distanceShare: usage.waitedMs > 0 ? usage.distanceMs / usage.waitedMs : undefined,
    presentMs,
    leastMs: Math.max(0, presentMs - savingMs),
    tenants: tenants.length,
    misplaced: tenants.filter((tenant) => tenant.savingMs > 0).length,
    rest,
    withoutTenant,
  }
}
