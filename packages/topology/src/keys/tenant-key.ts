import { isUtf8 } from 'node:buffer'
import { MeridianError } from '../errors.ts'
import { quoted } from '../text/text.ts'
import { EMPTY_KEY, formatKey, KEY_BYTES_MAX, keyBytes, keyOfText } from './key.ts'
import type { Key, KeyRange } from './key.ts'

/** How tenants become keys. `bigint` also serves columns of `integer` and `smallint`, and `text` those of `varchar`. */
export type KeyType = 'bigint' | 'uuid' | 'text'

/** Tenants in one job. */
export const TENANT_ORDERS_MAX = 10_000

const BIGINT_MAX = 2n ** 63n - 1n
const UUID_MAX = 2n ** 128n - 1n
const PRINTED_UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/
const CHARACTER_MAX = 0x10_ffff
const SURROGATES = { first: 0xd800, count: 0x800 }

const digitsOf = (value: bigint): string => String(value).padStart(19, '0')
const uuidOf = (value: bigint): string =>
  value
    .toString(16)
    .padStart(32, '0')
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')

/**
 * The key of a tenant: 19 digits with leading zeros, a UUID in lower case, or the UTF-8 bytes of a text. Keys have the
 * order of their values.
 *
 * @throws MeridianError INVALID_ARGUMENT if it is no value of the type, or negative; KEY_TOO_LARGE.
 */
export function keyOfTenant(type: KeyType, tenant: string): Key {
  const refuse = (wanted: string): never => {
    throw new MeridianError('INVALID_ARGUMENT', `${quoted(tenant)} is no tenant of this keyspace: use ${wanted}`)
  }
  switch (type) {
    case 'bigint':
      // Proxies come here for each write. ASCII is its own key.
      if (/^\d{1,18}$/.test(tenant)) return tenant.padStart(19, '0') as Key
      if (!/^\d{1,19}$/.test(tenant) || BigInt(tenant) > BIGINT_MAX) refuse(`an integer from 0 to ${BIGINT_MAX}`)
      return keyOfText(digitsOf(BigInt(tenant)))
    case 'uuid':
      if (PRINTED_UUID.test(tenant)) return tenant as Key
      if (!/^[\da-f]{8}(-?[\da-f]{4}){3}-?[\da-f]{12}$/i.test(tenant)) refuse('a UUID')
      return keyOfText(uuidOf(BigInt(`0x${tenant.replaceAll('-', '')}`)))
    case 'text':
      if (tenant.includes('\0') || !tenant.isWellFormed()) refuse('Unicode text without NUL')
      return keyOfText(tenant)
  }
}

/** The lowest value whose key is not below `bound`; undefined if all are below it. So a range may end at any bytes. */
export function tenantAtOrAbove(type: KeyType, bound: Key): string | undefined {
  if (type === 'text') return textAtOrAbove(bound)
  const isBigint = type === 'bigint'
  if (isBigint && /^[0-8]\d{18}$/.test(bound)) return String(BigInt(bound))
  if (!isBigint && PRINTED_UUID.test(bound)) return bound
  const value = lowest(0n, isBigint ? BIGINT_MAX : UUID_MAX, (each) => (isBigint ? digitsOf : uuidOf)(each) >= bound)
  if (value === undefined) return undefined
  return isBigint ? String(value) : uuidOf(value)
}

/**
 * Global rows count as rows of the lowest tenant: 0, the nil UUID, or the empty text. So the first range of a keyspace is
 * their home, and has their fence, lease, streams and list of lost transactions.
 */
export const homeTenant = (type: KeyType): string => tenantAtOrAbove(type, EMPTY_KEY) ?? ''

/** The range of one tenant. It reaches to the next possible one, so no range without tenants is left between neighbours. */
export function spanOfTenant(type: KeyType, tenant: string): KeyRange {
  const key = keyOfTenant(type, tenant)
  if (type === 'text') return { start: key, end: keyOfText(`${tenant}\x01`) }
  const [value, max, textOf] =
    type === 'bigint' ? [BigInt(key), BIGINT_MAX, digitsOf] : [BigInt(`0x${key.replaceAll('-', '')}`), UUID_MAX, uuidOf]
  return { start: value === 0n ? EMPTY_KEY : key, end: value === max ? EMPTY_KEY : keyOfText(textOf(value + 1n)) }
}

/** The tenant whose range this is. Undefined: it is no `spanOfTenant`. */
export function soleTenantOf(type: KeyType, { start, end }: KeyRange): string | undefined {
  const tenant = tenantAtOrAbove(type, start)
  if (tenant === undefined || Buffer.byteLength(tenant) >= KEY_BYTES_MAX) return undefined
  const span = spanOfTenant(type, tenant)
  return span.start === start && span.end === end ? tenant : undefined
}

/** A tenant for people, as commands read it back: like `formatKey`, but letters of all scripts stay. */
export const formatTenant = (tenant: string): string =>
  tenant.replace(/[\p{C}\u2028\u2029\\]|^ +| +$/gu, (text) => formatKey(keyOfText(text)))

function textAtOrAbove(bound: Key): string | undefined {
  const bytes = Buffer.from(keyBytes(bound))
  const isText = (part: Buffer): boolean => isUtf8(part) && !part.includes(0)
  if (isText(bytes)) return bytes.toString()
  // The answer shares as much as it can with the bound, and then has one character that is above the rest.
  for (let length = bytes.length - 1; length >= 0; length--) {
    const head = bytes.subarray(0, length)
    if (!isText(head)) continue
    const isAbove = (index: bigint): boolean => Buffer.from(characterAt(index)).compare(bytes.subarray(length)) >= 0
    const index = lowest(1n, BigInt(CHARACTER_MAX - SURROGATES.count), isAbove)
    if (index !== undefined) return head.toString() + characterAt(index)
  }
  return undefined
}

const characterAt = (index: bigint): string =>
  String.fromCodePoint(Number(index) + (index < SURROGATES.first ? 0 : SURROGATES.count))

/** The lowest number from `min` to `max` for which `holds`, which holds for all above it too. */
function lowest(min: bigint, max: bigint, holds: (value: bigint) => boolean): bigint | undefined {
  if (!holds(max)) return undefined
  let [low, high] = [min, max]
  while (low < high) {
    const middle = (low + high) / 2n
    if (holds(middle)) high = middle
    else low = middle + 1n
  }
  return low
}
