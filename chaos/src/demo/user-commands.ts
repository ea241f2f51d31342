import { EventEmitter } from 'node:events'
import { runProgram } from '@meridian/cli'
import type { Sinks } from '@meridian/cli'
import { meridianProgram } from '@meridian/server'
import { MeridianError } from '@meridian/topology'
import type { DemoContext } from './demo-context.ts'
import { PATIENCE_MS, untilDone } from '@meridian/drill/wait-until'

type Context = Pick<DemoContext, 'world' | 'printer' | 'clock' | 'signal'>

/** Double quotes keep a path with spaces together. */
const wordsOf = (line: string): string[] => [...line.matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word)

/** Commands run in this process, so that a busy machine need not start one for each. @returns the exit code */
async function run({ world, signal }: Context, line: string, write: Sinks): Promise<number> {
  signal.throwIfAborted()
  const program = meridianProgram({ env: {}, signals: new EventEmitter(), write })
  const interrupt = (): void => program.interrupts.stop('the demo was interrupted')
  signal.addEventListener('abort', interrupt)
  const exit = await runProgram(program, ['--data', world.dataDir, '--timeout', `${PATIENCE_MS}ms`, ...wordsOf(line)])
  signal.removeEventListener('abort', interrupt)
  signal.throwIfAborted()
  return exit
}

/** As on a terminal, where tables fit into 80 columns. @returns the exit code */
function runForPeople(context: Context, line: string, onLine: (text: string) => void): Promise<number> {
  const write = (chunk: string | Uint8Array): void => {
    for (const text of String(chunk).replace(/\n$/, '').split('\n')) onLine(text)
  }
  return run(context, `--no-color ${line}`, { stdout: { write, isTTY: true }, stderr: { write } })
}

/** Runs a command, and prints what a user would see while it runs. @param dull such lines are only counted @returns its exit code */
export async function showCommand(context: Context, line: string, dull?: RegExp): Promise<number> {
  const { printer } = context
  printer.gap()
  printer.quote(`$ meridian ${line}`)
  let hidden = 0
  const exit = await runForPeople(context, line, (text) => (dull?.test(text) === true ? hidden++ : printer.quote(text)))
  if (hidden > 0) printer.quote(`... and ${hidden} more lines`)
  printer.gap()
  return exit
}

/**
 * Repeats a command that is safe to repeat until it succeeds, and prints that run.
 *
 * @param linesMax the rest is only counted
 */
export async function showAnswer(context: Context, line: string, linesMax = Infinity): Promise<void> {
  const { printer } = context
  const lines = await untilDone(context, `meridian ${line}`, async () => {
    const told: string[] = []
    if ((await runForPeople(context, line, (text) => told.push(text))) !== 0) throw new Error(told.at(-1))
    return told
  })
  printer.gap()
  for (const text of [`$ meridian ${line}`, ...lines.slice(0, linesMax)]) printer.quote(text)
  if (lines.length > linesMax) printer.quote(`... and ${lines.length - linesMax} more lines`)
  printer.gap()
}

/** The document that a command prints with `--json`. @throws MeridianError UNAVAILABLE with the error of the command */
export async function askCommand<T extends object>(context: Context, line: string): Promise<T> {
  let text = ''
  await run(context, `--json ${line}`, {
    stdout: { write: (chunk) => (text += String(chunk)) },
    stderr: { write: () => {} },
  })
  const document = JSON.parse(text) as T & { error?: { message: string } }
  if (document.error === undefined) return document
  throw new MeridianError('UNAVAILABLE', `meridian ${line}: ${document.error.message}`)
}
