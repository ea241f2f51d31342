import type { TypeName } from 'libpg-query'
import type { KeyType } from '../../db/keys.ts'
import { as, ident, qualified, strings, tableIdent } from './statement.ts'

// What the migration planner, which has no database to ask, knows about PostgreSQL's data types.

/** Maps internal type names to their spelling by `format_type`. `%` stands for the type modifiers. */
const SPELLINGS = new Map([
  ['int2', 'smallint'],
  ['int4', 'integer'],
  ['int8', 'bigint'],
  ['float4', 'real'],
  ['float8', 'double precision'],
  ['bool', 'boolean'],
  ['varchar', 'character varying%'],
  ['bpchar', 'character%'],
  ['varbit', 'bit varying%'],
  ['bit', 'bit%'],
  ['numeric', 'numeric%'],
  ['json', 'json'],
  ['timestamp', 'timestamp% without time zone'],
  ['timestamptz', 'timestamp% with time zone'],
  ['time', 'time% without time zone'],
  ['timetz', 'time% with time zone'],
])
const SERIALS = new Map([
  ['smallserial', 'smallint'],
  ['serial2', 'smallint'],
  ['serial', 'integer'],
  ['serial4', 'integer'],
  ['bigserial', 'bigint'],
  ['serial8', 'bigint'],
])

/** Further built-in types, which the parser does not qualify with `pg_catalog`. */
const BUILT_IN =
  /^(text|name|char|bytea|date|interval|uuid|jsonb|jsonpath|xml|money|inet|cidr|macaddr8?|tsvector|tsquery|point|line|lseg|box|path|polygon|circle|[cot]id|xid8?|reg(class|config|dictionary|namespace|proc|procedure|role|type)|(int[48]|num|ts|tstz|date)(multi)?range)$/

export function isBuiltIn({ names }: TypeName): boolean {
  const name = strings(names).join('.')
  return SPELLINGS.has(name) || SERIALS.has(name) || BUILT_IN.test(name)
}

export const isSerial = (type: TypeName | undefined): boolean => SERIALS.has(strings(type?.names).join('.'))

/**
 * Spells a parsed type as `format_type` would.
 *
 * @param written the type's text in the statement, which is used for intervals and for modifiers that are not integers
 */
export function typeText(type: TypeName | undefined, written: string): string {
  const names = strings(type?.names).filter((part, at) => at > 0 || part !== 'pg_catalog')
  const name = names.join('.')
  const numbers = (type?.typmods ?? []).map((each) => as(each, 'A_Const')?.ival)
  if (name === 'interval' || numbers.includes(undefined)) return written.toLowerCase()
  const modifiers = numbers.map((each) => each?.ival ?? 0)
  if (name === 'numeric' && modifiers.length === 1) modifiers.push(0)
  const spelling = SERIALS.get(name) ?? SPELLINGS.get(name)
  const text = modifiers.length === 0 ? '' : `(${modifiers.join(',')})`
  const base = spelling?.replace('%', text) ?? (names.length > 1 ? tableIdent(qualified(names)) : ident(name)) + text
  return type?.arrayBounds === undefined ? base : `${base}[]`
}

export const isTime = (type: string): boolean => /^(date|time)/.test(type)

/** The kind of sharding key that a tenant column of this type gives. Undefined if tables cannot be sharded by this type. */
export function keyTypeOf(type: string): KeyType | undefined {
  if (['smallint', 'integer', 'bigint'].includes(type)) return 'bigint'
  return type === 'uuid' ? 'uuid' : /^(text|character varying(\(\d+\))?)$/.test(type) ? 'text' : undefined
}

/**
 * Whether `ALTER COLUMN ... TYPE` between these types certainly needs no table rewrite: the type stays, or only its limit is
 * raised or removed. That holds from `character varying(20)` to `text`, and from `numeric(8,2)` to `numeric(10,2)`, but not to
 * `numeric(10,3)`. Both types must be spelled as by {@link typeText}.
 */
export function needsNoRewrite(from: string, to: string): boolean {
  // `size` is the length or precision, and Infinity without one. Text and varchar are stored alike, so they are one family.
  const parseLimits = (type: string): { family: string; size: number; scale: string } | undefined => {
    const [, base, size = 'Infinity', scale = ''] =
      /^(text|character varying|numeric)(?:\((\d+)(?:,(\d+))?\))?$/.exec(type) ?? []
    return base === undefined ? undefined : { family: base === 'numeric' ? base : 'text', size: Number(size), scale }
  }
  const [old, next] = [parseLimits(from), parseLimits(to)]
  if (old === undefined || next === undefined) return from === to
  return old.family === next.family && (next.size === Infinity || (next.size >= old.size && next.scale === old.scale))
}
