import { membersInFiles } from './etcd-members.ts'
import type { RenderedMember } from './etcd-members.ts'
import { hostPort } from './host.ts'
import { machinesOf } from './machines.ts'
import type { Machine } from './machines.ts'
import { countedFrom1, portsOf } from './render/layout.ts'
import { render } from './render.ts'
import type { Topology, TopologyRegion } from './topology.ts'

/** An etcd member that a topology gives a vote. */
export interface PlannedMember extends RenderedMember {
  readonly region: TopologyRegion['id']
  /** It came after its cluster began, so the servers add it. */
  readonly joins: boolean
  /** `host:port` of the servers on its machine. */
  readonly servers: readonly string[]
}

/** The members of both tiers, in the order of the topology. */
export function plannedMembers(topology: Topology): PlannedMember[] {
  const files = render(topology)
  return topology.regions.flatMap((region) =>
    machinesOf(region).flatMap((machine) =>
      membersInFiles(files, machine.folder)
        .filter(({ tier }) => tier === 'regional' || region.voter)
        .map((member) => {
          const owner = member.tier === 'global' ? region : region.hosts.find(({ name }) => name === machine.host)
          const servers = serversOn(topology, region, machine)
          return { ...member, region: region.id, joins: owner?.joins === true, servers }
        }),
    ),
  )
}

/** `host:port` of the servers of a region. */
export const serverAddresses = (topology: Topology, region: TopologyRegion): string[] =>
  machinesOf(region).flatMap((machine) => serversOn(topology, region, machine))

const serversOn = (topology: Topology, region: TopologyRegion, { address, servers }: Machine): string[] =>
  countedFrom1(servers).map((server) => hostPort(address, portsOf(topology, region).server(server)))
