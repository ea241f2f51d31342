import type { SqlToken } from '@meridian/postgres/statements'
import type { KeyNames } from '../login/key-names.ts'
import { parseBind } from '../wire/bind.ts'

// Parses the forms in which an application names its tenant to the proxy: `SET meridian.key = 42`,
// `SELECT set_config('meridian.key', $1, true)`, and a SQL comment that contains `meridian.key='42'`. `effects.ts` finds the
// assignments in a text with these functions, and `statement-watch.ts` fills in their parameters from a Bind.

/**
 * A literal or a parameter. `bytes` is the literal's undecoded text, with one character for each byte, or undefined for NULL
 * and DEFAULT. `number` is the n of `$n`, and `cast` the type of the parameter's first cast.
 */
export type Argument = { readonly bytes: string | undefined } | { readonly number: number; readonly cast?: string }

/** One assignment to a setting, by `SET`, a call of `set_config`, or a comment. */
export interface Assignment {
  readonly name: Argument
  readonly value: Argument
  readonly isLocal: Argument
  readonly isComment?: true
}

const literal = (bytes: string | undefined): Argument => ({ bytes })
const assignment = (name: string, value: Argument, isLocal: boolean): Assignment => ({
  name: literal(name),
  value,
  isLocal: literal(String(isLocal)),
})

// These patterns match a statement's form (see `formOf` below), in which `?3` stands for a literal or a parameter.
const SET = /^set (?:(session|local) )?(\w+\.\S+) (?:to|=) (\?\d+|default)$/
const VALUE = String.raw`(?:\?\d+|true|false|null)(?::[\w.]+)*`
const CALL = String.raw`(?:pg_catalog\.)?set_config \( (${VALUE}) , (${VALUE}) , (${VALUE}) \)(?: as \S+)?`
const ONLY_CALLS = new RegExp(`^select ${CALL}(?: , ${CALL})*$`)

/**
 * Joins tokens into one line, the form, that regular expressions can match. A literal or a parameter becomes `?` and its index
 * among the tokens, with `:type` for each cast. For example, `SET meridian.key = '42'` becomes `set meridian.key = ?3`.
 */
export function formOf(tokens: readonly SqlToken[]): string {
  const words = tokens.map(({ kind, text }, at) => {
    if (kind === 'name') return /^[\w.]+$/.test(text) ? text : '_'
    // A `sign` is punctuation. An `opaque` string has backslash escapes, and gets a form that no pattern accepts as a value.
    return kind === 'sign' ? text : kind === 'opaque' ? "'" : `?${at}`
  })
  // Both `?3::text` and `cast(?3 as text)` become `?3:text`, and parentheses around a single argument are dropped.
  return words
    .join(' ')
    .replaceAll(' : : ', ':')
    .replaceAll(/cast \( (\?\S+) as ([\w.]+) \)/g, '$1:$2')
    .replaceAll(/(?<=[(,] )\( (\?\S+) \)/g, '$1')
}

/**
 * Returns the assignments of a statement that is `SET` of a custom setting, or selects only calls of `set_config`. Else
 * undefined.
 */
export function assignmentsOf(tokens: readonly SqlToken[], form: string): Assignment[] | undefined {
  const argument = (text = ''): Argument => {
    const [word = '', cast] = text.split(':')
    const token = word.startsWith('?') ? tokens[Number(word.slice(1))] : undefined
    if (token === undefined) return literal(word === 'null' || word === 'default' ? undefined : word)
    if (token.kind !== 'parameter') return literal(token.text)
    return { number: Number(token.text), ...(cast !== undefined && { cast }) }
  }
  const [, scope, name, value] = SET.exec(form) ?? []
  if (name !== undefined) return [assignment(name, argument(value), scope === 'local')]
  if (!ONLY_CALLS.test(form)) return undefined
  return Array.from(form.matchAll(new RegExp(CALL, 'g')), (call) => ({
    name: argument(call[1]),
    value: argument(call[2]),
    isLocal: argument(call[3]),
  }))
}

/**
 * Matches the next part of a comment: either `='...'`, a quoted value whose content must not be taken for a name, or a word.
 * Group 1 is the word, and group 2 the `=` or `:` after it, if it begins a name-value pair.
 */
const COMMENT_PART = /[=:]\s*'(?:\\'|[^'])*'|([\w.%-]+)("?\s*[=:](?!:))?/g
const PAIRS_MAX = 256
/** Matches a quoted or bare value that is followed by a comma, the next pair, or the end of the comment. */
const PAIR_VALUE = /\s*(?:'((?:\\'|[^'])*)'|([^\s,'"]+))(?=\s*(?:,|$)|\s+[^\s,=:]+\s*[=:])/y

/**
 * Returns the name-value pairs of a SQL comment that name the tenant, in the forms of sqlcommenter and Rails: `a='b',c:d`.
 * Values are percent-encoded. The rest of the comment is ignored. Returns undefined if such a pair cannot be read.
 */
export function assignmentsOfComment(text: string, names: KeyNames): Assignment[] | undefined {
  const found: Assignment[] = []
  const parts = new RegExp(COMMENT_PART)
  let followsSet = false
  for (let part = parts.exec(text); part !== null; part = parts.exec(text)) {
    const [all, word = '', separator] = part
    const name = word.toLowerCase()
    // `SET meridian.key = 1` in a comment is a commented-out statement, and names no tenant.
    const isTenantPair = separator !== undefined && names.all.includes(name) && !followsSet
    followsSet = separator === undefined && (name === 'set' || (followsSet && (name === 'local' || name === 'session')))
    // The next match starts at the separator, so that it skips a quoted value as a whole.
    if (separator !== undefined) parts.lastIndex--
    if (!isTenantPair) continue
    PAIR_VALUE.lastIndex = part.index + all.length
    const [, quoted, bare] = PAIR_VALUE.exec(text) ?? []
    // The name may be a part of another value, as in `url=/x?meridian.key=1`.
    const isInValue = /[^\s,']/.test(text.charAt(part.index - 1))
    if ((quoted ?? bare) === undefined || isInValue || found.length >= PAIRS_MAX) return undefined
    const bytes = (quoted ?? bare ?? '')
      .replaceAll("\\'", "'")
      .replaceAll(/%([\da-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
    // A comment names the tenant only for its transaction, like SET LOCAL.
    found.push({ ...assignment(name, literal(bytes), true), isComment: true })
  }
  return found
}

/** How many bytes of a parameter are read. That is more than a tenant may have. */
const VALUE_BYTES_MAX = 2048
const UUID_BYTES = 16
/** Types whose binary form is not their text, by OID and by name. */
const INTEGERS = new Set<number | string | undefined>([20, 21, 23, 'int', 'integer', 'bigint', 'int2', 'int4', 'int8'])
const UUIDS = new Set<number | string | undefined>([2950, 'uuid'])

/**
 * Returns a function that gives the text of an argument, be it a literal or a bound parameter.
 *
 * @param bind a whole Bind
 * @param types as its Parse has declared them
 */
export function boundValues(bind: Buffer, types: readonly number[]): (argument: Argument) => string | undefined {
  const { parameters } = parseBind(bind)
  return (argument) => {
    if ('bytes' in argument) return argument.bytes
    const at = argument.number - 1
    const value = parameters[at]?.value?.toString('latin1', 0, VALUE_BYTES_MAX)
    // Only a binary integer or uuid needs decoding, and none is longer than a uuid.
    if (value === undefined || parameters[at]?.isBinary !== true || value.length > UUID_BYTES) return value
    // The OID 0 means that the Parse has left the type open.
    const [type, hex] = [types[at] || argument.cast, Buffer.from(value, 'latin1').toString('hex')]
    if (INTEGERS.has(type)) return String(BigInt.asIntN(8 * value.length, BigInt(`0x0${hex}`)))
    return UUIDS.has(type) ? hex.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : value
  }
}

/** Whether a PostgreSQL boolean, as text or in binary, is true. */
export const isTrue = (value: string | undefined): boolean => value === '\x01' || /^\s*(?:[ty1]|on)/i.test(value ?? '')
