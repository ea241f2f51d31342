// What the cluster has lost with a machine, and so what its successor, an empty machine that takes its name, has to replace. A
// machine can run its region's member of the global etcd (the voter), and members of the region's own etcd (the store).
// `meridian join` and `meridian machine restore` plan their steps by these answers.
import { etcdMembersIn, regionOf } from '@meridian/deploy'
import type { RenderedMember, Topology } from '@meridian/deploy'
import { nameOf, placeOf } from '@meridian/deploy/certs'
import type { MachineId } from '@meridian/deploy/certs'
import type { MachineAddress } from './joiner.ts'

/** Whether the global tier has lost its majority with this machine. */
export function hasLostMajority(topology: Topology, lost: MachineId): boolean {
  const { region, machine } = placeOf(topology, nameOf(lost))
  // The machine must have run its region's voter. With three voters or more, the others are still a majority.
  return region.voter && machine.voter && topology.regions.filter(({ voter }) => voter).length < 3
}

/** Whether the machine had all members of its region's etcd. */
export function hadWholeStore(topology: Topology, lost: MachineId): boolean {
  const { region, machine } = placeOf(topology, nameOf(lost))
  return machine.members > 0 && machine.members === region.etcdMembers
}

/**
 * Returns the etcd members that the lost machine ran in clusters that still work, where its successor must replace them. The
 * global member counts only if the region has a vote, and the regional ones only if another machine has members too.
 */
export const survivingMembers = (topology: Topology, machine: MachineId): RenderedMember[] =>
  etcdMembersIn(topology, nameOf(machine)).filter(({ tier }) =>
    tier === 'global' ? regionOf(topology, machine.region).voter : !hadWholeStore(topology, machine),
  )

/** Describes the two steps of a successor: its admission before its processes start, and the recovery afterwards. */
export function describeSuccession(
  topology: Topology,
  machine: MachineAddress,
): Readonly<Record<'admission' | 'recovery', string>> {
  const { address } = placeOf(topology, nameOf(machine)).machine
  const lost = `the lost machine${address === machine.address ? '' : ` at ${address}`}`
  const members = survivingMembers(topology, machine).map(({ name }) => name)
  const replacing =
    members.length === 0
      ? ''
      : `, and replace its etcd ${members.length === 1 ? 'member' : 'members'} ${members.join(' and ')}`
  return {
    admission: `take the place of ${lost}, which must never start again${replacing}`,
    recovery: hadWholeStore(topology, machine)
      ? `begin a new store for ${machine.region}: its writes pause until standbys have taken over, or the tenants open here again`
      : `wait until ${machine.region} serves with this machine`,
  }
}
