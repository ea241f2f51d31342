import type { RegionId } from '../ids.ts'
import type { NodeRecord } from './node-record.ts'
import { nodesIn } from './pools.ts'
import type { InPool } from './pools.ts'

const isInUse = ({ duty }: NodeRecord): boolean => duty !== 'decommissioned'

/** Which of the others the node cannot exchange data with, and the remedy. Undefined: it knows all, or does not tell. */
export function unknownPeersText(node: NodeRecord, others: readonly NodeRecord[]): string | undefined {
  const { nodeId, region, pool, peers } = node
  if (peers === undefined || !isInUse(node)) return undefined
  const unknown = others.filter(
    (other) => other.pool === pool && other.nodeId !== nodeId && isInUse(other) && !peers.includes(other.nodeId),
  )
  if (unknown.length === 0) return undefined
  const names = unknown.map((other) => `${other.region} (${other.nodeId})`).join(' or ')
  return (
    `${nodeId} does not know the database of ${names}, so no rows can pass between them. ` +
    `Render topology.yaml with all databases, copy the files to ${region}, and restart that agent`
  )
}

/** Why a range cannot have copies both in `region` and in the others: some of their nodes do not know each other. */
export function peerObjection(
  nodesOf: (region: RegionId) => Iterable<NodeRecord> | undefined,
  of: InPool,
  region: RegionId,
  others: readonly RegionId[],
): string | undefined {
  if (of.pool === undefined) return undefined
  const nodes = (each: RegionId): readonly NodeRecord[] => nodesIn(nodesOf(each) ?? [], of)
  const [own, theirs] = [nodes(region), others.filter((each) => each !== region).flatMap(nodes)]
  const texts = [
    ...theirs.flatMap((node) => unknownPeersText(node, own) ?? []),
    ...own.flatMap((node) => unknownPeersText(node, theirs) ?? []),
  ]
  return texts.length === 0 ? undefined : texts.join('. ')
}
