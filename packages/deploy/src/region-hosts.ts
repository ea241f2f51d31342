import { REGION_SERVERS_MAX } from '@meridian/topology'
import { z } from 'zod'
import { hostField, hostNameField, labelsField, listenField, zoneIdField } from './config-fields.ts'
import { NODES_MAX, SERVERS_MAX } from './ports.ts'
import { HOST_WORK } from './topology.ts'
import type { HostWork, TopologyHost, TopologyRegion } from './topology.ts'

export const hostsField = z
  .array(
    z
      .strictObject({
        name: hostNameField,
        address: hostField,
        listen: listenField.optional(),
        metrics: listenField.optional(),
        zone: zoneIdField,
        labels: labelsField.optional(),
        // Empty for a host that has only an agent or a proxy.
        runs: z.array(z.enum(HOST_WORK, { error: `must be ${HOST_WORK.join(', ')}` })).optional(),
        joins: z.boolean().optional(),
      })
      .transform((host, context) => {
        const listen = host.listen ?? listenField.safeParse(host.address).data
        if (listen !== undefined) return { ...host, listen }
        const message = `${host.address} is a name: say with "listen" which IP address of this host it means, or 0.0.0.0 for all`
        context.issues.push({ code: 'custom', message, path: ['address'], input: host })
        return z.NEVER
      }),
  )
  .min(1)

type GivenHost = z.output<typeof hostsField>[number]
type Counts = Pick<TopologyRegion, 'etcdMembers' | 'servers' | 'nodes'>
type OnMachines = Counts & Pick<TopologyRegion, 'address' | 'listen' | 'hosts'>

export interface GivenRegion {
  readonly zones: readonly string[]
  readonly voter: boolean
  readonly witness: boolean
  readonly joins?: boolean | undefined
  readonly address?: string | undefined
  readonly listen?: string | undefined
  readonly hosts?: readonly GivenHost[] | undefined
  readonly etcdMembers?: number | undefined
  readonly servers?: number | undefined
  readonly nodes?: number | undefined
  readonly postgres?: readonly unknown[] | undefined
}

const LOOPBACK = '127.0.0.1'
/** From this number of hosts on, the loss of one stops nothing. */
const HOSTS_SAFE = 3

/** Completes what a file says about the machines of a region. `refuse` gets what cannot work, and where. */
export function onMachines(
  given: GivenRegion,
  refuse: (path: readonly PropertyKey[], message: string) => void,
): OnMachines {
  const { address = LOOPBACK, listen = LOOPBACK, hosts: listed, etcdMembers, servers } = given
  // A region with databases has reference nodes only if it asks for them.
  const nodes = given.nodes ?? (given.postgres === undefined ? undefined : 0)
  if (nodes === 0 && given.postgres === undefined)
    refuse(['nodes'], 'must be at least 1 in a region without "postgres"')
  if (listed === undefined) {
    return { address, listen, hosts: [], etcdMembers: etcdMembers ?? 1, servers: servers ?? 1, nodes: nodes ?? 3 }
  }
  const isSafe = listed.length >= HOSTS_SAFE
  const counts = {
    etcdMembers: etcdMembers ?? (isSafe ? 3 : 1),
    servers: servers ?? (isSafe ? 2 : 1),
    nodes: nodes ?? Math.max(3, listed.length),
  }
  const hosts = listed.map((host, at) => ({
    ...host,
    runs: host.runs ?? share(given.voter, counts, listed.length, at),
  }))
  const total = (work: HostWork): number => hosts.reduce((sum, { runs }) => sum + countOf(runs, work), 0)
  for (const [path, message] of complaints(given, hosts, total)) refuse(path, message)
  return { address, listen, hosts, etcdMembers: total('etcd'), servers: total('server'), nodes: total('node') }
}

export const countOf = (runs: readonly HostWork[], work: HostWork): number =>
  runs.filter((each) => each === work).length

/** What the host at `at` runs when the file does not say it: everything in turn, from the first host on. */
function share(voter: boolean, { etcdMembers, servers, nodes }: Counts, hosts: number, at: number): HostWork[] {
  const wanted: [HostWork, number][] = [
    ['voter', voter ? 1 : 0],
    ['etcd', etcdMembers],
    ['server', servers],
    ['node', nodes],
  ]
  return wanted.flatMap(([work, count]) => Array<HostWork>(Math.ceil(Math.max(0, count - at) / hosts)).fill(work))
}

type Complaint = readonly [path: readonly PropertyKey[], message: string]

function complaints(
  given: GivenRegion,
  hosts: readonly TopologyHost[],
  total: (work: HostWork) => number,
): readonly Complaint[] {
  const found: Complaint[] = []
  const refuse = (path: readonly PropertyKey[], message: string): void => void found.push([path, message])
  for (const key of ['address', 'listen'] as const) {
    if (given[key] !== undefined) refuse([key], 'leave it out: each of the hosts has its own')
  }
  if (given.witness) refuse(['hosts'], 'a witness runs on one machine: give it an "address" instead')
  const told = (given.hosts ?? []).filter(({ runs }) => runs !== undefined).length
  if (told > 0 && told < hosts.length) refuse(['hosts'], 'say for each host what it "runs", or for none')
  for (const key of ['etcdMembers', 'servers', 'nodes'] as const) {
    if (told > 0 && given[key] !== undefined) refuse([key], 'leave it out: it follows from what the hosts run')
  }
  hosts.forEach(({ name, address, zone, runs }, at) => {
    const first = (key: 'name' | 'address', value: string) => hosts.findIndex((host) => host[key] === value)
    if (first('name', name) < at) refuse(['hosts', at, 'name'], `${name} is also the name of another host`)
    if (first('address', address) < at) {
      refuse(['hosts', at, 'address'], `${address} is also the address of another host: list each machine once`)
    }
    if (!given.zones.includes(zone)) refuse(['hosts', at, 'zone'], `${zone} is not in zones`)
    if (countOf(runs, 'etcd') > 1) {
      refuse(
        ['hosts', at],
        `${name} would run two members of the region's etcd, and lose both: use as many hosts as members`,
      )
    }
    if (countOf(runs, 'server') > SERVERS_MAX || countOf(runs, 'node') > NODES_MAX) {
      refuse(['hosts', at], `${name} would run more than ${SERVERS_MAX} servers or ${NODES_MAX} nodes`)
    }
  })
  if (given.voter && total('voter') !== 1) {
    refuse(
      ['hosts'],
      `${total('voter')} hosts run "voter": each region has one voter of the global tier, or "voter: false"`,
    )
  }
  if (!given.voter && total('voter') > 0) refuse(['hosts'], 'with "voter: false" no host may run "voter"')
  if (![1, 3, 5].includes(total('etcd'))) refuse(['hosts'], `${total('etcd')} hosts run "etcd": it must be 1, 3 or 5`)
  // A region that joins gets its database once that has a fence.
  if (total('server') === 0 || (total('node') === 0 && given.postgres === undefined && given.joins !== true))
    refuse(['hosts'], 'at least one must run "server", and one "node"')
  if (total('server') > REGION_SERVERS_MAX) refuse(['hosts'], `more than ${REGION_SERVERS_MAX} servers in a region`)
  return found
}
