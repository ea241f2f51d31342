import { MeridianError } from '@meridian/topology'
import type { CommandContext } from '../program/program.ts'
import { readLine } from './stdin-value.ts'

/**
 * Asks the user to type `word` before a change that cannot be undone. `given`: the user has already confirmed.
 *
 * @throws MeridianError INVALID_ARGUMENT without a terminal to ask on; INTERRUPTED when something else was typed
 */
export async function confirm(context: CommandContext, given: boolean, question: string, word: string): Promise<void> {
  if (given) return
  const { terminal, stdin, signal } = context
  if (stdin.isTTY !== true || !terminal.interactive) {
    throw new MeridianError('INVALID_ARGUMENT', `${question} There is no terminal to ask on: confirm with --yes`)
  }
  if (context.options.context !== undefined) terminal.note(`Context: ${context.options.context}`)
  terminal.note(`${question} Type ${word} to continue:`)
  const typed = await readLine(stdin, signal)
  if (typed.trim() !== word) throw new MeridianError('INTERRUPTED', `${word} was not typed; nothing was changed`)
}
