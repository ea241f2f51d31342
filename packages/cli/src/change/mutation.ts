import { randomBytes } from 'node:crypto'
import { Option } from 'commander'
import { traced } from '@meridian/loop'
import { generation, isMeridianError, MeridianError, operationId } from '@meridian/topology'
import type { Generation, OperationId } from '@meridian/topology'
import type { CommandContext } from '../program/program.ts'

export interface MutationOptions {
  readonly operation?: OperationId
}

export const operationOption = (effect = 'a repeated id does not repeat the change'): Option =>
  new Option('--operation <id>', `id of this change; ${effect}`).argParser(operationId)

export const expectOption = (of: string): Option =>
  new Option('--expect-generation <n>', `refuse unless ${of} has this generation`).argParser(parseGeneration)

/**
 * Makes a change under the given operation id or a new one. The id is printed before anything is sent, so a user who
 * does not learn the outcome can repeat the command with it.
 */
export async function mutate<T>(
  context: CommandContext,
  options: MutationOptions,
  send: (operation: OperationId) => Promise<T>,
): Promise<{ operation: OperationId; result: T }> {
  const operation = options.operation ?? operationId(`cli-${randomBytes(8).toString('hex')}`)
  if (options.operation === undefined) context.terminal.note(`operation ${operation}`)
  try {
    return { operation, result: await traced('change', { operation }, () => send(operation)) }
  } catch (error) {
    throw isMeridianError(error) ? withOperation(error, operation) : error
  }
}

function withOperation(error: MeridianError, operation: OperationId): MeridianError {
  const unknown = error.isOutcomeUnknown || error.code === 'INTERRUPTED'
  const message = unknown
    ? `${error.message}; it may have taken effect: repeat the command with --operation ${operation}`
    : error.message
  return new MeridianError(error.code, message, { details: { ...error.details, operation }, cause: error })
}

function parseGeneration(text: string): Generation {
  if (!/^[0-9]{1,19}$/.test(text)) {
    throw new MeridianError('INVALID_ARGUMENT', `${JSON.stringify(text)} is not a generation: write a whole number`)
  }
  return generation(BigInt(text))
}
