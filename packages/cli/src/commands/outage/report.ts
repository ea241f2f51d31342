import type { GetOutageRequest, GetOutageResponse, HitTenant, Outage } from '@meridian/protocol'

const PAGE_MAX = 1000

/** Null stands for unknown. */
export interface TenantOutcome extends Omit<HitTenant, 'pauseMs' | 'lostTransactions'> {
  readonly pauseMs: number | null
  readonly lostTransactions: number | null
}

/** An outage with its tenants, as JSON. `outages.proto` describes the fields. */
export interface OutageReport
  extends Outage, Pick<GetOutageResponse, 'lostUnknown' | 'rangesTaken' | 'rangesStayed' | 'gaps'> {
  readonly lostTransactions: number | null
  readonly longestPauseMs: number | null
  readonly home: TenantOutcome | null
  readonly tenants: readonly TenantOutcome[]
  /** It hit more tenants than the limit. */
  readonly more: boolean
}

const outcomeOf = (hit: HitTenant): TenantOutcome => ({
  ...hit,
  pauseMs: hit.pauseMs ?? null,
  lostTransactions: hit.lostTransactions ?? null,
})

/** Whether nothing is unknown. Pauses and losses are known some seconds after the region is back. */
export const isFinal = ({ lostTransactions, longestPauseMs, gaps }: OutageReport): boolean =>
  lostTransactions !== null && longestPauseMs !== null && gaps.length === 0

/** Reads the pages of an outage, up to `limit` tenants. */
export async function readOutage(
  get: (request: GetOutageRequest) => Promise<GetOutageResponse>,
  outage: Outage,
  { only = '', limit }: { readonly only?: string; readonly limit: number },
): Promise<OutageReport> {
  const { keyspace, region, term } = outage
  const tenants: TenantOutcome[] = []
  const gaps = new Set<string>()
  for (let pageToken = ''; ;) {
    const pageSize = Math.min(PAGE_MAX, limit - tenants.length)
    const page = await get({ keyspace, region, term, only, pageSize, pageToken })
    tenants.push(...page.tenants.map(outcomeOf))
    for (const gap of page.gaps) gaps.add(gap)
    pageToken = page.nextPageToken
    if (pageToken !== '' && tenants.length < limit) continue
    const { lostUnknown, rangesTaken, rangesStayed } = page
    return {
      ...(page.outage ?? outage),
      rangesTaken,
      rangesStayed,
      longestPauseMs: page.longestPauseMs ?? null,
      lostTransactions: page.lostTransactions ?? null,
      lostUnknown,
      home: page.home ? outcomeOf(page.home) : null,
      tenants,
      more: pageToken !== '',
      gaps: [...gaps],
    }
  }
}
