// Reads the WHERE clause of a partial unique index, such as `UNIQUE (slug) WHERE deleted_at IS NULL`. Its columns are a key for
// a statement only if each row that the statement can reach is in the index.

import { quoteName } from '../db/quoting.ts'
import type { ColumnTest } from './predicates.ts'

/** A unique index with a WHERE clause. */
export interface PartialKey {
  readonly columns: readonly string[]
  /** The conditions that the statement must have itself. */
  readonly tests: readonly ColumnTest[]
  /** The whole clause as SQL, beginning with `and`. Its other conditions follow from the values of `columns`. */
  readonly sql: string
}

const NAME = String.raw`"?([A-Za-z_]\w*)"?`
/** The conditions as PostgreSQL prints them, each with the test that it means. */
const TESTS = Object.entries({
  null: String.raw`\(${NAME} IS NULL\)`,
  'not null': String.raw`\(${NAME} IS NOT NULL\)`,
  true: String.raw`${NAME}|\(${NAME} (?:= true|IS TRUE)\)`,
  false: String.raw`\(NOT ${NAME}\)|\(${NAME} (?:= false|IS FALSE)\)`,
}).map(([value, pattern]) => [value as ColumnTest['value'], new RegExp(`^(?:${pattern})$`)] as const)
const NOT_EMPTY = new RegExp(String.raw`^\(\(?${NAME}(?:\)::text)? <> ''::text\)$`)

/** Returns undefined unless the clause only tests columns for NULL, true or false, or a key column for the empty text. */
export function partialKeyOf(columns: readonly string[], predicate: string): PartialKey | undefined {
  const tests: ColumnTest[] = []
  let sql = ''
  for (const part of predicate.includes(' AND ') ? predicate.slice(1, -1).split(' AND ') : [predicate]) {
    const [, filled = ''] = NOT_EMPTY.exec(part) ?? []
    if (columns.includes(filled)) {
      sql += ` and ${quoteName(filled)} operator(pg_catalog.<>) ''::pg_catalog.text`
      continue
    }
    const [value, pattern] = TESTS.find(([, each]) => each.test(part)) ?? []
    const column = pattern?.exec(part)?.slice(1).find(Boolean)
    if (value === undefined || column === undefined) return undefined
    sql += ` and ${quoteName(column)} is ${value}`
    if (value !== 'not null' || !columns.includes(column)) tests.push({ kind: 'is', column, value })
  }
  return { columns, tests, sql }
}
