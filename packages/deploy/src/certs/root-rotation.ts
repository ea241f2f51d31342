/**
 * The three steps that replace the root. After each, all files go to their machines before the next begins, so every process accepts
 * every other at all times. A step that was interrupted can be run again.
 */
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { readIfThere } from '../rendered-folder.ts'
import { readConfig } from '../topology-file.ts'
import { authoritiesIn, isUnderRoot, renewAuthorities, ROOT_LIFE_MS, ROOTS } from './authorities.ts'
import { readFacts } from './certificate-facts.ts'
import { issuedFiles, rotateCerts, spreadRoots } from './certs-folder.ts'
import type { Issued } from './certs-folder.ts'
import { filesOf, invalid, readCredential, writeTogether } from './credential-files.ts'
import { newRoot } from './issuer.ts'
import { checkRootsSpread } from './keeper/reports.ts'
import { checkFirstMachine } from './keeper/roster.ts'

/** Roots that nobody trusts any more. Old audit checkpoints are still checked with them. */
export const RETIRED_ROOTS = 'retired-roots.pem'

/** Creates the next root, which signs nothing yet, and puts it into every `ca.crt`. Needs no key of the current root. */
export async function addRoot(dir: string, nowMs: number): Promise<readonly Issued[]> {
  await checkFirstMachine(dir)
  if (await has(dir, ROOTS.previous)) {
    throw invalid('the last rotation is not finished: run "meridian certs root retire" first')
  }
  if (!(await has(dir, ROOTS.next))) {
    const root = await newRoot(await worldOf(dir), { nowMs, lifeMs: ROOT_LIFE_MS })
    await writeTogether(filesOf(join(dir, ROOTS.next), root), { flush: true })
  }
  return spreadRoots(dir)
}

/** Makes the next root the current one, with new authorities and certificates. The previous root stays in every `ca.crt`. */
export async function switchRoot(dir: string, nowMs: number): Promise<readonly Issued[]> {
  await checkFirstMachine(dir)
  const [current, next, previous] = [join(dir, ROOTS.current), join(dir, ROOTS.next), join(dir, ROOTS.previous)]
  if (await has(dir, ROOTS.next)) {
    const root = await readCredential(next)
    if (!(await has(dir, ROOTS.previous))) await checkRootsSpread(dir)
    if (!(await has(dir, ROOTS.previous))) {
      const key = await readIfThere(`${current}.key`)
      if (key !== undefined) await writeTogether([[`${previous}.key`, key]])
      await writeTogether([[`${previous}.crt`, await readConfig(`${current}.crt`)]])
    }
    await writeTogether(filesOf(current, root), { flush: true })
    await remove(next)
  } else if (!(await has(dir, ROOTS.previous))) {
    throw invalid('there is no next root: run "meridian certs root add" first')
  }
  await renewAuthorities(dir, await worldOf(dir), authoritiesIn(dir), nowMs)
  return rotateCerts(dir, nowMs, false)
}

/** Takes the previous root out of every `ca.crt`, keeps it in `RETIRED_ROOTS`, and deletes its key if that is here. */
export async function retireRoot(dir: string): Promise<readonly Issued[]> {
  await checkFirstMachine(dir)
  if (await has(dir, ROOTS.next))
    throw invalid('the next root signs nothing yet: run "meridian certs root switch" first')
  const previous = await readIfThere(join(dir, `${ROOTS.previous}.crt`))
  const retired = await readIfThere(join(dir, RETIRED_ROOTS))
  if (previous === undefined && retired === undefined) {
    throw invalid('there is no previous root: a rotation begins with "meridian certs root add"')
  }
  if (previous !== undefined) {
    await checkRootsSpread(dir)
    for (const file of issuedFiles(dir)) {
      // A file that cannot be read needs no root. The renewal below names it.
      const isMoved = await readConfig(file)
        .then((pems) => isUnderRoot(dir, pems))
        .catch(() => true)
      if (!isMoved) throw invalid(`${file} still needs the previous root: run "meridian certs root switch" again`)
    }
    if (retired?.includes(previous) !== true)
      await writeTogether([[join(dir, RETIRED_ROOTS), (retired ?? '') + previous]])
    await remove(join(dir, ROOTS.previous))
  }
  return spreadRoots(dir)
}

const has = async (dir: string, root: string): Promise<boolean> =>
  (await readIfThere(join(dir, `${root}.crt`))) !== undefined

/** The certificate goes first: it says which step is due. */
async function remove(path: string): Promise<void> {
  for (const ending of ['crt', 'key']) await rm(`${path}.${ending}`, { force: true })
}

async function worldOf(dir: string): Promise<string> {
  const file = join(dir, `${ROOTS.current}.crt`)
  const [, world] = /^spiffe:\/\/([^/]+)$/.exec(readFacts(await readConfig(file), file).identity) ?? []
  if (world === undefined)
    throw invalid(`${file} is not from "meridian certs init": replace it with the tool that made it`)
  return world
}
