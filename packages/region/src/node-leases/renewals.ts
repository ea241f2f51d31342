import {
  absentAs,
  counter,
  integer,
  longestLeaseMs,
  nodeEpoch,
  nodeId,
  nodesById,
  optional,
  RecordCodec,
  text,
  UNRECORDED_LEASE_MS,
} from '@meridian/topology'
import type { Field, Grant, NodeEpoch, NodeId, NodeRecord, Revision } from '@meridian/topology'

/** How often one life of a node has renewed. The pair rises with every committed renewal. */
export interface RenewalCount {
  readonly nodeEpoch: NodeEpoch
  readonly counter: bigint
}

/**
 * The single record `/renewals`: how often each node has renewed. One commit has the renewals of all nodes.
 *
 *     {"elect":"812","leaseMs":6000,"nodes":[["eu-a1","3","117"],["eu-b1","1","9"]]}
 */
export interface Renewals {
  /** Election token of the controller that wrote it. */
  readonly elect: Revision
  /**
   * The longest node lease that may still run, ms. The controller waits for it before it declares a silent node dead.
   */
  readonly leaseMs: number
  readonly nodes: ReadonlyMap<NodeId, RenewalCount>
  /** If present, `nodes` has only those that have not renewed for this time, ms. See `storedRenewals`. */
  readonly lateMs?: number
}

export interface RenewedLife {
  readonly nodeId: NodeId
  readonly nodeEpoch: NodeEpoch
}

/**
 * The next record. The counters of `renewed` rise, and a new life starts at 1. Lives that `nodes` no longer shows as up
 * are dropped. Their epoch never returns, so no counter falls during a life that a controller may watch (R3).
 */
export function renew(
  before: Renewals | undefined,
  elect: Revision,
  grant: Grant,
  renewed: readonly RenewedLife[],
  nodes: readonly NodeRecord[],
): Renewals {
  const byId = nodesById(nodes)
  const counts = new Map(before?.nodes)
  for (const [id, count] of counts) {
    const node = byId.get(id)
    // A higher life than the one known here was registered a moment ago, through another server.
    if (node?.status !== 'up' || count.nodeEpoch < node.nodeEpoch) counts.delete(id)
  }
  for (const { nodeId: id, nodeEpoch: life } of renewed) {
    const count = counts.get(id)
    if (count !== undefined && count.nodeEpoch > life) continue
    counts.set(id, { nodeEpoch: life, counter: count?.nodeEpoch === life ? count.counter + 1n : 1n })
  }
  return { elect, leaseMs: longestLeaseMs(before?.leaseMs, grant), nodes: counts }
}

/** In a region with more nodes, the record lists only those that are late. */
export const LISTED_NODES_MAX = 128

/**
 * What is stored of the renewals. A list of 10,000 nodes, written twice a second, would fill etcd in an hour. Safety does not need
 * the list: the controller that counts is also the one that judges, and the next one begins every wait anew (R5). Other servers
 * read it only to show who is silent.
 *
 * @param silentMs time since the last renewal of a node
 */
export function storedRenewals(
  all: Renewals,
  nodes: readonly NodeRecord[],
  silentMs: (node: NodeId) => number,
): Renewals {
  if (all.nodes.size <= LISTED_NODES_MAX) return all
  const lateMs = Math.round((all.leaseMs * 2) / 3)
  const late = nodes
    .filter(({ status, nodeId: id }) => status === 'up' && silentMs(id) >= lateMs)
    .map(({ nodeId: id, nodeEpoch: life }) => [id, all.nodes.get(id) ?? { nodeEpoch: life, counter: 0n }] as const)
  return { ...all, nodes: new Map(late), lateMs }
}

/** Replaces a record that cannot be read. All counters start again, and the longest possible lease may still run. */
export const UNREADABLE_RENEWALS: Renewals = {
  elect: 0n as Revision,
  leaseMs: UNRECORDED_LEASE_MS,
  nodes: new Map(),
}

const renewedId = text(nodeId)
const renewedLife = counter(nodeEpoch)
const renewedCount = counter()
const nodesField: Field<Renewals['nodes']> = {
  write: (counts) =>
    [...counts]
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([id, count]) => [id, String(count.nodeEpoch), String(count.counter)]),
  read: (value) => {
    if (!Array.isArray(value)) throw new Error('is not a list')
    return new Map(
      value.map((row: unknown) => {
        const [id, life, count] = Array.isArray(row) ? (row as unknown[]) : []
        return [renewedId.read(id), { nodeEpoch: renewedLife.read(life), counter: renewedCount.read(count) }]
      }),
    )
  },
}

/** As with region leases, a new record drops fields that this version does not know: see `regionLeases`. */
const renewalsCodec = new RecordCodec<Renewals>('renewals', {
  elect: counter(),
  leaseMs: absentAs(UNRECORDED_LEASE_MS, integer()),
  nodes: nodesField,
  lateMs: optional(integer()),
})

export const encodeRenewals = (renewals: Renewals): Uint8Array => renewalsCodec.encode(renewals)
/** @throws Error on bytes that this version cannot read */
export const decodeRenewals = (bytes: Uint8Array): Renewals => renewalsCodec.decode(bytes)
