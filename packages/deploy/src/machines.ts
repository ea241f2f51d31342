import { dirname } from 'node:path/posix'
import type { NodeLabels, ZoneId } from '@meridian/topology'
import { dialHost } from './host.ts'
import { countOf } from './region-hosts.ts'
import type { TopologyRegion } from './topology.ts'

/** What one machine runs of a region, and where its processes are reached. */
export interface Machine {
  /** Undefined for the only machine of a region without `hosts`. */
  readonly host: string | undefined
  /** Folder of its files below `regions/`. */
  readonly folder: string
  /** Names of its processes begin with this. Unique in the world. */
  readonly name: string
  readonly address: string
  /** As `TopologyHost` has them. */
  readonly inside?: string | undefined
  readonly aliases?: readonly string[] | undefined
  readonly listen: string
  /** IP address on which its servers and nodes answer monitoring. */
  readonly metrics: string
  /** Also of a witness that waits for its vote. */
  readonly voter: boolean
  readonly members: number
  /** Members of E listen on loopback if no other machine needs them. */
  readonly memberAddress: string
  readonly memberListen: string
  readonly servers: number
  readonly nats: boolean
  /** The zone of each node. */
  readonly nodeZones: readonly ZoneId[]
  readonly labels?: NodeLabels | undefined
}

const LOOPBACK = '127.0.0.1'

/** For listeners that only processes of the same machine may reach. */
export const loopbackOf = ({ listen }: Pick<Machine, 'listen'>): string =>
  listen.startsWith('127.') ? listen : LOOPBACK

type OnMachines = Omit<TopologyRegion, 'displayName' | 'slot'>

/** The machines of a region, in the order of the file. */
export function machinesOf(region: OnMachines): readonly Machine[] {
  const { id, zones, address, listen, voter, witness, etcdMembers, servers, nodes, hosts } = region
  if (hosts.length === 0) {
    return [
      {
        host: undefined,
        folder: id,
        name: id,
        address,
        listen,
        metrics: region.metrics ?? loopbackOf(region),
        voter: voter || witness,
        members: witness ? 0 : etcdMembers,
        memberAddress: LOOPBACK,
        memberListen: LOOPBACK,
        servers: witness ? 0 : servers,
        nats: !witness,
        nodeZones: witness
          ? []
          : Array.from({ length: nodes }, () => zones)
              .flat()
              .slice(0, nodes),
      },
    ]
  }
  return hosts.map((host) => ({
    host: host.name,
    folder: `${id}/${host.name}`,
    name: `${id}-${host.name}`,
    address: host.address,
    inside: host.inside,
    aliases: host.aliases,
    listen: host.listen,
    metrics: host.metrics ?? region.metrics ?? loopbackOf(host),
    voter: countOf(host.runs, 'voter') > 0,
    members: countOf(host.runs, 'etcd'),
    memberAddress: host.address,
    memberListen: host.listen,
    servers: countOf(host.runs, 'server'),
    nats: countOf(host.runs, 'server') > 0,
    nodeZones: Array<ZoneId>(countOf(host.runs, 'node')).fill(host.zone),
    labels: host.labels,
  }))
}

/** The machine with the region's voter of G. */
export function voterMachine(region: TopologyRegion): Machine {
  const found = machinesOf(region).find(({ voter }) => voter)
  if (found === undefined) throw new Error(`assertion: ${region.id} has no voter`)
  return found
}

/** The machines of a region with `from` first, because clients try addresses in this order. */
export const nearestFirst = (from: Machine, region: TopologyRegion): readonly Machine[] =>
  machinesOf(region).toSorted((a, b) => Number(b.folder === from.folder) - Number(a.folder === from.folder))

/** The host at which processes on `from` reach listeners of `to`; a machine reaches its own without a resolver. */
export function hostFor(from: Machine, to: Machine): string {
  if (from.folder === to.folder) return dialHost(to.listen)
  return dirname(from.folder) === dirname(to.folder) ? (to.inside ?? to.address) : to.address
}

/** The same for members of E. */
export const memberHostFor = (from: Machine, to: Machine): string =>
  from.folder === to.folder ? dialHost(to.memberListen) : to.memberAddress
