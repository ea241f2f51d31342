import type { MeridianClient } from '@meridian/client'
import type { OperationContext } from '@meridian/operations/context'
import type { CommandContext } from '../program/program.ts'

/** For a command that runs an operation: it reports to the terminal. */
export function operationContext(
  { clock, signal, terminal, options }: CommandContext,
  client: MeridianClient,
): OperationContext {
  return { client, clock, signal, report: terminal, timeoutMs: options.timeoutMs }
}
