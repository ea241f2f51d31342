import { X509Certificate } from 'node:crypto'
import { constants, globSync } from 'node:fs'
import { access } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { readFileUpTo, TLS_FILES } from '@meridian/loop'
import { codeOf, MeridianError, messageOf } from '@meridian/topology'
import { readConfig } from '../topology-file.ts'
import { readFacts } from './certificate-facts.ts'
import type { CertificateFacts } from './certificate-facts.ts'
import { chainState, inspectFolder, inspectPems, unusable } from './certificate-state.ts'
import type { CertificateState, Needs } from './certificate-state.ts'

/** Of a file that cannot be read, the identity is empty and the times are 0. */
export interface CertificateStatus extends CertificateFacts, CertificateState {
  readonly file: string
}

/** Relative to `dir`. The folder of a client may have a name like a file, and is left out. */
export const filesLike = (dir: string, ...patterns: string[]): string[] =>
  globSync(patterns, { cwd: dir }).filter((file) => !join(dir, file).endsWith(join('issued/clients', basename(file))))

/** Every certificate below a folder, whoever issued it; the one that ends first comes first. */
export async function certsStatus(dir: string, nowMs: number): Promise<readonly CertificateStatus[]> {
  // A folder that has lost its tls.crt counts too.
  const named = filesLike(dir, '**/*.crt', `**/${TLS_FILES.key}`)
  const files = new Set(
    named
      .filter((file) => basename(file) !== TLS_FILES.ca)
      .map((file) => (basename(file) === TLS_FILES.key ? join(dirname(file), TLS_FILES.cert) : file)),
  )
  if (files.size === 0) {
    throw new MeridianError(
      'CONFIG_INVALID',
      `there are no certificates in ${dir}; create some with: meridian certs init`,
    )
  }
  const found: CertificateStatus[] = []
  for (const file of files) found.push({ ...(await fileStatus(resolve(dir, file), nowMs)), file })
  return found.toSorted((a, b) => a.untilMs - b.untilMs || (a.file < b.file ? -1 : 1))
}

/** A `tls.crt` is checked together with the other files of its folder. */
export async function fileStatus(file: string, nowMs: number, needs?: Needs): Promise<CertificateStatus> {
  try {
    const pem = await readConfig(file)
    const facts = { ...readFacts(pem, file), file }
    if (basename(file) !== TLS_FILES.cert) return { ...facts, ...chainState([new X509Certificate(pem)], nowMs) }
    const folder = dirname(file)
    if (!(await isForbidden(join(folder, TLS_FILES.key))))
      return { ...facts, ...(await inspectFolder(folder, nowMs, needs)) }
    const state = inspectPems(
      { ca: await readFileUpTo(join(folder, TLS_FILES.ca)), cert: Buffer.from(pem) },
      nowMs,
      needs,
    )
    return { ...facts, problem: `${state.validity}; the key is not checked: you have no permission`, ...state }
  } catch (error) {
    return { file, identity: '', hosts: [], fromMs: 0, untilMs: 0, ...unusable(messageOf(error)) }
  }
}

/** Who watches certificates need not be able to read keys. */
const isForbidden = (path: string): Promise<boolean> =>
  access(path, constants.R_OK).then(
    () => false,
    (error: unknown) => codeOf(error) === 'EACCES',
  )
