import { quoteName, quoteTable } from '../../db/quoting.ts'
import type { Column, Relation } from '../../setup/catalog.ts'
import type { Pending } from './pending.ts'

// Turns decoded changes of logical replication into SQL. The agent runs it to reproduce the error of a failing
// subscription, and to load rows that it copies itself.

const PARAMETERS_MAX = 30_000

/** Adds a parameter and returns its placeholder. This keeps values out of the server log, which shows failing statements. */
type Bind = (text: string | null) => string

export interface Change extends Pending {
  readonly table: Relation
}

/**
 * Statements that do what an apply worker does with these changes. Consecutive inserts into a table are combined, for
 * speed.
 */
export function statementsOf(changes: readonly Change[]): { text: string; values: (string | null)[] }[] {
  const runs: [Change, ...Change[]][] = []
  for (const change of changes) {
    const run = runs.at(-1)
    if (run && areAlike(run[0], change) && run.length * change.row.size < PARAMETERS_MAX) run.push(change)
    else runs.push([change])
  }
  return runs.map((run) => {
    const values: (string | null)[] = []
    const bind: Bind = (text) => `$${values.push(text)}`
    return { text: run[0].kind === 'insert' ? insertOf(run[0], run, bind) : updateOrDeleteOf(run[0], bind), values }
  })
}

const areAlike = (a: Change, b: Change): boolean =>
  a.kind === 'insert' && b.kind === 'insert' && a.table === b.table && a.row.size === b.row.size

function insertOf({ table, row }: Pending, all: readonly Pending[], bind: Bind): string {
  const tuples = all.map((each) => `(${[...each.row.values()].map(bind).join()})`)
  return `insert into ${quoteTable(table)} (${[...row.keys()].map(quoteName).join()}) overriding system value values ${tuples.join()}`
}

function updateOrDeleteOf(change: Change, bind: Bind): string {
  const { table } = change
  const columnOf = (name: string): Column | undefined => table.columns.find((each) => each.name === name)
  // No UPDATE can set a GENERATED ALWAYS identity column (`isFixed`). If no other is left, a bare `select` does nothing.
  const settable = [...change.row].filter(([name]) => columnOf(name)?.isFixed !== true)
  if (change.kind === 'update' && settable.length === 0) return 'select'
  const index = table.indexes.find(({ identity }) => identity) ?? table.indexes.find(({ primary }) => primary)
  const conditions = [...change.key]
    .filter(([name]) => index?.columns.includes(name) ?? true)
    .map(([name, text]) => {
      const column = columnOf(name)
      if (text === null) return `${quoteName(name)} is null`
      // Types that are not built in are compared as text, because their operators are not on the search path.
      if (column?.base === null) return `${quoteName(name)}::text = ${bind(text)}::${column.type}::text`
      return `${quoteName(name)} = ${bind(text)}`
    })
  const [name, found] = [quoteTable(table), conditions.join(' and ') || 'false']
  const one = `${found} and (tableoid, ctid) = (select tableoid, ctid from ${name} where ${found} limit 1)`
  if (change.kind === 'delete') return `delete from ${name} where ${one}`
  return `update ${name} set ${settable.map(([column, text]) => `${quoteName(column)} = ${bind(text)}`).join()} where ${one}`
}
