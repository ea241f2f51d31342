// A row that was written before a column was added lacks it in its stream, and a standby fills in its own default. That
// standby may be away for any number of versions. So the default must stay until a freeze has emptied the streams.
import type { QualifiedName } from '../../db/quoting.ts'
import type { SqlStep } from './planned-version.ts'
import { all, as, nameOf, Statement } from './statement.ts'

export const columnKey = ({ schema, name }: QualifiedName, column: string): string =>
  JSON.stringify([schema, name, column])

/** The keys of the columns that were added since the last freeze. @param before those before the steps */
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
