import { createPrivateKey, X509Certificate } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { isIP } from 'node:net'
import { join } from 'node:path'
import { checkServerIdentity } from 'node:tls'
import type { PeerCertificate } from 'node:tls'
import { certificatesIn } from '@meridian/topology'
import type { Logger } from '../logger.ts'
import { readFileUpTo } from '../read-file.ts'

/** Names of the three files of a process, as Kubernetes and cert-manager have them in a secret. */
export const TLS_FILES = { ca: 'ca.crt', cert: 'tls.crt', key: 'tls.key' } as const

/** PEM texts: the roots that are trusted, the own certificate with those between it and its root, and its key. */
export interface TlsPems {
  readonly ca: Buffer
  readonly cert: Buffer
  readonly key: Buffer
}

/** How long new files wait until they are used, ms. */
const LOOK_EVERY_MS = 5_000

/** A certificate should have been replaced at half of its life. With less than a quarter left, something is wrong. */
export const SHARE_LEFT_MIN = 0.25

/** Every connection listens to it. */
function newTrust(): AbortController {
  const trust = new AbortController()
  setMaxListeners(0, trust.signal)
  return trust
}

type Listener = (pems: TlsPems) => void
type CaListener = (update: { readonly caCertificate: Buffer }) => void
type PairListener = (update: { readonly certificate: Buffer; readonly privateKey: Buffer }) => void

/**
 * Who this process is in a world with TLS. New connections use what the files say now, so a certificate is renewed without
 * a restart. Has the methods of a certificate provider of grpc-js.
 */
export class TlsIdentity implements Disposable {
  readonly folder: string
  #pems: TlsPems
  readonly #listeners = new Map<unknown, Listener>()
  readonly #looks: NodeJS.Timeout
  /** The certificate whose end was told. */
  #told: Buffer | undefined
  #trust = newTrust()

  private constructor(folder: string, pems: TlsPems, log: Logger, lookEveryMs: number) {
    this.folder = folder
    this.#pems = pems
    this.#looks = setInterval(() => void this.#look(log), lookEveryMs).unref()
  }

  /** @throws Error as `readPems` */
  static async open(folder: string, log: Logger, lookEveryMs = LOOK_EVERY_MS): Promise<TlsIdentity> {
    return new TlsIdentity(folder, await readPems(folder), log, lookEveryMs)
  }

  get pems(): TlsPems {
    return this.#pems
  }

  /** Aborts when one of the present roots is retired. The connections from before must then end. */
  get trust(): AbortSignal {
    return this.#trust.signal
  }

  /** The names in the certificate, as Node prints them. */
  get names(): string | undefined {
    return new X509Certificate(this.#pems.cert).subjectAltName
  }

  /** When the certificate expires, ms since 1970. */
  get untilMs(): number {
    return new X509Certificate(this.#pems.cert).validToDate.getTime()
  }

  /** Calls it for the present files soon, and after each change. */
  listen(listener: Listener, key: unknown = listener): void {
    this.#listeners.set(key, listener)
    // grpc-js expects the first call after this method has returned.
    process.nextTick(() => this.#listeners.get(key)?.(this.#pems))
  }

  addCaCertificateListener(listener: CaListener): void {
    this.listen(({ ca }) => listener({ caCertificate: ca }), listener)
  }

  addIdentityCertificateListener(listener: PairListener): void {
    this.listen(({ cert, key }) => listener({ certificate: cert, privateKey: key }), listener)
  }

  removeCaCertificateListener(listener: CaListener): void {
    this.#listeners.delete(listener)
  }

  removeIdentityCertificateListener(listener: PairListener): void {
    this.#listeners.delete(listener)
  }

  [Symbol.dispose](): void {
    clearInterval(this.#looks)
  }

  #tellEnd(log: Logger): void {
    const { cert } = this.#pems
    if (this.#told === cert) return
    const { validFromDate, validToDate } = new X509Certificate(cert)
    const [fromMs, untilMs] = [validFromDate.getTime(), validToDate.getTime()]
    if (untilMs - Date.now() > SHARE_LEFT_MIN * (untilMs - fromMs)) return
    this.#told = cert
    log.error({ folder: this.folder, until: validToDate.toISOString() }, 'certificate expires soon; renew it')
  }

  async #look(log: Logger): Promise<void> {
    this.#tellEnd(log)
    try {
      const pems = await readFiles(this.folder)
      const { ca, cert, key } = this.#pems
      if (pems.ca.equals(ca) && pems.cert.equals(cert) && pems.key.equals(key)) return
      this.#pems = checked(pems, this.folder)
      log.info({ folder: this.folder, until: new Date(this.untilMs).toISOString() }, 'certificate renewed')
      for (const listener of this.#listeners.values()) listener(pems)
      if (!hasRetiredRoot(ca, pems.ca)) return
      const ended = this.#trust
      this.#trust = newTrust()
      ended.abort()
    } catch (error) {
      // Perhaps only one of the files has been replaced yet.
      log.warn({ err: error, folder: this.folder }, 'new certificate not usable; the old one stays')
    }
  }
}

/** Why the names in a certificate, as Node prints them, are not those of the wanted kind of server; undefined if they are. */
type NamesCheck = (names: string | undefined, issuer: PeerCertificate['issuer']) => Error | undefined

/** Why a certificate is not that of the wanted server at `host:port`; undefined if it is. */
export const certificateComplaint = (
  address: string,
  certificate: PeerCertificate,
  kind: NamesCheck,
): Error | undefined =>
  checkServerIdentity(hostOf(address), certificate) ?? kind(certificate.subjectaltname, certificate.issuer)

/**
 * Options with which grpc-js checks that the certificate of a server is for `host:port`. Without them it sends the host as
 * the name of the server, and Node refuses that for an IP address.
 */
export const serverCheck = (address: string, kind: NamesCheck) => ({
  verify: { checkServerIdentity: (_: string, found: PeerCertificate) => certificateComplaint(address, found, kind) },
  channel: { 'grpc.ssl_target_name_override': isIP(hostOf(address)) === 0 ? hostOf(address) : 'localhost' },
})

const hostOf = (address: string): string => address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, '')

/** @throws Error when a file is missing or not in PEM format, the key is that of another certificate, or no root is trusted */
export async function readPems(folder: string): Promise<TlsPems> {
  return checked(await readFiles(folder), folder)
}

async function readFiles(folder: string): Promise<TlsPems> {
  const [ca, cert, key] = await Promise.all([
    readFileUpTo(join(folder, TLS_FILES.ca)),
    readFileUpTo(join(folder, TLS_FILES.cert)),
    readFileUpTo(join(folder, TLS_FILES.key)),
  ])
  return { ca, cert, key }
}

function checked({ ca, cert, key }: TlsPems, folder: string): TlsPems {
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    throw new Error(`${join(folder, TLS_FILES.key)} is not the key of ${TLS_FILES.cert}`)
  }
  checkRoots(ca, join(folder, TLS_FILES.ca))
  return { ca, cert, key }
}

/** Whether a new `ca.crt` lacks the key of a root of the old one. */
export function hasRetiredRoot(before: Buffer, after: Buffer): boolean {
  const kept = certificatesIn(after.toString())
  return certificatesIn(before.toString()).some(
    (old) => old.subject === old.issuer && !kept.some(({ publicKey }) => publicKey.equals(old.publicKey)),
  )
}

/** etcd and NATS accept a chain that ends at any CA of the file. OpenSSL, and so Node, accepts only one that ends at a root. */
function checkRoots(ca: Buffer, path: string): void {
  const trusted = certificatesIn(ca.toString())
  if (trusted.some(({ subject, issuer }) => subject === issuer)) return
  const last = trusted.at(-1)
  if (last === undefined) throw new Error(`${path} has no certificate in PEM format`)
  const [own, above] = [last.subject, last.issuer].map((name) => JSON.stringify(name))
  throw new Error(`${path} has no root CA, only the issuing CA ${own}: add its root, ${above}, to the file`)
}
