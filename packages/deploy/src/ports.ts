import { HTTP_PORT_OFFSET, MeridianError } from '@meridian/topology'

/**
 * The port plan, as docs/reference/ports.md lists it. A region owns the hundred ports from `basePort + 100 * slot`.
 */
export const PORTS_PER_REGION = 100
export const SLOTS_MAX = 16
export const ETCD_MEMBERS_MAX = 5
export const SERVERS_MAX = 8
export const NODES_MAX = 60
export const DATABASES_MAX = 4
export const LAB_PORT_OFFSET = 2000
export const LAB_PORTS = 1000
/** From the port of a node to that of its monitoring. */
const NODE_METRICS_ABOVE = LAB_PORT_OFFSET + LAB_PORTS
export const BASE_PORT_MIN = 1024
/** From 32,768 on, Linux uses ports for outgoing connections. A listener there would sometimes find its port in use. */
export const BASE_PORT_MAX = 32_767 - NODE_METRICS_ABOVE - SLOTS_MAX * PORTS_PER_REGION

const OFFSET = {
  globalClient: 0,
  globalPeer: 1,
  natsClient: 2,
  natsGateway: 3,
  natsMonitor: 4,
  natsCluster: 5,
} as const
const PROXY_OFFSET = 6
/** For each process of a proxy, from `NODE_METRICS_ABOVE`. The HTTP API of the servers lies in the gap. */
const PROXY_METRICS_OFFSETS = [6, 10, 14, 28, 32]
const MEMBER_OFFSET = 10
const SERVER_OFFSET = 20
const METRICS_OFFSET = 28
const AGENT_OFFSET = 36
const NODE_OFFSET = 40

/** All ports of one region. Members, servers and nodes are numbered from 1, as in their names. */
export interface RegionPorts {
  readonly globalClient: number
  readonly globalPeer: number
  readonly natsClient: number
  readonly natsGateway: number
  readonly natsMonitor: number
  readonly natsCluster: number
  memberClient(member: number): number
  memberPeer(member: number): number
  server(server: number): number
  http(server: number): number
  metrics(server: number): number
  node(node: number): number
  nodeMetrics(node: number): number
  agent(database: number): number
  agentMetrics(database: number): number
  proxy(database: number): number
  proxyMetrics(database: number, process?: number): number
}

export function regionPorts(basePort: number, slot: number): RegionPorts {
  if (!Number.isInteger(slot) || slot < 0 || slot >= SLOTS_MAX) throw new Error(`assertion: slot ${slot}`)
  const first = basePort + slot * PORTS_PER_REGION
  const counted = (offset: number, step: number, ordinal: number, ordinalMax: number): number => {
    if (!Number.isInteger(ordinal) || ordinal < 1 || ordinal > ordinalMax) {
      throw new Error(`assertion: ordinal ${ordinal} of at most ${ordinalMax}`)
    }
    return first + offset + (ordinal - 1) * step
  }
  return {
    globalClient: first + OFFSET.globalClient,
    globalPeer: first + OFFSET.globalPeer,
    natsClient: first + OFFSET.natsClient,
    natsGateway: first + OFFSET.natsGateway,
    natsMonitor: first + OFFSET.natsMonitor,
    natsCluster: first + OFFSET.natsCluster,
    memberClient: (member) => counted(MEMBER_OFFSET, 2, member, ETCD_MEMBERS_MAX),
    memberPeer: (member) => counted(MEMBER_OFFSET + 1, 2, member, ETCD_MEMBERS_MAX),
    server: (server) => counted(SERVER_OFFSET, 1, server, SERVERS_MAX),
    http: (server) => counted(SERVER_OFFSET + HTTP_PORT_OFFSET, 1, server, SERVERS_MAX),
    metrics: (server) => counted(METRICS_OFFSET, 1, server, SERVERS_MAX),
    node: (node) => counted(NODE_OFFSET, 1, node, NODES_MAX),
    nodeMetrics: (node) => counted(NODE_OFFSET + NODE_METRICS_ABOVE, 1, node, NODES_MAX),
    agent: (database) => counted(AGENT_OFFSET, 1, database, DATABASES_MAX),
    agentMetrics: (database) => counted(AGENT_OFFSET + NODE_METRICS_ABOVE, 1, database, DATABASES_MAX),
    proxy: (database) => counted(PROXY_OFFSET, 1, database, DATABASES_MAX),
    proxyMetrics: (database, process = 1) => {
      const offset = PROXY_METRICS_OFFSETS[process - 1]
      if (offset === undefined) throw new Error(`assertion: process ${process} of a proxy`)
      return counted(offset + NODE_METRICS_ABOVE, 1, database, DATABASES_MAX)
    },
  }
}

/** Of the keeper of certificates: the first machine takes tokens at `join`, and machines with a server sign at `renewal`. */
export function keeperPorts(basePort: number, slot: number): { readonly join: number; readonly renewal: number } {
  const join = basePort + slot * PORTS_PER_REGION + NODE_METRICS_ABOVE
  return { join, renewal: join + 1 }
}

/** First port of the WAN lab of this world. */
export const labPortBase = (basePort: number): number => basePort + LAB_PORT_OFFSET

/** One listener: its address, and its purpose for error messages. */
export interface PortUse {
  readonly host: string
  readonly port: number
  readonly what: string
  /** A process of an older release runs without it. */
  readonly isOptional?: boolean
}

/**
 * Refuses a list in which two listeners need the same port.
 *
 * @throws MeridianError CONFIG_INVALID with every such pair.
 */
export function refuseOverlaps(uses: readonly PortUse[]): void {
  const first = new Map<number, PortUse>()
  const overlaps: string[] = []
  for (const use of uses) {
    const other = first.get(use.port)
    if (other === undefined) first.set(use.port, use)
    else overlaps.push(`port ${use.port} is needed twice: ${other.what}; ${use.what}`)
  }
  if (overlaps.length > 0) throw new MeridianError('CONFIG_INVALID', overlaps.join('\n'))
}
