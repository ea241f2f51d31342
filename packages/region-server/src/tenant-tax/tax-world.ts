import { CommitModeServiceDefinition } from '@meridian/protocol'
import type { TaxDatabase, TaxWorld } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { nodesIn } from '@meridian/topology'
import type { KeyspaceName, NodeRecord, RegionId } from '@meridian/topology'
import type { ServerParts } from '../server-parts.ts'

const WAIT_MS = 2000

/** The agents of the keyspace, by region. A region that has not told its nodes may have a database, and has an empty list. */
export function agentsOf({ globalView, nodesOf }: ServerParts, keyspace: KeyspaceName): Map<RegionId, NodeRecord[]> {
  const [first] = globalView.ranges.list(keyspace)
  const entries = [...globalView.regions.keys()].toSorted().flatMap((region): [RegionId, NodeRecord[]][] => {
    const nodes = nodesOf(region)
    const agents = nodesIn(nodes ?? [], first).filter(({ duty }) => duty !== 'decommissioned')
    return nodes === undefined || agents.length > 0 ? [[region, agents]] : []
  })
  return new Map(entries)
}

/** Asks each agent for its synchronous standby: a database that owns nothing yet shows that nowhere else. */
export async function taxWorld(server: ServerParts, keyspace: KeyspaceName, signal: AbortSignal): Promise<TaxWorld> {
  const agents = agentsOf(server, keyspace)
  const regions = [...agents.keys()]
  const ranges = server.globalView.ranges.list(keyspace)
  const home = ranges[0]?.owner ?? ''
  const rtt = (from: string, to: string): number | undefined => server.rtts.lookupFresh(from, to)

  /** Empty: it has none. */
  const standbyOf = async (region: RegionId): Promise<string | undefined> => {
    const agent = agents.get(region)?.find(({ status }) => status !== 'down')
    if (agent === undefined) return undefined
    const client = clientOf(CommitModeServiceDefinition, server.pool.channel(agent.address))
    const mode = await client.getCommitMode({}, { timeoutMs: WAIT_MS, signal }).catch(() => undefined)
    if (mode === undefined || mode.synchronousStandby === '') return mode?.synchronousStandby
    return regions.find((each) => agents.get(each)?.some(({ nodeId }) => nodeId === mode.synchronousStandby))
  }
  const describe = async (region: RegionId): Promise<TaxDatabase> => {
    const standby = await standbyOf(region)
    // Nobody waits for a region that is silent.
    const readers = new Set([region, ...ranges.flatMap(({ owner, standbys }) => (owner === region ? standbys : []))])
    const known = [...readers].flatMap((reader) => rtt(region, reader) ?? [])
    return {
      region,
      synchronousStandby: standby ?? '',
      standbyMs: standby === undefined ? undefined : rtt(region, standby || region),
      readersMs: Math.max(...known),
    }
  }
  const distances = regions.flatMap((source) =>
    regions.flatMap((target) => {
      const rttMs = source === target ? undefined : rtt(source, target)
      return rttMs === undefined ? [] : [{ source, target, rttMs }]
    }),
  )
  return { home, databases: await Promise.all(regions.map(describe)), distances }
}
