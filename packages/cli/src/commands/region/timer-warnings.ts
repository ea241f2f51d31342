import { dirname, join } from 'node:path'
import { electionWarnings, loadLatencyTable } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { isMeridianError } from '@meridian/topology'

/**
 * Warns when etcd's timers do not fit the round trips in the file `wan` of a topology. Rendering works without that
 * file.
 */
export async function timerWarnings(topology: Topology, topologyFile: string): Promise<string[]> {
  if (topology.wan === undefined) return []
  try {
    const table = await loadLatencyTable(join(dirname(topologyFile), topology.wan))
    const ids = new Map<string, string | undefined>(
      topology.regions.map(({ id }) => [id, idIn(id, (name) => table.find(name).id)]),
    )
    return electionWarnings(topology, (a, b) => {
      const [from, to] = [ids.get(a), ids.get(b)]
      return from === undefined || to === undefined ? undefined : table.rttMs(from, to)
    })
  } catch (error) {
    if (!isMeridianError(error, 'CONFIG_INVALID')) throw error
    return [`etcd.global.election cannot be checked: ${error.message}`]
  }
}

function idIn(region: string, find: (name: string) => string): string | undefined {
  try {
    return find(region)
  } catch (error) {
    if (isMeridianError(error, 'REGION_UNKNOWN')) return undefined
    throw error
  }
}
