// Turns the remedies that proxies have worked out for single statements into advice for the operator: a list of changes of the
// schema, each with its command. The dry run of a move and `meridian tax statements` both print it.

import type { Remedy, SchemaAdvice } from '@meridian/protocol'
import type { KeyspaceName } from '@meridian/topology'

interface Advised {
  readonly text: string
  readonly calls: number
  readonly remedies: Remedy[]
}

const shellWord = (word: string): string => (/^[\w./-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`)

function commandOf({ tables, sql }: Remedy, keyspace: KeyspaceName): string {
  const names = tables.map(({ name }) => name)
  const words =
    names.length > 0 ? ['kind', keyspace, ...names, '--to', 'directory'] : ['run', keyspace, '--', 'psql', '-c', sql]
  return names.length === 0 && sql === '' ? '' : ['meridian', 'schema', ...words].map(shellWord).join(' ')
}

export const withCommands = <Statement extends Advised>(statement: Statement, keyspace: KeyspaceName): Statement => ({
  ...statement,
  remedies: statement.remedies.map((remedy) => ({ ...remedy, command: commandOf(remedy, keyspace) })),
})

/** Keys come first, because they let no row leave its region. Directory tables follow, by the calls that each table saves. */
export function adviceFor(statements: readonly Advised[]): SchemaAdvice[] {
  const changes = statements.flatMap(({ text, calls, remedies }) =>
    remedies.filter(({ command }) => command !== '').map((remedy) => ({ text, calls, remedy })),
  )
  const advice = [...Map.groupBy(changes, ({ remedy }) => remedy.command).values()].map((alike) => ({
    remedy: alike[0]?.remedy,
    statements: new Set(alike.map(({ text }) => text)).size,
    calls: alike.reduce((sum, { calls }) => sum + calls, 0),
  }))
  const tablesOf = ({ remedy }: SchemaAdvice): number => remedy?.tables.length ?? 0
  const gainOf = (each: SchemaAdvice): number => each.calls / Math.max(1, tablesOf(each))
  return advice.toSorted((a, b) => Math.sign(tablesOf(a)) - Math.sign(tablesOf(b)) || gainOf(b) - gainOf(a))
}
