import { join } from 'node:path'
import type { Plan, PlannedStatement, Problem } from '@meridian/postgres/migrations'
import { tableNameText } from '@meridian/topology'
import type { TableDefinition } from '@meridian/topology'
import { printable } from '../../print/printable.ts'

/** Of one statement in a plan. */
const SQL_LINES_MAX = 6
const WAYS_BACK = { derived: 'derived from the statements', 'down-file': 'its down file' }

type Defined = Pick<TableDefinition, 'schema' | 'name' | 'sql'>

export interface Difference {
  readonly table: string
  readonly change: 'added' | 'dropped' | 'changed'
  /** Lines of its definition. */
  readonly removed: readonly string[]
  readonly added: readonly string[]
}

export const sqlLines = (sql: string): string[] => sql.replaceAll('\t', '  ').split('\n').map(printable)

/** By the name of the table. */
export function differences(before: readonly Defined[], after: readonly Defined[]): Difference[] {
  const byName = (tables: readonly Defined[]) => new Map(tables.map((table) => [tableNameText(table), table.sql]))
  const [old, next] = [byName(before), byName(after)]
  const linesOf = (sql: string | undefined): string[] => sql?.split('\n').map((line) => line.replace(/,$/, '')) ?? []
  return [...new Set([...old.keys(), ...next.keys()])].toSorted().flatMap((table): Difference[] => {
    if (old.get(table) === next.get(table)) return []
    const [was, is] = [linesOf(old.get(table)), linesOf(next.get(table))]
    const [removed, added] = [was.filter((line) => !is.includes(line)), is.filter((line) => !was.includes(line))]
    const change = !old.has(table) ? 'added' : next.has(table) ? 'changed' : 'dropped'
    return [{ table, change, removed, added }]
  })
}

export const differenceLines = (tables: readonly Difference[]): string[] =>
  tables
    .flatMap(({ table, change, removed, added }) => [
      '',
      `${table}: ${removed.length + added.length === 0 ? 'the order of its columns differs' : change}`,
      ...removed.map((line) => `- ${line}`),
      ...added.map((line) => `+ ${line}`),
    ])
    .map(printable)

/** As compilers write them, so that editors find the place. */
export const problemLines = (folder: string, problems: readonly Problem[]): string[] =>
  problems.map(({ severity, code, file, line, message }) =>
    printable(`${join(folder, file)}${line === null ? '' : `:${line}`}: ${severity}: ${message} [${code}]`),
  )

function statementLines({ line, sql, why, freeze, lock, work }: PlannedStatement): string[] {
  const all = sqlLines(sql)
  const shown = all.length > SQL_LINES_MAX + 1 ? [...all.slice(0, SQL_LINES_MAX), '...'] : all
  const locked = lock === null ? [] : [`${lock} lock${work === null ? '' : ` during a ${work} of the table`}`]
  const facts = [freeze ? 'NEEDS A FREEZE' : 'safe beside replication', ...locked, ...(why === null ? [] : [why])]
  return [
    ...shown.map((text, at) => `${(at === 0 ? `${line}` : '').padStart(6)}  ${text}`),
    `        -> ${facts.join('; ')}`,
  ]
}

export function planLines(folder: string, { version, statements, wayBack, problems }: Plan): string[] {
  const stage = (name: PlannedStatement['stage'], title: string): string[] => {
    const own = statements.filter((each) => each.stage === name)
    return own.length === 0 ? [] : [`  ${title}:`, ...own.flatMap(statementLines)]
  }
  const created = version.steps.flatMap(({ creates }) => creates)
  return [
    printable(version.files[0]?.name ?? version.label),
    ...stage('expand', `before the gate (way back: ${wayBack === 'none' ? 'none' : WAYS_BACK[wayBack]})`),
    ...stage('contract', 'after the gate (no way back)'),
    ...created.map(({ column, ...table }) =>
      printable(
        `  ${tableNameText(table)} is ${column === null ? 'shared' : column === '' ? 'global' : `sharded by ${column}`}`,
      ),
    ),
    ...problemLines(folder, problems),
  ]
}
