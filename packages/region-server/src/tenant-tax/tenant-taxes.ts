import type {
  GetTenantTaxRequest,
  GetTenantTaxResponse,
  GetTrafficRequest,
  GetTrafficResponse,
  ListTenantTaxRequest,
  ListTenantTaxResponse,
  ReadUsageRequest,
  TaxFlow,
  TaxWorld,
} from '@meridian/protocol'
import { allowedRegions, EMPTY_KEY, invalidField, keyOfTenant, spanOfTenant, tenantAtOrAbove } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import type { TenantKeyspace } from '../tenants/keyspace.ts'
import { gatherUsage } from './gather-usage.ts'
import type { GatheredUsage } from './gather-usage.ts'
import { pointsOf } from './points.ts'
import { flowOf, priceTenants, pricing, summedFlows } from './price-tenants.ts'
import type { RowsByRegion, TenantPlace } from './price-tenants.ts'
import { agentsOf, taxWorld } from './tax-world.ts'

const LIMIT = { default: 100, max: 1000 }

/** As `listTenantTax`, with all tenants. It needs no global tier. */
export async function tenantTaxes(
  server: ServerParts,
  { keyspace, sinceMs }: Pick<ListTenantTaxRequest, 'keyspace' | 'sinceMs'>,
  signal: AbortSignal,
): Promise<ListTenantTaxResponse> {
  const of = tenantKeyspace(server, keyspace)
  const { answers, ...told } = await gather(server, of, { sinceMs, sumsOnly: false }, signal)
  return { ...told, ...priceTenants(answers, told.world, (tenant) => placeOf(server, of, tenant)) }
}

export async function listTenantTax(
  server: ServerParts,
  request: ListTenantTaxRequest,
  signal: AbortSignal,
): Promise<ListTenantTaxResponse> {
  if (request.tenants.length > LIMIT.max) throw invalidField('tenants', `tenants: at most ${LIMIT.max}`)
  const of = tenantKeyspace(server, request.keyspace)
  const wanted = new Set(request.tenants.map((tenant) => usualName(of, tenant)))
  const all = await tenantTaxes(server, request, signal)
  const chosen = wanted.size === 0 ? all.tenants : all.tenants.filter(({ tenant }) => wanted.has(tenant))
  return { ...all, tenants: chosen.slice(0, Math.min(request.limit || wanted.size || LIMIT.default, LIMIT.max)) }
}

export async function getTenantTax(
  server: ServerParts,
  request: GetTenantTaxRequest,
  signal: AbortSignal,
): Promise<GetTenantTaxResponse> {
  const of = tenantKeyspace(server, request.keyspace)
  const tenant = usualName(of, request.tenant)
  const asked = { sinceMs: request.sinceMs, tenant, sumsOnly: true }
  const { answers, window, unknown, world } = await gather(server, of, asked, signal)
  const points = pointsOf(answers, world, window)
  const rows = [...answers.values()].flatMap(({ slices }) => slices).flatMap((slice) => slice.rows)
  const estimated = rows.some((row) => row.isRest || row.estimated)
  const flows = summedFlows(points.flatMap((point) => point.flows))
  const price = pricing(world)
  return { window, tenant: price(tenant, placeOf(server, of, tenant), flows, estimated), points, unknown }
}

export async function getTraffic(
  server: ServerParts,
  { keyspace, sinceMs }: GetTrafficRequest,
  signal: AbortSignal,
): Promise<GetTrafficResponse> {
  const of = tenantKeyspace(server, keyspace)
  const { answers, window, unknown, world } = await gather(server, of, { sinceMs, sumsOnly: true }, signal)
  return { window, traffic: trafficOf(answers, world), unknown }
}

async function gather(
  server: ServerParts,
  { keyspace }: TenantKeyspace,
  request: Omit<ReadUsageRequest, 'keyspace'>,
  signal: AbortSignal,
): Promise<GatheredUsage & { world: TaxWorld }> {
  const regions = [...agentsOf(server, keyspace).keys()]
  const [usage, world] = await Promise.all([
    gatherUsage(server, regions, { ...request, keyspace }, signal),
    taxWorld(server, keyspace, signal),
  ])
  return { ...usage, world }
}

const trafficOf = (answers: RowsByRegion, world: TaxWorld): TaxFlow[] =>
  summedFlows([...answers].flatMap(([region, { rows }]) => rows.map((row) => flowOf(region, row, world))))

/** As proxies report it: `42` for `042`. */
const usualName = ({ type }: TenantKeyspace, tenant: string): string =>
  tenantAtOrAbove(type, keyOfTenant(type, tenant)) ?? tenant

function placeOf({ ownership }: ServerParts, { keyspace, type }: TenantKeyspace, tenant: string): TenantPlace {
  const range = ownership.lookupLocal(keyspace, keyOfTenant(type, tenant))
  return { owner: range.owner, allowed: allowedRegions(range), isHome: spanOfTenant(type, tenant).start === EMPTY_KEY }
}
