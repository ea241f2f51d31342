// Recognizes queries about types, such as a driver's `SELECT ... FROM pg_type WHERE oid = $1`. After a session has moved to
// another database, where user-defined types have other OIDs, `translation.ts` must translate the OIDs in such a query, or refuse
// it.

import { refusal } from '@meridian/postgres/routing'
import { sqlTokens } from '@meridian/postgres/statements'
import { readTypeQuery } from '@meridian/postgres/type-query'
import type { TypeQuery } from '@meridian/postgres/type-query'
import type { Scan } from '../scan/scan.ts'
import { refusalError } from '../wire/sql-error.ts'
import type { SqlError } from '../wire/sql-error.ts'

/** A cheap first test. Nearly all statements fail it, and so need not be split into tokens. */
export const MAY_BE_ABOUT_TYPES: RegExp = /pg_(?:type|enum|range|attribute)|regtype|format_type/i
const ABOUT_TYPES = /(?:^|\.)(?:pg_(?:type|enum|range|attribute|typeof)|(?:to_)?regtype|format_type)$/
/**
 * The longest query about types that is parsed. The queries of drivers have a third of this size. The limit protects the stack,
 * which the parser needs in proportion to the nesting of a statement.
 */
export const SQL_BYTES_MAX: number = 16 * 1024

export const untranslatable = (why: string): SqlError => refusalError(refusal('type-oid', { cause: why }))

/** Returns whether a statement names the catalog of types. A word in a string or a comment does not count. */
export const isAboutTypes = (sql: string): boolean =>
  MAY_BE_ABOUT_TYPES.test(sql) &&
  sqlTokens(sql, false).some(({ kind, text }) => kind === 'name' && ABOUT_TYPES.test(text))

/**
 * Parses a query about types. Returns an error if its OIDs cannot be translated, and undefined for any other statement.
 *
 * @param scan what a worker thread has found in the text, if the text is long
 */
export function typeQueryOf(sql: string | undefined, scan?: Scan): TypeQuery | SqlError | undefined {
  if (sql === undefined || !(scan?.isAboutTypes ?? isAboutTypes(sql))) return undefined
  if (sql.length > SQL_BYTES_MAX)
    return untranslatable(`this statement about types has more than ${SQL_BYTES_MAX} bytes`)
  try {
    const query = readTypeQuery(sql)
    // `losesOids`: the query casts a type's OID to a number or text in a place that cannot be traced to a result column, so the
    // proxy would not know which values to translate.
    return query.losesOids ? untranslatable('this statement computes with such an OID') : query
  } catch {
    // The statement cannot be parsed. The database will report what is wrong with it.
    return undefined
  }
}
