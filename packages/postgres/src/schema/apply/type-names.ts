import type { TypeName } from 'libpg-query'
import type { KeyType } from '../../db/keys.ts'
import { as, ident, qualified, strings, tableIdent } from './statement.ts'

/** As `format_type` spells them. `%` stands for the modifiers. */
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

/** Those that the parser does not put into `pg_catalog` by itself. */
const BUILT_IN =
  /^(text|name|char|bytea|date|interval|uuid|jsonb|jsonpath|xml|money|inet|cidr|macaddr8?|tsvector|tsquery|point|line|lseg|box|path|polygon|circle|[cot]id|xid8?|reg(class|config|dictionary|namespace|proc|procedure|role|type)|(int[48]|num|ts|tstz|date)(multi)?range)$/

export function isBuiltIn({ names }: TypeName): boolean {
  const name = strings(names).join('.')
  return SPELLINGS.has(name) || SERIALS.has(name) || BUILT_IN.test(name)
}

export const isSerial = (type: TypeName | undefined): boolean => SERIALS.has(strings(type?.names).join('.'))

/** @param written the type as the statement has it */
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

/** Undefined if a column of this type cannot be a tenant column. */
export function keyTypeOf(type: string): KeyType | undefined {
  if (['smallint', 'integer', 'bigint'].includes(type)) return 'bigint'
  return type === 'uuid' ? 'uuid' : /^(text|character varying(\(\d+\))?)$/.test(type) ? 'text' : undefined
}

/** Whether PostgreSQL leaves the rows as they are. False where that is not certain. */
export function keepsRows(from: string, to: string): boolean {
  const limits = (type: string): { family: string; size: number; scale: string } | undefined => {
    const [, base, size = 'Infinity', scale = ''] =
      /^(text|character varying|numeric)(?:\((\d+)(?:,(\d+))?\))?$/.exec(type) ?? []
    return base === undefined ? undefined : { family: base === 'numeric' ? base : 'text', size: Number(size), scale }
  }
  const [old, next] = [limits(from), limits(to)]
  if (old === undefined || next === undefined) return from === to
  return old.family === next.family && (next.size === Infinity || (next.size >= old.size && next.scale === old.scale))
}
