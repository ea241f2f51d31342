import { PAYLOADS_VERSION, POOLS_VERSION, reportedRelease } from '../release.ts'
import type { ReportedRelease } from '../release.ts'
import type { NodeRecord } from './node-record.ts'

type Declared = Pick<NodeRecord, 'version' | 'format' | 'capacity' | 'abilities' | 'pool'>

/**
 * The release of a node, with the highest cluster version at which it may run as `format`. Formats 5 to 7 change nothing in the
 * contract of data planes. So a node of a pool that declares format 4 or later fits them too, unless it is an old PostgreSQL agent.
 */
export function nodeRelease(node: Declared): ReportedRelease {
  const release = reportedRelease(node)
  const isUnaffected = node.pool !== undefined && release.format >= POOLS_VERSION && !isOldPostgresAgent(node)
  return isUnaffected ? { ...release, format: Math.max(release.format, PAYLOADS_VERSION) } : release
}

/** The abilities with which the agent of each release registers. */
const OLD_AGENTS = new Map([
  ['0.4.0', /^split,lag(,integer-keys)?$/],
  ['0.5.0', /^split,relabel,lag(,integer-keys|,uuid-keys)?$/],
])

/** An agent does not tell what it is, but it always registers with these values. */
function isOldPostgresAgent({ version = '', capacity, abilities = [] }: Declared): boolean {
  return capacity === 1000 && OLD_AGENTS.get(version)?.test(abilities.join()) === true
}
