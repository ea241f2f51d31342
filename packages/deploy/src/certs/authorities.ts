import { X509Certificate } from 'node:crypto'
import { globSync } from 'node:fs'
import { basename, join } from 'node:path'
import { certificatesIn, isTrusted } from '@meridian/topology'
import { readIfThere } from '../rendered-folder.ts'
import type { Topology } from '../topology.ts'
import { readConfig } from '../topology-file.ts'
import { isHalfOver, readFacts, timeText } from './certificate-facts.ts'
import type { CertificateFacts } from './certificate-facts.ts'
import { filesOf, invalid, readCredential, writeTogether } from './credential-files.ts'
import { newAuthority, newRoot } from './issuer.ts'
import type { Credential } from './issuer.ts'
import { authorityName } from './wanted.ts'
import type { Subject } from './wanted.ts'

export const DAY_MS = 24 * 3_600_000
export const ROOT_LIFE_MS = 10 * 365 * DAY_MS
export const AUTHORITY_LIFE_MS = 2 * 365 * DAY_MS

/** Names of the files of the roots, without `.crt` and `.key`. Only `current` signs. The others exist during a rotation. */
export const ROOTS = { current: 'root', next: 'next-root', previous: 'previous-root' } as const
export const AUTHORITIES = 'authorities'

/**
 * Creates the root and the authorities that a topology needs and the folder does not have. Authorities that are past half
 * of their life, or cannot sign, are replaced. Returns the files that were written.
 *
 * @throws MeridianError CONFIG_INVALID when the root has expired or is lost, or its key is needed and elsewhere
 */
export async function initCerts(dir: string, topology: Topology, nowMs: number): Promise<readonly string[]> {
  const root = join(dir, ROOTS.current)
  const isNew = (await readIfThere(`${root}.crt`)) === undefined
  if (isNew) {
    if (authoritiesIn(dir).length > 0) {
      throw invalid(`${root}.crt is missing, but its authorities are there: copy it back from ca.crt of any process`)
    }
    await writeTogether(filesOf(root, await newRoot(topology.name, { nowMs, lifeMs: ROOT_LIFE_MS })), { flush: true })
  }
  const needed = topology.regions.flatMap(({ id, voter, witness }) => [
    ...(voter || witness ? [`${id}-global`] : []),
    ...(witness ? [] : [`${id}-regional`]),
  ])
  return [...(isNew ? [`${root}.crt`] : []), ...(await renewAuthorities(dir, topology.name, needed, nowMs))]
}

/** The names of the authorities that the folder has. */
export const authoritiesIn = (dir: string): string[] =>
  globSync(`${AUTHORITIES}/*.crt`, { cwd: dir })
    .map((file) => basename(file, '.crt'))
    .toSorted()

/** As `initCerts`, for these authorities. */
export async function renewAuthorities(
  dir: string,
  world: string,
  names: readonly string[],
  nowMs: number,
): Promise<readonly string[]> {
  const rootFile = join(dir, `${ROOTS.current}.crt`)
  const rootFacts = readFacts(await readConfig(rootFile), rootFile)
  checkDates(rootFile, rootFacts, nowMs, 'replace it, beginning with: meridian certs root add')
  const written: string[] = []
  for (const name of names) {
    const path = join(dir, AUTHORITIES, name)
    if (!(await isAuthorityDue(dir, name, nowMs))) continue
    const root = await readCredential(join(dir, ROOTS.current))
    await writeTogether(filesOf(path, await newAuthority(root, world, name, { nowMs, lifeMs: AUTHORITY_LIFE_MS })))
    written.push(`${path}.crt`)
  }
  return written
}

/** Whether an authority is missing, cannot sign, or is past half of its life. */
export async function isAuthorityDue(dir: string, name: string, nowMs: number): Promise<boolean> {
  const found = await readAuthority(dir, name, nowMs).catch(() => undefined)
  return found === undefined || isHalfOver(readFacts(found.certificate, name), nowMs)
}

/**
 * The authority that signs for a subject.
 *
 * @throws MeridianError CONFIG_INVALID when nobody would accept what it signs
 */
export const authorityFor = (dir: string, subject: Subject, nowMs: number): Promise<Credential> =>
  readAuthority(dir, authorityName(subject), nowMs)

async function readAuthority(dir: string, name: string, nowMs: number): Promise<Credential> {
  const path = join(dir, AUTHORITIES, name)
  const authority = await readCredential(path)
  const remedy = 'bring root.key back, and run: meridian certs init'
  checkDates(`${path}.crt`, readFacts(authority.certificate, path), nowMs, remedy)
  if (!(await isUnderRoot(dir, authority.certificate))) throw invalid(`${path}.crt is of another root; ${remedy}`)
  return authority
}

function checkDates(file: string, { fromMs, untilMs }: CertificateFacts, nowMs: number, remedy: string): void {
  if (nowMs >= untilMs) throw invalid(`${file} expired at ${timeText(untilMs)}; ${remedy}`)
  if (nowMs < fromMs) throw invalid(`${file} is not valid before ${timeText(fromMs)}; check the clock of this machine`)
}

/** Whether the current root has signed a certificate, perhaps through the others of the same text. */
export async function isUnderRoot(dir: string, pems: string): Promise<boolean> {
  const roots = certificatesIn(await readConfig(join(dir, `${ROOTS.current}.crt`)))
  return isTrusted(new X509Certificate(pems), certificatesIn(pems).slice(1), roots)
}

/** What belongs into every `ca.crt`. */
export async function trustedRoots(dir: string): Promise<string> {
  const others = [ROOTS.next, ROOTS.previous].map((name) => readIfThere(join(dir, `${name}.crt`)))
  const texts = await Promise.all([readConfig(join(dir, `${ROOTS.current}.crt`)), ...others])
  return [...new Set(texts.flatMap((text) => (text === undefined ? [] : [`${text.trimEnd()}\n`])))].join('')
}
