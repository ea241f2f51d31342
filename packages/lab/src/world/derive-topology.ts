import { BASE_PORT_MAX, BASE_PORT_MIN, firstRegions, labPortBase, regionPortUses, regionPorts } from '@meridian/deploy'
import type { PortUse, Timing, Topology } from '@meridian/deploy'
import { MeridianError } from '@meridian/topology'

import { PortPlan } from '../lab-ports.ts'
import type { LabPorts } from '../lab-ports.ts'
import { wanHost } from '../wan-name.ts'
import { databaseForwards, databasePortUses, labDatabase } from './database-plan.ts'
import type { LabPostgres } from './database-plan.ts'
import { withRegionBeside } from './sites.ts'

export interface WorldShape {
  /** Number of regions, taken from the start of the file. */
  readonly regions: number
  /** The site of this region gets a second region. */
  readonly beside?: string | undefined
  /** Number of members of E in every region. */
  readonly etcdMembers: 1 | 3
  /** Instead of that of the topology. */
  readonly timing?: Partial<Timing>
  /** The first region has one more data node, which runs only after `World.addNode`. */
  readonly spareNode?: boolean
  /** Default: that of the topology. */
  readonly basePort?: number
  /** Folder of the certificate of a process, as `tls.folder` of a topology. Undefined: plain text. */
  readonly certificates?: string | undefined
  /** Each region has a database with an agent and a proxy, and no reference nodes. */
  readonly postgres?: LabPostgres | undefined
  /** The folder of the world. A world with databases needs it. */
  readonly dataDir?: string
}

const LOOPBACK = '127.0.0.1'
/** Reference nodes of a region that has none in the topology. */
const NODES = 3

/**
 * Adapts the topology to one machine. Regions reach each other by names of the emulated WAN and listen on loopback,
 * whatever the file says. So a world never listens to a network and never bypasses a link.
 *
 * @throws MeridianError CONFIG_INVALID when these regions do not have a valid set of voters; INVALID_ARGUMENT for a
 * base port with too few ports above it.
 */
export function deriveTopology(topology: Topology, shape: WorldShape): Topology {
  const { regions, etcdMembers, basePort = topology.basePort, postgres, dataDir = '.' } = shape
  if (!Number.isInteger(basePort) || basePort < BASE_PORT_MIN || basePort > BASE_PORT_MAX) {
    throw new MeridianError('INVALID_ARGUMENT', `base port ${basePort}: must be ${BASE_PORT_MIN} to ${BASE_PORT_MAX}`)
  }
  const listed = firstRegions(topology, regions)
  const world = shape.beside === undefined ? listed : withRegionBeside(listed, shape.beside)
  return {
    ...world,
    basePort,
    // The certificates that the topology names are on other machines.
    tls: shape.certificates,
    timing: { ...world.timing, ...shape.timing },
    regions: world.regions.map((region, at) => ({
      ...region,
      // The databases that the topology names are on other machines too.
      nodes: postgres === undefined ? (region.nodes || NODES) + Number(at === 0 && shape.spareNode === true) : 0,
      postgres:
        postgres && !region.witness
          ? [labDatabase({ ...world, basePort, tls: shape.certificates }, region, postgres, dataDir)]
          : undefined,
      hosts: [],
      address: wanHost(region.id),
      listen: LOOPBACK,
      metrics: LOOPBACK,
      etcdMembers,
    })),
  }
}

/**
 * Ports of the lab, from `labPortBase`: API of Toxiproxy 0, egresses 10 to 25, ingresses 30 to 45, links 100 to 339
 * (one per ordered pair of at most 16 regions), forwards 400 to 639. `database-plan.ts` has the ports from 680.
 */
const OFFSET = { toxiproxyApi: 0, egress: 10, ingress: 30, pair: 100, forward: 400 } as const

/** One forward per ordered pair of regions, to the target's NATS gateway, because nats-server has no proxy support. */
export function labPorts(world: Topology): LabPorts {
  const base = labPortBase(world.basePort)
  const data = world.regions.filter((region) => !region.witness)
  const pairs = data.flatMap((source) => data.filter((to) => to !== source).map((target) => ({ source, target })))
  return {
    toxiproxyApi: base + OFFSET.toxiproxyApi,
    egressBase: base + OFFSET.egress,
    ingressBase: base + OFFSET.ingress,
    pairBase: base + OFFSET.pair,
    forwards: [
      ...pairs.map(({ source, target }, index) => ({
        source: source.id,
        targetHost: wanHost(target.id),
        targetPort: regionPorts(world.basePort, target.slot).natsGateway,
        listenPort: base + OFFSET.forward + index,
        gatewayOnly: true,
      })),
      ...databaseForwards(world),
    ],
  }
}

/** URL at which the nats-server of `source` reaches the gateway of `target`. */
export function gatewayForwardUrl(ports: LabPorts, source: string, target: string): string {
  const forward = ports.forwards.find((each) => each.source === source && each.targetHost === wanHost(target))
  if (forward === undefined) throw new Error(`assertion: no forward from ${source} to ${target}`)
  return `nats://${LOOPBACK}:${forward.listenPort}`
}

/** Every listener of the world: those of all regions and those of the lab. */
export function worldPortUses(world: Topology, ports: LabPorts): PortUse[] {
  const plan = new PortPlan(
    world.regions.map((region) => region.id),
    ports,
  )
  return [
    ...world.regions.flatMap((region) => regionPortUses(world, region)),
    ...databasePortUses(world),
    ...plan.all().map((use) => ({ ...use, host: LOOPBACK })),
  ]
}
