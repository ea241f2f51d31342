/**
 * etcd reads `ca.crt` only at its start. A member that has not restarted since `certs root add` would refuse every process after
 * `certs root switch`. This file finds such members, and restarts them without the rest of their machine.
 */
import { pollUntil, readPems, systemClock } from '@meridian/loop'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import type { ToldMember } from '../etcd-start.ts'
import { dialHost, hostPort, splitHostPort } from '../host.ts'
import { listeningProcesses } from '../port-owner.ts'
import { answerAt } from '../probes.ts'
import type { TlsProcess } from '../region-folder.ts'
import { countedFrom1, globalVoterName, portsOf, regionMemberName } from '../render/layout.ts'
import { tlsFolder } from '../tls-folder.ts'
import type { Topology } from '../topology.ts'
import { askListener } from './ask-listener.ts'
import { placeOf } from './keeper/entitlements.ts'
import { acceptsRoots } from './listener-status.ts'

const ANSWER_MS_MAX = 5000
const RESTART = { clock: systemClock, everyMs: 500, limitMs: 90_000 }

/** An etcd member of this machine. `clients` and `peers` are the `host:port` at which this machine reaches it. */
export interface OwnMember extends Pick<TlsProcess, 'name' | 'folder'> {
  readonly clients: string
  readonly peers: string
}

/** Returns no members in a cluster without TLS. @param name such as `us-east/h1` */
export function ownMembers(topology: Topology, name: string): OwnMember[] {
  const [{ tls }, { region, machine }] = [topology, placeOf(topology, name)]
  if (tls === undefined) return []
  const ports = portsOf(topology, region)
  const member = (process: string, listen: string, clients: number, peers: number): OwnMember => ({
    name: process,
    folder: tlsFolder(tls, process),
    clients: hostPort(dialHost(listen), clients),
    peers: hostPort(dialHost(listen), peers),
  })
  return [
    ...countedFrom1(machine.members).map((each) =>
      member(
        regionMemberName(machine.name, each),
        machine.memberListen,
        ports.memberClient(each),
        ports.memberPeer(each),
      ),
    ),
    ...(machine.voter
      ? [member(globalVoterName(region.id), machine.listen, ports.globalClient, ports.globalPeer)]
      : []),
  ]
}

/** Says whether a member accepts the roots of its files. @throws MeridianError UNAVAILABLE if it runs, but does not answer */
export async function rootsState({
  name,
  folder,
  clients,
}: OwnMember): Promise<'current' | 'outdated' | 'not running'> {
  try {
    const pems = await readPems(folder)
    return acceptsRoots(await askListener({ address: clients }, pems), pems.ca) === true ? 'current' : 'outdated'
  } catch (cause) {
    if (codeOf(cause) === 'ECONNREFUSED') return 'not running'
    throw new MeridianError('UNAVAILABLE', `${name} does not tell its roots: ${messageOf(cause)}`, { cause })
  }
}

/** Returns the names of the other members of its cluster that are not healthy. @throws MeridianError UNAVAILABLE */
export async function unhealthyMembers({ name, folder, peers }: OwnMember): Promise<string[]> {
  const answer = await answerAt(`https://${peers}/members`, folder, ANSWER_MS_MAX)
  if (answer?.status !== 200) throw new MeridianError('UNAVAILABLE', `${name} does not list its cluster: read its log`)
  const members = JSON.parse(answer.body) as readonly ToldMember[]
  const others = members.filter(({ name: other = '' }) => other !== name && globalVoterName(other) !== name)
  const healthy = await Promise.all(others.map(({ clientURLs = [] }) => isHealthy(clientURLs[0], folder)))
  return others.flatMap((each, at) => (healthy[at] === true ? [] : (each.name ?? each.peerURLs.join())))
}

/**
 * Ends a member with SIGTERM, on which it hands its leadership over. Waits until what runs it has started it again, and it is
 * healthy with the roots of its files.
 *
 * @throws MeridianError UNAVAILABLE
 */
export async function restartMember(member: OwnMember, signal: AbortSignal): Promise<void> {
  const { name, folder, clients } = member
  const [owner, other] = await listeningProcesses(new Set([splitHostPort(clients).port]))
  if (owner === undefined || other !== undefined) {
    const advice = 'run the command as root, or send that member SIGTERM yourself'
    throw new MeridianError('UNAVAILABLE', `cannot tell which process is ${name}: ${advice}`)
  }
  process.kill(owner.pid, 'SIGTERM')
  const isBack = async (): Promise<boolean> =>
    (await rootsState(member).catch(() => undefined)) === 'current' && isHealthy(`https://${clients}`, folder)
  if (await pollUntil(isBack, (seen) => seen, { ...RESTART, signal })) return
  throw new MeridianError('UNAVAILABLE', `${name} is not healthy after its restart: read its log before you go on`)
}

/** etcd answers with 200 only if a quorum has confirmed its leader. */
const isHealthy = async (url: string | undefined, folder: string): Promise<boolean> =>
  url !== undefined && (await answerAt(`${url}/health`, folder, ANSWER_MS_MAX))?.status === 200
