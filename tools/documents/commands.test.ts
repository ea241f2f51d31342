// Checks that the commands which the README and the manual show still exist, with their options. It runs none of them.

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { checkoutProgram } from '../checkout/program.ts'

const ROOT = new URL('../..', import.meta.url).pathname
const program = checkoutProgram({ env: {} })
type Command = (typeof program.commands)[number]

/** The shell script `./meridian` handles these itself. */
const OF_THE_LAUNCHER = /^(test|model|bundle|pack|doctor|cache|drill operations|drill installation)\b/
/** `meridian proxy` and `meridian locks` are the application names of the proxy's connections. */
const APPLICATION_NAMES = new Set(['proxy', 'locks'])
/** A command in backticks, or at the start of a line after an optional prompt. It ends before a comment, a pipe or `--`. */
const COMMAND = /(?:`|^(?:\w*\$ +)?)(?:sudo )?(?:\.\/)?meridian ([a-z-][^`#|>\n]*?)(?= -- |[`#|>]|$)/gm

/** Returns the first word of a command line that the program does not know. Words in capitals are placeholders. */
function unknownWord(line: string): string | undefined {
  const words = line.replaceAll(/'[^']*'|"[^"]*"/g, 'TEXT').match(/\S+/g) ?? []
  const path: Command[] = [program]
  let command: Command = program
  let isValue = false
  for (const word of words) {
    if (word.startsWith('--') && word !== '--help') {
      const option = path.flatMap(({ options }) => options).findLast(({ long }) => long === word.split('=')[0])
      if (option === undefined) return word
      isValue = option.required && !word.includes('=')
    } else if (isValue) isValue = false
    else if (/^[a-z][a-z-]*$/.test(word) && command.commands.length > 0) {
      const child = command.commands.find((each) => each.name() === word || each.aliases().includes(word))
      if (child === undefined && command.registeredArguments.length === 0) return word
      command = child ?? command
      path.push(command)
    }
  }
  return undefined
}

it.each([
  ['tenant mvoe shop/42', 'mvoe'],
  ['--region eu-west tenant move shop/42 --into eu-west', '--into'],
])('"%s" has an unknown word', (line, word) => expect(unknownWord(line)).toBe(word))

it('every command in the README and the manual exists, with its options', () => {
  const shown = ['README.md', ...globSync('docs/**/*.md', { cwd: ROOT })].flatMap((page) =>
    Array.from(readFileSync(join(ROOT, page), 'utf8').matchAll(COMMAND), ([, line = '']) => ({ page, line })),
  )
  expect(shown.length).toBeGreaterThan(400)
  const wrong = shown
    .filter(({ line }) => !OF_THE_LAUNCHER.test(line) && !APPLICATION_NAMES.has(line))
    .filter(({ line }) => unknownWord(line) !== undefined)
  expect(wrong.map(({ page, line }) => `${page}: ${unknownWord(line)} in "${line}"`)).toEqual([])
})
