import type { Member, NodeStatus, ProcessRelease } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import type { Positions } from '../restart/whole-region.ts'

/** The servers and data nodes of a region that run at one address. */
export interface Machine {
  readonly region: string
  /** Name or IP address, without a port. */
  readonly address: string
  readonly processes: readonly ProcessRelease[]
}

/**
 * The machines of a region. That of the controller is the last, so that its duties move only once.
 *
 * @param processes of all regions
 * @throws MeridianError UNAVAILABLE if the address of a node is not known yet
 */
export function machinesOf(
  region: string,
  processes: readonly ProcessRelease[],
  { nodes, controller }: { readonly nodes: readonly NodeStatus[]; readonly controller: string },
): readonly Machine[] {
  const addressOf = ({ kind, name }: ProcessRelease): string => {
    const address = kind === 'server' ? name : nodes.find(({ nodeId }) => nodeId === name)?.address
    if (address === undefined) throw new MeridianError('UNAVAILABLE', `${region} does not know its node ${name} yet`)
    return hostOf(address)
  }
  const own = processes.filter((each) => each.region === region)
  return [...Map.groupBy(own, addressOf)]
    .map(([address, running]) => ({ region, address, processes: running }))
    .toSorted((a, b) => Number(leads(a, controller)) - Number(leads(b, controller)))
}

const leads = ({ processes }: Machine, controller: string): boolean => processes.some(({ name }) => name === controller)

/** The host of `host:port` or of a URL. */
export function hostOf(address: string): string {
  const url = address.includes('://') ? address : `tcp://${address}`
  return new URL(url).hostname.replaceAll(/[[\]]/g, '')
}

/**
 * Whether the region goes on writing while the machine is down: there is another server, and a majority of its etcd members
 * and of the replicas of each shard.
 *
 * @param members of the region's etcd
 */
export function goesOnWithout(
  machine: Machine,
  machines: readonly Machine[],
  members: readonly Member[],
  positions: Positions,
): boolean {
  const others = machines.filter((other) => other !== machine)
  if (!others.some(({ processes }) => processes.some(({ kind }) => kind === 'server'))) return false
  const voters = members.filter(({ hasVote }) => hasVote)
  const isEnough = (left: number, all: number): boolean => left > all / 2
  if (!isEnough(voters.filter(({ peerUrl }) => hostOf(peerUrl) !== machine.address).length, voters.length)) return false
  const stopped = new Set(machine.processes.map(({ name }) => name))
  const holders = new Map<string, string[]>()
  for (const [node, held] of positions)
    for (const { shardId } of held) holders.set(shardId, [...(holders.get(shardId) ?? []), node])
  const led = [...positions.values()].flat().filter(({ role }) => role === 'serving')
  return led.every(({ shardId }) => {
    const all = holders.get(shardId) ?? []
    return isEnough(all.filter((node) => !stopped.has(node)).length, all.length)
  })
}

/** Whether the global tier has no majority while the machine is down. A voter is named after its region. */
export function stopsGlobalTier({ region, address }: Machine, members: readonly Member[]): boolean {
  const voters = members.filter(({ hasVote }) => hasVote)
  return voters.length < 3 && voters.some(({ name, peerUrl }) => name === region && hostOf(peerUrl) === address)
}

/** Members of etcd on machines that run nothing else, as `name (address)`. A region of one machine has none. */
export const etcdAlone = (machines: readonly Machine[], members: readonly Member[]): string[] =>
  machines.length === 1
    ? []
    : members
        .filter(({ peerUrl }) => !machines.some(({ address }) => address === hostOf(peerUrl)))
        .map(({ name, peerUrl }) => `${name} (${hostOf(peerUrl)})`)
