import type { QualifiedName } from '../../db/quoting.ts'
import { all, as, nameOf, Statement } from '../definitions/statement.ts'
import type { SqlStep } from './planned-version.ts'

// Tracks recently added columns for the planner of `schema apply`, so that changing a default cannot make regions differ.
//
// Example: a row is written, then `ADD COLUMN plan text DEFAULT 'free'` runs, and later the default becomes 'pro'. Logical
// replication carries that row without the column, so a lagging subscriber fills in 'pro' where the publisher has 'free'. The
// subscriber may lag by any number of schema versions. So the default must stay until there has been a freeze: a pause of all
// writes, in which every subscription catches up.

export const columnKey = ({ schema, name }: QualifiedName, column: string): string =>
  JSON.stringify([schema, name, column])

/**
 * Returns the {@link columnKey} of each column that was added since the last freeze.
 *
 * @param before the keys of such columns before these steps
 */
export function addedSinceFreeze(steps: readonly SqlStep[], before: Iterable<string> = []): string[] {
  const last = steps.findLastIndex(({ freeze }) => freeze)
  const added = steps.slice(last + 1).flatMap(({ sql }) => sql.flatMap(addedBy))
  return last < 0 ? [...before, ...added] : added
}

function addedBy(sql: string): string[] {
  const alter = /^alter\b/i.test(sql) ? as(new Statement(sql).node, 'AlterTableStmt') : undefined
  return all(alter, 'AlterTableCmd')
    .filter(({ subtype }) => subtype === 'AT_AddColumn')
    .map(({ def }) => columnKey(nameOf(alter?.relation), as(def, 'ColumnDef')?.colname ?? ''))
}
