import { quoted } from '@meridian/topology'
import { quoteText } from '../db/quoting.ts'
import type { Definition } from './catalog.ts'

// Parses the values of configuration parameters as PostgreSQL does. ALTER SYSTEM has no dry run, so this is how Meridian
// refuses a value such as `work_mem = '8 mb'` before it changes any server.

/** The size of each unit, in bytes for memory and in microseconds for time. */
const MEMORY = { B: 1, kB: 2 ** 10, MB: 2 ** 20, GB: 2 ** 30, TB: 2 ** 40 }
const TIME = { us: 1, ms: 1e3, s: 1e6, min: 6e7, h: 3.6e9, d: 8.64e10 }
const NUMBER = /^\s*([-+]?)(0x[\da-f]+|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?)\s*([a-z]*)\s*$/i
const BOOLEAN = /^(t(r(ue?)?)?|f(a(l(se?)?)?)?|y(es?)?|no?|on|off?|1|0)$/i
/** List parameters whose elements `ALTER SYSTEM` must get as separate literals. One literal would become one name. */
const LISTS = new Set(['search_path', 'temp_tablespaces'])
const ELEMENT = /\s*(?:"((?:[^"]|"")*)"|([^\s,"]+))\s*(?:,(?!\s*$)|$)/gy

type Typed = Pick<Definition, 'name' | 'type' | 'unit' | 'min' | 'max' | 'choices'>

/** Why PostgreSQL would refuse the value, judged by the parameter's row in `pg_settings`. Undefined if the value seems valid. */
export function valueProblem(definition: Typed, text: string): string | undefined {
  const { name, type, unit, min, max } = definition
  if (/\p{Cc}/u.test(text)) return 'has a line break or another control character'
  if (type === 'string')
    return LISTS.has(name) && elementsOf(text) === undefined ? 'is no list of names with commas' : undefined
  if (type === 'bool') return BOOLEAN.test(text) ? undefined : `must be on or off, not ${quoted(text)}`
  if (type === 'enum') {
    const choices = (definition.choices ?? []).map((choice) => choice.toLowerCase())
    // Such a parameter also takes other words for on and off, which the catalog does not list.
    const hidden = choices.includes('on') && choices.includes('off') ? ['true', 'false', 'yes', 'no', '1', '0'] : []
    if ([...choices, ...hidden].includes(text.toLowerCase())) return undefined
    return `must be one of ${choices.join(', ')}, not ${quoted(text)}`
  }
  const number = numberOf(definition, text)
  if (number === undefined) {
    const units = unit === null ? 'without a unit' : `with one of the units ${Object.keys(unitsOf(unit)).join(', ')}`
    return `must be a number ${units}, not ${quoted(text)}`
  }
  if (number >= Number(min) && number <= Number(max)) return undefined
  return `must be from ${min} to ${max}${unit === null ? '' : ` (in ${unit})`}, not ${quoted(text)}`
}

/** Converts a value to a number in the parameter's own unit. Undefined if the value is no number, or has a wrong unit. */
export function numberOf({ type, unit }: Pick<Typed, 'type' | 'unit'>, text: string): number | undefined {
  const [, sign, digits, suffix = ''] = NUMBER.exec(text) ?? []
  if (digits === undefined) return undefined
  const isOctal = type === 'integer' && /^0\d+$/.test(digits)
  let number = Number(isOctal ? `0o${digits}` : digits) * (sign === '-' ? -1 : 1)
  if (suffix !== '') {
    const [, count, base = ''] = /^(\d*)(.*)$/.exec(unit ?? '') ?? []
    const units = new Map(Object.entries(unitsOf(base)))
    number *= (units.get(suffix) ?? Number.NaN) / (units.get(base) ?? Number.NaN) / Number(count || 1)
  }
  if (!Number.isFinite(number)) return undefined
  return type === 'integer' ? roundToEven(number) : number
}

const unitsOf = (unit: string): Readonly<Record<string, number>> => (unit.endsWith('B') ? MEMORY : TIME)
const roundToEven = (number: number): number =>
  Math.abs(number % 1) === 0.5 ? 2 * Math.round(number / 2) : Math.round(number)

function elementsOf(text: string): string[] | undefined {
  if (text.trim() === '') return ['']
  const matches = [...text.matchAll(ELEMENT)]
  if (matches.map(([all]) => all).join('') !== text) return undefined
  return matches.map(
    ([, inQuotes, bare = '']) => inQuotes?.replaceAll('""', '"') ?? bare.replaceAll(/[A-Z]/g, (c) => c.toLowerCase()),
  )
}

/** What follows `=` in `ALTER SYSTEM SET`. Two texts with the same result are the same value. @param name in lower case */
export const valueSql = (name: string, text: string): string =>
  ((LISTS.has(name) && elementsOf(text)) || [text]).map(quoteText).join(', ')
