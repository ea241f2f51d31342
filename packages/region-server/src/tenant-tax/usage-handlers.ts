import type { ReportUsageRequest, UsageServiceDefinition } from '@meridian/protocol'
import type { Call, HandlersOf } from '@meridian/rpc'
import { countsOf, USAGE_KEPT_MS, usageOf } from '@meridian/tax'
import { getOrInsert, invalidField, keyOfTenant, MeridianError } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import type { RefusalWatch } from '../statements/refusal-watch.ts'
import { RegionStatements } from '../statements/region-statements.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import { RegionUsage } from './region-usage.ts'

const NAME = /^[\w.@+-]{1,128}$/
const COUNTS = countsOf(usageOf()).length

export const wallMsOf = ({ wallUs }: Pick<ServerParts, 'wallUs'>): number => Number(wallUs()) / 1000

/** @param startedMs by the wall clock */
export function usageHandlers(
  parts: () => ServerParts & { readonly refusalWatch?: RefusalWatch },
  startedMs: number,
): HandlersOf<typeof UsageServiceDefinition> {
  const keyspaces = new Map<string, RegionUsage>()
  const statements = new Map<string, RegionStatements>()
  const fresh = (): RegionUsage => new RegionUsage(parts().region, startedMs)
  return {
    reportUsage: (request, call) =>
      Promise.try(() => {
        const server = parts()
        checkReport(server, request, call)
        getOrInsert(keyspaces, request.keyspace, fresh).take(request, wallMsOf(server))
        getOrInsert(statements, request.keyspace, () => new RegionStatements()).take(request, wallMsOf(server))
        server.refusalWatch?.take(request)
        return {}
      }),
    readUsage: (request) =>
      Promise.try(() => {
        const { keyspace, withStatements, withRefused } = request
        const nowMs = wallMsOf(parts())
        const usage = (keyspaces.get(keyspace) ?? fresh()).read(request, nowMs)
        if (withRefused === true) usage.refused = parts().refusalWatch?.read()
        return withStatements === true ? { ...usage, statements: statements.get(keyspace)?.read(nowMs) } : usage
      }),
  }
}

function checkReport(server: ServerParts, report: ReportUsageRequest, { caller }: Call): void {
  const { keyspace, proxy, run, fromAgoMs, toAgoMs, rows } = report
  const { type } = tenantKeyspace(server, keyspace)
  // Proxies that share a certificate report as NAME/INSTANCE.
  const name = proxy.replace(/\/[a-z0-9-]{1,64}$/, '')
  if (!NAME.test(name) || !NAME.test(run)) throw invalidField('proxy', 'proxy, run: 1 to 128 letters and digits')
  if (caller !== undefined && caller.name !== name)
    throw new MeridianError('FORBIDDEN', `${caller.name} may report only for itself`)
  if (!(toAgoMs >= 0 && fromAgoMs >= toAgoMs && fromAgoMs <= USAGE_KEPT_MS))
    throw invalidField('fromAgoMs', 'fromAgoMs, toAgoMs: a time within the last day')
  const regions = new Set<string>(server.globalView.regions.keys())
  for (const { tenant, owner, counts } of rows) {
    if (tenant !== undefined) keyOfTenant(type, tenant)
    // Later releases may count more.
    if (counts.length > COUNTS) counts.length = COUNTS
    if (!counts.every((count) => count >= 0 && count <= Number.MAX_SAFE_INTEGER) || !regions.has(owner))
      throw invalidField('rows', 'rows: each has a region as its owner, and counts from 0 up')
  }
}
