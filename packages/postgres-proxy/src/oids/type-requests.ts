import type { TypeQuery } from '@meridian/postgres/type-query'
import { parseBind } from '../wire/bind.ts'
import { CLIENT, Fields, HEADER_BYTES, int16, message } from '../wire/messages.ts'
import type { SqlError } from '../wire/sql-error.ts'
import type { TypeOids } from './type-oids.ts'
import { untranslatable } from './type-query.ts'
import { mapBinary, mapDigits } from './type-values.ts'

// Rewrites a client's messages after its session has moved to another database, where user-defined types have other OIDs
// than the client has cached. A `TypeQuery` says which literals and parameters of a catalog query hold such OIDs. A value
// that may be something else is never changed: the statement is refused instead.

/** `name`, `text`, `unknown`, `bpchar` and `varchar`: their binary form is their text. */
const TEXT_TYPES: ReadonlySet<number> = new Set([19, 25, 705, 1042, 1043])
/** Translating more than this would delay other sessions. It is enough for tens of thousands of types. */
const OID_BYTES_MAX = 512 * 1024

const unsure = (value: string): SqlError =>
  untranslatable(`the proxy cannot tell whether ${value} stands only for a type in this statement`)

/** Returns the SQL text with the OIDs in its literals translated. */
export function textFor(sql: string, { values }: TypeQuery, oids: TypeOids): string | SqlError {
  let translated = sql
  for (const value of values.toReversed()) {
    if (!('text' in value)) continue
    const text = mapDigits(value.text, oids.toServer)
    if (text === value.text) continue
    if (!value.isCertain) return unsure('a number')
    translated = translated.slice(0, value.start) + text + translated.slice(value.start + value.text.length)
  }
  return translated
}

/** Translates a whole Parse. Returns undefined if nothing changes. @param sql a text that replaces the message's own */
export function parseFor(whole: Buffer, sql: string | undefined, oids: TypeOids): Buffer | undefined {
  const start = whole.indexOf(0, HEADER_BYTES) + 1
  const end = whole.indexOf(0, start)
  const fields = new Fields(whole, end + 1)
  const declared = Array.from({ length: fields.int16() }, () => fields.int32() >>> 0)
  const types = declared.map(oids.toServer)
  if (sql === undefined && types.every((type, at) => type === declared[at])) return undefined
  const text = sql ?? whole.subarray(start, end + 1)
  return message(CLIENT.parse, whole.subarray(HEADER_BYTES, start), text, int16(types.length), ...types)
}

/** Translates the parameters of a whole Bind. @param types the parameter types that its Parse has declared */
export function bindFor(whole: Buffer, query: TypeQuery, types: readonly number[], oids: TypeOids): Buffer | SqlError {
  const { head, parameters, tail } = parseBind(whole)
  const translated = parameters.map(({ value }) => value)
  let bytes = 0
  for (const each of query.values) {
    const at = 'parameter' in each ? each.parameter : -1
    const { value = null, isBinary = false } = parameters[at] ?? {}
    if (value === null) continue
    if ((bytes += value.length) > OID_BYTES_MAX)
      return untranslatable(`this statement has more than ${OID_BYTES_MAX} bytes of such OIDs in its parameters`)
    const isText = !isBinary || TEXT_TYPES.has(types[at] ?? 0)
    const mapped = isText
      ? Buffer.from(mapDigits(value.toString('latin1'), oids.toServer), 'latin1')
      : mapBinary(value, oids.toServer)
    if (mapped === undefined) return untranslatable(`the OID in $${at + 1} does not fit a smallint here`)
    if (!each.isCertain && !mapped.equals(value)) return unsure(`$${at + 1}`)
    translated[at] = mapped
  }
  return message(CLIENT.bind, head, ...translated.flatMap((value) => (value ? [value.length, value] : [-1])), tail)
}
