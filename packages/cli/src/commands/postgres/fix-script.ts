import { formatAddress } from '@meridian/postgres'
import type { DatabaseAddress, Finding } from '@meridian/postgres'
import { EXIT_CODES } from '@meridian/protocol'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import type { DatabaseFindings } from './finding-lines.ts'

/**
 * Prints the fixes as a script for psql. Those of warnings, and those that need a decision or a change of
 * physical standbys, are comments.
 * With several databases, it connects to each in turn as the user of psql.
 */
export function showFixScript(
  context: CommandContext,
  reports: readonly DatabaseFindings[],
  addresses: readonly DatabaseAddress[],
): void {
  const sections = reports.flatMap(({ database, findings }, at) => {
    const lines = findings.filter(({ severity, fix }) => severity === 'refused' || fix.length > 0).flatMap(linesOf)
    const address = addresses[at]
    if (lines.length === 0 || address === undefined) return []
    const url = formatAddress(address)
      .replace(/(?<=\/\/)[^@]*@/, '')
      .replaceAll("'", '%27')
    const connect = reports.length === 1 ? [] : [`\\connect -reuse-previous=on '${url}'`]
    return ['', comment(database), ...connect, `set meridian.ddl = 'on';`, ...lines]
  })
  context.terminal.printAll(['\\set ON_ERROR_STOP on', ...sections])
  if (reports.some(({ findings }) => findings.some(({ severity }) => severity === 'refused')))
    context.exitWith(EXIT_CODES.findings)
}

function linesOf({ severity, code, subject, message, fix, fixNeeds }: Finding): string[] {
  const isRun = severity === 'refused' && !fixNeeds.includes('review') && !fixNeeds.includes('standbys')
  return [
    comment(`${severity} ${subject}: ${message} [${code}]`),
    ...fix.map((statement) => (isRun ? `${withEscapes(statement)};` : comment(`${statement};`))),
  ]
}

const comment = (text: string): string => `-- ${printable(text)}`

/** Writes invisible characters of names and constants as SQL's Unicode escapes, so they cannot control a terminal. */
const withEscapes = (statement: string): string =>
  statement.replaceAll(/"(?:[^"]|"")*"|E?'(?:[^']|'')*'/g, (quoted) => {
    if (printable(quoted) === quoted) return quoted
    // A constant with E has its backslashes doubled already.
    const plain = quoted.startsWith('E') ? quoted.slice(1) : quoted.replaceAll('\\', '\\\\')
    const escaped = plain.replaceAll(/./gsu, (char) =>
      printable(char) === char ? char : `\\+${(char.codePointAt(0) ?? 0).toString(16).padStart(6, '0')}`,
    )
    return `U&${escaped}`
  })
