import { Command } from 'commander'
import type { HelpContext } from 'commander'
import { systemClock } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { withContext } from './advice.ts'
import { groupedHelp } from './grouped-help.ts'
import { addGlobalOptions, globalOptions, optionsInContext } from './global-options.ts'
import type { Environment, GlobalOptions } from './global-options.ts'
import { Interrupts } from './interrupts.ts'
import type { SignalSource } from './interrupts.ts'
import type { ByteSource } from '../input/stdin-value.ts'
import { Terminal } from './terminal.ts'
import type { Sinks } from './terminal.ts'

export interface ProgramOptions {
  /** Printed by `--version`. */
  readonly version: string
  /** Default: the standard streams of the process. */
  readonly write?: Sinks
  readonly stdin?: ByteSource
  /** Where signals such as SIGINT arrive. Default: the process. */
  readonly signals?: SignalSource
  readonly env?: Environment
  readonly clock?: Clock
  /** The time of day, for output lines with a time. */
  readonly now?: () => Date
}

/** What a command gets when it runs. */
export interface CommandContext {
  readonly terminal: Terminal
  readonly options: GlobalOptions
  /** Aborted with MeridianError INTERRUPTED when the user stops the program. */
  readonly signal: AbortSignal
  readonly interrupts: Interrupts
  readonly stdin: ByteSource
  readonly clock: Clock
  readonly now: () => Date
  /** Sets the exit code of a command that ends normally but with a negative result. */
  exitWith(code: number): void
}

/** The `meridian` program: commander's, with the streams, environment and interrupts for its commands. */
export class Program extends Command {
  readonly sinks: Sinks
  readonly env: Environment
  readonly interrupts: Interrupts
  exitCode = 0
  /** Its help lists every command. */
  listsAll = false
  readonly #stdin: ByteSource
  readonly #clock: Clock
  readonly #now: () => Date

  constructor(options: ProgramOptions) {
    super('meridian')
    this.sinks = options.write ?? { stdout: process.stdout, stderr: process.stderr }
    this.env = options.env ?? process.env
    this.interrupts = new Interrupts(options.signals)
    this.#stdin = options.stdin ?? process.stdin
    this.#clock = options.clock ?? systemClock
    this.#now = options.now ?? (() => new Date())
  }

  context(options: GlobalOptions = this.globalOptions()): CommandContext {
    return {
      terminal: new Terminal(this.sinks, options, (text) => withContext(text, this.opts()['context'])),
      options,
      signal: this.interrupts.signal,
      interrupts: this.interrupts,
      stdin: this.#stdin,
      clock: this.#clock,
      now: this.#now,
      exitWith: (code) => {
        this.exitCode = code
      },
    }
  }

  override helpInformation(_context?: HelpContext): string {
    return groupedHelp(this, this.listsAll)
  }

  globalOptions(): GlobalOptions {
    return optionsInContext(this.opts(), this.env)
  }
}

export function createProgram(options: ProgramOptions): Program {
  const program = new Program(options)
  program
    .description(
      'The control plane for geo-sharded PostgreSQL. It moves tenants between regions while they write, and fails over when a region is lost.',
    )
    .version(options.version, '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    .helpCommand('help [command]', 'print the help of a command')
  addGlobalOptions(program)
  program.addHelpText(
    'after',
    [
      '',
      'Examples:',
      '  meridian status',
      '  meridian tax tenants shop',
      '  meridian tenant move shop/42 --to eu-west',
      '',
      'Write a tenant or key as KEYSPACE/KEY; \\xNN is any byte, \\\\ is a backslash.',
      'Exit codes: 0 done, 1 failure, 2 usage, 3 not found, 4 conflict, 5 outcome',
      'unknown, 6 done with findings, 130 interrupted. See: meridian errors',
    ].join('\n'),
  )
  return program
}

/** The context of the command that was called: the first line of every action. */
export function contextOf(command: Command): CommandContext {
  return programOf(command).context()
}

/** As `contextOf`, for a command that is about this machine: no named context applies. */
export function localContextOf(command: Command): CommandContext {
  const program = programOf(command)
  return program.context(globalOptions(program.opts(), program.env))
}

export function programOf(command: Command): Program {
  let root: Command = command
  while (root.parent !== null) root = root.parent
  if (!(root instanceof Program)) throw new Error(`command ${command.name()} is not part of a program of createProgram`)
  return root
}
