import type { Crossing, ListCrossingsRequest, ListCrossingsResponse } from '@meridian/protocol'
import { invalidField, messageOf } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'
import { tenantKeyspace } from '../tenants/keyspace.ts'
import { adviceFor, withCommands } from './advice.ts'
import { statementsOf } from './gather-statements.ts'
import type { GatherParts } from './gather-statements.ts'

const LISTED_MAX = 1000

const isRefused = ({ outcome }: Crossing): number => Number(outcome === 'refused')

/** Refusals are not timed, so by time alone they would come last, behind the limit of the list. */
const worstFirst = (a: Crossing, b: Crossing): number =>
  isRefused(b) - isRefused(a) || b.totalMs - a.totalMs || b.calls - a.calls || a.text.localeCompare(b.text)

/** Gathers the statements that have needed another region or were refused, from the proxies of all regions. */
export async function listCrossings(
  server: GatherParts & Pick<ServerParts, 'nodesOf'>,
  request: ListCrossingsRequest,
  signal: AbortSignal,
): Promise<ListCrossingsResponse> {
  const { keyspace } = tenantKeyspace(server, request.keyspace)
  if (!(request.sinceMs >= 0)) throw invalidField('sinceMs', 'sinceMs: a time from 0 up')
  const statements: Crossing[] = []
  const unknown: string[] = []
  const ask = async (region: RegionId): Promise<void> => {
    const unseen = `the statements of ${region} are unknown`
    try {
      const seen = await statementsOf(server, keyspace, region, signal)
      if (seen !== undefined && seen.crossings === undefined)
        unknown.push(`${unseen}: a proxy or server there does not count them. Upgrade it`)
      for (const each of seen?.crossings?.statements ?? [])
        if (each.agoMs <= (request.sinceMs || Infinity)) statements.push({ ...withCommands(each, keyspace), region })
    } catch (error) {
      unknown.push(`${unseen}: ${messageOf(error)}`)
    }
  }
  await Promise.all([...server.globalView.regions.keys()].map(ask))
  statements.sort(worstFirst)
  return {
    statements: statements.slice(0, LISTED_MAX),
    advice: adviceFor(statements, keyspace),
    unknown: unknown.toSorted(),
  }
}
