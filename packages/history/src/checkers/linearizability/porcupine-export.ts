import type { HistoryEvent } from '../../events/event.ts'
import type { RequestTier } from '../../events/request-event.ts'
import { registersOf } from '../linearizable.ts'
import type { RegisterOperation } from './register-operation.ts'

/**
 * One operation as Porcupine's `Operation` has it, for a model of registers that do one thing at a time, each `''` at first:
 *
 * ```json
 * {"register":"cities/k","clientId":0,"input":{"f":"write","value":"=a","expected":""},"call":10,"output":{"value":""},"return":20}
 * ```
 *
 * - `register`: use it for partitioning; registers are independent.
 * - `clientId`: from 0, in the order of first calls. An operation with unknown outcome has its own id, because its client
 *   continued while the operation may still have been running.
 * - `input.f`: `read`, `write` or `cas`; `value` is the new value, `expected` the value that a `cas` requires.
 * - `output.value`: the result of a read; else empty.
 * - `call`, `return`: whole nanoseconds. If `return` is null, the outcome is unknown: replace it by a time after all
 *   others. If such a step is impossible in the model, for example a `cas` on another value, let it have no effect, because
 *   an operation with unknown outcome may also never have happened.
 */
export interface PorcupineOperation {
  readonly register: string
  readonly clientId: number
  readonly input: { readonly f: 'read' | 'write' | 'cas'; readonly value: string; readonly expected: string }
  readonly call: number
  readonly output: { readonly value: string }
  readonly return: number | null
}

/** The operations that `checkLinearizable` judges, one JSON object per line, so that another program can judge them too. */
export function exportForPorcupine(history: readonly HistoryEvent[], tier: RequestTier): string {
  const ids = new Map<string, number>()
  const idOf = (client: string): number => {
    const known = ids.get(client)
    if (known !== undefined) return known
    ids.set(client, ids.size)
    return ids.size - 1
  }
  const lines: string[] = []
  for (const [register, operations] of registersOf(history, tier)) {
    for (const operation of operations) {
      const clientId = idOf(operation.returnedAt === Infinity ? `unknown ${operation.name}` : operation.client)
      lines.push(JSON.stringify(ofOperation(register, clientId, operation)))
    }
  }
  return lines.map((line) => `${line}\n`).join('')
}

function ofOperation(
  register: string,
  clientId: number,
  { action, calledAt, returnedAt }: RegisterOperation,
): PorcupineOperation {
  const read = action.f === 'read'
  return {
    register,
    clientId,
    input: { f: action.f, value: read ? '' : action.value, expected: action.f === 'cas' ? action.expected : '' },
    call: calledAt,
    output: { value: read ? action.value : '' },
    return: returnedAt === Infinity ? null : returnedAt,
  }
}
