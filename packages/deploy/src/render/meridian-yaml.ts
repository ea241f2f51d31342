import { greatCircleKm, placeOf } from '@meridian/tax'
import { formatDuration } from '@meridian/topology'
import { hostPort } from '../host.ts'
import { leaderYaml } from '../leader-settings.ts'
import { hostFor, machinesOf } from '../machines.ts'
import type { Machine } from '../machines.ts'
import { NEVER } from '../timing.ts'
import type { Topology, TopologyRegion } from '../topology.ts'
import { yamlText } from '../yaml-text.ts'
import { memberUrls, voterUrl } from './etcd-env.ts'
import { countedFrom1, nodeName, portsOf, serverName } from './layout.ts'
import { natsUrls } from './nats-conf.ts'
import { postgresPlaces } from './postgres-places.ts'

/** Renders the configuration of the servers and nodes on a machine; `process-config.ts` reads it. */
export function meridianYaml(header: string, topology: Topology, region: TopologyRegion, machine: Machine): string {
  return [
    header,
    '# Settings that must be equal in all regions.\n',
    yamlText({ shared: sharedPart(topology) }),
    '\n# Settings of this region.\n',
    yamlText({ local: localPart(topology, region, machine) }),
  ].join('')
}

function sharedPart(topology: Topology): object {
  const { timing, moratorium } = topology
  return {
    timing: {
      regionLease: formatDuration(timing.regionLeaseMs),
      regionRenew: formatDuration(timing.regionRenewMs),
      nodeLease: formatDuration(timing.nodeLeaseMs),
      electionTtl: formatDuration(timing.electionTtlMs),
      maxClockOffset: formatDuration(timing.maxClockOffsetMs),
      ...(timing.failoverAfterMs === undefined ? {} : { failoverAfter: durationOrNever(timing.failoverAfterMs) }),
      ...(timing.replaceAfterMs === undefined ? {} : { replaceAfter: formatDuration(timing.replaceAfterMs) }),
      ...(timing.deleteAfterMs === undefined ? {} : { deleteAfter: formatDuration(timing.deleteAfterMs) }),
      ...(timing.balanceAfterMs === undefined ? {} : { balanceAfter: durationOrNever(timing.balanceAfterMs) }),
      ...(timing.measureEveryMs === undefined ? {} : { measureEvery: durationOrNever(timing.measureEveryMs) }),
      ...(timing.admissionsPerS === undefined ? {} : { admissionsPerSecond: timing.admissionsPerS }),
    },
    moratorium,
    leader: leaderYaml(topology.leader),
    regions: topology.regions
      .filter((region) => !region.witness)
      .map((region) => ({
        id: region.id,
        displayName: region.displayName,
        servers: machinesOf(region).flatMap((machine) =>
          serverPlaces(topology, region, machine).map((server) => server.advertise),
        ),
      })),
  }
}

const kibibytes = (bytes?: number) => (bytes === undefined ? undefined : `${Math.ceil(bytes / 1024)}KiB`)
const durationOrNever = (ms: number): string => (ms === Infinity ? NEVER : formatDuration(ms))

function localPart(topology: Topology, region: TopologyRegion, machine: Machine): object {
  const voters = topology.regions.filter((each) => each.voter)
  const ports = portsOf(topology, region)
  const { address, listen } = machine
  return {
    region: region.id,
    displayName: region.displayName,
    ...(region.site !== undefined && { site: region.site }),
    ...ownCoordinates(region),
    zones: region.zones,
    global: {
      endpoints: voters
        .toSorted((a, b) => Number(b.id === region.id) - Number(a.id === region.id))
        .map((voter) => voterUrl(topology, voter, machine)),
    },
    regional: { endpoints: memberUrls(topology, region, machine) },
    nats: { servers: natsUrls(topology, region, machine) },
    ...(topology.tls === undefined ? {} : { tls: topology.tls }),
    ...(topology.callsPerSecond && { callsPerSecond: topology.callsPerSecond }),
    hosts: Object.fromEntries(
      machinesOf(region)
        .map((to) => [to.address, hostFor(machine, to)] as const)
        .filter(([name, dialled]) => dialled !== name),
    ),
    servers: serverPlaces(topology, region, machine),
    nodes: machine.nodeZones.map((zone, i) => ({
      id: nodeName(machine.name, i + 1),
      zone,
      ...(machine.labels && { labels: machine.labels }),
      listen: hostPort(listen, ports.node(i + 1)),
      advertise: hostPort(address, ports.node(i + 1)),
      capacity: region.nodeCapacity,
      copyBudget: region.copyBudget && {
        perNode: kibibytes(region.copyBudget.perNode),
        perLink: kibibytes(region.copyBudget.perLink),
        atLeast: kibibytes(region.copyBudget.atLeast),
      },
      metrics: hostPort(machine.metrics, ports.nodeMetrics(i + 1)),
    })),
    ...(region.postgres === undefined ? {} : postgresPlaces(topology, region, machine)),
  }
}

function serverPlaces(topology: Topology, region: TopologyRegion, machine: Machine) {
  const { name, address, listen, servers } = machine
  const ports = portsOf(topology, region)
  return countedFrom1(servers).map((server) => ({
    id: serverName(name, server),
    listen: hostPort(listen, ports.server(server)),
    advertise: hostPort(address, ports.server(server)),
    metrics: hostPort(machine.metrics, ports.metrics(server)),
  }))
}

/** No map of the world shows a smaller difference. */
const SAME_PLACE_KM = 100

/** None if the name of the region tells its place, because 0.3.0 refuses these keys. */
function ownCoordinates({
  id,
  displayName,
  latitude,
  longitude,
}: TopologyRegion): Pick<TopologyRegion, 'latitude' | 'longitude'> {
  if (latitude === undefined || longitude === undefined) return {}
  const [own, named] = [{ latitude, longitude }, placeOf(id) ?? placeOf(displayName)]
  return named !== undefined && greatCircleKm(own, named) < SAME_PLACE_KM ? {} : own
}
