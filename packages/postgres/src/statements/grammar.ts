// The proxy analyzes statements with the parser of PostgreSQL 18, compiled to WebAssembly. This file covers where that
// differs from a server's parser: the limit of its stack, and keywords that older versions allow as names. A shape is
// an SQL text whose literals were replaced by placeholders.

import { isBuiltIn } from './catalog.ts'
import type { Catalog } from './catalog.ts'
import { SHAPE_TOKEN, shapeOf } from './shape.ts'
import type { Shaped } from './shape.ts'

/** The parser overflows the stack at a depth of about 8,000, and each overflow costs a new WebAssembly instance. */
const DEPTH_MAX = 4_000
/** These words put all that came before them one level deeper, also across commas. */
const CHAINS = /^(?:union|intersect|except|join)$/i
/** These tokens separate the members of a flat list. */
const SEPARATES = /^(?:,|and|or|when)$/i
/** PostgreSQL 15 allows functions with these names. Later versions have made them keywords. */
const NEW_FUNCTION_KEYWORDS: readonly string[] =
  'json json_array json_arrayagg json_exists json_object json_objectagg json_query json_scalar json_serialize json_table json_value merge_action'.split(
    ' ',
  )

/** Estimates whether the tree of a shape is too deep to parse, as that of `1 + 1 + ... + 1`. Each token of an expression counts as a level. */
export function isTooDeep(shape: string): boolean {
  if (shape.length <= DEPTH_MAX) return false
  const outer: (readonly [floor: number, depth: number])[] = []
  // `floor` is the depth at which each member of the current list starts.
  let [floor, depth] = [0, 0]
  for (const [token] of shape.matchAll(SHAPE_TOKEN)) {
    if (token === '(' || token === '[') {
      outer.push([floor, depth])
      floor = ++depth
    } else if (token === ')' || token === ']') [floor, depth] = outer.pop() ?? [0, 0]
    else if (token === ';' && outer.length === 0) floor = depth = 0
    else if (CHAINS.test(token)) depth = ++floor
    else depth = SEPARATES.test(token) ? floor : depth + 1
    if (depth > DEPTH_MAX) return true
  }
  return false
}

/** Returns the keywords of the parser that are ordinary names in this database, such as `system_user` on PostgreSQL 15. */
export const keywordsUsedAsNames = (catalog: Catalog): string[] => [
  ...(isBuiltIn(catalog, 'pg_catalog', 'system_user') ? [] : ['system_user']),
  ...NEW_FUNCTION_KEYWORDS.filter((name) => catalog.routines.has(name)),
]

/** Returns the shape with these words in double quotes, or undefined if it has none of them. */
export function withQuotedNames(shaped: Shaped, names: readonly string[]): Shaped | undefined {
  if (!names.some((name) => shaped.shape.toLowerCase().includes(name))) return undefined
  const quoted = shapeOf(
    shaped.shape.replaceAll(SHAPE_TOKEN, (token) =>
      names.includes(token.toLowerCase()) ? ` "${token.toLowerCase()}" ` : token,
    ),
  )
  return quoted?.starts.length === shaped.starts.length ? { ...quoted, literals: shaped.literals } : undefined
}
