import { isUtf8 } from 'node:buffer'
import { keyOfTenant } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { quoteText } from '../db/quoting.ts'
import type { AnalyzedText } from './analyzer.ts'
import type { Slot } from './constants.ts'
import type { Pin } from './pins.ts'
import type { Comparison } from './predicates.ts'

// Reads the tenants of one execution of a statement. The proxy calls `namedBy` before it routes the statement.
//
// The analysis of a statement is cached without its values. It has only pins, which say where the tenants are: in certain
// literals or Bind parameters (slots), or in a setting. For `where tenant_id = $1`, the pin has the slot `$1`, and this file
// decodes that parameter, in text or binary format. For `where id = $1`, the pin is a unique key, and the result is a look-up: a
// query for the tenant of that row. If a value is uncertain, the execution counts as open: it may reach any tenant.

/** A parameter of a Bind message. */
export interface Bound {
  readonly value: Buffer | null
  readonly isBinary: boolean
  /** The OID of the type that the Parse message declared, or 0. */
  readonly type: number
}

/** The tenants of one run of a statement. If both lists are empty, it can match no row of a tenant. */
export interface Named {
  /** The tenant ids as text, each valid for the type of the tenant column. */
  readonly tenants: string[]
  /** Queries that each return one more tenant, as text. If one returns no row, the tenants are not known. */
  readonly lookUps: string[]
  /**
   * The look-ups of parents that confine their children only if they have a tenant, each with its result for a global row. With
   * that result, the statement may reach any tenant.
   */
  readonly openIf?: ReadonlyMap<string, string> | undefined
}

/** A decoded value: null for SQL's NULL, and undefined if it cannot be decoded. */
type Value = string | null | undefined

/**
 * For each type of tenant ids, the OIDs of the PostgreSQL types that can hold it (such as int8, int2 and int4), and of their
 * arrays.
 */
const OIDS: Record<KeyType, readonly number[]> = {
  bigint: [20, 21, 23, 1005, 1007, 1016],
  uuid: [2950, 2951],
  text: [25, 1043, 1009, 1015],
}
/** The OIDs by which a client leaves a parameter's type to PostgreSQL: unspecified, and `unknown`. */
const UNTYPED = new Set([0, 705])
const [BOOLEAN, NUMERIC] = [16, 1700]
/** The spellings of booleans that drivers send. */
const BOOLEANS: ReadonlyMap<string | undefined, string> = new Map([
  ...['t', 'true', '1'].map((text) => [text, 'true'] as const),
  ...['f', 'false', '0'].map((text) => [text, 'false'] as const),
])
/** Reading more values than this would hold up other sessions, so such a statement counts as open. */
const LIMITS = { arrayBytes: 512 * 1024, bytes: 4 * 1024 * 1024, values: 10_000 }
/** The most bytes of values in one comparison that is copied into a probe, a query that finds a statement's tenants. */
const COMPARED_BYTES_MAX = 64 * 1024
/** The most look-ups for one value in the first column of a composite key. */
const COMBINATIONS_MAX = 100
/** The OIDs of `timestamptz` and `interval`. */
const TIME_OIDS: readonly number[] = [1184, 1186]
/** Matches a time with its offset, which means the same under all settings. */
const EXACT_TIME = /^\d{4}-\d\d-\d\d[ T]\d\d:[\d:.]+(?:Z|[+-][\d:]+)$/
const UUID_BYTES = 16
/** A binary array begins with five int32: its dimensions, flags, element type, length and lower bound. */
const ARRAY_HEAD_BYTES = 20

const textOf = (bytes: Buffer): Value => (isUtf8(bytes) ? bytes.toString() : undefined)

/** Decodes a binary value. @param mayBeFloat another occurrence of the parameter may have given it a float type */
function binary(bytes: Buffer, type: KeyType, mayBeFloat: boolean): Value {
  if (type === 'text') return textOf(bytes)
  if (type === 'uuid') return bytes.length === UUID_BYTES ? bytes.toString('hex') : undefined
  if (bytes.length === 2) return String(bytes.readInt16BE())
  if (bytes.length !== 4 && bytes.length !== 8) return undefined
  // The bytes may be a float. If they read as a whole number, the value is ambiguous. A float with a fraction would equal no row
  // at all, so reading it as an integer does no harm.
  const float = bytes.length === 4 ? bytes.readFloatBE() : bytes.readDoubleBE()
  if (mayBeFloat && float !== 0 && Number.isInteger(float)) return undefined
  return String(bytes.length === 4 ? bytes.readInt32BE() : bytes.readBigInt64BE())
}

/** Decodes a one-dimensional array in binary format, whose header names the type of its elements. */
function binaryArray(bytes: Buffer, type: KeyType): Value[] {
  if (bytes.length >= 4 && bytes.readInt32BE() === 0) return []
  if (bytes.length < ARRAY_HEAD_BYTES || bytes.readInt32BE() !== 1 || !OIDS[type].includes(bytes.readInt32BE(8)))
    return [undefined]
  const values: Value[] = []
  for (let at = ARRAY_HEAD_BYTES; at + 4 <= bytes.length;) {
    const length = bytes.readInt32BE(at)
    const start = at + 4
    at = start + Math.max(length, 0)
    values.push(length < 0 ? null : binary(bytes.subarray(start, at), type, false))
  }
  return values
}

/** Decodes a one-dimensional array in text format, unless its elements have escapes, commas or braces. */
function textArray(text: Value): Value[] {
  if (text === '{}') return []
  const inner = /^\{([^{}\\]+)\}$/.exec(text ?? '')?.[1]
  return (inner?.split(',') ?? ['']).map((element) => {
    const [, quoted, bare] = /^ *(?:"([^"]*)"|([^"\s]+)) *$/.exec(element) ?? []
    return bare?.toLowerCase() === 'null' ? null : (quoted ?? bare)
  })
}

/**
 * Decodes one Bind parameter, which may be an array. The result is `[undefined]` unless it is certain how PostgreSQL reads it.
 *
 * The slot's flags name the risks. `isRepeated`: PostgreSQL may have inferred the parameter's type from another occurrence.
 * `needsOwnType`: with a type other than the column's, an `=` of the application may apply. `mayBeText`: without a declared type,
 * PostgreSQL may take the parameter as `text`.
 */
function parameterValues(
  bound: Bound | undefined,
  type: KeyType,
  { isArray, isRepeated, needsOwnType, mayBeText }: Extract<Slot, { parameter: number }>,
): Value[] {
  if (bound === undefined) return [undefined]
  const { value, isBinary, type: oid } = bound
  if (value === null) return [null]
  if (needsOwnType === true && (UNTYPED.has(oid) ? isRepeated : !OIDS[type].includes(oid))) return [undefined]
  const isText = OIDS.text.includes(oid)
  // A parameter can be read if it is text, untyped, or of the tenant's type. A `numeric` can be read only in text format.
  const hasMatchingType =
    isText || UNTYPED.has(oid) || OIDS[type].includes(oid) || (oid === NUMERIC && type === 'bigint' && !isBinary)
  if (!hasMatchingType) return [undefined]
  if (!isBinary) return isArray ? textArray(textOf(value)) : [textOf(value)]
  if (isArray) return binaryArray(value, type)
  if (mayBeText === true && UNTYPED.has(oid) && type !== 'text') return [undefined]
  return [isText ? textOf(value) : binary(value, type, isRepeated && UNTYPED.has(oid))]
}

function slotValues(
  slot: Slot,
  type: KeyType,
  literals: AnalyzedText['literals'],
  parameters: readonly Bound[],
): Value[] {
  if ('parameter' in slot) return parameterValues(parameters[slot.parameter - 1], type, slot)
  const value = literals[slot.literal]
  return slot.isArray ? textArray(value) : [slot.isNegated === true ? value && `-${value}` : value]
}

/** Returns `true` or `false` for a literal or parameter that is certainly a boolean. */
function booleanValue(slot: Slot, literals: AnalyzedText['literals'], parameters: readonly Bound[]): Value {
  const read = (text: Value): Value => BOOLEANS.get(text?.toLowerCase())
  if ('literal' in slot) return read(literals[slot.literal])
  const { value, isBinary, type = -1 } = parameters[slot.parameter - 1] ?? {}
  if (!value) return value
  if (type !== BOOLEAN && !(UNTYPED.has(type) && !slot.isRepeated)) return undefined
  return isBinary ? (value.length === 1 ? String(value[0] !== 0) : undefined) : read(textOf(value))
}

/** Returns the text of a timestamp or interval. A parameter must be in text format, and certainly have one of these types. */
function timeValue(slot: Slot, literals: AnalyzedText['literals'], parameters: readonly Bound[]): Value {
  if ('literal' in slot) return literals[slot.literal]
  const { value, isBinary, type = -1 } = parameters[slot.parameter - 1] ?? {}
  const isTime = TIME_OIDS.includes(type) || (UNTYPED.has(type) && !slot.isRepeated)
  return value && (isTime && !isBinary ? textOf(value) : undefined)
}

/**
 * Returns the values other than NULL with which an execution compares a column, or undefined if one is uncertain. Probes copy
 * them into their conditions. With `fromNow`, the values are intervals relative to `now()`.
 */
export function comparedValues(
  { slots, type, fromNow }: Pick<Comparison, 'slots' | 'type' | 'fromNow'>,
  literals: AnalyzedText['literals'],
  parameters: readonly Bound[],
): string[] | undefined {
  const sizeOf = (slot: Slot): number =>
    ('literal' in slot ? literals[slot.literal] : parameters[slot.parameter - 1]?.value)?.length ?? 0
  if (slots.reduce((sum, slot) => sum + sizeOf(slot), 0) > COMPARED_BYTES_MAX) return undefined
  const values = slots
    .flatMap((slot) => {
      if (type === 'boolean') return booleanValue(slot, literals, parameters)
      return type === 'timestamptz'
        ? timeValue(slot, literals, parameters)
        : slotValues(slot, type, literals, parameters)
    })
    .filter((value) => value !== null)
  const isCertain = (value: Value): value is string =>
    typeof value === 'string' &&
    !value.includes('\0') &&
    (type === 'timestamptz'
      ? fromNow !== undefined || EXACT_TIME.test(value)
      : type === 'text' || type === 'boolean' || isKey(type, value))
  return values.every(isCertain) ? values : undefined
}

/** Whether the text is a valid tenant id of this type. */
function isValue(type: KeyType, text: string): boolean {
  try {
    keyOfTenant(type, text)
    return true
  } catch {
    return false
  }
}

/** Whether the text is a valid value of a column of this type. Unlike a tenant id, that can be negative. */
const isKey = (type: KeyType, text: string): boolean => isValue(type, type === 'bigint' ? text.replace(/^-/, '') : text)

/**
 * Returns the end of a look-up for each combination of values in the further columns of a composite key, or undefined if a value
 * is uncertain, or if there are too many.
 */
function restOfKey(
  { key }: Pin,
  literals: AnalyzedText['literals'],
  parameters: readonly Bound[],
): string[] | undefined {
  let ends = ['']
  for (const { sql, slots, type } of key?.rest ?? []) {
    const given = comparedValues({ slots, type }, literals, parameters)
    if (given === undefined || !given.every((value) => isKey(type, value))) return undefined
    const values = [...new Set(given)]
    if (ends.length * values.length > COMBINATIONS_MAX) return undefined
    ends = ends.flatMap((end) => values.map((value) => `${end}${sql}${quoteText(value)}::${type}`))
  }
  return ends
}

/**
 * Returns the queries that read the settings in which a pin finds its tenants, as for `current_setting('app.tenant')`. The
 * setting's name is fixed, or is in the pin's slots. A query gives no row unless the pin's `condition` holds in the session.
 */
export function settingQueries({ setting, slots }: Pin, literals: AnalyzedText['literals']): string[] {
  if (setting === undefined) return []
  const names =
    setting.name === undefined
      ? slots.map((slot) => ('literal' in slot ? literals[slot.literal] : undefined))
      : [setting.name]
  return names.map((name) =>
    name === undefined
      ? 'select null'
      : `select coalesce(pg_catalog.current_setting(${quoteText(name)}, true), '') where ${setting.condition}`,
  )
}

/**
 * Returns the tenants that an execution names, or undefined if it must be treated as open.
 *
 * @param settings the results of {@link settingQueries}, by query
 */
export function namedBy(
  { analysis, literals }: AnalyzedText,
  parameters: readonly Bound[] = [],
  settings?: ReadonlyMap<string, string | undefined>,
): Named | undefined {
  if (analysis.reach === 'open') return undefined
  const [tenants, lookUps] = [new Set<string>(), new Set<string>()]
  let openIf: Map<string, string> | undefined
  let bytes = 0
  for (const pin of analysis.pins) {
    const { slots, type, key, isInserted, isOptional } = pin
    if (pin.setting !== undefined) {
      for (const sql of settingQueries(pin, literals)) {
        const value = settings?.get(sql)
        // An empty setting equals no number and no UUID.
        if (value === '' && type !== 'text') continue
        if (value === undefined || !isValue(type, value)) return undefined
        tenants.add(value)
      }
      continue
    }
    const ends = key?.rest === undefined ? undefined : restOfKey(pin, literals, parameters)
    if (key?.rest !== undefined && ends === undefined) return undefined
    for (const slot of slots) {
      const literal = 'literal' in slot ? literals[slot.literal] : undefined
      bytes += ('parameter' in slot ? parameters[slot.parameter - 1]?.value : literal)?.length ?? 0
      if (bytes > (slot.isArray ? LIMITS.arrayBytes : LIMITS.bytes)) return undefined
      for (const value of slotValues(slot, type, literals, parameters)) {
        // A comparison with NULL matches no row, and so adds no tenant. An inserted NULL makes the execution open, below,
        // unless the row is then global, or gets its tenant from another pin.
        if (value === null && (!isInserted || isOptional === true)) continue
        if (key === undefined && typeof value === 'string' && tenants.has(value)) continue
        if (typeof value !== 'string' || !(key ? isKey : isValue)(type, value)) return undefined
        // `key` is set if the value is a unique key. `key.sql` is its look-up up to the value, and `ofValue` is `upper` or
        // `lower` if the statement applies that to the value.
        if (key === undefined) tenants.add(value)
        else {
          const typed = `${quoteText(value)}::${type}`
          for (const end of ends ?? ['']) {
            const sql = `${key.sql}${key.ofValue ? `pg_catalog.${key.ofValue}(${typed})` : typed}${end}`
            lookUps.add(sql)
            if (key.openIf !== undefined) (openIf ??= new Map()).set(sql, key.openIf)
          }
        }
        if (tenants.size + lookUps.size > LIMITS.values) return undefined
      }
    }
  }
  return { tenants: [...tenants], lookUps: [...lookUps], ...(openIf && { openIf }) }
}
