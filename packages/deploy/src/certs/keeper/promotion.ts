/**
 * Makes another running machine the first, so that the cluster can still renew its CAs after the present one has left. A person
 * brings the root's key, which never crosses the network. The present first machine decides with one write of its roster, and
 * the other machines learn of it when they next call there. So it must stay until each has called the new one.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isMeridianError, MeridianError } from '@meridian/topology'
import { readIfThere } from '../../rendered-folder.ts'
import type { Topology } from '../../topology.ts'
import { ROOTS } from '../authorities.ts'
import { invalid, readCredential, writeTogether } from '../credential-files.ts'
import type { FileText } from '../credential-files.ts'
import { RETIRED_ROOTS } from '../root-rotation.ts'
import { isEnrolled } from './departures.ts'
import { findMachine } from './entitlements.ts'
import { proofFor } from './handover.ts'
import { askMachine } from './others.ts'
import { forgetReports, machinesBehind } from './reports.ts'
import { readFormerFirst, writeFormerFirst } from './resignation.ts'
import {
  certsOf,
  isFirstMachine,
  keyHash,
  machineKey,
  memberNamed,
  readRoster,
  storeTrust,
  trustSchema,
} from './roster.ts'
import type { Trust } from './roster.ts'
import { inTurn } from './signing.ts'

export interface Promotion {
  /** The machine that is the first so far. */
  readonly former: string
  readonly carryOut: () => Promise<void>
}

/**
 * Asks the first machine whether it would pass its role to this one. Changes nothing.
 *
 * @param backup a copy of the first machine's `certs/`
 * @returns undefined if this machine is the first already
 * @throws MeridianError CONFIG_INVALID, FORBIDDEN, UNAVAILABLE or VERSION_MISMATCH
 */
export async function planPromotion(
  state: string,
  topology: Topology,
  backup: string,
  signal?: AbortSignal,
): Promise<Promotion | undefined> {
  const dir = certsOf(state)
  const roster = await readRoster(dir)
  const first = roster && memberNamed(roster, roster.first)
  if (roster === undefined || first === undefined) throw invalid('this machine is in no cluster: let it join first')
  if (await isFirstMachine(dir, roster)) return undefined
  const { key } = await readCredential(join(backup, ROOTS.current))
  const retired = await readIfThere(join(backup, RETIRED_ROOTS))
  const proof = proofFor(keyHash(await machineKey(dir)), key)
  const ask = (dryRun: boolean): Promise<Trust> =>
    askMachine({ dir, topology, signal }, first, { wants: 'promotion', proof, dryRun }, trustSchema)
  await ask(true)
  const carryOut = async (): Promise<void> => {
    const keyFile = join(dir, `${ROOTS.current}.key`)
    const files: FileText[] = [[keyFile, key]]
    if (retired !== undefined) files.push([join(dir, RETIRED_ROOTS), retired])
    // The key comes first. If the answer is lost, the keeper here learns of its new role like any other.
    await writeTogether(files, { flush: true })
    await writeFormerFirst(dir, first.name)
    await forgetReports(dir)
    const trust = await ask(false).catch(async (error: unknown) => {
      if (isMeridianError(error, 'FORBIDDEN')) await rm(keyFile)
      throw error
    })
    await inTurn(dir, () => storeTrust(dir, trust))
  }
  return { former: first.name, carryOut }
}

/**
 * Checks that the other machines can renew their CAs without those that leave. A first machine that does not answer may
 * leave, because it is of no use to them.
 *
 * @param leaving a machine, or a region with all its machines
 * @throws MeridianError REGION_BUSY
 */
export async function checkMayLeave(
  state: string,
  topology: Topology,
  leaving: string,
  signal?: AbortSignal,
): Promise<void> {
  const dir = certsOf(state)
  const roster = await readRoster(dir)
  if (roster === undefined) return
  const leaves = (name: string): boolean => `${name}/`.startsWith(`${leaving}/`)
  if (leaves(roster.first) && (await isEnrolled(state, topology, signal).catch(() => false))) {
    const advice = 'First run "meridian machine promote" on a machine that stays, and then repeat this command there'
    throw new MeridianError(
      'REGION_BUSY',
      `${roster.first} is the first machine, which keeps the root's key. ${advice}`,
    )
  }
  const former = await readFormerFirst(dir)
  if (former === undefined || !leaves(former) || findMachine(topology, former) === undefined) return
  if (!(await isFirstMachine(dir, roster))) return
  const behind = (await machinesBehind(dir)).filter(
    (name) => !leaves(name) && findMachine(topology, name) !== undefined,
  )
  if (behind.length === 0) return
  throw new MeridianError(
    'REGION_BUSY',
    `the new first machine has not yet heard from ${behind.join(', ')}, which can learn of it only from ${former}. ` +
      'Start what is down, and try again in a minute',
  )
}
