/** Restores the first machine's `certs/` from a copy. The keys come from the copy, and all that changes from a living machine. */
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { MeridianError } from '@meridian/topology'
import { hostPort } from '../../host.ts'
import { keeperPorts, SLOTS_MAX } from '../../ports.ts'
import { tcpOpen } from '../../probes.ts'
import { readIfThere } from '../../rendered-folder.ts'
import { secretsOf } from '../../secrets-folder.ts'
import type { Topology } from '../../topology.ts'
import { initCerts, ROOTS } from '../authorities.ts'
import { readFacts } from '../certificate-facts.ts'
import { invalid, isKeyOf, readCredential, writeTogether } from '../credential-files.ts'
import type { FileText } from '../credential-files.ts'
import { machineCredential } from '../issuer.ts'
import { RETIRED_ROOTS } from '../root-rotation.ts'
import { findMachine } from './entitlements.ts'
import { ask } from './exchange.ts'
import { handoverSchema, isProofFor, proofFor } from './handover.ts'
import type { Handover } from './handover.ts'
import { storeSecrets } from './pool-secrets.ts'
import {
  certsOf,
  isFirstMachine,
  keyHash,
  readMachineKey,
  readRoots,
  readRoster,
  rootsIn,
  storeTrust,
} from './roster.ts'
import type { Trust } from './roster.ts'

/** What counts in a copy of the first machine's `certs/`. Its tokens do not, because they may have been used since. */
export interface MachineBackup extends Trust {
  readonly cluster: string
  readonly machineKey: string
  readonly rootKeys: readonly string[]
  readonly retiredRoots: string
}

/**
 * @param state the folder into which it is to be restored
 * @throws MeridianError CONFIG_INVALID unless it is a first machine's, or if `state` has the keys of another machine
 */
export async function readMachineBackup(dir: string, state: string): Promise<MachineBackup> {
  const [roster, machineKey] = [await readRoster(dir), await readMachineKey(dir)]
  if (roster === undefined || machineKey === undefined)
    throw invalid(`${dir} lacks machines.json or machine.key. Name a whole copy of the first machine's folder certs`)
  if (!(await isFirstMachine(dir, roster)))
    throw invalid(
      `${dir} is not from the first machine, ${roster.first}. Others are replaced with "meridian token --machine"`,
    )
  const { certificate, key } = await readCredential(join(dir, ROOTS.current))
  const nextKey = await readIfThere(join(dir, `${ROOTS.next}.key`))
  const present = (await readMachineKey(certsOf(state))) ?? (await readIfThere(join(certsOf(state), 'root.key')))
  if (present !== undefined && present !== machineKey)
    throw invalid(`${certsOf(state)} has the keys of another machine. Restore the backup on an empty one`)
  return {
    roster,
    roots: await readRoots(dir),
    cluster: readFacts(certificate, dir).identity.replace('spiffe://', ''),
    machineKey,
    rootKeys: nextKey === undefined ? [key] : [key, nextKey],
    retiredRoots: (await readIfThere(join(dir, RETIRED_ROOTS))) ?? '',
  }
}

/**
 * Asks the machine at `host` for the present state of the cluster. Changes nothing.
 *
 * @throws MeridianError UNAVAILABLE, VERSION_MISMATCH, or as `handOver`
 */
export async function fetchHandover(
  backup: MachineBackup,
  host: string,
  basePort: number,
  signal?: AbortSignal,
): Promise<Handover> {
  // The backup does not know the slot of that machine's region.
  const ports = Array.from({ length: SLOTS_MAX }, (_, slot) => keeperPorts(basePort, slot).renewal)
  const areOpen = await Promise.all(ports.map(async (port) => port <= 65_535 && tcpOpen(host, port)))
  const failures: unknown[] = []
  for (const port of ports.filter((_, at) => areOpen[at])) {
    try {
      return await askForHandover(backup, hostPort(host, port), signal)
    } catch (error) {
      failures.push(error)
    }
  }
  const advice = 'Name a running machine that is no witness, check its firewall, and pass --base-port if init had it'
  throw failures[0] ?? new MeridianError('UNAVAILABLE', `no keeper of certificates answers at ${host}. ${advice}`)
}

async function askForHandover(backup: MachineBackup, address: string, signal?: AbortSignal): Promise<Handover> {
  const { machineKey, rootKeys } = backup
  let theirs = ''
  // The request has no secret, so the other machine can prove itself in its answer.
  const check = ({ publicKey }: X509Certificate): void => void (theirs = keyHash(publicKey))
  const callee = { address, credential: await machineCredential(machineKey, 'keeper'), check, signal }
  const request = { wants: 'handover', proofs: rootKeys.map((key) => proofFor(keyHash(machineKey), key)) }
  const handover = await ask(callee, request, handoverSchema)
  const { roots, authority, proof } = handover
  const signer = new X509Certificate(authority)
  const isOurRoot = rootKeys.some((key) => isKeyOf(roots.current, key))
  const isOurCa = isOurRoot && signer.ca && signer.verify(new X509Certificate(roots.current).publicKey)
  if (isOurCa && isProofFor(theirs, proof, authority)) return handover
  throw new MeridianError(
    'FORBIDDEN',
    `the machine at ${address} has no CA of this backup's root. Name another machine`,
  )
}

/**
 * Writes `certs/` and the secrets of the node pools. Can be repeated.
 *
 * @param handover undefined if no other machine is left
 */
export async function restoreCerts(
  state: string,
  backup: MachineBackup,
  handover: Handover | undefined,
  topology: Topology,
): Promise<void> {
  const dir = certsOf(state)
  const { roster, roots } = handover ?? backup
  const keyOf = (root = ''): string | undefined => backup.rootKeys.find((key) => isKeyOf(root, key))
  const keyFiles = (['current', 'next'] as const).flatMap((which): FileText[] => {
    const key = keyOf(roots[which])
    return key === undefined ? [] : [[join(dir, `${ROOTS[which]}.key`), key]]
  })
  const retired =
    backup.retiredRoots +
    rootsIn(backup.roots)
      .filter((root) => !rootsIn(roots).includes(root))
      .join('')
  if (retired !== '') await writeTogether([[join(dir, RETIRED_ROOTS), retired]], { flush: true })
  await writeTogether([[join(dir, 'machine.key'), backup.machineKey], ...keyFiles], { flush: true })
  await storeTrust(dir, {
    roster: { ...roster, machines: roster.machines.filter(({ name }) => findMachine(topology, name) !== undefined) },
    // A next root has signed nothing yet, so one whose key is lost is given up.
    roots: { ...roots, next: keyOf(roots.next) === undefined ? undefined : roots.next },
  })
  await initCerts(dir, topology, Date.now())
  await storeSecrets(secretsOf(topology), handover?.secrets ?? [])
}
