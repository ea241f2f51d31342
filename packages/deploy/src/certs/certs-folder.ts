import { rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { readPems, TLS_FILES } from '@meridian/loop'
import {
  certificatesIn,
  counted,
  ETCD_ROOT,
  FIRST_OPERATOR,
  formatDuration,
  MeridianError,
  messageOf,
  parseDuration,
  parseIdentity,
} from '@meridian/topology'
import { readIfThere } from '../rendered-folder.ts'
import type { Topology } from '../topology.ts'
import { readConfig } from '../topology-file.ts'
import { authorityFor, DAY_MS, isUnderRoot, trustedRoots } from './authorities.ts'
import { BACKDATED_MS, isHalfOver, readFacts } from './certificate-facts.ts'
import { filesLike } from './certs-status.ts'
import { invalid, writeTogether } from './credential-files.ts'
import { readCrossSigned, storeCrossSigned } from './cross-signed.ts'
import { accessNames } from './etcd-access.ts'
import { newCertificate, newRoot } from './issuer.ts'
import type { Life } from './issuer.ts'
import { LOOPBACK_HOSTS, wantedCertificates } from './wanted.ts'
import type { Subject } from './wanted.ts'

export { initCerts } from './authorities.ts'
export { certsStatus } from './certs-status.ts'

const ISSUED = 'issued'
/** Beside a certificate that ends early, with its authority: the life that was asked for. */
const LIFE_FILE = 'life'
const DEFAULT_LIFE_MS = 7 * DAY_MS

export interface Issued {
  /** Folder with the three files. */
  readonly folder: string
  readonly identity: string
  readonly untilMs: number
  /** It lives less long than was asked for, because its authority ends then. */
  readonly endsEarly: boolean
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
  return writeEach(wanted, (each) => issue(dir, topology.name, each, life, folderOf(each.machine, each.name)))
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
 * Replaces issued certificates by ones with the same names and the same length of life: those that are past half of it, those of
 * another root, and those whose key or `ca.crt` is damaged or out of date.
 *
 * @param all also the others
 * @throws MeridianError CONFIG_INVALID with those that could not be renewed, after all others were
 */
export async function rotateCerts(dir: string, nowMs: number, all: boolean): Promise<readonly Issued[]> {
  const roots = await trustedRoots(dir)
  return writeEach(issuedFiles(dir), async (path) => {
    const [folder, pem] = [dirname(path), await readConfig(path)]
    const facts = readFacts(pem, path)
    const subject = parseIdentity(facts.identity)
    if (subject === undefined) throw invalid(`${path} is not from "meridian certs issue": move it out of ${ISSUED}/`)
    const pems = await readPems(folder).catch(() => undefined)
    const isGood = pems?.ca.toString() === roots && nowMs >= facts.fromMs && (await isUnderRoot(dir, pem))
    if (isGood && !all && !isHalfOver(facts, nowMs)) return undefined
    const life = { nowMs, lifeMs: await wantedLifeMs(path, pem) }
    return issue(dir, subject.world, { ...subject, hosts: facts.hosts }, life, folder)
  })
}

/** Writes the trusted roots into every `ca.crt`, and leaves the certificates as they are. @throws as `rotateCerts` */
export async function spreadRoots(dir: string): Promise<readonly Issued[]> {
  const roots = await trustedRoots(dir)
  return writeEach(issuedFiles(dir), async (path) => {
    await writeTogether([[join(dirname(path), TLS_FILES.ca), roots]])
    await storeCrossSigned(dirname(path), await readCrossSigned(dir))
    const { identity, untilMs } = readFacts(await readConfig(path), path)
    return { folder: dirname(path), identity, untilMs, endsEarly: false }
  })
}

/** The path of `tls.crt` in each folder that was issued, also where that file is lost. */
export function issuedFiles(dir: string): readonly string[] {
  const files = filesLike(dir, `${ISSUED}/**/{${TLS_FILES.cert},${TLS_FILES.key}}`)
  return [...new Set(files.map((file) => join(dir, dirname(file), TLS_FILES.cert)))].toSorted()
}

async function wantedLifeMs(path: string, pem: string): Promise<number> {
  const asked = parseDuration((await readIfThere(join(dirname(path), LIFE_FILE)))?.trim() ?? '')
  if (asked !== undefined) return asked
  const { fromMs, untilMs } = readFacts(pem, path)
  const lifeMs = untilMs - fromMs - BACKDATED_MS
  // If it ends with its authority and nothing says what was asked for, its own life is too short.
  return certificatesIn(pem)[1]?.validToDate.getTime() === untilMs ? Math.max(lifeMs, DEFAULT_LIFE_MS) : lifeMs
}

/** One after the other, so that nothing is still written after the end. One that fails does not keep the others from their turn. */
async function writeEach<T>(items: readonly T[], write: (item: T) => Promise<Issued | undefined>): Promise<Issued[]> {
  const written: Issued[] = []
  const problems: string[] = []
  for (const item of items) {
    try {
      const issued = await write(item)
      if (issued !== undefined) written.push(issued)
    } catch (error) {
      problems.push(messageOf(error))
    }
  }
  if (problems.length === 0) return written
  const others = written.length === 0 ? 'nothing was written' : `${written.length} written: copy them to their machines`
  throw invalid([...new Set(problems), `${counted(problems.length, 'certificate')} failed; ${others}`].join('\n'))
}

async function issue(dir: string, world: string, subject: Subject, life: Life, folder: string): Promise<Issued> {
  const credential = await newCertificate(await authorityFor(dir, subject, life.nowMs), world, subject, life)
  const [path, lifeFile] = [join(folder, TLS_FILES.cert), join(folder, LIFE_FILE)]
  const { identity, untilMs } = readFacts(credential.certificate, path)
  // Certificates count in whole seconds.
  const endsEarly = untilMs <= life.nowMs + life.lifeMs - 1000
  await storeCrossSigned(folder, await readCrossSigned(dir))
  await writeTogether([
    ...(endsEarly ? [[lifeFile, `${formatDuration(life.lifeMs)}\n`] as const] : []),
    [join(folder, TLS_FILES.ca), await trustedRoots(dir)],
    [join(folder, TLS_FILES.key), credential.key],
    [path, credential.certificate],
  ])
  if (!endsEarly) await rm(lifeFile, { force: true })
  return { folder, identity, untilMs, endsEarly }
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
