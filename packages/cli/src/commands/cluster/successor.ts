/**
 * What `join` and `machine restore` do on a successor: an empty machine that takes the name of a lost one. The lost machine may
 * have run a member of the global etcd (its voter), and members of its region's etcd (the store). Where an etcd cluster has
 * survived, the successor's empty members replace the lost ones. A store that was wholly on the lost machine begins anew, and
 * the region's ranges of tenants are then opened for writes again.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import {
  globalVoterName,
  regionOf,
  regionPorts,
  serverAddresses,
  splitHostPort,
  tcpOpen,
  withAddress,
} from '@meridian/deploy'
import type { RenderedMember, Topology } from '@meridian/deploy'
import { nameOf, placeOf } from '@meridian/deploy/certs'
import type { MachineId } from '@meridian/deploy/certs'
import { admitMembers, promoteMembers, reopenRanges } from '@meridian/operations'
import type { OperationContext } from '@meridian/operations'
import { hadWholeStore, survivingMembers } from '@meridian/operations/setup'
import { MeridianError } from '@meridian/topology'
import { operationContext } from '../../change/operation-context.ts'
import { connect } from '../../connection/connection.ts'
import { regionData } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { serversIn } from './cluster-context.ts'
import { listenAddress, ownAddress } from './own-address.ts'
import type { ThisMachine } from './this-machine.ts'

/** Puts this machine's present address into the text of the topology, the YAML file of the cluster's regions and machines. */
export const withOwnAddress = (text: string, { region, host, address }: ThisMachine): string =>
  withAddress(text, region, { name: host, address, listen: listenAddress(address) })

/**
 * Chooses the successor's address: that of the lost machine, unless this machine could not listen on the address on which that
 * one did. Then it takes the address from which it reaches `peer`, which is any other machine.
 */
export async function successorAddress(topology: Topology, lost: MachineId, peer: string): Promise<string> {
  const { address, listen } = placeOf(topology, nameOf(lost)).machine
  // `listenAddress` returns its argument only if this machine can bind it: a local, loopback or wildcard address.
  return listenAddress(listen) === listen ? address : await ownAddress(peer)
}

/** @throws MeridianError REGION_BUSY if the machine's voter or server still takes connections */
export async function checkLost(topology: Topology, lost: MachineId): Promise<void> {
  const { region, machine } = placeOf(topology, nameOf(lost))
  // A region's `slot` selects its block of ports. Try the peer port of the global etcd, and the port of the first server.
  const ports = regionPorts(topology.basePort, region.slot)
  const answers = await Promise.all([ports.globalPeer, ports.server(1)].map((port) => tcpOpen(machine.address, port)))
  if (answers.includes(true))
    throw new MeridianError(
      'REGION_BUSY',
      `${machine.folder} still runs at ${machine.address}. Stop it for good, or block it in your firewalls`,
    )
}

/** Lets the surviving etcd clusters replace the lost members by this machine's empty ones. This runs before they start. */
export async function admitSuccessor(context: CommandContext, topology: Topology, machine: ThisMachine): Promise<void> {
  const { region, host } = machine
  // etcd creates the folder `member` when it starts. A member that has one was admitted by an earlier run.
  const hasData = ({ tier, name }: RenderedMember): boolean =>
    existsSync(join(regionData(region, host), tier === 'global' ? globalVoterName(region) : name, 'member'))
  const empty = survivingMembers(topology, machine).filter((member) => !hasData(member))
  // `need: 'regions'` allows calls that a server forwards to another region.
  await using connection = await connect(context, { need: 'regions' })
  await admitMembers(region, empty, patiently(operationContext(context, connection.client)))
}

/** Waits until this machine's members vote, and its region serves again. */
export async function settleSuccessor(
  context: OperationContext,
  topology: Topology,
  machine: ThisMachine,
): Promise<void> {
  const { id, postgres = [] } = regionOf(topology, machine.region)
  await promoteMembers(id, survivingMembers(topology, machine), patiently(context))
  // The new, empty store does not record which databases lead the region's ranges. A pool names the databases of one
  // application.
  if (hadWholeStore(topology, machine))
    await reopenRanges(
      id,
      postgres.map(({ pool }) => pool),
      patiently(context),
    )
}

/** etcd refuses changes of its members for some seconds after an election, and after another change. */
const CHANGE_MS_MAX = 60_000

const patiently = (context: OperationContext): OperationContext => ({
  ...context,
  timeoutMs: Math.max(context.timeoutMs, CHANGE_MS_MAX),
})

/** The region servers of the other machines. This machine's own servers cannot start before these have admitted it. */
export function survivingServers(topology: Topology, lost: MachineId): string[] {
  const { region, machine } = placeOf(topology, nameOf(lost))
  const own = serverAddresses(topology, region).filter((each) => splitHostPort(each).host === machine.address)
  const others = serversIn(topology, region.id).filter((each) => !own.includes(each))
  // Try the other regions first: the servers of this region may have lost their etcd with the machine.
  return others.toReversed()
}
