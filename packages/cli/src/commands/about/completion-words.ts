import { RootCommand, ShellCompDirective } from '@bomb.sh/tab'
import type { Command as Completed, Complete } from '@bomb.sh/tab'
import type { Command } from 'commander'

// The only file that knows the library. Its adapter for commander offers the options of the program only before the command.

/** The script for a shell. It calls `meridian complete -- WORDS`. */
export function completionScript(shell: string): string {
  const script = printedBy(() => new RootCommand().setup('meridian', 'meridian', shell)).join('\n')
  if (shell !== 'bash') return script
  // It may be loaded twice. And `-o default` completes file names where the program has nothing to offer.
  return script.replaceAll(/^readonly .*/gm, '$& 2>/dev/null').replace(/^complete -F /m, 'complete -o default -F ')
}

/** The answer to that call, in lines: candidates for the last word, then a directive for the shell. */
export function completions(program: Command, words: readonly string[], contexts: readonly string[]): string[] {
  const root = new RootCommand()
  const offer =
    (values: readonly string[] = []) =>
    (complete: Complete) => {
      for (const value of values) complete(value, '')
    }
  const describe = (command: Command, to: Completed, path: readonly string[]): void => {
    const help = command.createHelp()
    for (const option of [...help.visibleOptions(program), ...help.visibleOptions(command)]) {
      const { long, description, required, argChoices } = option
      if (long === undefined) continue
      if (required) to.option(long.slice(2), description, offer(long === '--context' ? contexts : argChoices))
      else to.option(long.slice(2), description)
    }
    const namesContext = path[0] === 'context' && path[1] !== 'add'
    for (const argument of command.registeredArguments)
      to.argument(argument.name(), offer(namesContext ? contexts : argument.argChoices), argument.variadic)
    for (const below of help.visibleCommands(command)) {
      const named = [...path, below.name()]
      describe(below, root.command(named.join(' '), below.summary() || below.description()), named)
    }
  }
  describe(program, root, [])
  const lines = printedBy(() => root.parse([...words]))
  // The library always forbids file names.
  return lines.length > 1 ? lines : [`:${ShellCompDirective.ShellCompDirectiveDefault}`]
}

/** The library has no other output than `console.log`. */
function printedBy(print: () => void): string[] {
  const lines: string[] = []
  const { log } = console
  // oxlint-disable-next-line no-console
  console.log = (line: string) => lines.push(line)
  try {
    print()
  } finally {
    // oxlint-disable-next-line no-console
    console.log = log
  }
  return lines
}
