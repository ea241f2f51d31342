/**
 * Ends the access of revoked machines. NATS reads no revocation list, etcd checks one only in a handshake, and a machine with a
 * server can sign new certificates. So the keepers replace the root, by the steps of `root-rotation.ts`. `Roster.revocation` tells
 * them so, and the files of the roots say which step is due.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { pollUntil, systemClock } from '@meridian/loop'
import { ROOTS } from '../authorities.ts'
import { issuedFiles } from '../certs-folder.ts'
import { ownMembers, restartMember, rootsState } from '../etcd-roots.ts'
import type { OwnMember } from '../etcd-roots.ts'
import { addRoot, retireRoot, switchRoot } from '../root-rotation.ts'
import type { Keeping } from './others.ts'
import { machinesBehind, rootsDigest } from './reports.ts'
import { certsOf, lockRoster, readRoots, readRoster, rootsIn, sha256, writeRoster } from './roster.ts'
import type { Revocation, Roots } from './roster.ts'
import { inTurn } from './signing.ts'

const POLL = { clock: systemClock, everyMs: 500 }

const STEPS = {
  add: { run: addRoot, during: 'adding a new root' },
  switch: { run: switchRoot, during: 'giving the new root to all machines' },
  retire: { run: retireRoot, during: 'renewing all certificates' },
  end: { run: undefined, during: 'taking the old root from all machines' },
}

function dueStep({ previous, current, next }: Roots, { roots }: Revocation): keyof typeof STEPS {
  if (next !== undefined) return 'switch'
  if (previous !== undefined) return 'retire'
  return roots.includes(sha256(current)) ? 'add' : 'end'
}

/** Why a person has to take the next step. It would lock out others than the revoked machines. */
function obstacleTo(step: keyof typeof STEPS, dir: string): string | undefined {
  if (step === 'end') return undefined
  const byHand = 'or rotate the root by hand (docs/operating/certificates.md)'
  if (issuedFiles(dir).length > 0)
    return `a new root would end the copies of ${join(dir, 'issued')}. Delete that folder if nobody uses them, ${byHand}`
  if (step === 'retire' || existsSync(join(dir, `${ROOTS.current}.key`))) return undefined
  return `without root.key, a new root would lock out the applications. Bring that file back, ${byHand}`
}

export interface RevocationState {
  /** For people: who still has access, and what is going on. */
  readonly text: string
  /** It goes on only when a person has acted. */
  readonly isStopped: boolean
}

/** On the first machine. Undefined if no revoked machine has access. */
async function revocationState(dir: string): Promise<RevocationState | undefined> {
  const { revocation } = (await readRoster(dir)) ?? {}
  if (revocation === undefined) return undefined
  const step = dueStep(await readRoots(dir), revocation)
  const [obstacle, behind] = [obstacleTo(step, dir), await machinesBehind(dir)]
  const doing = obstacle ?? STEPS[step].during + (behind.length > 0 ? `; waiting for ${behind.join(', ')}` : '')
  return { text: `${revocation.machines.join(', ')} still has access: ${doing}`, isStopped: obstacle !== undefined }
}

/** Waits for the keepers. Returns undefined once no revoked machine has access, and otherwise how far they have come. */
export function untilRevoked(
  state: string,
  limitMs: number,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<RevocationState | undefined> {
  const look = async (): Promise<RevocationState | undefined> => {
    const seen = await revocationState(certsOf(state))
    if (seen !== undefined) progress(seen.text)
    return seen
  }
  return pollUntil(look, (seen) => seen?.isStopped !== false, { ...POLL, limitMs, signal })
}

/** The part of the first machine's keeper. */
export class RevocationLead {
  /** Processes read their files every few seconds, so a step waits this long after all machines have the one before. */
  readonly #settleMs: number
  #spread: { readonly digest: string; readonly sinceMs: number } | undefined

  constructor(settleMs: number) {
    this.#settleMs = settleMs
  }

  /**
   * Takes the next step if it is due, or lets the next machine restart its etcd members.
   *
   * @param isHeard whether a machine's keeper has called lately. No member restarts while another may be down
   * @returns who still has access, if anybody has
   */
  async advance(dir: string, isHeard: (machine: string) => boolean): Promise<string | undefined> {
    if ((await readRoster(dir))?.revocation === undefined) return undefined
    await using _ = await lockRoster(dir)
    const { revocation, ...roster } = (await readRoster(dir)) ?? { first: '', machines: [] }
    if (revocation === undefined) return undefined
    const [roots, behind] = [await readRoots(dir), await machinesBehind(dir)]
    const step = dueStep(roots, revocation)
    const isFree = obstacleTo(step, dir) === undefined
    // A machine that restarts its members does not call meanwhile, and keeps its turn.
    const mayRestart = isFree && roster.machines.every(({ name }) => isHeard(name))
    const turn = behind.find((name) => name === revocation.turn) ?? (mayRestart ? behind[0] : undefined)
    const hasSettled = this.#hasSettled(behind.length === 0 ? rootsDigest(roots) : undefined)
    const isDue = step === 'add' ? isFree && behind.length === 0 : mayRestart && hasSettled
    const { run } = STEPS[step]
    await writeRoster(dir, isDue && run === undefined ? roster : { ...roster, revocation: { ...revocation, turn } })
    if (isDue && run !== undefined) await inTurn(dir, () => run(dir, Date.now()))
    return (await revocationState(dir))?.text
  }

  #hasSettled(digest: string | undefined): boolean {
    if (digest !== this.#spread?.digest)
      this.#spread = digest === undefined ? digest : { digest, sinceMs: performance.now() }
    return this.#spread !== undefined && performance.now() - this.#spread.sinceMs >= this.#settleMs
  }
}

/**
 * Restarts this machine's etcd members that have not read the roots of their files. For the new root, the machines take turns.
 * Without the old one, they all restart at once: a member that came later would go on following a revoked leader.
 */
export async function reloadInTurn({ dir, topology, name }: Keeping, signal: AbortSignal): Promise<void> {
  const { revocation } = (await readRoster(dir)) ?? {}
  if (revocation === undefined) return
  const reload = async (member: OwnMember): Promise<void> => {
    if ((await rootsState(member)) === 'outdated') await restartMember(member, signal)
  }
  const members = ownMembers(topology, name)
  if (rootsIn(await readRoots(dir)).length === 1) await Promise.all(members.map(reload))
  else if (revocation.turn === name) for (const member of members) await reload(member)
}
