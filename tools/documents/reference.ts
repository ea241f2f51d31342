/** Generates the reference pages of commands and error codes. `reference.test.ts` keeps the files in `docs/` current. */
import { join } from 'node:path'
import { HOME } from '../../packages/cli/src/index.ts'
import type { Program } from '../../packages/cli/src/index.ts'
import { groupedCommands } from '../../packages/cli/src/program/grouped-help.ts'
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
