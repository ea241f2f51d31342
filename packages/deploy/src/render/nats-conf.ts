import { join } from 'node:path'
import { TLS_FILES } from '@meridian/loop'
import { formatDuration } from '@meridian/topology'
import { natsAccess } from '../certs/nats-access.ts'
import { hostPort } from '../host.ts'
import { hostFor, loopbackOf, machinesOf, nearestFirst } from '../machines.ts'
import type { Machine } from '../machines.ts'
import { tlsFolder } from '../tls-folder.ts'
import type { Topology, TopologyRegion } from '../topology.ts'
import { natsName, portsOf } from './layout.ts'

const natsMachines = (region: TopologyRegion): readonly Machine[] => machinesOf(region).filter(({ nats }) => nats)

/** Default URLs at which other regions reach the gateways of `target`. */
export const gatewayUrls = (topology: Topology, target: TopologyRegion): string[] =>
  natsMachines(target).map(({ address }) => url(address, portsOf(topology, target).natsGateway))

/** Client URLs of the region's NATS servers for processes on `from`, its own first. */
export const natsUrls = (topology: Topology, region: TopologyRegion, from: Machine): string[] =>
  nearestFirst(from, region)
    .filter(({ nats }) => nats)
    .map((machine) => url(hostFor(from, machine), portsOf(topology, region).natsClient))

const url = (host: string, port: number): string => `nats://${hostPort(host, port)}`

/** As `feedSubject` of `@meridian/feed` names them. */
const FEED_SUBJECTS = 'meridian.feed.>'

/**
 * An address where nothing listens. Gateways advertise it when peers must connect only through their configured URLs. A
 * loopback port is refused at once on every machine. An unknown name would cost a slow lookup, or could resolve to a
 * foreign address where a resolver answers for every name.
 */
export const NOWHERE = '127.0.0.1:1'

/**
 * Gateways connect the regions in a full mesh; routes connect the servers inside a region. After a reconnect, a server
 * connects to the *advertised* address and not to the configured one, so `advertise` is always set. JetStream is off:
 * hints are not stored.
 *
 * nats-server reads its gateways only when it starts. But it accepts gateways that it does not know and connects back to
 * them, so a region that joins later needs only its own configuration.
 *
 * @param gatewayUrl if given, gateways advertise no other address
 */
export function natsConf(
  header: string,
  topology: Topology,
  region: TopologyRegion,
  machine: Machine,
  gatewayUrl?: (source: string, target: string) => string,
): string {
  const ports = portsOf(topology, region)
  const { pingMs, pingsOutMax, payloadBytesMax } = topology.nats
  const urls = (target: TopologyRegion): string =>
    quoted(gatewayUrl === undefined ? gatewayUrls(topology, target) : [gatewayUrl(region.id, target.id)])
  const gateways = topology.regions
    .filter((target) => target.id !== region.id && !target.witness)
    .map((target) => `    { name: "${target.id}", urls: [${urls(target)}] }\n`)
  const tls = tlsPart(topology, natsName(machine.name))
  return `${header}server_name: "${natsName(machine.name)}"
listen: "${hostPort(machine.listen, ports.natsClient)}"
${tls === '' ? `http: "${hostPort(loopbackOf(machine), ports.natsMonitor)}"\n` : tls + usersPart(topology)}max_payload: ${payloadBytesMax}
# A black hole is noticed after ${formatDuration(pingMs * pingsOutMax)} to ${formatDuration(pingMs * (pingsOutMax + 1))}; the default is minutes.
ping_interval: "${formatDuration(pingMs)}"
ping_max: ${pingsOutMax}
gateway {
  name: "${region.id}"
  listen: "${hostPort(machine.listen, ports.natsGateway)}"
  advertise: "${gatewayUrl === undefined ? hostPort(machine.address, ports.natsGateway) : NOWHERE}"
${indented(tls + serversPart(topology))}  gateways: [
${gateways.join('')}  ]
}
${clusterPart(region, machine, ports.natsCluster, indented(tls + serversPart(topology)))}`
}

/** A rendered file without the other NATS servers that it names. */
export const withoutPeers = (conf: string): string => conf.replaceAll(/^ +(\{ name: .*, urls: |routes: ).*\n/gm, '')

/** Connects the NATS servers of a region. The first host listens too, because NATS needs a restart to begin that. */
function clusterPart(region: TopologyRegion, machine: Machine, port: number, tls: string): string {
  const others = natsMachines(region).filter(({ folder }) => folder !== machine.folder)
  if (region.hosts.length === 0) return ''
  return `cluster {
  name: "${region.id}"
  listen: "${hostPort(machine.listen, port)}"
  advertise: "${hostPort(machine.inside ?? machine.address, port)}"
  no_advertise: true
${tls}  routes: [${quoted(others.map((other) => url(hostFor(machine, other), port)))}]
}
`
}

/**
 * For clients, gateways and routes alike. There is no monitoring port then, because nats-server would serve it without asking
 * for a certificate.
 */
function tlsPart({ tls }: Topology, name: string): string {
  if (tls === undefined) return ''
  const file = (each: keyof typeof TLS_FILES): string => `"${join(tlsFolder(tls, name), TLS_FILES[each])}"`
  return `tls {
  ca_file: ${file('ca')}
  cert_file: ${file('cert')}
  key_file: ${file('key')}
  verify_and_map: true
  min_version: "1.3"
}
`
}

/**
 * What clients may do. nats-server finds the user by a DNS name of the certificate (`natsAccess`). Nobody else is let in. Nothing here
 * uses requests and replies, so there are no inboxes.
 */
function usersPart({ name }: Topology): string {
  const { publishers, followers } = natsAccess(name)
  const feed = `"${FEED_SUBJECTS}"`
  return `authorization {
  users: [
    { user: "${publishers}", permissions: { publish: ${feed}, subscribe: ${feed} } }
    { user: "${followers}", permissions: { publish: { deny: ">" }, subscribe: ${feed} } }
  ]
}
`
}

/** Gateways and routes accept only other NATS servers: who speaks their protocol could publish anything. */
const serversPart = ({ name, tls }: Topology): string =>
  tls === undefined ? '' : `authorization { user: "${natsAccess(name).servers}" }\n`

const indented = (lines: string): string => lines.replaceAll(/^(?=.)/gm, '  ')

const quoted = (texts: readonly string[]): string => texts.map((text) => `"${text}"`).join(', ')
