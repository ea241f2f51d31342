import { ScalarType } from '@bufbuild/protobuf'
import type { DescField, DescMessage } from '@bufbuild/protobuf'
import {
  cutText,
  formatKey,
  invalidField,
  isMeridianError,
  keyBytes,
  MeridianError,
  parseKey,
} from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { isOptional } from './methods.ts'

// The JSON mapping of proto3, between JSON and the objects that ts-proto makes. It differs in this: keys are text,
// an answer has its default values too, and an error names its field.

export type Fields = Record<string, unknown>

/** Items of one list or map in a request. */
export const ITEMS_MAX = 10_000
/** Of one text in a request. Most fields allow less. */
export const TEXT_CHARS_MAX = 1024 * 1024
const DEPTH_MAX = 32

/** Bytes in a field of these names are keys. All others are Base64. */
const KEYS: ReadonlySet<string> = new Set(['key', 'at', 'start', 'starts', 'end', 'shard_bounds'])
export const isOpaque = (field: DescField): boolean => !KEYS.has(field.name)

const [INT32, UINT32] = [
  [-(2n ** 31n), 2n ** 31n - 1n],
  [0n, 2n ** 32n - 1n],
] as const
const [INT64, UINT64] = [
  [-(2n ** 63n), 2n ** 63n - 1n],
  [0n, 2n ** 64n - 1n],
] as const
export const INTEGER_BOUNDS: Partial<Record<ScalarType, readonly [bigint, bigint]>> = {
  [ScalarType.INT32]: INT32,
  [ScalarType.SINT32]: INT32,
  [ScalarType.SFIXED32]: INT32,
  [ScalarType.UINT32]: UINT32,
  [ScalarType.FIXED32]: UINT32,
  [ScalarType.INT64]: INT64,
  [ScalarType.SINT64]: INT64,
  [ScalarType.SFIXED64]: INT64,
  [ScalarType.UINT64]: UINT64,
  [ScalarType.FIXED64]: UINT64,
}
/** Such numbers are strings in JSON. */
export const isLong = ([, max]: readonly [bigint, bigint]): boolean => max > UINT32[1]

export function badField(field: string, what: string): MeridianError {
  const name = cutText(field, 200)
  return invalidField(name, `${name} ${what}`)
}

export const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export function toJson(desc: DescMessage, message: Fields): Fields {
  const json: Fields = {}
  for (const field of desc.fields) {
    const value = valueOf(field, message)
    if (value === undefined) continue
    if (field.fieldKind === 'list') json[field.jsonName] = (value as unknown[]).map((item) => itemJson(field, item))
    else if (field.fieldKind === 'map')
      json[field.jsonName] = Object.fromEntries(
        Object.entries(value as Fields).map(([key, item]) => [key, itemJson(field, item)]),
      )
    else json[field.jsonName] = itemJson(field, value)
  }
  return json
}

function valueOf(field: DescField, message: Fields): unknown {
  if (field.oneof === undefined) return message[field.localName]
  const chosen = message[field.oneof.localName] as { readonly $case: string; readonly value: unknown } | undefined
  return chosen?.$case === field.localName ? chosen.value : undefined
}

function itemJson(field: DescField, value: unknown): unknown {
  if (field.message !== undefined) return toJson(field.message, value as Fields)
  if (field.enum !== undefined) return field.enum.value[value as number]?.name ?? value
  if (typeof value === 'bigint') return String(value)
  if (!(value instanceof Uint8Array)) return value
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  // Not `keyOfBytes`: the bound behind the longest key is one byte longer.
  return isOpaque(field) ? bytes.toString('base64') : formatKey(bytes.toString('latin1') as Key)
}

/** The key that is meant by the one that was written. */
export type MeantKey = (key: Key) => Key

/** @throws MeridianError INVALID_ARGUMENT or KEY_TOO_LARGE, with the detail `field` */
export function fromJson(desc: DescMessage, json: unknown, meant: MeantKey, at = '', depth = 0): Fields {
  if (!isFields(json) || depth > DEPTH_MAX) throw badField(at || 'the body', 'must be a JSON object')
  const pathOf = (name: string): string => (at === '' ? name : `${at}.${name}`)
  const unknown = Object.keys(json).find((name) => !desc.fields.some(({ jsonName }) => jsonName === name))
  if (unknown !== undefined) throw unknownField(pathOf(unknown), desc.fields)
  const message: Fields = {}
  for (const field of desc.fields) {
    const path = pathOf(field.jsonName)
    const given = Object.hasOwn(json, field.jsonName) ? json[field.jsonName] : undefined
    const item = (value: unknown, where: string): unknown =>
      field.message === undefined
        ? plainItem(field, value, where, meant)
        : fromJson(field.message, value, meant, where, depth + 1)
    if (given === undefined) {
      if (!isOptional(field)) message[field.localName] = defaultOf(field)
    } else if (field.oneof !== undefined) {
      if (message[field.oneof.localName] !== undefined)
        throw badField(path, `is too much: give one of ${field.oneof.fields.map((each) => each.jsonName).join(', ')}`)
      message[field.oneof.localName] = { $case: field.localName, value: item(given, path) }
    } else if (field.fieldKind === 'list') {
      if (!Array.isArray(given)) throw badField(path, 'must be a list')
      message[field.localName] = few(given, path).map((value, index) => item(value, `${path}[${index}]`))
    } else if (field.fieldKind === 'map') {
      if (!isFields(given)) throw badField(path, 'must be a JSON object')
      const entries = few(Object.entries(given), path).map(([key, value]) => [key, item(value, `${path}.${key}`)])
      message[field.localName] = Object.fromEntries(entries)
    } else message[field.localName] = item(given, path)
  }
  return message
}

export const unknownField = (path: string, known: readonly { readonly jsonName: string }[]): MeridianError =>
  badField(
    path,
    `is not known here; there ${known.length === 0 ? 'is none' : `are: ${known.map((each) => each.jsonName).join(', ')}`}`,
  )

function few<T>(items: readonly T[], path: string): readonly T[] {
  if (items.length > ITEMS_MAX) throw badField(path, `has more than ${ITEMS_MAX} items`)
  return items
}

function defaultOf(field: DescField): unknown {
  if (field.fieldKind === 'list') return []
  if (field.fieldKind === 'map') return {}
  if (field.scalar === ScalarType.STRING) return ''
  if (field.scalar === ScalarType.BOOL) return false
  if (field.scalar === ScalarType.BYTES) return Buffer.alloc(0)
  const bounds = field.scalar === undefined ? undefined : INTEGER_BOUNDS[field.scalar]
  return bounds !== undefined && isLong(bounds) ? 0n : 0
}

function plainItem(field: DescField, value: unknown, path: string, meant: MeantKey): unknown {
  if (field.scalar === undefined) {
    const values = field.enum?.values ?? []
    const found = values.find(({ name }) => name === value)
    if (found === undefined) throw badField(path, `must be one of ${values.map(({ name }) => name).join(', ')}`)
    return found.number
  }
  const bounds = INTEGER_BOUNDS[field.scalar]
  if (bounds !== undefined) return integer(value, bounds, path)
  if (field.scalar === ScalarType.BOOL) {
    if (typeof value !== 'boolean') throw badField(path, 'must be true or false')
    return value
  }
  if (field.scalar !== ScalarType.STRING && field.scalar !== ScalarType.BYTES) {
    if (typeof value !== 'number' || !Number.isFinite(value)) throw badField(path, 'must be a number')
    return value
  }
  if (typeof value !== 'string' || !value.isWellFormed()) throw badField(path, 'must be a string of Unicode characters')
  if (value.length > TEXT_CHARS_MAX) throw badField(path, `has more than ${TEXT_CHARS_MAX} characters`)
  if (field.scalar === ScalarType.STRING) return value
  return isOpaque(field) ? base64(value, path) : keyOf(value, path, meant)
}

function integer(value: unknown, bounds: readonly [bigint, bigint], path: string): bigint | number {
  const [min, max] = bounds
  const isDigits = isLong(bounds) && typeof value === 'string' && /^-?[0-9]{1,20}$/.test(value)
  const exact = isDigits || Number.isSafeInteger(value) ? BigInt(value as string | number) : undefined
  if (exact === undefined || exact < min || exact > max)
    throw badField(
      path,
      `must be an integer from ${min} to ${max}${isLong(bounds) ? ', best written as a string' : ''}`,
    )
  return isLong(bounds) ? exact : Number(exact)
}

function base64(text: string, path: string): Buffer {
  const bytes = Buffer.from(text, 'base64')
  if (bytes.toString('base64') !== text) throw badField(path, 'must be Base64')
  return bytes
}

function keyOf(text: string, path: string, meant: MeantKey): Uint8Array {
  try {
    return keyBytes(meant(parseKey(text)))
  } catch (error) {
    if (!isMeridianError(error)) throw error
    throw new MeridianError(error.code, `${path}: ${error.message}`, { details: { field: path } })
  }
}
