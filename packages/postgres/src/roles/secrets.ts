import { hash } from 'node:crypto'

// Passwords are compared by fingerprints, which are stored in a table and so get into dumps. A fingerprint is a hash of the
// salt alone, which PostgreSQL draws anew for each password, and tells to anybody who begins a login. Anything that depends
// on the password would let a reader of that table test guesses.

/** A SCRAM secret, and the id of its role. */
export interface RoleSecret {
  readonly id: string
  readonly secret: string
}

/** The fingerprint of every MD5 hash. Proxies cannot use one, so it is not copied. */
export const MD5 = 'md5'

const digest = (text: string): string => hash('sha256', text).slice(0, 24)

/** @param salt in base64 */
export const saltFingerprint = (salt: string): string => digest(salt)

export function fingerprintOf(secret: string): string {
  const salt = /^SCRAM-SHA-256\$\d+:([^$]+)\$/.exec(secret)?.[1]
  return salt === undefined ? MD5 : saltFingerprint(salt)
}

/** Removes the hash of the whole secret, which release 0.7.0 has stored after a space. */
export const withoutSecretHash = (fingerprint: string | null): string | null => fingerprint?.replace(/ .*/, '') ?? null

export const isSamePassword = (a: string, b: string): boolean => withoutSecretHash(a) === withoutSecretHash(b)

export const findSecret = (secrets: readonly RoleSecret[], id: string, fingerprint: string): string | undefined =>
  fingerprint === MD5
    ? undefined
    : secrets.find((each) => each.id === id && isSamePassword(fingerprintOf(each.secret), fingerprint))?.secret
