import { CLIENT, Fields, HEADER_BYTES, int16, message, SERVER } from '../wire/messages.ts'
import type { TypeList } from './type-lists.ts'

type OidMap = ReadonlyMap<number, number>

/** For a type that only the present database has, if the client knows its OID as another type. */
const SPARE_OIDS = 2 ** 31 - 1
const OID_TYPE = 26
/** A query of a driver about types. */
const ABOUT_TYPES = /\bpg_(?:type|enum|range|attribute)\b/i
/** Those that take the OID of a type, not of a table. */
const BY_TYPE = /\bpg_(?:type|enum|range)\b/i
const OID_LITERALS = /(?<=\b(?:oid|typelem|enumtypid|rngtypid)\s*(?:=\s*|in\s*\())[\d\s,']+/gi

/** How a statement deals with OIDs of types: in its rows, or also in its parameters. */
export type TypeQuery = 'tells' | 'asks'

export const typeQueryOf = (sql: string): TypeQuery | undefined =>
  ABOUT_TYPES.test(sql) && /^\W*(?:select|with)\b/i.test(sql) ? (BY_TYPE.test(sql) ? 'asks' : 'tells') : undefined

const made = new WeakMap<TypeList, WeakMap<TypeList, TypeOids | undefined>>()

/**
 * Drivers learn the OIDs of types once, and keep them. So a session that has left the database of its login still gets that
 * one's OIDs: in descriptions, and in queries about types. PostgreSQL and drivers ignore those inside binary arrays.
 */
export class TypeOids {
  readonly #toClient = new Map<number, number>()
  readonly #toServer = new Map<number, number>()

  /** Undefined if there is nothing to translate. */
  static between(login: TypeList | undefined, present: TypeList | undefined): TypeOids | undefined {
    if (login === undefined || present === undefined || login === present) return undefined
    const known = made.get(login) ?? new WeakMap<TypeList, TypeOids | undefined>()
    made.set(login, known)
    if (!known.has(present)) {
      const oids = new TypeOids(login, present)
      known.set(present, oids.#toClient.size === 0 ? undefined : oids)
    }
    return known.get(present)
  }

  private constructor(login: TypeList, present: TypeList) {
    const taken = new Set(login.values())
    for (const [name, oid] of present) {
      const told = login.get(name) ?? (taken.has(oid) ? SPARE_OIDS - oid : oid)
      if (told === oid) continue
      this.#toClient.set(oid, told)
      this.#toServer.set(told, oid)
    }
  }

  /** Of a whole RowDescription, ParameterDescription, or DataRow of a query about types. */
  answer(whole: Buffer): Buffer {
    const [[type = 0], fields] = [whole, new Fields(whole)]
    const count = fields.int16()
    if (type === SERVER.dataRow) return message(type, ...values(fields, count, this.#toClient))
    const copy = Buffer.from(whole)
    for (let column = 0, at = HEADER_BYTES + 2; column < count; column++) {
      // The name, the table and the number of a column come before its type.
      if (type === SERVER.rowDescription) at = copy.indexOf(0, at) + 7
      swap(copy, at, this.#toClient)
      at += type === SERVER.rowDescription ? 12 : 4
    }
    return copy
  }

  /** Of a whole Parse, Query, or Bind of a query that asks about types. */
  request(whole: Buffer): Buffer {
    const [[type = 0], fields] = [whole, new Fields(whole)]
    const first = fields.string()
    if (type === CLIENT.query) return message(type, this.#text(first))
    const second = fields.string()
    const count = fields.int16()
    if (type === CLIENT.parse) {
      const types = Array.from({ length: count }, () => fields.int32() >>> 0)
      return message(
        type,
        first,
        this.#text(second),
        int16(count),
        ...types.map((oid) => this.#toServer.get(oid) ?? oid),
      )
    }
    const formats = fields.bytes(2 * count)
    return message(
      type,
      first,
      second,
      int16(count),
      formats,
      ...values(fields, fields.int16(), this.#toServer),
      fields.rest(),
    )
  }

  #text(sql: string): string {
    // There, `oid` may be that of a table.
    if (typeQueryOf(sql) !== 'asks' || /\bpg_class\b/i.test(sql)) return sql
    return sql.replaceAll(OID_LITERALS, (list) => digits(list, this.#toServer))
  }
}

function swap(bytes: Buffer, at: number, map: OidMap): void {
  const oid = map.get(bytes.readUInt32BE(at))
  if (oid !== undefined) bytes.writeUInt32BE(oid, at)
}

const digits = (text: string, map: OidMap): string =>
  text.replaceAll(/\d+/g, (oid) => String(map.get(Number(oid)) ?? oid))

/** The count and the values, with each OID and each array of them mapped, in text or binary. */
function values(fields: Fields, count: number, map: OidMap): (number | Buffer)[] {
  const mapped = Array.from({ length: count }, () => fields.value()).flatMap((value) => {
    if (value === undefined) return [-1]
    const bytes = Buffer.from(/^(?:\d+|\{[\d," ]+\})$/.test(value) ? digits(value, map) : value, 'latin1')
    if (bytes.length === 4 || (bytes.length === 8 && bytes.readUInt32BE() === 0)) swap(bytes, bytes.length - 4, map)
    // One dimension without NULL: a head of 20 bytes, and then a length before each element.
    else if (
      bytes.length % 8 === 4 &&
      bytes.length > 20 &&
      bytes.readBigUInt64BE() === 1n << 32n &&
      bytes.readUInt32BE(8) === OID_TYPE
    )
      for (let at = 24; at < bytes.length; at += 8) swap(bytes, at, map)
    return [bytes.length, bytes]
  })
  return [int16(count), ...mapped]
}
