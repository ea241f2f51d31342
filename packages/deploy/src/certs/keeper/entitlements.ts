/** Which certificates and CAs a machine may have. Whoever asks for them and whoever signs them both decide by this file. */
import { FIRST_OPERATOR, MeridianError } from '@meridian/topology'
import { hostPort } from '../../host.ts'
import { machinesOf } from '../../machines.ts'
import type { Machine } from '../../machines.ts'
import { keeperPorts } from '../../ports.ts'
import type { Topology, TopologyRegion } from '../../topology.ts'
import { DAY_MS } from '../authorities.ts'
import { BACKDATED_MS } from '../certificate-facts.ts'
import { accessNames } from '../etcd-access.ts'
import type { Life } from '../issuer.ts'
import { wantedCertificates } from '../wanted.ts'
import type { Subject } from '../wanted.ts'
import { nameOf } from './roster.ts'
import type { MachineId, Member, Roster } from './roster.ts'

/** Stands for the certificate of the command line, where others have the name of their process. Also the name of its folder. */
export const COMMANDS = 'admin'

export interface Placed {
  readonly region: TopologyRegion
  readonly machine: Machine
}

export const machinesIn = ({ regions }: Topology): Placed[] =>
  regions.flatMap((region) => machinesOf(region).map((machine) => ({ region, machine })))

export const findMachine = (topology: Topology, name: string): Placed | undefined =>
  machinesIn(topology).find(({ machine }) => machine.folder === name)

/** @throws MeridianError REGION_UNKNOWN */
export function placeOf(topology: Topology, name: string): Placed {
  const found = findMachine(topology, name)
  if (found !== undefined) return found
  const known = machinesIn(topology).map(({ machine }) => machine.folder)
  throw new MeridianError('REGION_UNKNOWN', `the topology has no machine ${name}; it has: ${known.join(', ')}`)
}

export function kindOf({ region, machine }: Placed): Member['kind'] {
  if (region.witness) return 'witness'
  return machine.servers > 0 ? 'server' : 'host'
}

/** Whether a machine may hold CAs. */
export const signs = ({ kind }: Pick<Member, 'kind'>, place: Placed): boolean =>
  kind === 'server' && kindOf(place) === 'server'

export const portOf = ({ basePort }: Topology, { region }: Placed, which: 'join' | 'renewal'): number =>
  keeperPorts(basePort, region.slot)[which]

export const addressOf = (topology: Topology, place: Placed, which: 'join' | 'renewal'): string =>
  hostPort(place.machine.address, portOf(topology, place, which))

export const lifeMsOf = ({ certificateLifeMs = 7 * DAY_MS }: Topology): number => certificateLifeMs

/** A short life is backdated less, or its first half would be over at once. */
export const lifeFrom = (nowMs: number, lifeMs: number): Required<Life> => ({
  nowMs,
  lifeMs,
  backdatedMs: Math.min(BACKDATED_MS, lifeMs / 10),
})

/** The name of the client as which commands act on a machine without a server. It has no role until it is given one. */
export const machineClient = (machine: MachineId): string => `machine.${nameOf(machine).replace('/', '-')}`

export const operatorOf = (world: string, region: string): Subject => ({
  region,
  role: 'client',
  name: FIRST_OPERATOR,
  hosts: accessNames(world, region, 'client'),
})

/** Both tiers, because a region may get its vote later. */
export const authoritiesOfRegion = (region: string): string[] => [`${region}-regional`, `${region}-global`]

/** A witness has no server, and must outlive the loss of any region. So each machine with a server has a CA for it. */
export function authoritiesOf(topology: Topology, roster: Roster, { region }: Placed): string[] {
  const witnesses = roster.machines.filter(
    ({ name, kind }) => kind === 'witness' && findMachine(topology, name)?.region.witness === true,
  )
  return [...authoritiesOfRegion(region.id), ...witnesses.map(({ name }) => `${name}-global`)]
}

/**
 * The certificates of a machine, by the names of their folders.
 *
 * @param signerRegion a witness has no clients, so its commands count as those of the region that signs
 */
export function subjectsOf(topology: Topology, place: Placed, member: Pick<Member, 'kind'>, signerRegion: string) {
  const { region, machine } = place
  const processes = wantedCertificates(topology).filter((each) => each.machine === machine.folder)
  const name = machineClient({ region: region.id, host: machine.host })
  const commands: Subject = signs(member, place)
    ? operatorOf(topology.name, region.id)
    : { region: region.witness ? signerRegion : region.id, role: 'client', name, hosts: [] }
  return new Map<string, Subject>([...processes.map((each) => [each.name, each] as const), [COMMANDS, commands]])
}

/** @throws MeridianError FORBIDDEN if the topology gives a machine more than its token did */
export function checkEntitled(world: string, { name, kind }: Member, subject: Subject): void {
  const { role, region, hosts } = subject
  const isOfWitness = role === 'etcd-global' || (role === 'client' && hosts.length === 0)
  if (kind === 'witness' ? !isOfWitness : kind === 'host' && role === 'server') {
    const text = `${name} has enrolled without a server, and may not run ${subject.name}: enroll it again, with a token of: meridian token --machine ${name}`
    throw new MeridianError('FORBIDDEN', text)
  }
  // etcd and NATS admit by such names.
  const own = accessNames(world, region, role)
  const isAccessName = (host: string): boolean =>
    /^((clients|peers)\.etcd|(publishers|followers|servers)\.nats)\./.test(host) && host.includes(`.${world}`)
  const foreign = hosts.find((host) => !own.includes(host) && isAccessName(host.toLowerCase()))
  if (foreign !== undefined)
    throw new MeridianError('FORBIDDEN', `${foreign} is reserved: give ${name} another address`)
}
