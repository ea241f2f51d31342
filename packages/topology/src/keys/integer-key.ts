import { formatKey, formatKeyRange, keyOfText } from './key.ts'
import type { Key, KeyRange } from './key.ts'

/** Digits of the key of an integer: those of the largest `bigint`. */
const DIGITS = 19

/** Whether the key would mean another one in a keyspace of integers. */
export const isShortNumber = (key: Key): boolean => key.length < DIGITS && /^[0-9]+$/.test(key)

/** The key that a person means in a keyspace of integers: `42` gets its leading zeros. Other keys stay. */
export const asIntegerKey = (key: Key): Key => (isShortNumber(key) ? keyOfText(key.padStart(DIGITS, '0')) : key)

/** A range, or something else that knows the keys of its keyspace. */
interface Keyed {
  readonly integerKeys?: boolean | undefined
}

const shortened = ({ integerKeys }: Keyed, key: Key): Key =>
  integerKeys === true && key.length === DIGITS ? (key.replace(/^0+(?=[0-9]+$)/, '') as Key) : key

/** A key for people: in a keyspace of integers, without leading zeros. JSON keeps the form of `formatKey`. */
export const formatBound = (of: Keyed, key: Key): string => formatKey(shortened(of, key))

/** Such as `[42, 43)`. */
export const formatBounds = (range: Keyed & KeyRange): string =>
  formatKeyRange({ start: shortened(range, range.start), end: shortened(range, range.end) })

/** A range as commands take it, such as `shop/42`. */
export const formatPlace = (range: Keyed & { readonly keyspace: string; readonly start: Key }): string =>
  `${range.keyspace}/${formatBound(range, range.start)}`
