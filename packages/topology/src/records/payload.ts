import { digestOf } from '../rollouts/manifest.ts'

/** In each regional tier: `/payload/<digest>` has the value of a record of which the global tier has only the digest. */
export const PAYLOAD_PREFIX = '/payload/'

/** No record begins so: the others are JSON objects or zlib streams. */
const MARK = 'sha256:'
const REFERENCE_BYTES = MARK.length + 64

/** What the global tier stores in place of a value. */
export const referenceTo = (value: Uint8Array): Uint8Array => Buffer.from(MARK + digestOf(value))

/** The digest that a stored value names. Undefined if it is the value itself. */
export function referencedDigest(stored: Uint8Array): string | undefined {
  if (stored.length !== REFERENCE_BYTES) return undefined
  const text = Buffer.from(stored).toString('latin1')
  return text.startsWith(MARK) ? text.slice(MARK.length) : undefined
}
