import { reportedRelease, SAFE_DEFAULTS_VERSION } from '../release.ts'
import type { ReportedRelease } from '../release.ts'
import { isDatabaseAgent, NODE_CAPACITY_MAX } from './node-record.ts'
import type { NodeRecord } from './node-record.ts'

type Declared = Pick<NodeRecord, 'version' | 'format' | 'capacity' | 'abilities' | 'pool' | 'clientAddress'>

/** The format that last changed the contract of data planes. */
export const DATA_PLANE_FORMAT = 4

/**
 * The release of a node, with the highest cluster version at which it may run as `format`. A data plane of somebody else fits
 * every format that has left its contract alone. Our own nodes and PostgreSQL agents fit only the format that they declare.
 */
export function nodeRelease(node: Declared): ReportedRelease {
  const release = reportedRelease(node)
  // An agent does not tell what it is, but it always registers with these values.
  const isOwn = node.pool === undefined || (isDatabaseAgent(node) && node.capacity === NODE_CAPACITY_MAX)
  if (isOwn || release.format < DATA_PLANE_FORMAT) return release
  return { ...release, format: Math.max(release.format, SAFE_DEFAULTS_VERSION) }
}
