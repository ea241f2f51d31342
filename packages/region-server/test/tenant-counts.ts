import type { ListTenantTaxResponse, TaxGap, TaxWindow, TaxWorld } from '@meridian/protocol'
import { countsOf, usageOf } from '@meridian/tax'
import type { AdviceFacts } from '../src/advice/advise.ts'
import { priceTenants } from '../src/tenant-tax/price-tenants.ts'

export const REGIONS = ['ap', 'eu', 'us']
const RTT_MS: Record<string, number> = { 'eu,us': 70, 'ap,us': 230, 'ap,eu': 180 }

export const WORLD: TaxWorld = {
  home: 'us',
  databases: REGIONS.map((region) => ({ region, synchronousStandby: '', standbyMs: 0, readersMs: 0 })),
  distances: REGIONS.flatMap((source) =>
    REGIONS.map((target) => ({ source, target, rttMs: RTT_MS[[source, target].toSorted().join()] ?? 0 })),
  ),
}

/** Transactions of one round trip each, by tenant and by the region of the client. */
export type Counts = Record<string, Record<string, number>>

export function taxOf(
  counts: Counts,
  window: TaxWindow,
  ownerOf: (tenant: string) => string,
  unknown: TaxGap[] = [],
): ListTenantTaxResponse {
  const rowsIn = (region: string) =>
    Object.entries(counts).flatMap(([tenant, { [region]: transactions = 0 }]) => {
      const usage = { ...usageOf(), transactions, roundTrips: transactions }
      return transactions > 0
        ? [{ tenant, owner: ownerOf(tenant), counts: countsOf(usage), isRest: false, estimated: false }]
        : []
    })
  const answers = new Map(REGIONS.map((region) => [region, { rows: rowsIn(region) }]))
  const priced = priceTenants(answers, WORLD, (tenant) => ({
    owner: ownerOf(tenant),
    allowed: undefined,
    isHome: false,
  }))
  return { ...priced, window, world: WORLD, unknown }
}

/** Nothing is against any move. */
export const FREE: AdviceFacts = {
  rooms: REGIONS.map((region) => ({ region, source: 'nobody knows' })),
  warnings: [],
  judge: (_, region) => ({ copies: [region] }),
  sizesOf: async (tenants) => new Map(tenants.map((tenant) => [tenant, 2 ** 20])),
}
