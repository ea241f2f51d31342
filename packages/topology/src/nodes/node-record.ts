import { isAddress } from '../address.ts'
import { labelsComplaint } from './failure-domains.ts'
import type { NodeLabels } from './failure-domains.ts'
import type { NodeId, RegionId, ZoneId } from '../ids.ts'
import type { InPool } from './pools.ts'
import type { KeyspaceSchema } from '../ranges/min-schema.ts'
import type { ReportedRelease } from '../release.ts'
import type { NodeEpoch } from '../token.ts'

/**
 * - `up`: renews its lease; may lead.
 * - `down`: sent no renewal for W_N. Its node epoch was raised, which ended all its leaderships.
 */
export const NODE_STATUSES = ['up', 'down'] as const
export type NodeStatus = (typeof NODE_STATUSES)[number]

/**
 * What an operator uses the node for. A crash or restart does not change it.
 *
 * - `serving`: has its share of replicas and leaders.
 * - `draining`: keeps its replicas, and leads a shard only if no other replica can.
 * - `leaving`: as `draining`, and its replicas move to other nodes.
 * - `decommissioned`: permanently unused. Its id is never used again.
 */
export const NODE_DUTIES = ['serving', 'draining', 'leaving', 'decommissioned'] as const
export type NodeDuty = (typeof NODE_DUTIES)[number]

/** The record of a data node in its region's etcd. */
export interface NodeRecord extends InPool {
  readonly nodeId: NodeId
  readonly region: RegionId
  readonly zone: ZoneId
  readonly labels?: NodeLabels
  /** `host:port` that clients and replicas dial. */
  readonly address: string
  /** `host:port` that applications dial, if it is another one: that of the database for which the node speaks. */
  readonly clientAddress?: string
  /** Only with a pool: see `Ability`. A newer node may name some that this version does not know. */
  readonly abilities?: readonly string[]
  /** Only with a pool: the other nodes that it can exchange data with. Absent: all, or it does not tell. */
  readonly peers?: readonly NodeId[]
  /** Relative share of leaders and replicas, 1 to 1000. */
  readonly capacity: number
  readonly nodeEpoch: NodeEpoch
  readonly status: NodeStatus
  readonly duty: NodeDuty
  /** When the region began to wait for the node, wall clock, ms. Absent while it is up. */
  readonly downSinceMs?: number
  /** The node is down, and tried to come back with an empty disk. So nobody waits for its replicas. */
  readonly diskLost?: boolean
  /** The node is down, and was refused when it tried to come back: see `nodeRefusal`. */
  readonly refused?: string
  /** Release that registered: see `reportedRelease`. */
  readonly version?: string
  readonly format?: number
  /** The schema versions on its disk, in the order of their keyspaces, as it last told them. */
  readonly schemas?: readonly KeyspaceSchema[] | undefined
  /** It has no lease by a budget that was lowered up to this revision of the global tier. */
  readonly shortenedTo?: bigint
}

const REFUSAL_TEXTS: Readonly<Record<string, string>> = {
  'empty-disk': 'it came back with an empty disk, and is refused: decommission it',
  'old-disk':
    'it came back with an old copy of its disk, and is refused: start it with its own disk, or decommission it',
  version: 'it came back with a version that cannot run in this cluster, and is refused: see meridian upgrade status',
}

/** Why the region refuses a node that is down: `empty-disk`, `old-disk` or `version`. Undefined if it does not. */
export function nodeRefusal({ diskLost, refused, duty }: NodeRecord): string | undefined {
  if (duty === 'decommissioned') return undefined
  return diskLost === true ? 'empty-disk' : refused
}

/** What happened, and what to do. */
export const refusalText = (refusal: string): string => REFUSAL_TEXTS[refusal] ?? `it is refused: ${refusal}`

/** True for the agent of a PostgreSQL database. It is its pool's only node in the region, so no other can replace it. */
export const isDatabaseAgent = ({
  clientAddress,
  abilities = [],
}: Pick<NodeRecord, 'clientAddress' | 'abilities'>): boolean =>
  clientAddress !== undefined && abilities.includes('relabel')

/** True if the node may get replicas, and is preferred as a leader. */
export function canGetReplicas({ status, duty }: Pick<NodeRecord, 'status' | 'duty'>): boolean {
  return status === 'up' && duty === 'serving'
}

/** The record of a region in the global tier. */
export interface RegionRecord {
  readonly region: RegionId
  readonly displayName: string
  /** `host:port` of each region server's API. */
  readonly servers: readonly string[]
  /** Releases that these servers run. A server that has not started yet is missing here. */
  readonly releases?: readonly ServerRelease[]
  /** Regions with the same site can be lost together. Default: the name of the region. */
  readonly site?: string | undefined
  /** Degrees. Only the console's map uses them. */
  readonly latitude?: number | undefined
  readonly longitude?: number | undefined
}

export interface ServerRelease extends ReportedRelease {
  /** One of `servers`. */
  readonly server: string
}

export const NODE_CAPACITY_MAX = 1000
const ABILITIES_MAX = 32
const PEERS_MAX = 256
/** Servers of one region. */
export const REGION_SERVERS_MAX = 16
/** Characters of a region's display name. */
export const DISPLAY_NAME_CHARS_MAX = 64

/** Says what is wrong with `node`; undefined if it is valid. Check it before a registration is stored. */
export function nodeComplaint(node: NodeRecord): string | undefined {
  if (!isAddress(node.address)) return `its address ${JSON.stringify(node.address)} is no host:port`
  if (node.clientAddress !== undefined && !isAddress(node.clientAddress))
    return `its client address ${JSON.stringify(node.clientAddress)} is no host:port`
  const { abilities = [] } = node
  if (abilities.length > ABILITIES_MAX || !abilities.every((ability) => /^[a-z-]{1,32}$/.test(ability)))
    return `its abilities are not at most ${ABILITIES_MAX} words of 1 to 32 lower-case letters`
  if ((node.peers?.length ?? 0) > PEERS_MAX) return `it names more than ${PEERS_MAX} peers`
  if (!Number.isInteger(node.capacity) || node.capacity < 1 || node.capacity > NODE_CAPACITY_MAX) {
    return `its capacity ${node.capacity} is no integer from 1 to ${NODE_CAPACITY_MAX}`
  }
  return node.labels && labelsComplaint(node.labels)
}

/** Says what is wrong with `record`; undefined if it is valid. */
export function regionComplaint(record: RegionRecord): string | undefined {
  const { displayName, servers } = record
  // Every listing of regions would send control characters to terminals and logs.
  if (displayName.length === 0 || displayName.length > DISPLAY_NAME_CHARS_MAX || /\p{C}/u.test(displayName)) {
    return `its display name ${JSON.stringify(displayName)} is not 1 to ${DISPLAY_NAME_CHARS_MAX} printable characters`
  }
  if (servers.length > REGION_SERVERS_MAX) return `it has ${servers.length} servers of at most ${REGION_SERVERS_MAX}`
  if (new Set(servers).size !== servers.length) return 'it names a server twice'
  const bad = servers.find((server) => !isAddress(server))
  return bad === undefined ? undefined : `its server ${JSON.stringify(bad)} is no host:port`
}

/** Whether a region with these nodes can take over more leaders: at least half of the capacity of its serving nodes is up. */
export function hasRoom(nodes: readonly NodeRecord[]): boolean {
  const capacityOf = (of: readonly NodeRecord[]): number => of.reduce((sum, { capacity }) => sum + capacity, 0)
  return 2 * capacityOf(nodes.filter(canGetReplicas)) >= capacityOf(nodes.filter(({ duty }) => duty === 'serving'))
}
