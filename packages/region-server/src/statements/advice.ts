// Turns the remedies that proxies have worked out for single statements into advice for the operator: a list of changes of the
// schema, each with its command. The dry run of a move and `meridian tax statements` both print it.

import type { Remedy, SchemaAdvice } from '@meridian/protocol'
import { shellWord } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'

interface Advised {
  readonly text: string
  readonly calls: number
  readonly remedies: Remedy[]
}

function wordsOf({ tables, sql, child }: Remedy, keyspace: KeyspaceName): string[] | undefined {
  if (tables.length > 0) return ['kind', keyspace, ...tables.map(({ name }) => name), '--to', 'directory']
  if (child !== undefined)
    return ['kind', keyspace, child.name, '--to', 'tenant', ...child.via.flatMap((column) => ['--via', column])]
  return sql === '' ? undefined : ['run', keyspace, '--', 'psql', '-c', sql]
}

function withCommand(remedy: Remedy, keyspace: KeyspaceName): Remedy {
  const words = wordsOf(remedy, keyspace)
  return { ...remedy, command: words === undefined ? '' : ['meridian', 'schema', ...words].map(shellWord).join(' ') }
}

export const withCommands = <Statement extends Advised>(statement: Statement, keyspace: KeyspaceName): Statement => ({
  ...statement,
  remedies: statement.remedies.map((remedy) => withCommand(remedy, keyspace)),
})

/** Leaves out each remedy whose tables are in the directory by now, and the statements that needed no other remedy. */
export const stillToCure = <Statement extends Advised>(
  statements: readonly Statement[],
  directory: readonly string[],
): Statement[] =>
  statements.flatMap((statement) => {
    const remedies = statement.remedies.filter(
      ({ tables }) => tables.length === 0 || tables.some(({ name }) => !directory.includes(name)),
    )
    return remedies.length === 0 && statement.remedies.length > 0 ? [] : { ...statement, remedies }
  })

/** A command replaces all parents of its table, so the remedies for one child table must become one. */
function merged(remedies: readonly Remedy[], keyspace: KeyspaceName): Remedy | undefined {
  const [first] = remedies
  if (first?.child === undefined) return first
  const via = [...new Set(remedies.flatMap(({ child }) => child?.via ?? []))]
  const text = [...new Set(remedies.map((each) => each.text))].join(' ')
  return withCommand({ ...first, text, child: { ...first.child, via } }, keyspace)
}

/** Keys come first, because they let no row leave its region. Directory tables follow, by the calls that each table saves. */
export function adviceFor(statements: readonly Advised[], keyspace: KeyspaceName): SchemaAdvice[] {
  const changes = statements.flatMap(({ text, calls, remedies }) =>
    remedies.filter(({ command }) => command !== '').map((remedy) => ({ text, calls, remedy })),
  )
  const advice = [...Map.groupBy(changes, ({ remedy }) => remedy.child?.name ?? remedy.command).values()].map(
    (alike) => ({
      remedy: merged(
        alike.map(({ remedy }) => remedy),
        keyspace,
      ),
      statements: new Set(alike.map(({ text }) => text)).size,
      calls: alike.reduce((sum, { calls }) => sum + calls, 0),
    }),
  )
  const tablesOf = ({ remedy }: SchemaAdvice): number => remedy?.tables.length ?? 0
  const gainOf = (each: SchemaAdvice): number => each.calls / Math.max(1, tablesOf(each))
  return advice.toSorted((a, b) => Math.sign(tablesOf(a)) - Math.sign(tablesOf(b)) || gainOf(b) - gainOf(a))
}
