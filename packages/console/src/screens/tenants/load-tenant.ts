import { answer, api } from '../../api/client.ts'
import type { Schemas } from '../../api/client.ts'
import { Problem } from '../../api/problem.ts'

// Browsers resolve `.` and `..` in a path, also if they are encoded. The lists take these two tenants in their query.

const isDots = (tenant: string): boolean => tenant === '.' || tenant === '..'

export async function loadTenant(
  keyspace: string,
  tenant: string,
  signal: AbortSignal,
): Promise<Schemas['GetTenantResponse']> {
  if (!isDots(tenant))
    return answer(
      api.GET('/v1/keyspaces/{keyspace}/tenants/{tenant}', { params: { path: { keyspace, tenant } }, signal }),
    )
  const params = { path: { keyspace }, query: { after: `${tenant.slice(1)}-\u{10ffff}`, pageSize: 10 } }
  const { tenants, unasked } = await answer(api.GET('/v1/keyspaces/{keyspace}/tenants', { params, signal }))
  const found = tenants.find((each) => each.tenant === tenant)
  if (found === undefined) throw new Problem(404, 'No database tells of its rows. Try: meridian tenant show')
  return { tenant: found, unasked: unasked.filter(({ region }) => region === found.owner) }
}

export async function loadTax(
  keyspace: string,
  tenant: string,
  sinceMs: number,
  signal: AbortSignal,
): Promise<Schemas['GetTenantTaxResponse']> {
  if (!isDots(tenant)) {
    const params = { path: { keyspace, tenant }, query: { sinceMs } }
    return answer(api.GET('/v1/keyspaces/{keyspace}/tenants/{tenant}/tax', { params, signal }))
  }
  const params = { path: { keyspace }, query: { sinceMs, tenants: [tenant] } }
  const { tenants, unknown } = await answer(api.GET('/v1/keyspaces/{keyspace}/tax', { params, signal }))
  return { ...(tenants[0] && { tenant: tenants[0] }), points: [], unknown }
}
