import type { MeridianClient } from '@meridian/client'
import { ClusterServiceDefinition } from '@meridian/protocol'
import { isMeridianError } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import type { CommandContext } from '../program/program.ts'

/** Regions whose map is missing or old. A server hands out the last map of a dead region, and in that every node is up. */
export async function silentRegions(
  { options, signal, terminal }: CommandContext,
  { router, calls }: MeridianClient,
): Promise<RegionId[]> {
  const cluster = calls.of(ClusterServiceDefinition, { timeoutMs: options.timeoutMs, signal })
  const old = await cluster.listShards({ keyspace: '', region: '', nodeId: '', pageSize: 1, pageToken: '' }).then(
    (answer) => answer.silentRegions,
    (error: unknown): string[] => {
      signal.throwIfAborted()
      if (!isMeridianError(error)) throw error
      terminal.note(`it is not known how old the maps of the regions are: ${error.message}`)
      return []
    },
  )
  return [...router.map.global.regions.values()]
    .filter(({ region, servers }) => servers.length > 0 && (old.includes(region) || !router.knownMap(region)))
    .map(({ region }) => region)
    .toSorted()
}

export const silentText = (region: RegionId): string => `${region} is silent: what it has now is not known`
