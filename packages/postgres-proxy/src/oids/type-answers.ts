import type { TypeQuery } from '@meridian/postgres/type-query'
import { Fields, HEADER_BYTES, int16, message, SERVER } from '../wire/messages.ts'
import type { TypeOids } from './type-oids.ts'
import { untranslatable } from './type-query.ts'
import { BUILT_IN, carriesOids, mapBinary, mapDigits, swap, translateInside } from './type-values.ts'

// Rewrites a database's responses for a session that has moved there from another database. User-defined types have other
// OIDs here, and the client must keep seeing those that its driver has cached. A column's description decides whether it is
// translated, never its value.

/** For each system catalog, by its OID: the numbers of the columns that hold OIDs of types. */
const TYPE_COLUMNS: ReadonlyMap<number, readonly number[]> = new Map([
  [1247, [1, 14, 15, 26]], // pg_type: oid, typelem, typarray, typbasetype
  [1249, [3]], // pg_attribute: atttypid
  [1259, [4]], // pg_class: reltype
  [3501, [2]], // pg_enum: enumtypid
  [3541, [1, 2, 3]], // pg_range: rngtypid, rngsubtype, rngmultitypid
])
/**
 * Byte offsets after a column's name in a RowDescription: its table, its number there, its type, size and modifier, and its
 * format.
 */
const AT = { table: 0, number: 4, type: 6, format: 16, end: 18 } as const

/** Translates a value of one column. It may change its argument. */
type Change = (value: Buffer) => Buffer | undefined

/** The translations of a row's values, by column index. If there is none, rows pass as they are. */
export type RowChanges = ReadonlyMap<number, Change>

export const NO_CHANGES: RowChanges = new Map()

/** Translates a whole ParameterDescription. */
export function parametersFor(whole: Buffer, oids: TypeOids): Buffer {
  const copy = Buffer.from(whole)
  for (let at = HEADER_BYTES + 2; at < copy.length; at += 4) swap(copy, at, oids.toClient)
  return copy
}

/**
 * Translates a whole RowDescription, and returns the changes that its rows need.
 *
 * @param query the statement, if it is about types
 */
export function descriptionFor(
  whole: Buffer,
  query: TypeQuery | undefined,
  oids: TypeOids,
): { description: Buffer; changes: RowChanges } {
  const description = Buffer.from(whole)
  const changes = new Map<number, Change>()
  const unchanged = (oid: number): number => {
    if (!oids.types.has(oid) || oids.toClient(oid) === oid) return oid
    throw untranslatable('the proxy cannot tell whether a computed OID in this answer is that of a type')
  }
  for (let column = 0, at = HEADER_BYTES + 2; at < whole.length; column++, at += AT.end) {
    at = whole.indexOf(0, at) + 1
    const type = swap(description, at + AT.type, oids.toClient)
    const table = whole.readUInt32BE(at + AT.table)
    const isBinary = whole.readInt16BE(at + AT.format) === 1
    const isOid = type === BUILT_IN.oid || type === BUILT_IN.oids
    // Table 0 means an expression. Its OIDs are translated if the query can only yield OIDs of types (`isPure`). Otherwise
    // they pass as they are, and one that might need a translation raises an error.
    const isComputed = isOid && table === 0 && query?.mayWrite === false
    const isType =
      (isOid && TYPE_COLUMNS.get(table)?.includes(whole.readInt16BE(at + AT.number))) ||
      (isComputed && query.isPure) ||
      query?.castColumns.includes(column)
    const map = isType ? oids.toClient : unchanged
    if ((isType || isComputed) && isBinary && type !== BUILT_IN.text)
      changes.set(column, (value) => mapBinary(value, map))
    else if (isType || isComputed)
      changes.set(column, (value) => Buffer.from(mapDigits(value.toString('latin1'), map), 'latin1'))
    else if (isBinary && carriesOids(type, oids))
      changes.set(column, (value) => {
        translateInside(value, type, oids)
        return value
      })
  }
  return { description, changes }
}

/** Translates a whole DataRow. */
export function rowFor(whole: Buffer, changes: RowChanges): Buffer {
  const fields = new Fields(Buffer.from(whole))
  const count = fields.int16()
  const values = Array.from({ length: count }, (_, column) => {
    const length = fields.int32()
    if (length === -1) return [length]
    const value = fields.bytes(length)
    const changed = changes.get(column)?.(value) ?? value
    return [changed.length, changed]
  })
  return message(SERVER.dataRow, int16(count), ...values.flat())
}
