import {
  EMPTY_KEY,
  EVERY_KEY,
  formatKey,
  keyBytes,
  keyOfBytes,
  keyspaceName,
  MeridianError,
  parseKey,
} from '@meridian/topology'
import type { Key, KeyRange, KeyspaceName } from '@meridian/topology'

/** A key with its keyspace, as users write it: `cities/FR/2988507`. */
export interface KeyPath {
  readonly keyspace: KeyspaceName
  readonly key: Key
  /** It was typed as an integer, and got its leading zeros. */
  readonly integerKeys?: boolean
}

/** The first `/` separates them; the rest is the key, with its slashes, in the text form of `parseKey`. */
export function parseKeyPath(text: string): KeyPath {
  const slash = text.indexOf('/')
  if (slash < 0) {
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${JSON.stringify(text)} is not a key: write KEYSPACE/KEY, such as cities/FR/2988507`,
    )
  }
  return { keyspace: keyspaceName(text.slice(0, slash)), key: parseKey(text.slice(slash + 1)) }
}

export function formatKeyPath({ keyspace, key }: KeyPath): string {
  return `${keyspace}/${formatKey(key)}`
}

/** The keys that begin with `prefix`. */
export function prefixRange(prefix: Key): KeyRange {
  const bytes = keyBytes(prefix)
  // The upper bound is the lowest key above all of them: raise the last byte that can be raised and cut the rest.
  const last = bytes.findLastIndex((byte) => byte < 0xff)
  if (last < 0) return prefix === EMPTY_KEY ? EVERY_KEY : { start: prefix, end: EMPTY_KEY }
  const end = Uint8Array.from(bytes.subarray(0, last + 1))
  end[last] = (end[last] ?? 0) + 1
  return { start: prefix, end: keyOfBytes(end) }
}
