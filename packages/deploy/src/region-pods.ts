/** A region on Kubernetes: each pod of the Helm chart is a host, and has a Service with its name. */
import { zoneId } from '@meridian/topology'
import { z } from 'zod'
import { hostField } from './config-fields.ts'
import type { HostWork, TopologyDatabase, TopologyHost, TopologyRegion } from './topology.ts'

/** The name of a pod is this, and then that of its host. */
export const POD_PREFIX = 'meridian-'

const [ETCD_MEMBERS, SERVERS, AGENTS] = [3, 2, 2]
const ANY = '0.0.0.0'
const OF_MACHINES = ['hosts', 'address', 'listen', 'metrics', 'slot', 'etcdMembers', 'servers', 'nodes'] as const

export const kubernetesField = z.strictObject({
  domain: hostField.refine((text) => /^[a-z0-9.-]*[a-z][a-z0-9-]*$/.test(text), 'must be a DNS domain in lower case'),
  proxies: z.int().min(2).max(16).default(2),
})

type Given = Pick<TopologyRegion, 'id' | 'voter' | 'witness' | 'postgres'> &
  Partial<Record<(typeof OF_MACHINES)[number] | 'zones', unknown>>
type OnPods = Pick<TopologyRegion, (typeof OF_MACHINES)[number] | 'zones' | 'postgres'>

/** Completes a region that has the key `kubernetes`. `refuse` gets what cannot work, and where. */
export function onPods(
  given: Given,
  { domain, proxies }: z.output<typeof kubernetesField>,
  refuse: (path: readonly PropertyKey[], message: string) => void,
): OnPods {
  const placed = 'leave it out: with "kubernetes", the chart places the processes'
  for (const key of [...OF_MACHINES, 'zones'] as const) if (given[key] !== undefined) refuse([key], placed)
  if (given.postgres === undefined && !given.witness)
    refuse(['kubernetes'], 'the chart runs no reference nodes: give the region "postgres", or "witness: true"')

  // Kubernetes chooses the zone of a pod.
  const zone = zoneId(given.id)
  const pods = (set: string, count: number, runs: HostWork[], reach: 'region' | 'world'): TopologyHost[] =>
    Array.from({ length: count }, (_, index) => {
      const name = `${set}-${index}`
      const inside = POD_PREFIX + name
      return { name, zone, runs, listen: ANY, inside, address: reach === 'world' ? `${inside}.${domain}` : inside }
    })
  const hosts = [
    ...pods('voter', Number(given.voter), ['voter'], 'world'),
    ...pods('etcd', ETCD_MEMBERS, ['etcd'], 'region'),
    ...pods('server', SERVERS, ['server'], 'world'),
  ]
  const postgres = given.postgres?.map((database, at): TopologyDatabase => {
    for (const key of ['agent', 'proxies'] as const)
      if (database[key] !== undefined) refuse(['postgres', at, key], placed)
    const added = (set: readonly TopologyHost[]): string[] => {
      hosts.push(...set)
      return set.map(({ name }) => name)
    }
    return {
      ...database,
      agent: added(pods(`${database.pool}-agent`, AGENTS, [], 'world')),
      proxies: added(pods(`${database.pool}-proxy`, proxies, [], 'region')),
    }
  })
  return {
    zones: [zone],
    hosts: given.witness ? [] : hosts,
    address: `${POD_PREFIX}voter-0.${domain}`,
    listen: ANY,
    metrics: ANY,
    // No two regions share an address, so all have the same ports.
    slot: 0,
    etcdMembers: ETCD_MEMBERS,
    servers: SERVERS,
    nodes: 0,
    postgres,
  }
}
