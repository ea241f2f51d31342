/** Reads and checks the certificate that a proxy presents to applications. The proxy, the keeper and the commands all judge it here. */
import type { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { createSecureContext } from 'node:tls'
import { readFileUpTo, TLS_FILES } from '@meridian/loop'
import { certificatesIn, messageOf } from '@meridian/topology'
import { fileRefusal } from '../file-refusal.ts'
import { readFacts, timeText, validityOf } from './certificate-facts.ts'
import type { CertificateState } from './certificate-state.ts'
import type { CertificateStatus } from './certs-status.ts'
import { invalid, isKeyOf } from './credential-files.ts'
import { crossSignedAbove, readCrossSigned } from './cross-signed.ts'

const SERVER_AUTH = '1.3.6.1.5.5.7.3.1'
/** Public CAs renew about a month before the end, so an earlier warning would be noise. */
const WARNING_MS_MAX = 14 * 24 * 3_600_000

interface ProxyCertificate {
  /** The chain to present and its key, in PEM format. */
  readonly cert: string
  readonly key: string
  readonly status: CertificateStatus
}

/**
 * Reads `tls.crt` and `tls.key` of a folder, and appends the cross-signed roots. `status` says whether an application that
 * trusts the issuer would accept the certificate for each of `names`.
 *
 * @throws MeridianError CONFIG_INVALID if no TLS handshake is possible with these files
 */
export async function readProxyCertificate(
  folder: string,
  names: readonly string[],
  nowMs: number,
): Promise<ProxyCertificate> {
  const [file, keyFile] = [join(folder, TLS_FILES.cert), join(folder, TLS_FILES.key)]
  const [pems, key] = [await readText(file), await readText(keyFile)]
  const facts = readFacts(pems, file)
  const [own, ...above] = certificatesIn(pems)
  if (own === undefined || !isKeyOf(pems, key))
    throw invalid(`${keyFile} is not the key of the first certificate in ${file}, or it has a passphrase`)
  const crossSigned = crossSignedAbove(above.at(-1) ?? own, await readCrossSigned(folder), nowMs)
  const cert = [`${pems.trimEnd()}\n`, ...crossSigned.map(String)].join('')
  try {
    createSecureContext({ cert, key })
  } catch (error) {
    throw invalid(`${file} cannot be used for TLS: ${messageOf(error)}`)
  }
  return { cert, key, status: { ...facts, file, ...stateOf(own, file, names, nowMs) } }
}

/** Checks a folder as `readProxyCertificate` does, and returns every problem as a status. */
export async function proxyCertificateStatus(
  folder: string,
  names: readonly string[],
  nowMs: number,
): Promise<CertificateStatus> {
  try {
    return (await readProxyCertificate(folder, names, nowMs)).status
  } catch (error) {
    const file = join(folder, TLS_FILES.cert)
    return { file, identity: '', hosts: [], fromMs: 0, untilMs: 0, validity: 'unusable', problem: messageOf(error) }
  }
}

const readText = (file: string): Promise<string> =>
  readFileUpTo(file).then(String, (error: unknown) => Promise.reject(fileRefusal(file, 'read', error)))

function stateOf(own: X509Certificate, file: string, names: readonly string[], nowMs: number): CertificateState {
  // Node has the extended uses in `keyUsage`. A certificate that names none is good for all.
  const uses = own.keyUsage as readonly string[] | undefined
  const lacks = [
    ...(uses?.includes(SERVER_AUTH) === false ? ['the use serverAuth'] : []),
    ...names.filter((name) => (isIP(name) === 0 ? own.checkHost(name) : own.checkIP(name)) === undefined),
  ]
  if (lacks.length > 0) return { validity: 'unusable', problem: `${file} lacks ${lacks.join(', ')}: issue it again` }
  const [fromMs, untilMs] = [own.validFromDate.getTime(), own.validToDate.getTime()]
  const validity = validityOf({ fromMs, untilMs }, nowMs)
  if (validity === 'not valid yet')
    return { validity, problem: `${file} is not valid before ${timeText(fromMs)}: check the clock` }
  if (validity === 'valid' || untilMs - nowMs > WARNING_MS_MAX) return { validity: 'valid' }
  const ends = validity === 'expired' ? 'expired' : 'expires'
  return { validity, problem: `${file} ${ends} at ${timeText(untilMs)}: renew it` }
}
