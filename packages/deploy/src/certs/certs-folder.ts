import { globSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { TLS_FILES } from '@meridian/loop'
import { ETCD_ROOT, FIRST_OPERATOR, MeridianError, parseIdentity } from '@meridian/topology'
import { fileRefusal } from '../file-refusal.ts'
import { readIfThere } from '../rendered-folder.ts'
import type { Topology } from '../topology.ts'
import { readConfig } from '../topology-file.ts'
import { makeFolder, PRIVATE_FILE } from '../write-file.ts'
import { BACKDATED_MS, isHalfOver, readFacts, validityOf } from './certificate-facts.ts'
import type { CertificateFacts, Validity } from './certificate-facts.ts'
import { accessNames } from './etcd-access.ts'
import { newAuthority, newCertificate, newRoot } from './issuer.ts'
import type { Credential, Life } from './issuer.ts'
import { LOOPBACK_HOSTS, wantedCertificates } from './wanted.ts'
import type { Subject } from './wanted.ts'

const DAY_MS = 24 * 3_600_000
const ROOT_LIFE_MS = 10 * 365 * DAY_MS
const AUTHORITY_LIFE_MS = 2 * 365 * DAY_MS

const ROOT = 'root'
const AUTHORITIES = 'authorities'
const ISSUED = 'issued'

/** The authority that signs for a subject: each region has one for its voter of G, and one for all else. */
const authorityName = ({ region, role }: Pick<Subject, 'region' | 'role'>): string =>
  `${region}-${role === 'etcd-global' ? 'global' : 'regional'}`

/**
 * Creates the root and the authorities that a topology needs and the folder does not have. Authorities that are past half
 * of their life are replaced. Returns the files that were written.
 *
 * @throws MeridianError CONFIG_INVALID when the key of the root is needed and elsewhere
 */
export async function initCerts(dir: string, topology: Topology, nowMs: number): Promise<readonly string[]> {
  const written: string[] = []
  const add = async (path: string, credential: Credential): Promise<void> => {
    const [certificate, key] = [join(dir, `${path}.crt`), join(dir, `${path}.key`)]
    await writeTogether([
      [key, credential.key],
      [certificate, credential.certificate],
    ])
    written.push(certificate)
  }
  const needed = topology.regions.flatMap(({ id, voter, witness }) => [
    ...(voter ? [`${id}-global`] : []),
    ...(witness ? [] : [`${id}-regional`]),
  ])
  const missing: string[] = []
  for (const name of needed) {
    const path = join(dir, AUTHORITIES, `${name}.crt`)
    const found = await readIfThere(path)
    if (found === undefined || isHalfOver(readFacts(found, path), nowMs)) missing.push(name)
  }
  if ((await readIfThere(join(dir, `${ROOT}.crt`))) === undefined) {
    await add(ROOT, await newRoot(topology.name, { nowMs, lifeMs: ROOT_LIFE_MS }))
  }
  if (missing.length === 0) return written
  const root = await readCredential(join(dir, ROOT))
  for (const name of missing) {
    const life = { nowMs, lifeMs: AUTHORITY_LIFE_MS }
    await add(join(AUTHORITIES, name), await newAuthority(root, topology.name, name, life))
  }
  return written
}

export interface Issued {
  /** Folder with the three files. */
  readonly folder: string
  readonly identity: string
  readonly untilMs: number
}

/** A certificate for each process of these machines: a region or one of its hosts; default all. */
export async function issueCerts(
  dir: string,
  topology: Topology,
  machines: string | undefined,
  life: Life,
  folderOf = (machine: string, name: string): string => join(dir, ISSUED, machine, name),
): Promise<readonly Issued[]> {
  const wanted = wantedCertificates(topology).filter(
    ({ machine }) => machines === undefined || machine === machines || machine.startsWith(`${machines}/`),
  )
  if (wanted.length === 0) {
    const known = [...new Set(wantedCertificates(topology).map(({ machine }) => machine))]
    throw new MeridianError('REGION_UNKNOWN', `the topology has no ${machines}; it has: ${known.join(', ')}`)
  }
  // One after the other, so that nothing is still written after an error.
  const issued: Issued[] = []
  for (const each of wanted) issued.push(await issue(dir, topology.name, each, life, folderOf(each.machine, each.name)))
  return issued
}

/**
 * A certificate for somebody who connects without being part of a region: a person or an application. NATS knows no roles, so
 * the certificate says whether he may follow the feed. By default only the first operator may.
 */
export const issueClient = (
  dir: string,
  topology: Topology,
  {
    region,
    name,
    hosts = [],
    feed = name === FIRST_OPERATOR,
  }: Pick<Subject, 'region' | 'name'> & Partial<Subject> & { readonly feed?: boolean | undefined },
  life: Life,
  folder = join(dir, ISSUED, 'clients', name),
): Promise<Issued> => {
  const access = feed ? accessNames(topology.name, region, 'client') : []
  return issue(dir, topology.name, { region, name, role: 'client', hosts: [...hosts, ...access] }, life, folder)
}

/**
 * Replaces issued certificates that are past half of their life, by ones with the same names and the same length of life.
 *
 * @param all also the others
 */
export async function rotateCerts(dir: string, nowMs: number, all: boolean): Promise<readonly Issued[]> {
  const issued: Issued[] = []
  for (const file of globSync(`${ISSUED}/**/${TLS_FILES.cert}`, { cwd: dir }).toSorted()) {
    const path = join(dir, file)
    const facts = readFacts(await readConfig(path), path)
    const subject = parseIdentity(facts.identity)
    if (subject === undefined || !(all || isHalfOver(facts, nowMs))) continue
    const life = { nowMs, lifeMs: facts.untilMs - facts.fromMs - BACKDATED_MS }
    issued.push(await issue(dir, subject.world, { ...subject, hosts: facts.hosts }, life, dirname(path)))
  }
  return issued
}

export interface CertificateStatus extends CertificateFacts {
  readonly file: string
  readonly validity: Validity
}

/** Every certificate below a folder, whoever issued it; the one that ends first comes first. */
export async function certsStatus(dir: string, nowMs: number): Promise<readonly CertificateStatus[]> {
  const files = globSync('**/*.crt', { cwd: dir }).filter((file) => !file.endsWith(TLS_FILES.ca))
  if (files.length === 0) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `there are no certificates in ${dir}; create some with: meridian certs init`,
    )
  }
  const found = files.map(async (file) => {
    const path = join(dir, file)
    const facts = readFacts(await readConfig(path), path)
    return { ...facts, file, validity: validityOf(facts, nowMs) }
  })
  return (await Promise.all(found)).toSorted((a, b) => a.untilMs - b.untilMs || (a.file < b.file ? -1 : 1))
}

async function issue(dir: string, world: string, subject: Subject, life: Life, folder: string): Promise<Issued> {
  const authority = await readCredential(join(dir, AUTHORITIES, authorityName(subject)))
  const credential = await newCertificate(authority, world, subject, life)
  const path = join(folder, TLS_FILES.cert)
  await writeTogether([
    [join(folder, TLS_FILES.ca), await readConfig(join(dir, `${ROOT}.crt`))],
    [join(folder, TLS_FILES.key), credential.key],
    [path, credential.certificate],
  ])
  const { identity, untilMs } = readFacts(credential.certificate, path)
  return { folder, identity, untilMs }
}

async function readCredential(path: string): Promise<Credential> {
  const [certificate, key] = await Promise.all([readIfThere(`${path}.crt`), readIfThere(`${path}.key`)])
  if (certificate === undefined) {
    throw new MeridianError('CONFIG_INVALID', `${path}.crt is missing; create it with: meridian certs init`)
  }
  if (key === undefined) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `${path}.key is missing: bring it back from where it is kept, then repeat`,
    )
  }
  return { certificate, key }
}

/**
 * Several files cannot be replaced in one step, so all are complete before the first takes its name. Readers keep what they
 * have while certificate and key do not fit together.
 */
async function writeTogether(files: readonly (readonly [path: string, text: string])[]): Promise<void> {
  const [[path] = ['']] = files
  try {
    await makeFolder(dirname(path))
    for (const [each, text] of files) await writeFile(`${each}.draft`, text, { mode: PRIVATE_FILE })
    for (const [each] of files) await rename(`${each}.draft`, each)
  } catch (error) {
    throw fileRefusal(path, 'written', error)
  }
}

/** Writes a certificate for both ends of an etcd that a command runs for itself, as its user `root`. Nobody else trusts it. */
export async function issueForOwnEtcd(folder: string, nowMs: number): Promise<void> {
  const [world, life] = ['own', { nowMs, lifeMs: DAY_MS }]
  const root = await newRoot(world, life)
  const subject = { region: world, role: 'etcd-global', name: ETCD_ROOT, hosts: LOOPBACK_HOSTS } as const
  const { key, certificate } = await newCertificate(root, world, subject, life)
  await writeTogether([
    [join(folder, TLS_FILES.ca), root.certificate],
    [join(folder, TLS_FILES.key), key],
    [join(folder, TLS_FILES.cert), certificate],
  ])
}
