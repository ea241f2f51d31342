// Both sides of SCRAM-SHA-256. The proxy is the server for its clients, and the client for the databases. A client's valid
// proof reveals its client key, so the proxy can log in as that user wherever the same secret is stored, without knowing the
// password.

import { createHash, createHmac, pbkdf2, randomBytes, timingSafeEqual } from 'node:crypto'
import type { X509Certificate } from 'node:crypto'
import { promisify } from 'node:util'
import { preparePassword } from '@meridian/postgres/roles'
import { violation } from '../wire/sql-error.ts'

export const SCRAM = 'SCRAM-SHA-256'
const SCRAM_PLUS = 'SCRAM-SHA-256-PLUS'
const KEY_BYTES = 32
/** More iterations would let a database keep the proxy busy. */
const ITERATIONS_MAX = 1_000_000

export interface Salting {
  readonly salt: Buffer
  readonly iterations: number
}

/** What PostgreSQL stores of a password. It checks a login, but cannot make one. */
export interface Secret extends Salting {
  readonly storedKey: Buffer
  readonly serverKey: Buffer
}

/** A secret with its client key, which is enough to log in wherever that secret is stored. */
export interface Keys extends Secret {
  readonly clientKey: Buffer
}

const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text, 'latin1').digest()
const sha256 = (bytes: Buffer): Buffer => createHash('sha256').update(bytes).digest()
const xor = (a: Buffer, b: Buffer): Buffer => Buffer.from(a.map((each, i) => each ^ (b[i] ?? 0)))
const base64 = (text = ''): Buffer => Buffer.from(text, 'base64')
const newNonce = (): string => randomBytes(18).toString('base64')

export const isSameSalting = (a: Salting, b: Salting): boolean => a.iterations === b.iterations && a.salt.equals(b.salt)

/** Parses `pg_authid.rolpassword`. Returns undefined if the text has another form. */
export function parseSecret(text: string): Secret | undefined {
  const found = /^SCRAM-SHA-256\$([1-9]\d{0,8}):([\w+/=]+)\$([\w+/]{43}=):([\w+/]{43}=)$/.exec(text)
  if (found === null) return undefined
  const [, iterations, salt, storedKey, serverKey] = found
  return {
    iterations: Number(iterations),
    salt: base64(salt),
    storedKey: base64(storedKey),
    serverKey: base64(serverKey),
  }
}

export async function deriveKeys(password: string, { salt, iterations }: Salting): Promise<Keys> {
  const salted = await promisify(pbkdf2)(preparePassword(password), salt, iterations, KEY_BYTES, 'sha256')
  const clientKey = hmac(salted, 'Client Key')
  return { salt, iterations, clientKey, storedKey: sha256(clientKey), serverKey: hmac(salted, 'Server Key') }
}

/** The channel binding `tls-server-end-point` (RFC 5929); undefined if the signature names no hash, as with Ed25519. */
export function bindingOf(certificate: X509Certificate | undefined): Buffer | undefined {
  if (certificate === undefined) return undefined
  const { signatureAlgorithm = '', raw } = certificate
  const bits =
    signatureAlgorithm === 'rsassaPss' ? pssHashOf(raw) : /sha(1|224|256|384|512)/i.exec(signatureAlgorithm)?.[1]
  if (bits === undefined) return undefined
  return createHash(bits === '1' ? 'sha256' : `sha${bits}`)
    .update(raw)
    .digest()
}

/** The OID of RSASSA-PSS in DER. Its last place in a certificate is the algorithm of the signature. */
const PSS = Buffer.from('06092a864886f70d01010a', 'hex')
/** By the last byte of their OIDs. */
const SHA_2: Readonly<Record<string, string>> = { '01': '256', '02': '384', '03': '512', '04': '224' }

/** Returns the number in the name of the hash of an RSA-PSS signature. It is the first parameter, and by default SHA-1 (RFC 4055). */
function pssHashOf(certificate: Buffer): string | undefined {
  const parameters = certificate.toString('hex', certificate.lastIndexOf(PSS) + PSS.length)
  if (!/^30..a0/.test(parameters)) return '1'
  return SHA_2[/^30..a0..30..06096086480165030402(..)/.exec(parameters)?.[1] ?? '']
}

export const mechanismsFor = (binding: Buffer | undefined): string[] => (binding ? [SCRAM_PLUS, SCRAM] : [SCRAM])

export interface Challenge {
  readonly serverFirst: string
  /** Checks the client's proof. Returns undefined if the password is wrong. @throws SqlError if the message is malformed */
  verify(clientFinal: string): { readonly keys: Keys; readonly serverFinal: string } | undefined
}

/**
 * Begins the server's side of an exchange (RFC 5802). A right proof reveals the client key.
 *
 * @throws SqlError if the message is malformed
 */
export function challenge(
  secret: Secret,
  binding: Buffer | undefined,
  mechanism: string,
  clientFirst: string,
  ownNonce: string = newNonce(),
): Challenge {
  const [, header, flag, bare, theirNonce] =
    /^((n|y|p=tls-server-end-point),,)(n=[^,]*,r=([!-+\--~]+)(?:,.*)?)$/s.exec(clientFirst) ?? []
  if (header === undefined || !mechanismsFor(binding).includes(mechanism)) throw violation('malformed SCRAM message')
  const isBound = mechanism === SCRAM_PLUS
  // "y": the client could bind, but saw no offer. Then somebody on the way has removed it.
  if (isBound !== flag?.startsWith('p') || (flag === 'y' && binding !== undefined))
    throw violation('the client and the proxy disagree about SCRAM channel binding')
  const channel = Buffer.concat([Buffer.from(header), ...(isBound && binding ? [binding] : [])]).toString('base64')
  const nonce = `${theirNonce}${ownNonce}`
  const serverFirst = `r=${nonce},s=${secret.salt.toString('base64')},i=${secret.iterations}`
  return {
    serverFirst,
    verify(clientFinal) {
      const [, signed, proof] = /^(.*),p=([\w+/]{43}=)$/s.exec(clientFinal) ?? []
      if (!`${signed},`.startsWith(`c=${channel},r=${nonce},`))
        throw violation('the SCRAM proof is for another connection')
      const all = `${bare},${serverFirst},${signed}`
      const clientKey = xor(base64(proof), hmac(secret.storedKey, all))
      if (!timingSafeEqual(sha256(clientKey), secret.storedKey)) return undefined
      return { keys: { ...secret, clientKey }, serverFinal: `v=${hmac(secret.serverKey, all).toString('base64')}` }
    },
  }
}

export interface Attempt {
  readonly clientFirst: string
  /** `serverFinal` is what a server that has the secret answers. @throws SqlError if the message is malformed */
  prove(serverFirst: string): Promise<{ readonly clientFinal: string; readonly serverFinal: string }>
}

/** Begins the client's side of an exchange. PostgreSQL takes the name of the user from the startup message. */
export function attempt(keysFor: (salting: Salting) => Promise<Keys>): Attempt {
  const ownNonce = newNonce()
  const bare = `n=,r=${ownNonce}`
  return {
    clientFirst: `n,,${bare}`,
    async prove(serverFirst) {
      const [, nonce, salt, iterations] = /^r=([^,]+),s=([^,]+),i=([1-9]\d*)/.exec(serverFirst) ?? []
      if (nonce?.startsWith(ownNonce) !== true) throw violation('the database sent a malformed SCRAM message')
      if (Number(iterations) > ITERATIONS_MAX)
        throw violation(`the database asks for more than ${ITERATIONS_MAX} SCRAM iterations`)
      const keys = await keysFor({ salt: base64(salt), iterations: Number(iterations) })
      const signed = `c=biws,r=${nonce}`
      const all = `${bare},${serverFirst},${signed}`
      return {
        clientFinal: `${signed},p=${xor(keys.clientKey, hmac(keys.storedKey, all)).toString('base64')}`,
        serverFinal: `v=${hmac(keys.serverKey, all).toString('base64')}`,
      }
    },
  }
}
