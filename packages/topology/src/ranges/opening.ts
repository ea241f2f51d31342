import { formatKey, formatKeyRange, keyBytes, keyOfBytes, rangeContains } from '../keys/key.ts'
import type { Key } from '../keys/key.ts'
import { refuse } from './ownership-rules.ts'
import { SHARDS_PER_PAGE_MAX } from '../pages/page.ts'
import type { RangeDescriptor } from './range-descriptor.ts'
import { cutText } from '../text/text.ts'

/** The range at `start` gets one shard that begins there, and one at each of `bounds`. */
export interface Opening {
  readonly start: Key
  readonly bounds: readonly Key[]
}

/** The stored bounds of an opening, or `unreadable` if this version cannot read them. */
export type OpeningBounds = readonly Key[] | 'unreadable'

/**
 * The starts of the shards of `range`, in key order.
 *
 * @throws MeridianError TOO_MANY_SHARDS; KEY_OUTSIDE_RANGE; INVALID_ARGUMENT if the bounds do not rise
 */
export function shardStarts(range: RangeDescriptor, bounds: readonly Key[]): readonly Key[] {
  const named = `range ${range.rangeId} ${formatKeyRange(range)}`
  const starts = [range.start, ...bounds]
  if (starts.length > SHARDS_PER_PAGE_MAX) {
    refuse('TOO_MANY_SHARDS', `${named} would have ${starts.length} shards; a range has at most ${SHARDS_PER_PAGE_MAX}`)
  }
  let last = range.start
  for (const bound of bounds) {
    if (!rangeContains(range, bound)) {
      refuse('KEY_OUTSIDE_RANGE', `shard bound ${formatKey(bound)} lies outside ${named}`)
    }
    if (bound <= last)
      refuse('INVALID_ARGUMENT', `shard bound ${formatKey(bound)} is not above the one before it`, {
        field: 'openings',
      })
    last = bound
  }
  return starts
}

/**
 * The value of `openingKey`: `{"bounds":["VVMvNDU="]}`. Keys are in base64, because 40 ranges with 512 bounds of 33 bytes each must
 * fit into one transaction.
 */
export function encodeOpening(bounds: readonly Key[]): Uint8Array {
  return Buffer.from(JSON.stringify({ bounds: bounds.map((key) => Buffer.from(keyBytes(key)).toString('base64')) }))
}

/** Ignores fields of a newer version. @throws Error if `encodeOpening` did not write the bytes */
export function decodeOpening(bytes: Uint8Array): readonly Key[] {
  const text = Buffer.from(bytes).toString()
  const { bounds } = Object(JSON.parse(text)) as Readonly<Record<string, unknown>>
  if (!Array.isArray(bounds)) throw new Error(`stored opening has no bounds: ${cutText(text, 160)}`)
  return bounds.map((bound: unknown) => keyOfBytes(Buffer.from(String(bound), 'base64')))
}
