import { isMeridianError, jsonText } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'
import type { Command } from 'commander'
import { withContext, withData } from './advice.ts'
import { failureOf } from './failure.ts'
import type { Failure } from './failure.ts'
import { globalOptions } from './global-options.ts'
import { exitOfSignal } from './interrupts.ts'
import type { Interrupts } from './interrupts.ts'
import { colored, plain } from '../print/paint.ts'
import { printable, printableLines } from '../print/printable.ts'
import type { Program } from './program.ts'

/** Errors that carry more information than the interrupt itself. */
const TELLING: readonly ErrorCode[] = ['INTERRUPTED', 'OUTCOME_UNKNOWN']
/** Exit code when the reader of stdout has closed it, as after SIGPIPE. */
const PIPE_EXIT = 141
const HELP_WIDTH = 80

/**
 * Runs one command line and returns the exit code of the process. Never throws: an error becomes a line on
 * stderr (and a document on stdout with --json) and the exit code of its row in the error table.
 *
 * @param args without the name of the program: `process.argv.slice(2)`
 */
export async function runProgram(program: Program, args: readonly string[]): Promise<number> {
  prepare(program)
  const { interrupts, sinks } = program
  interrupts.listen()
  const pipe = watchPipe(program)
  try {
    await program.parseAsync([...args], { from: 'user' })
    return pipe.broken ? PIPE_EXIT : program.exitCode
  } catch (error) {
    if (pipe.broken) return PIPE_EXIT
    const failure = failureOf(cause(error, interrupts), calledCommand(program, args))
    if (failure === undefined) return 0
    const options = globalOptions(program.opts(), program.env)
    const completed = (text: string): string =>
      withContext(withData(text, program.opts()['data']), program.opts()['context'])
    // Look for --json by hand: the command line could not be parsed.
    const json = options.json || beforeDashes(args).includes('--json')
    if (json) {
      const { code, details } = failure
      const message = completed(failure.message)
      sinks.stdout.write(`${jsonText({ error: { code, message, details } })}\n`)
    }
    const debug = options.debug || beforeDashes(args).includes('--debug')
    const paint = sinks.stderr.isTTY === true && options.color ? colored : plain
    const lines = failureLines(failure, debug, paint).map(completed)
    sinks.stderr.write(`${lines.join('\n')}\n`)
    return interrupts.received === undefined ? failure.exit : exitOfSignal(interrupts.received)
  } finally {
    interrupts.release()
  }
}

/** `error CODE: message`, then advice, then the stack trace with --debug. */
export function failureLines(failure: Failure, debug: boolean, paint = plain): string[] {
  const lines = [`${paint('bad', 'error')} ${failure.code}: ${printableLines(failure.message)}`]
  if (failure.advice !== undefined) lines.push(`  ${printable(failure.advice)}`)
  if (debug && failure.stack !== undefined)
    lines.push(...failure.stack.split('\n').map((line) => `  ${printable(line)}`))
  return lines
}

/**
 * Commander gives our exit handling and streams only to its own commands; this gives them to added commands as well.
 */
function prepare(program: Program): void {
  const { stdout, stderr } = program.sinks
  const visit = (command: Command): void => {
    command.exitOverride().configureOutput({
      writeOut: (text) => stdout.write(text),
      // Commander prints help after an error; suppress it, because `runProgram` prints errors once.
      writeErr: (text) => stderr.write(text),
      outputError: () => {},
      getOutHelpWidth: () => HELP_WIDTH,
      getErrHelpWidth: () => HELP_WIDTH,
      getOutHasColors: () => false,
      getErrHasColors: () => false,
    })
    command.commands.forEach(visit)
  }
  visit(program)
}

/**
 * When the reader closes the pipe (`| head`), the command ends quietly instead of crashing. The listeners stay as long
 * as the process, because a failed last write is reported after the command has ended.
 */
function watchPipe(program: Program): { readonly broken: boolean } {
  let broken = false
  const { stdout, stderr } = program.sinks
  if (stdout === process.stdout) {
    process.stdout.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EPIPE') throw error
      broken = true
      process.exitCode = PIPE_EXIT
      program.interrupts.stop('the reader of stdout closed the pipe')
    })
  }
  if (stderr === process.stderr) {
    process.stderr.on('error', (error: NodeJS.ErrnoException) => {
      // Nothing can be reported any more; the command goes on.
      if (error.code !== 'EPIPE') throw error
    })
  }
  return {
    get broken() {
      return broken
    },
  }
}

/**
 * After an interrupt, calls fail with various errors; the real cause is the interrupt. Only an unknown outcome is
 * more important than that.
 */
function cause(error: unknown, interrupts: Interrupts): unknown {
  const { aborted, reason } = interrupts.signal
  return aborted && isMeridianError(error) && !TELLING.includes(error.code) ? reason : error
}

function beforeDashes(args: readonly string[]): readonly string[] {
  const dashes = args.indexOf('--')
  return dashes < 0 ? args : args.slice(0, dashes)
}

/** The full name of the command on the line, as typed. */
function calledCommand(program: Program, args: readonly string[]): string {
  let command: Command = program
  const path = [program.name()]
  let value = false
  for (const word of beforeDashes(args)) {
    if (value) {
      value = false
      continue
    }
    value = program.options.some((option) => option.required && option.long === word)
    const next = command.commands.find((each) => each.name() === word || each.aliases().includes(word))
    if (next === undefined) continue
    command = next
    path.push(next.name())
  }
  return path.join(' ')
}
