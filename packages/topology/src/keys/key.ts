import { MeridianError } from '../errors.ts'
import { quoted } from '../text/text.ts'

/**
 * A key: a string of bytes, held as a JavaScript string with one character (0-255) per byte.
 *
 * So `<` compares bytes, keys are immutable and work as map keys, and a lookup allocates nothing. Never cast a string to a key: use
 * `keyOfText`, `keyOfBytes` or `parseKey`.
 */
export type Key = string & { readonly __brand: 'Key' }

/** Largest key, bytes. */
export const KEY_BYTES_MAX = 1024

/** The lowest key. As the end of an interval it means "unbounded". */
export const EMPTY_KEY = '' as Key

/** The key of the UTF-8 bytes of `text`. */
export function keyOfText(text: string): Key {
  return keyOfBytes(Buffer.from(text, 'utf8'))
}

/** For digits that a program has written. It does not check them. */
export const keyOfHex = (hex: string): Key => keyOfBytes(Buffer.from(hex, 'hex'))

/** @throws MeridianError KEY_TOO_LARGE beyond KEY_BYTES_MAX */
export function keyOfBytes(bytes: Uint8Array): Key {
  if (bytes.length > KEY_BYTES_MAX) {
    throw new MeridianError('KEY_TOO_LARGE', `a key has at most ${KEY_BYTES_MAX} bytes, this one has ${bytes.length}`)
  }
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  return buffer.toString('latin1') as Key
}

export function keyBytes(key: Key): Uint8Array {
  return Buffer.from(key, 'latin1')
}

/**
 * The key as text for people. Printable ASCII stays, `\` is doubled, and every other byte becomes `\xNN`. So does a space at either
 * end, because it would not be visible. `parseKey` reads the text back.
 */
export function formatKey(key: Key): string {
  return key.replace(/[^\x20-\x7e]|\\|^ +| +$/g, escaped)
}

const escaped = (text: string): string =>
  Array.from(text, (char) => (char === '\\' ? '\\\\' : `\\x${char.charCodeAt(0).toString(16).padStart(2, '0')}`)).join(
    '',
  )

/** Reads a key that a person typed. `\xNN` and `\\` are escapes; all other characters become their UTF-8 bytes. */
export function parseKey(text: string): Key {
  const bytes: Buffer[] = []
  for (const part of text.split(/(\\x[0-9a-fA-F]{2}|\\\\)/)) {
    if (part === '\\\\') bytes.push(Buffer.from('\\'))
    else if (/^\\x[0-9a-fA-F]{2}$/.test(part)) bytes.push(Buffer.from([Number.parseInt(part.slice(2), 16)]))
    else if (part.includes('\\'))
      throw new MeridianError('INVALID_ARGUMENT', `bad escape in key ${quoted(text)}: use \\xNN or \\\\`)
    else bytes.push(Buffer.from(part, 'utf8'))
  }
  return keyOfBytes(Buffer.concat(bytes))
}

/** A half-open interval of keys: `start` included, `end` excluded, an empty `end` means unbounded. */
export interface KeyRange {
  readonly start: Key
  readonly end: Key
}

export const EVERY_KEY: KeyRange = { start: EMPTY_KEY, end: EMPTY_KEY }

export function rangeIsEmpty(range: KeyRange): boolean {
  return range.end !== EMPTY_KEY && range.start >= range.end
}

export function rangeContains(range: KeyRange, key: Key): boolean {
  return key >= range.start && (range.end === EMPTY_KEY || key < range.end)
}

/** Order of interval ends, where the empty key is above all others. */
export function compareEnds(a: Key, b: Key): number {
  if (a === b) return 0
  if (a === EMPTY_KEY) return 1
  if (b === EMPTY_KEY) return -1
  return a < b ? -1 : 1
}

export function rangesOverlap(a: KeyRange, b: KeyRange): boolean {
  return (b.end === EMPTY_KEY || a.start < b.end) && (a.end === EMPTY_KEY || b.start < a.end)
}

/** Index of the last item that starts at or below `key`; -1 if there is none. @param sorted by start */
export function lastAtOrBelow(sorted: readonly Pick<KeyRange, 'start'>[], key: Key): number {
  let low = -1
  let high = sorted.length - 1
  while (low < high) {
    const middle = (low + high + 1) >>> 1
    const item = sorted[middle]
    if (item !== undefined && item.start <= key) low = middle
    else high = middle - 1
  }
  return low
}

export function formatKeyRange(range: KeyRange): string {
  return `[${formatKey(range.start)}, ${range.end === EMPTY_KEY ? '∞' : formatKey(range.end)})`
}
