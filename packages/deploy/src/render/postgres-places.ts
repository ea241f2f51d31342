import { formatDuration } from '@meridian/topology'
import { hostPort } from '../host.ts'
import { machinesOf } from '../machines.ts'
import type { Machine } from '../machines.ts'
import { regionPorts } from '../ports.ts'
import type { Topology, TopologyDatabase, TopologyRegion } from '../topology.ts'

const SECRETS_FOLDER = '/etc/meridian/postgres'

/** Has the file `password`, and any other file that the URLs of the pool name. Containers get this folder. */
export const secretsFolder = (pool: string, secrets = SECRETS_FOLDER): string => `${secrets}/${pool}`

/** CloudNativePG mounts files only below `/projected`. Our pods get the pool's there too, so one URL serves both. */
export const podFolders = (pool: string): string[] => [secretsFolder(pool), `/projected/${pool}`]

/** An agent keeps its name when it moves to another host, and a waiting agent has the same. */
export const agentName = (region: string, pool: string): string => `${region}-${pool}-agent`
export const proxyName = (machine: string, pool: string): string => `${machine}-${pool}-proxy`

/** Pods share one identity, so that a further proxy needs no further role. */
export const proxyIdOn = ({ id, kubernetes }: TopologyRegion, { name }: Machine, pool: string): string =>
  proxyName(kubernetes === undefined ? name : id, pool)

/** Default: those that run a server. */
export const proxyMachines = (region: TopologyRegion, { proxies }: TopologyDatabase): readonly Machine[] =>
  machinesOf(region).filter(({ host, servers }) => (proxies === undefined ? servers > 0 : proxies.includes(host ?? '')))

/** As `meridian.yaml` has it. */
interface RenderedPlace {
  readonly id: string
  readonly listen: string
  readonly advertise: string
  readonly metrics: string
  readonly [setting: string]: unknown
}

/** The agents and proxies that a machine runs. A proxy has one entry for each of its processes, all with the same `listen`. */
export function postgresPlaces(
  topology: Topology,
  region: TopologyRegion,
  machine: Machine,
): { readonly agents: RenderedPlace[]; readonly proxies: RenderedPlace[] } {
  const ports = regionPorts(topology.basePort, region.slot)
  const at = (port: number, metrics: number): Record<'listen' | 'advertise' | 'metrics', string> => ({
    listen: hostPort(machine.listen, port),
    advertise: hostPort(machine.address, port),
    metrics: hostPort(machine.metrics, metrics),
  })
  const [agents, proxies]: [RenderedPlace[], RenderedPlace[]] = [[], []]
  for (const [index, database] of (region.postgres ?? []).entries()) {
    const { pool, synchronousStandby, strict, slotBytesMax } = database
    const url = urlFrom(topology, region.id, database)
    const others = topology.regions.flatMap(({ id, postgres = [] }) =>
      postgres.flatMap((each) => (id !== region.id && each.pool === pool ? [{ id, database: each }] : [])),
    )
    const host = region.hosts.find(({ name }) => name === machine.host)
    if ([database.agent ?? region.hosts[0]?.name].flat().includes(machine.host)) {
      agents.push({
        id: agentName(region.id, pool),
        zone: host?.zone ?? region.zones[0],
        ...at(ports.agent(index + 1), ports.agentMetrics(index + 1)),
        pool,
        url,
        clientAddress: addressIn(database.url),
        peers: Object.fromEntries(
          others.map((each) => [agentName(each.id, pool), urlFrom(topology, region.id, each.database)]),
        ),
        synchronousStandby: synchronousStandby && agentName(synchronousStandby, pool),
        strict,
        slotBytesMax: slotBytesMax && `${Math.ceil(slotBytesMax / 1024)}KiB`,
      })
    }
    const withProxy = proxyMachines(region, database)
    if (withProxy.some(({ folder }) => folder === machine.folder)) {
      const { holdMs, ...settings } = database.proxy ?? {}
      const via = others.flatMap(({ database: { url: theirs, forwards } }) =>
        forwards?.[region.id] === undefined ? [] : [[addressIn(theirs), forwards[region.id]]],
      )
      const id = proxyIdOn(region, machine, pool)
      const processes = region.kubernetes === undefined ? (topology.proxyProcesses ?? 1) : 1
      for (let ordinal = 1; ordinal <= processes; ordinal++)
        proxies.push({
          id: ordinal === 1 ? id : `${id}-${ordinal}`,
          instance: ordinal === 1 ? region.kubernetes && machine.host : `process-${ordinal}`,
          process: processes === 1 ? undefined : { ordinal, of: processes },
          ...at(ports.proxy(index + 1), ports.proxyMetrics(index + 1, ordinal)),
          pool,
          url,
          peers: withProxy.flatMap(({ folder, address }) =>
            folder === machine.folder ? [] : [hostPort(address, ports.proxy(index + 1))],
          ),
          via: via.length === 0 ? undefined : Object.fromEntries(via),
          settings: database.proxy && { ...settings, hold: holdMs && formatDuration(holdMs) },
        })
    }
  }
  return { agents, proxies }
}

const HOSTS = /(?<=@)[^/]+/

/** `host:port` of the first host. */
function addressIn(url: string): string {
  const [first = ''] = HOSTS.exec(url)?.[0].split(',') ?? []
  return /:\d+$/.test(first) ? first : `${first}:5432`
}

function urlFrom({ secrets }: Topology, region: string, { pool, url, forwards }: TopologyDatabase): string {
  const reached = url.replace(HOSTS, (hosts) => forwards?.[region] ?? hosts)
  if (/[?&]password_file=/.test(url)) return reached
  return `${reached}${url.includes('?') ? '&' : '?'}password_file=${secretsFolder(pool, secrets)}/password`
}
