import { knownRegion, shownLagMs } from '@meridian/global'
import type {
  GetTenantRequest,
  GetTenantResponse,
  ListTenantsRequest,
  ListTenantsResponse,
  Tenant,
  TenantStandby,
} from '@meridian/protocol'
import {
  allowedRegions,
  compareEnds,
  EMPTY_KEY,
  invalidField,
  keyOfTenant,
  spanOfTenant,
  tenantAtOrAbove,
} from '@meridian/topology'
import type { KeyspaceName, RangeDescriptor, RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { askOwners } from './ask-owners.ts'
import type { FoundTenant } from './ask-owners.ts'
import { tenantKeyspace } from './keyspace.ts'
import type { TenantKeyspace } from './keyspace.ts'

const PAGE_SIZE = { default: 100, max: 1000 }

/** It needs no global tier: the owners are those that this server knows. */
export async function listTenants(
  server: ServerParts,
  request: ListTenantsRequest,
  signal: AbortSignal,
): Promise<ListTenantsResponse> {
  const of = tenantKeyspace(server, request.keyspace)
  if (!['', 'tenant', 'size'].includes(request.sort)) throw invalidField('sort', 'sort: tenant or size')
  const largest = request.sort === 'size'
  const size = Math.min(request.pageSize || PAGE_SIZE.default, PAGE_SIZE.max)
  // A token has the number of tenants before its page, or the last of them.
  const [, token] = (largest ? /^size\.(\d{1,3})$/ : /^tenant\.([\w-]*)$/).exec(request.pageToken) ?? []
  if (request.pageToken !== '' && token === undefined)
    throw invalidField('pageToken', 'pageToken: give the nextPageToken of the page before')
  const skipped = largest ? Number(token ?? 0) : 0
  const after = largest || token === undefined ? request.after : Buffer.from(token, 'base64url').toString()
  const ranges = chosenRanges(server, of, { ...request, after })
  const { found, unasked } = await askOwners(
    server,
    of,
    ranges,
    { largest, limit: largest ? PAGE_SIZE.max : size + 1 },
    signal,
  )
  const bytesOf = (each: FoundTenant): number => each.size?.bytes ?? -1
  // The range of the lowest tenant is mostly that of the global rows. Only its database knows whether it is a tenant.
  const isHome = (each: FoundTenant): boolean => !each.size && spanOfTenant(of.type, each.tenant).start === EMPTY_KEY
  const inOrder = found.filter((each) => !isHome(each)).toSorted((a, b) => (a.key < b.key ? -1 : 1))
  const all = largest ? inOrder.toSorted((a, b) => bytesOf(b) - bytesOf(a)).slice(0, PAGE_SIZE.max) : inOrder
  const page = all.slice(skipped, skipped + size)
  const next = largest
    ? `size.${skipped + size}`
    : `tenant.${Buffer.from(page.at(-1)?.tenant ?? '').toString('base64url')}`
  return {
    tenants: await described(server, of.keyspace, page, signal),
    unasked,
    nextPageToken: all.length > skipped + size ? next : '',
  }
}

export async function getTenant(
  server: ServerParts,
  request: GetTenantRequest,
  signal: AbortSignal,
): Promise<GetTenantResponse> {
  const of = tenantKeyspace(server, request.keyspace)
  const key = keyOfTenant(of.type, request.tenant)
  const range = { ...server.ownership.lookupLocal(of.keyspace, key), ...spanOfTenant(of.type, request.tenant) }
  const { found, unasked } = await askOwners(server, of, [range], { limit: 1 }, signal)
  const empty = { tenant: tenantAtOrAbove(of.type, key) ?? '', key, size: { rows: 0, rowsExact: true, bytes: 0 } }
  const [tenant] = await described(server, of.keyspace, [found[0] ?? empty], signal)
  return { tenant, unasked }
}

function chosenRanges(
  server: ServerParts,
  { keyspace, type }: TenantKeyspace,
  request: ListTenantsRequest,
): RangeDescriptor[] {
  const [owner, standby] = [request.owner, request.standby].map((name) =>
    name === '' ? undefined : knownRegion(server, name),
  )
  const from = request.after === undefined ? undefined : spanOfTenant(type, request.after).end
  if (from === EMPTY_KEY) return []
  return server.globalView.ranges
    .list(keyspace)
    .filter(
      (range) => (owner ?? range.owner) === range.owner && (standby === undefined || range.standbys.includes(standby)),
    )
    .filter((range) => !request.restrictedOnly || allowedRegions(range) !== undefined)
    .filter(({ end }) => from === undefined || compareEnds(end, from) > 0)
    .map((range) => (from !== undefined && range.start < from ? { ...range, start: from } : range))
}

async function described(
  server: ServerParts,
  keyspace: KeyspaceName,
  found: readonly FoundTenant[],
  signal: AbortSignal,
): Promise<Tenant[]> {
  const placed = found.map((each) => ({ ...each, range: server.ownership.lookupLocal(keyspace, each.key) }))
  await server.copies.refresh?.([...new Set(placed.map(({ range }) => range))], signal)
  return placed.map(({ tenant, size, range }) => ({
    tenant,
    owner: range.owner,
    standbys: range.standbys.map((region) => standbyOf(server, range, region)),
    residency: [...(allowedRegions(range) ?? [])],
    size,
    rangeId: range.rangeId,
    status: range.status,
  }))
}

export function standbyOf({ copies }: ServerParts, { rangeId }: RangeDescriptor, region: RegionId): TenantStandby {
  const facts = copies.standbyFacts(rangeId, region)
  const lagMs = shownLagMs(facts)
  const unsure = facts.hasPage && facts.unfinished === true ? 'copying' : 'unknown'
  const state = facts.trouble?.state ?? (lagMs === undefined ? unsure : 'following')
  return { region, state, lagMs, reason: facts.trouble?.why ?? '' }
}
