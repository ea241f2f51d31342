/** Generates the reference pages of commands, error codes and refusals. `reference.test.ts` keeps the files in `docs/` current. */
import { join } from 'node:path'
import { HOME } from '../../packages/cli/src/index.ts'
import type { Program } from '../../packages/cli/src/index.ts'
import { groupedCommands } from '../../packages/cli/src/program/grouped-help.ts'
import { reasonDetail, REFUSALS, ROUTES } from '../../packages/postgres/src/routing/index.ts'
import type { RefusalText } from '../../packages/postgres/src/routing/index.ts'
import { ERROR_TABLE } from '../../packages/protocol/src/index.ts'

type Command = Program['commands'][number]

const WIDTH = 110
const GENERATED =
  '<!-- Generated from the source. To update it: node_modules/.bin/vitest run tools/documents --update -->'

/** The text of `--help`, without the lines that every command has. */
function helpOf(command: Command): string {
  let text = ''
  command.configureOutput({
    writeOut: (part) => void (text += part),
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false,
  })
  // Some defaults are absolute paths. They must become relative before lines are wrapped, or the page would differ between checkouts.
  const plain = Object.assign(command.createHelp(), { helpWidth: WIDTH })
  command.configureHelp({
    ...command.configureHelp(),
    formatItem: (term, width, description, help) =>
      plain.formatItem(term, width, description.replaceAll(join(HOME, '/'), ''), help),
  })
  command.outputHelp()
  return text
    .replaceAll(/^(Options of every command:| {2}-h, --help| {2}help \[command\]).*\n/gm, '')
    .replace(/^Options:\n(\n|$(?!.))/m, '')
    .trim()
}

function sectionsOf(command: Command, parents: readonly string[] = []): readonly string[] {
  const path = [...parents, command.name()]
  const children = command
    .createHelp()
    .visibleCommands(command)
    .filter((child) => command.commands.includes(child))
  return [
    `${parents.length === 0 ? '###' : '####'} ${path.join(' ')}`,
    ['```text', helpOf(command), '```'].join('\n'),
    ...children.flatMap((child) => sectionsOf(child, path)),
  ]
}

export function commandsPage(program: Program): string {
  const groups = [...groupedCommands(program, true)]
  const link = (command: Command): string => `[${command.name()}](#${command.name()})`
  const paragraphs = [
    '# All commands',
    GENERATED,
    'This page has the help of every command, except those of [the launcher](launcher.md). [Commands](commands.md) describes what they share: contexts, exit codes and JSON.',
    groups.map(([heading, commands]) => `- ${heading}: ${commands.map(link).join(', ')}`).join('\n'),
    '## Options of every command',
    program
      .createHelp()
      .visibleOptions(program)
      .map(({ flags, description }) => `- \`${flags}\`: ${description}`)
      .join('\n'),
    ...groups.flatMap(([heading, commands]) => [
      `## ${heading}`,
      ...commands.flatMap((command) => sectionsOf(command)),
    ]),
  ]
  return `${paragraphs.join('\n\n')}\n`
}

export function errorCodesPage(): string {
  const rows = Object.entries(ERROR_TABLE)
    .toSorted(([left], [right]) => (left < right ? -1 : 1))
    .map(([code, { meaning, retry, exit, grpc }]) => `| \`${code}\` | ${meaning} | ${retry} | ${exit} | ${grpc} |`)
  const table = [
    '| code | meaning | retry rule | exit code | gRPC status |',
    '| --- | --- | --- | --: | --: |',
    ...rows,
  ]
  return `# Error codes\n\n${GENERATED}\n\n[Errors](errors.md) explains the retry rules.\n\n${table.join('\n')}\n`
}

const refusalSection = ([name, { code, when, message, hint, remedy = hint }]: [string, RefusalText]): string =>
  [`### ${name}`, ['```text', `${code}: ${message}`, '```'].join('\n'), when, `**Remedy:** ${remedy}`].join('\n\n')

export function refusalsPage(): string {
  const all = Object.entries<RefusalText>(REFUSALS).toSorted(([left], [right]) => (left < right ? -1 : 1))
  const isTemporary = ([, { code }]: [string, RefusalText]): boolean => code === '40001' || code === '57P03'
  const { message, hint } = REFUSALS['text-after-end']
  const paragraphs = [
    '# Refusals and routes',
    GENERATED,
    'Meridian refuses a statement if it cannot give the answer that one PostgreSQL would. The detail of the error names the reason:',
    ['```text', `ERROR:  ${message}`, `DETAIL:  ${reasonDetail('text-after-end')}`, `HINT:  ${hint}`, '```'].join('\n'),
    'A name stays the same in later releases, but a message can change. In the messages below, words in braces stand for the details of a statement. [The proxy](../postgres/proxy.md#errors) lists all other SQLSTATEs.',
    '## Permanent refusals',
    'The transaction has failed, and would fail again while the tenants stay where they are. [`inspect` and the dry run of a move](../postgres/statements.md) foresee most of these refusals.',
    ...all.filter((each) => !isTemporary(each)).map(refusalSection),
    '## Temporary refusals',
    'These end when a move, a lag or an outage ends. Run the transaction again.',
    ...all.filter(isTemporary).map(refusalSection),
    '## Routes',
    "These are the reasons for which the proxy runs a statement in another database. The proxy's debug log names them.",
    [
      '| name | meaning |',
      '| --- | --- |',
      ...Object.entries(ROUTES).map(([name, text]) => `| \`${name}\` | ${text} |`),
    ].join('\n'),
  ]
  return `${paragraphs.join('\n\n')}\n`
}
