import { EventEmitter } from 'node:events'
import { addClientCommands, addRestorePointCommands, addSchemaCommands, Program, runProgram } from '@meridian/cli'
import type { CommandContext, GlobalOptions } from '@meridian/cli'
import { MeridianError, RELEASE } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

/** How much of the end of a failed command's output is reported. */
const TOLD_CHARS_MAX = 600

/**
 * Runs a command of `meridian` in this process, as an operator in `region` would, against the cluster of `context`.
 *
 * @returns what it prints with --json
 * @throws MeridianError INTERNAL for a bug in the command, and UNAVAILABLE for any other exit code but 0
 */
export async function runCommand<Printed>(
  { options, clock, now }: CommandContext,
  region: RegionId,
  args: readonly string[],
  signal: AbortSignal,
): Promise<Printed> {
  const printed = { stdout: '', stderr: '' }
  const sink = (name: keyof typeof printed) => ({
    write: (chunk: string | Uint8Array): void => void (printed[name] += Buffer.from(chunk).toString()),
  })
  const write = { stdout: sink('stdout'), stderr: sink('stderr') }
  const program = new (class extends Program {
    override globalOptions(): GlobalOptions {
      return { ...options, region, json: true, quiet: true }
    }
  })({ version: RELEASE.version, write, signals: new EventEmitter(), clock, now })
  for (const add of [addClientCommands, addSchemaCommands, addRestorePointCommands]) add(program)
  const interrupt = (): void => program.interrupts.stop('the drill has stopped')
  signal.throwIfAborted()
  signal.addEventListener('abort', interrupt)
  const exitCode = await runProgram(program, args).finally(() => signal.removeEventListener('abort', interrupt))
  signal.throwIfAborted()
  if (exitCode === 0) return JSON.parse(printed.stdout) as Printed
  const told = (printed.stderr || printed.stdout).replaceAll(/\s+/g, ' ').trim().slice(-TOLD_CHARS_MAX)
  const code = /^error INTERNAL:/m.test(printed.stderr) ? 'INTERNAL' : 'UNAVAILABLE'
  throw new MeridianError(code, `meridian ${args.slice(0, 2).join(' ')} exited with ${exitCode}: ${told}`)
}
