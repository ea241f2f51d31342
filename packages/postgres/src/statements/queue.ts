// Recognizes the statement by which a worker takes jobs from a tenant table, and limits it to the rows of one owner:
//
//     select * from jobs j where due order by id limit 1 for update skip locked
//
// No database can lock the jobs of all regions. But SKIP LOCKED already passes over the rows that are not available, so the
// proxy may let the statement pass over those of other owners too, and visit the owners in turn. A use is one mention of a
// table, and a pin confines it to certain tenants.

import { parseSync } from 'libpg-query'
import type { RangeVar, SelectStmt } from 'libpg-query'
import { quoteName } from '../db/quoting.ts'
import type { Findings } from './findings.ts'
import type { Pin } from './pins.ts'

/** A longer text is not parsed again at each execution. */
const CHARS_MAX = 8 * 1024
const NAME = String.raw`(?:[a-z_][\w$]*|"(?:[^"]|"")+")`
/** Matches a table in FROM up to the WHERE behind it. The groups are the table's own name, and its alias. */
const FROM_ITEM = new RegExp(String.raw`^(?:${NAME}\.)?(${NAME})(?:\s+(?:as\s+)?(${NAME}))?(?=\s+where\b)`, 'i')
const ONE_OWNER: Pin = { slots: [], type: 'text', isInserted: false }

/** Returns the table of a SELECT that has no other in FROM, and skips its locked rows. */
export function polledTableOf({ lockingClause = [], fromClause = [], limitOffset }: SelectStmt): RangeVar | undefined {
  // OFFSET would apply at each owner, so some rows would never be returned, however often the worker polls.
  if (limitOffset !== undefined) return undefined
  const [[lock], [from]] = [lockingClause, fromClause]
  if (lock === undefined || from === undefined || lockingClause.length > 1 || fromClause.length > 1) return undefined
  const skips = 'LockingClause' in lock && lock.LockingClause.waitPolicy === 'LockWaitSkip'
  return skips && 'RangeVar' in from ? from.RangeVar : undefined
}

/** Returns the tenant column of the one table that a statement polls, if the polled rows confine all its other uses. */
export function queueTenantOf(found: Findings): string | undefined {
  const [use, ...others] = found.polledUses
  if (use === undefined || others.length > 0) return undefined
  const { reach, pins } = found.confinement(undefined, new Map([[use, ONE_OWNER]]))
  return reach === 'pinned' && pins.every((pin) => pin === ONE_OWNER) ? use.table.tenant : undefined
}

function polledTablesIn(tree: unknown): RangeVar[] {
  if (typeof tree !== 'object' || tree === null) return []
  const own = 'lockingClause' in tree ? polledTableOf(tree as SelectStmt) : undefined
  return [...(own ? [own] : []), ...Object.values(tree).flatMap(polledTablesIn)]
}

/**
 * Returns the text of a statement that has a `queueTenant`, changed so that it takes only rows that its database owns. Returns
 * undefined if the place for that condition is not certain.
 *
 * @param sql the bytes of the text, one in each character. Its encoding must have no ASCII bytes inside other characters
 */
export function withOwnedRows(sql: string, tenantColumn: string): string | undefined {
  if (sql.length > CHARS_MAX || !/^[ -~]+$/.test(tenantColumn)) return undefined
  // The parser counts bytes of UTF-8, so it gets a text in which each character is one.
  const ascii = sql.replaceAll(/[\x80-\xff]/g, 'x')
  let tables: RangeVar[]
  try {
    tables = polledTablesIn(parseSync(ascii))
  } catch {
    return undefined
  }
  const start = tables.length === 1 ? tables[0]?.location : undefined
  const [item, name, alias = name] = (start === undefined ? undefined : FROM_ITEM.exec(ascii.slice(start))) ?? []
  if (start === undefined || item === undefined || !sql.startsWith(item, start)) return undefined
  // A subquery without columns adds the condition without parentheses around the statement's own, and leaves `*` as it is.
  const owned = `, lateral (select where meridian.owns(${alias}.${quoteName(tenantColumn)})) "meridian owned"`
  return sql.slice(0, start + item.length) + owned + sql.slice(start + item.length)
}
