// What a failover by hand will cost, so that a person can decide: whose writes, how many, and after which wait.
import type { MeridianClient } from '@meridian/client'
import { OutageServiceDefinition, TenantServiceDefinition } from '@meridian/protocol'
import { counted, formatMs, formatTenant, isMeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { callOptions } from '../../change/range-results.ts'
import type { Planned } from '../../print/planned.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'

const TENANTS_MAX = 20

/** A line with the first tenants of each PostgreSQL keyspace. A failover does not depend on it. */
export function tenantLines(
  context: CommandContext,
  { calls }: MeridianClient,
  region: RegionId,
  plan: readonly Planned[],
): Promise<string[]> {
  const namesIn = async (keyspace: string): Promise<string> => {
    const page = { keyspace, pageSize: TENANTS_MAX, pageToken: '' }
    const outages = calls.of(OutageServiceDefinition, callOptions(context))
    const { outages: ongoing } = await outages.listOutages({ ongoingOnly: true })
    // During an outage, the standbys name the tenants.
    const { tenants, nextPageToken } = ongoing.some((each) => each.keyspace === keyspace && each.region === region)
      ? await outages.getOutage({ ...page, region, term: 0, only: 'stopped' })
      : await calls
          .of(TenantServiceDefinition, callOptions(context))
          .listTenants({ ...page, owner: region, standby: '', restrictedOnly: false, sort: '' })
    const names = tenants.map((each) =>
      'wholeRange' in each && each.wholeRange ? `all of range ${each.rangeId}` : formatTenant(each.tenant),
    )
    return `${names.join(', ') || 'none'}${nextPageToken === '' ? '' : ', and more'}`
  }
  const keyspaces = new Set(plan.flatMap(({ range }) => (range.pool === undefined ? [] : range.keyspace)))
  return Promise.all(
    [...keyspaces].map(async (keyspace) => {
      const names = await namesIn(keyspace).catch((error: unknown) => {
        if (!isMeridianError(error) || context.signal.aborted) throw error
        return `not known: ${error.message}`
      })
      return printable(`Tenants of ${keyspace} in ${region}: ${names}`)
    }),
  )
}

/** @param wallMs the present */
export function costLines(region: RegionId, plan: readonly Planned[], wallMs: number): string[] {
  const taken = plan.filter(({ target, range }) => target !== undefined && range.status !== 'vacant')
  if (taken.length === 0) return []
  const most = (of: (planned: Planned) => number | undefined): number =>
    taken.reduce((ms, planned) => Math.max(ms, of(planned) ?? 0), 0)
  const [lossMs, writesForMs] = [most((each) => each.lossMs), most((each) => each.writesForMs)]
  const soFarMs = most((each) => Math.min(each.lagMs ?? 0, each.lossMs ?? 0))
  const unknown = taken.filter((each) => each.lossMs === undefined).length
  const soFar = writesForMs > 0 ? `, of which ${formatMs(soFarMs)} so far` : ''
  const until = `${new Date(wallMs + writesForMs).toISOString().slice(0, 19)}Z`
  return [
    ...(lossMs > 0 ? [`Up to ${formatMs(lossMs)} of acknowledged writes will be missing${soFar}.`] : []),
    ...(unknown > 0
      ? [`For ${counted(unknown, 'range')}, it is not known how many acknowledged writes will be missing.`]
      : []),
    ...(lossMs === 0 && unknown === 0 ? ['No acknowledged write will be missing.'] : []),
    ...(writesForMs > 0
      ? [
          `${region} may still write until ${until}, so the takeover waits ${formatMs(writesForMs)}. ` +
            'If you know that nothing runs there, --powered-off ends the wait.',
        ]
      : []),
  ]
}
