import type { Command } from 'commander'
import { MeridianError } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { programOf } from '../../program/program.ts'

/** Replaces the `help` of commander, which reads only one word. */
export function addHelp(program: Command): void {
  const command = program
    .helpCommand(false)
    .command('help')
    .description('Print the help of a command.')
    .argument('[command...]', 'the words of the command')
    .option('--all', 'list every command of the program')
    .action((words: readonly string[], { all = false }: { readonly all?: boolean }) => {
      programOf(program).listsAll = all
      let found = program
      for (const [at, word] of words.entries()) {
        const next = found.commands.find((each) => each.name() === word || each.aliases().includes(word))
        if (next === undefined) {
          const above = ['meridian help', ...words.slice(0, at)].join(' ')
          throw new MeridianError('INVALID_ARGUMENT', `unknown command ${JSON.stringify(word)}; see: ${above}`)
        }
        found = next
      }
      found.outputHelp()
    })
  withExamples(command, 'meridian help range transfer')
}
