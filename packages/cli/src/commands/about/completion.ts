import { Argument } from 'commander'
import type { Command } from 'commander'
import { isMeridianError } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { readContexts } from '../../connection/contexts-file.ts'
import { contextsPath } from '../../program/global-options.ts'
import { localContextOf, programOf } from '../../program/program.ts'

export function addCompletion(program: Command): void {
  const command = program
    .command('completion')
    .summary('Print a script for shell completion.')
    .description(
      'Prints a script with which your shell completes commands, options and contexts. Load it in the start file of the ' +
        'shell. meridian must be on your PATH. For bash, the package bash-completion must be installed.',
    )
    .addArgument(new Argument('<shell>', 'your shell').choices(['bash', 'zsh', 'fish', 'powershell']))
    .action(async (shell: string, _: unknown, self: Command) => {
      const { completionScript } = await import('./completion-words.ts')
      localContextOf(self).terminal.print(completionScript(shell))
    })
  withExamples(command, 'source <(meridian completion bash)', 'meridian completion fish | source')

  const complete = program
    .command('complete', { hidden: true })
    .description('Answers the script of "meridian completion". It asks no server.')
    .argument('[words...]', 'the command line so far')
    .action(async (words: readonly string[], _: unknown, self: Command) => {
      const { completions } = await import('./completion-words.ts')
      localContextOf(self).terminal.printAll(completions(program, words, contextNames(self)))
    })
  withExamples(complete, 'meridian complete -- range tr')
}

function contextNames(self: Command): string[] {
  try {
    return readContexts(contextsPath(programOf(self).env)).contexts.map(({ name }) => name)
  } catch (error) {
    // The command itself says what is wrong with the file.
    if (!isMeridianError(error)) throw error
    return []
  }
}
