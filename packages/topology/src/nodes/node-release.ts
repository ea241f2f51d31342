import { POOLS_VERSION, reportedRelease, SHARED_STREAMS_VERSION } from '../release.ts'
import type { ReportedRelease } from '../release.ts'
import type { NodeRecord } from './node-record.ts'

type Declared = Pick<NodeRecord, 'version' | 'format' | 'capacity' | 'abilities' | 'pool'>

/**
 * The release of a node, with the highest cluster version at which it may run as `format`. Format 5 changes nothing in the
 * contract of data planes. So a node of a pool that declares format 4 fits it too, unless it is Meridian's own agent.
 */
export function nodeRelease(node: Declared): ReportedRelease {
  const release = reportedRelease(node)
  const isUnaffected = node.pool !== undefined && release.format === POOLS_VERSION && !isFirstPostgresAgent(node)
  return isUnaffected ? { ...release, format: SHARED_STREAMS_VERSION } : release
}

/** The agent of 0.4.0 does not tell what it is, but it always registers with these values. */
function isFirstPostgresAgent({ version, capacity, abilities = [] }: Declared): boolean {
  return version === '0.4.0' && capacity === 1000 && ['split,lag', 'split,lag,integer-keys'].includes(abilities.join())
}
