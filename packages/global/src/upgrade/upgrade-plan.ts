import { firstOf, MeridianError, nodeRelease, reportedRelease } from '@meridian/topology'
import type { NodeRecord, RegionId, RegionRecord, ReportedRelease } from '@meridian/topology'

/** A registered process, running or not, and the release that it last reported. */
export interface RegisteredProcess extends ReportedRelease {
  readonly region: RegionId
  readonly kind: 'server' | 'node'
  /** Address of a server, id of a node. */
  readonly name: string
}

/** @param nodes nodes of the region. Decommissioned ones do not count */
export function processesOf(region: RegionRecord, nodes: Iterable<NodeRecord>): readonly RegisteredProcess[] {
  const servers = region.servers.map((name): RegisteredProcess => {
    const told = reportedRelease(region.releases?.find(({ server }) => server === name) ?? {})
    return { region: region.region, kind: 'server', name, ...told }
  })
  const data = [...nodes]
    .filter(({ duty }) => duty !== 'decommissioned')
    .map((node): RegisteredProcess => {
      return { region: region.region, kind: 'node', name: node.nodeId, ...nodeRelease(node) }
    })
  return [...servers, ...data.toSorted((a, b) => (a.name < b.name ? -1 : 1))]
}

/** The newest format that all of them can write. */
export function commonFormat(processes: readonly ReportedRelease[]): number {
  return Math.min(...processes.map(({ format }) => format))
}

/**
 * The cluster version after `meridian upgrade finalize`.
 *
 * @throws MeridianError VERSION_MISMATCH when some processes can write a newer format, but others cannot
 */
export function nextClusterVersion(clusterVersion: number, processes: readonly RegisteredProcess[]): number {
  const next = commonFormat(processes)
  if (next > clusterVersion) return next
  const newest = Math.max(...processes.map(({ format }) => format))
  if (newest <= clusterVersion) return clusterVersion
  const older = processes.filter(({ format }) => format <= clusterVersion)
  const names = older.map(({ region, kind, name, version }) => `${kind} ${name} of ${region} (${version})`)
  throw new MeridianError(
    'VERSION_MISMATCH',
    `The cluster version stays ${clusterVersion}. These processes write no newer format: ${firstOf(names, NAMED_MAX)}. ` +
      'Start the new version there, or take the node out with `meridian node decommission`.',
  )
}

/** Most processes that a refusal names. */
const NAMED_MAX = 5
