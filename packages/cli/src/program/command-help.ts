import type { Command } from 'commander'

/** Adds examples to the help of a command. A test checks that every command has them. */
export function withExamples(command: Command, ...examples: readonly string[]): Command {
  const lines = ['', examples.length === 1 ? 'Example:' : 'Examples:', ...examples.map((example) => `  ${example}`)]
  return command.addHelpText('after', [...lines, '', 'Options of every command: meridian --help'].join('\n'))
}
