import { KEY_BYTES_MAX } from '@meridian/topology'
import type { Key } from '@meridian/topology'

/** Bytes of a word. */
export const WORD = 4

/** To copy so many bytes one by one takes less time than a call of `Buffer.write`. */
const SHORT_KEY = 20

/** The key of the last `want`, followed by zeros. An entry that begins at the end of the longest key reads three more words. */
const WANTED = Buffer.alloc(KEY_BYTES_MAX + 3 * WORD)
const WANTED_VIEW = new DataView(WANTED.buffer, WANTED.byteOffset)
let wantedBytes = 0

/** Call this before a search, and again after a table was made. */
export function want(key: Key): void {
  if (key.length > SHORT_KEY) WANTED.write(key, 0, KEY_BYTES_MAX, 'latin1')
  else for (let at = 0; at < key.length; at += 1) WANTED[at] = key.charCodeAt(at)
  for (let at = key.length; at < wantedBytes; at += 1) WANTED[at] = 0
  wantedBytes = key.length
}

/** Four bytes of the wanted key, as a signed number in the same order. */
export const wordAt = (at: number): number => WANTED_VIEW.getInt32(at) ^ (1 << 31)
