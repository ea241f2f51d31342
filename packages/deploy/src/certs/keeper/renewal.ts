/** One round of a keeper: afterwards every process of its machine has a certificate in the first half of its life. */
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { readPems, systemClock, TLS_FILES } from '@meridian/loop'
import {
  FIRST_OPERATOR,
  identityUri,
  isMeridianError,
  MeridianError,
  messageOf,
  parseIdentity,
} from '@meridian/topology'
import { readIfThere } from '../../rendered-folder.ts'
import { tlsFolder } from '../../tls-folder.ts'
import type { Topology } from '../../topology.ts'
import { interfaceHosts, keepApplicationTrust } from '../application-trust.ts'
import { authorityFor, isUnderRoot, trustedRoots } from '../authorities.ts'
import { isHalfOver, readFacts } from '../certificate-facts.ts'
import { inspectPems, isUsable } from '../certificate-state.ts'
import { invalid, writeTogether } from '../credential-files.ts'
import { readCrossSigned, storeCrossSigned } from '../cross-signed.ts'
import { ownMembers, rootsState } from '../etcd-roots.ts'
import { newCertificate } from '../issuer.ts'
import { hostKind } from '../wanted.ts'
import type { Subject } from '../wanted.ts'
import { COMMANDS, lifeFrom, lifeMsOf, placeOf, signs, subjectsOf } from './entitlements.ts'
import { askMachine, followFirstMachine, signersOf } from './others.ts'
import type { Keeping } from './others.ts'
import { certsOf, memberNamed, nameOf, readRoots, readRoster } from './roster.ts'
import type { MachineId, Roster } from './roster.ts'
import { inTurn, pemsSchema, Requests, storeCertificate } from './signing.ts'

const RETRY_MS = 1000

/** The certificate that commands use on this machine. */
export const commandsFolder = (state: string): string => join(state, 'tls', COMMANDS)

interface Wanted {
  /** Of a process, or COMMANDS. */
  readonly name: string
  readonly subject: Subject
  readonly folder: string
  /** It has addresses that no other machine knows, and that another signer would leave out. */
  readonly hasInterfaces: boolean
}

export interface Round {
  /** Why certificates are still due, and what else locks applications out of a proxy. */
  readonly failures: readonly unknown[]
  /** Whether every process can start. */
  readonly isUsable: boolean
  /** Whether etcd and every folder have the roots, and no certificate is of the previous one. A rotation can then go on. */
  readonly hasRoots: boolean
  /** Those of the servers. */
  readonly serverFolders: readonly string[]
}

/**
 * Renews what is due. While a process has no usable certificate and other machines may yet give it one, it waits.
 *
 * @param tell gets why it waits
 * @throws MeridianError when waiting cannot help; the signal's reason
 */
export async function renewMachine(
  state: string,
  topology: Topology,
  machine: MachineId,
  signal?: AbortSignal,
  tell: (text: string) => void = () => {},
): Promise<void> {
  const keeping = { state, dir: certsOf(state), name: nameOf(machine), topology, signal }
  let told = ''
  // The first machine may be out of reach, and must not delay a start that does not need it.
  if ((await renewDue(keeping)).isUsable) return
  for (;;) {
    const unfollowed = await followFirstMachine(keeping).then(
      () => [],
      (error: unknown) => [error],
    )
    const round = await renewDue(keeping)
    signal?.throwIfAborted()
    if (round.isUsable) return
    const failures = [...round.failures, ...unfollowed]
    const text = textOf(failures)
    if (!failures.some((each) => isMeridianError(each) && each.code === 'UNAVAILABLE')) {
      throw invalid(`the certificates of ${keeping.name} cannot be renewed: ${text}`)
    }
    if (text !== told) tell(`waiting for certificates: ${text}`)
    told = text
    await systemClock.sleep(RETRY_MS, signal)
  }
}

export const textOf = (failures: readonly unknown[]): string => [...new Set(failures.map(messageOf))].join('; ')

/** Signs with the CAs of this machine, and asks other machines for the rest. One failure does not stop the others. */
export const renewDue = (keeping: Keeping): Promise<Round> =>
  inTurn(keeping.dir, async () => {
    const { dir, topology } = keeping
    const roster = await readRoster(dir)
    const [wanted, roots] = [wantedOn(keeping, roster), await trustedRoots(dir)]
    const failures: unknown[] = []
    const unsigned: Wanted[] = []
    for (const each of wanted) {
      try {
        await storeRoots(each.folder, roots)
        await storeCrossSigned(each.folder, await readCrossSigned(dir))
        const state = await stateOf(keeping, each)
        if (state === 'good') continue
        const life = lifeFrom(Date.now(), lifeMsOf(topology))
        const authority = await authorityFor(dir, each.subject, life.nowMs).catch((error: unknown) => {
          if (roster === undefined || roster.first === keeping.name) throw error
          if (each.hasInterfaces && state === 'due')
            throw new MeridianError('UNAVAILABLE', `${each.name} waits for a new CA from ${roster.first}`)
        })
        if (authority === undefined) unsigned.push(each)
        else
          await storeCertificate(dir, each.folder, await newCertificate(authority, topology.name, each.subject, life))
      } catch (error) {
        failures.push(error)
      }
    }
    if (roster !== undefined && unsigned.length > 0) failures.push(...(await askSigners(keeping, roster, unsigned)))
    const processes = wanted.filter(({ name }) => name !== COMMANDS)
    const states = failures.length === 0 ? [] : await Promise.all(processes.map((each) => stateOf(keeping, each)))
    const serverFolders = wanted.flatMap(({ subject, folder }) => (subject.role === 'server' ? folder : []))
    const behind = failures.length === 0 ? [] : await Promise.all(wanted.map((each) => isBehind(dir, each, roots)))
    if (roster !== undefined)
      failures.push(...(await keepApplicationTrust(dir, placeOf(topology, keeping.name), Date.now())))
    const hasRoots = !behind.includes(true) && (roster === undefined || (await etcdHasRoots(keeping, roster)))
    return { failures, isUsable: !states.includes('unusable'), hasRoots, serverFolders }
  })

/** A machine that has not enrolled signs with the CAs that it was given, and only for its processes. */
function wantedOn({ state, name, topology }: Keeping, roster: Roster | undefined): Wanted[] {
  const { tls } = topology
  if (tls === undefined) throw invalid('the cluster uses plain text: it has no certificates')
  const place = placeOf(topology, name)
  const member = roster && memberNamed(roster, name)
  if (roster !== undefined && member === undefined) {
    throw invalid(`this machine has not enrolled as ${name}: name its own region and host`)
  }
  const subjects = subjectsOf(topology, place, member ?? { kind: 'server' }, place.region.id)
  if (member === undefined) subjects.delete(COMMANDS)
  return [...subjects].map(([each, subject]) => {
    const interfaces = member !== undefined && signs(member, place) ? interfaceHosts(subject, place.machine) : []
    return {
      name: each,
      subject: { ...subject, hosts: [...subject.hosts, ...interfaces] },
      folder: each === COMMANDS ? commandsFolder(state) : tlsFolder(tls, each),
      hasInterfaces: interfaces.length > 0,
    }
  })
}

async function storeRoots(folder: string, roots: string): Promise<void> {
  const file = join(folder, TLS_FILES.ca)
  if ((await readIfThere(file)) !== roots) await writeTogether([[file, roots]])
}

/** Whether the etcd members of this machine have read its roots. That matters only for a next root, and during a revocation. */
async function etcdHasRoots({ dir, topology, name }: Keeping, { revocation }: Roster): Promise<boolean> {
  if (revocation === undefined && (await readRoots(dir)).next === undefined) return true
  const states = await Promise.allSettled(ownMembers(topology, name).map((member) => rootsState(member)))
  return states.every((each) => each.status === 'fulfilled' && each.value !== 'outdated')
}

/** A certificate that is only due must not hold up a rotation: perhaps nobody can sign for it before the switch. */
async function isBehind(dir: string, { folder }: Wanted, roots: string): Promise<boolean> {
  const pems = await readPems(folder).catch(() => undefined)
  return pems !== undefined && (pems.ca.toString() !== roots || !(await isUnderRoot(dir, pems.cert.toString())))
}

async function stateOf({ dir, topology }: Keeping, wanted: Wanted): Promise<'good' | 'due' | 'unusable'> {
  const { name, subject, folder } = wanted
  const nowMs = Date.now()
  const pems = await readPems(folder).catch(() => undefined)
  if (pems === undefined || !isUsable(inspectPems(pems, nowMs))) return 'unusable'
  const [facts, own] = [readFacts(pems.cert, folder), new X509Certificate(pems.cert)]
  const isFresh = !isHalfOver(facts, nowMs) && (await isUnderRoot(dir, pems.cert.toString()))
  const isTooLong = facts.untilMs - nowMs > lifeMsOf(topology) + lifeFrom(nowMs, lifeMsOf(topology)).backdatedMs
  if (name === COMMANDS) {
    const holder = parseIdentity(facts.identity)?.name
    // A machine without a server needs the operator's certificate of its token until it has joined.
    if (holder === FIRST_OPERATOR && subject.name !== holder) return isFresh ? 'good' : 'due'
    return holder === subject.name && isFresh && !isTooLong ? 'good' : 'due'
  }
  const has = (host: string): boolean =>
    (hostKind(host) === 'ip' ? own.checkIP(host) : own.checkHost(host)) !== undefined
  if (facts.identity !== identityUri({ world: topology.name, ...subject }) || !subject.hosts.every(has))
    return 'unusable'
  return isFresh && !isTooLong && facts.hosts.length === subject.hosts.length ? 'good' : 'due'
}

/** Until one has signed. Returns why none has. */
async function askSigners(keeping: Keeping, roster: Roster, wanted: readonly Wanted[]): Promise<unknown[]> {
  const { dir } = keeping
  const requests = await Requests.for(wanted.map(({ name }) => name))
  const failures: unknown[] = []
  for (const signer of signersOf(keeping, roster)) {
    try {
      const answers = await askMachine(keeping, signer, { wants: 'certificates', requests: requests.pems }, pemsSchema)
      const signed = requests.answered(answers, await trustedRoots(dir))
      for (const { name, folder } of wanted) {
        const credential = signed.get(name)
        if (credential === undefined) throw new MeridianError('UNAVAILABLE', `${signer.name} has not signed ${name}`)
        await storeCertificate(dir, folder, credential)
      }
      return []
    } catch (error) {
      failures.push(error)
    }
  }
  return failures.length > 0 ? failures : [invalid('no machine with a server can sign for this one')]
}
