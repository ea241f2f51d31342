import type { TypeOids } from './type-oids.ts'

// Translates the OIDs of types inside values, for a session that has moved to a database where user-defined types have other
// OIDs. A binary array or record contains the OIDs of its elements' types. A type's `kind` is its `typtype`, or `a` for an
// array. The formats are those of PostgreSQL's functions `array_send`, `record_send`, `range_send` and `multirange_send`.

export const BUILT_IN = {
  text: 25,
  oid: 26,
  oids: 1028,
  regtype: 2206,
  regtypes: 2211,
  record: 2249,
  records: 2287,
} as const

type OidMap = (oid: number) => number

/** Whether a binary value of this type can have the OID of a user's type in it. */
export function carriesOids(type: number, oids: TypeOids): boolean {
  if (type === BUILT_IN.regtype || type === BUILT_IN.regtypes) return true
  if (type === BUILT_IN.record || type === BUILT_IN.records) return true
  const found = oids.types.get(type)
  if (found === undefined || found.kind === 'b' || found.kind === 'e') return false
  return found.kind === 'a' || found.kind === 'c' || carriesOids(found.inner, oids)
}

/** Changes, in place, the OIDs with which a binary value of the database names the types of its parts. */
export function translateInside(value: Buffer, type: number, oids: TypeOids): void {
  if (!carriesOids(type, oids)) return
  const { kind, inner = 0 } = oids.types.get(type) ?? {}
  const part = (at: number, partType: number): number =>
    withValue(value, at, (each) => translateInside(each, partType, oids))
  if (type === BUILT_IN.regtype) swap(value, 0, oids.toClient)
  else if (kind === 'd') translateInside(value, inner, oids)
  else if (kind === 'c' || type === BUILT_IN.record)
    for (let at = 4; at < value.length;) at = part(at + 4, swap(value, at, oids.toClient))
  else if (kind === 'm') for (let at = 4; at < value.length;) at = part(at, inner)
  else if (kind === 'r') for (let at = 1; at < value.length;) at = part(at, inner)
  else {
    const element = swap(value, 8, oids.toClient)
    if (carriesOids(element, oids)) for (let at = firstElement(value); at < value.length;) at = part(at, element)
  }
}

/** Translates the text of a number, or of an array or list of numbers. Any other text stays as it is. */
export const mapDigits = (text: string, map: OidMap): string =>
  /^[\d\s{},"]*$/.test(text.replaceAll(/null/gi, ''))
    ? text.replaceAll(/\d+/g, (oid) => String(map(Number(oid))))
    : text

/** Translates a binary OID or integer, or an array of them. Undefined if a number does not fit its type any more. */
export function mapBinary(value: Buffer, map: OidMap): Buffer | undefined {
  const copy = Buffer.from(value)
  let fits = true
  const mapOne = (number: Buffer): void => {
    if (number.length === 4 || (number.length === 8 && number.readUInt32BE() === 0))
      swap(number, number.length - 4, map)
    else if (number.length === 2 && map(number.readInt16BE()) < 2 ** 15) number.writeInt16BE(map(number.readInt16BE()))
    else if (number.length === 2) fits = false
  }
  // An array's header alone has 12 bytes, so a shorter value is a single number.
  if (copy.length < 12) mapOne(copy)
  else for (let at = firstElement(copy); at + 4 <= copy.length;) at = withValue(copy, at, mapOne)
  return fits ? copy : undefined
}

/** Translates the OID at an offset in place, and returns the OID that was there. */
export function swap(bytes: Buffer, at: number, map: OidMap): number {
  const oid = bytes.readUInt32BE(at)
  bytes.writeUInt32BE(map(oid), at)
  return oid
}

/**
 * Returns the offset of a binary array's first element: after the number of dimensions, a flag, the type of the elements,
 * and two numbers for each dimension.
 */
const firstElement = (array: Buffer): number => 12 + 8 * array.readUInt32BE()

/** Calls `use` with the length-prefixed value at an offset, unless it is NULL. Returns the offset behind the value. */
function withValue(bytes: Buffer, at: number, use: (value: Buffer) => void): number {
  const length = bytes.readInt32BE(at)
  if (length >= 0) use(bytes.subarray(at + 4, at + 4 + length))
  return at + 4 + Math.max(0, length)
}
