/** What a person does on the machine that has the root's key. */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { MeridianError } from '@meridian/topology'
import type { Topology } from '../../topology.ts'
import { initCerts, ROOTS } from '../authorities.ts'
import { invalid, readCredential } from '../credential-files.ts'
import { addRoot } from '../root-rotation.ts'
import { kindOf, machinesIn, placeOf } from './entitlements.ts'
import {
  certsOf,
  checkFirstMachine,
  isFirstMachine,
  keyHash,
  lockRoster,
  machineKey,
  memberNamed,
  nameOf,
  readRoots,
  readRoster,
  sha256,
  withMember,
  writeRoster,
} from './roster.ts'
import type { MachineId, Member } from './roster.ts'
import { inTurn } from './signing.ts'
import { pruneTokens } from './tokens.ts'

/**
 * Makes this machine the first of a cluster. Creates the root and the CAs, unless `certs init` has. Can be repeated.
 *
 * @param machine default: the first of the topology
 * @throws MeridianError CONFIG_INVALID if it runs no server, lacks the key of its root, or has joined a cluster
 */
export async function foundCluster(state: string, topology: Topology, machine?: MachineId): Promise<void> {
  const dir = certsOf(state)
  await using _ = await lockRoster(dir)
  const known = await checkFirstMachine(dir)
  const name = machine === undefined ? (known?.first ?? machinesIn(topology)[0]?.machine.folder ?? '') : nameOf(machine)
  const member = await firstMember(dir, topology, name)
  await initCerts(dir, topology, Date.now())
  await readCredential(join(dir, ROOTS.current))
  await writeRoster(dir, withMember({ machines: [], ...known, first: name }, member))
}

/**
 * Makes this machine the first in place of one that was lost or stolen, and begins a rotation of the root. A thief may have changed
 * the keys of the other machines, so each has to enroll again. Can be repeated.
 */
export async function refoundCluster(state: string, topology: Topology, machine: MachineId): Promise<void> {
  const [dir, name] = [certsOf(state), nameOf(machine)]
  const known = await readRoster(dir)
  if (known === undefined) throw invalid(`${dir} is of no cluster: use a machine that has joined, and runs a server`)
  if (!(await isFirstMachine(dir, known))) {
    const others = known.machines.flatMap((each) => (each.name === known.first ? [] : { ...each, key: '' }))
    const member = await firstMember(dir, topology, name)
    // What is left of a rotation that the former first machine began.
    await inTurn(dir, async () => {
      for (const root of [ROOTS.next, ROOTS.previous]) await rm(join(dir, `${root}.crt`), { force: true })
      await writeRoster(dir, withMember({ first: name, machines: others }, member))
    })
  }
  await addRoot(dir, Date.now())
}

async function firstMember(dir: string, topology: Topology, name: string): Promise<Member> {
  if (kindOf(placeOf(topology, name)) !== 'server') {
    throw invalid(`${name} runs no server, so it may not keep the root's key: choose a machine that runs one`)
  }
  return { name, key: keyHash(await machineKey(dir)), kind: 'server' }
}

/**
 * Ends all tokens, and all renewals of a machine. The keepers then end its access: see `revocation.ts`. Can be repeated until then.
 *
 * @param name such as `us-east/h3`; undefined: only the tokens
 * @returns what the machine was, unless it was revoked already
 * @throws MeridianError CONFIG_INVALID unless this is the first machine; INVALID_ARGUMENT for the name
 */
export async function revokeMachine(state: string, name: string | undefined): Promise<Member['kind'] | undefined> {
  const dir = certsOf(state)
  await using _ = await lockRoster(dir)
  const roster = await checkFirstMachine(dir)
  if (roster === undefined) throw invalid(`no machine has enrolled at ${dir}: run the command on the first machine`)
  const { removed = [], ...rest } = roster
  const others = [...roster.machines.map((each) => each.name), ...removed].filter((each) => each !== roster.first)
  const revoked = roster.revocation?.machines ?? []
  if (name !== undefined && !others.includes(name) && !revoked.includes(name)) {
    const known = others.length === 0 ? 'there is none' : `there are: ${others.join(', ')}`
    throw new MeridianError('INVALID_ARGUMENT', `no other machine has enrolled as ${JSON.stringify(name)}; ${known}`)
  }
  // With the token that it has used, the machine could enroll again.
  await pruneTokens(dir, Infinity)
  if (name === undefined || !others.includes(name)) return undefined
  // A next root has signed nothing yet.
  const { previous, current } = await readRoots(dir)
  const roots = [previous ?? current, current].map(sha256)
  const revocation = { ...roster.revocation, machines: [...new Set([...revoked, name, ...removed])], roots }
  await writeRoster(dir, { ...rest, machines: roster.machines.filter((each) => each.name !== name), revocation })
  return memberNamed(roster, name)?.kind
}
