import { EXIT_CODES } from '@meridian/protocol'
import { waitFor } from '@meridian/testkit'
import type { NotYet, WaitOptions } from '@meridian/testkit'
import type { ErrorCode } from '@meridian/topology'

/** The error code of a command, or FINDINGS for a command that worked and has a negative result. */
type FailureCode = ErrorCode | 'FINDINGS' | `exit ${number}`

/** A `meridian` command has exited with a code that the test did not expect. */
export class CommandError extends Error {
  readonly code: string

  constructor(line: string, exit: number | null, output: string) {
    super(`meridian ${line} ended with ${exit}: ${output}`)
    const [, printed] = /(?:^error |"error":\s*\{\s*"code":\s*")([A-Z_]+)/m.exec(output) ?? []
    this.code = printed ?? (exit === EXIT_CODES.findings ? 'FINDINGS' : `exit ${exit}`)
  }
}

/** A server is starting, is busy, or is not the controller yet. Every wait retries these errors. */
const NO_ANSWER: readonly FailureCode[] = [
  'UNAVAILABLE',
  'OVERLOADED',
  'OUTCOME_UNKNOWN',
  'NOT_CONTROLLER',
  'LEADERSHIP_LOST',
]

/** The previous change of a range has not finished, or has not reached the server that is asked. */
export const RANGE_CHANGING: readonly FailureCode[] = [
  'RANGE_BUSY',
  'RANGE_FROZEN',
  'RANGE_NOT_ACTIVE',
  'RANGE_UNKNOWN',
  'SHARD_UNKNOWN',
  'KEY_OUTSIDE_RANGE',
  'GENERATION_MISMATCH',
  'NOT_OWNER_REGION',
  'NOT_SERVING',
  'NO_ROUTE',
  'NO_REGION_LEASE',
  'NOT_ENOUGH_NODES',
]

/** A move can also be aborted, for example because a busy machine has kept it from finishing within its pause. */
export const MOVE_ABORTED: readonly FailureCode[] = [...RANGE_CHANGING, 'TRANSFER_ENDED']

/** A region or a new keyspace is not yet known to the server that is asked. */
export const CLUSTER_STARTING: readonly FailureCode[] = [...RANGE_CHANGING, 'REGION_UNKNOWN', 'KEYSPACE_UNKNOWN']

/** Waits until `probe` has an answer. A command in it that fails with another error than those of `retried` fails the wait at once. */
export type Until = <T>(
  what: string,
  probe: () => T | NotYet | Promise<T | NotYet>,
  retried?: readonly FailureCode[],
) => Promise<T>

/** Makes the `until` of a fixture. It prints the first retry of each error code, so that no refusal goes unnoticed. */
export function untilWith(options: WaitOptions): Until {
  return (what, probe, retried = []) => {
    const allowed = new Set<string>([...NO_ANSWER, ...retried])
    const printed = new Set<string>()
    const retries = (error: unknown): boolean => {
      if (!(error instanceof CommandError)) return true
      if (!allowed.has(error.code)) return false
      if (!printed.has(error.code)) process.stderr.write(`waiting for "${what}": retrying after ${error.code}\n`)
      printed.add(error.code)
      return true
    }
    return waitFor(what, probe, { ...options, retries })
  }
}
