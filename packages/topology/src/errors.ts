/**
 * All error codes. The error table of `@meridian/protocol` has their gRPC status, their text, and whether a retry helps. Only the
 * list is here, so that pure code can use it.
 */
export const ERROR_CODES = [
  // the request is invalid
  'INVALID_ARGUMENT',
  'KEY_TOO_LARGE',
  'VALUE_TOO_LARGE',
  'REQUEST_TOO_LARGE',
  'RANGE_EMPTY',
  'RANGE_OVERLAP',
  'CONFIG_INVALID',
  'VERSION_MISMATCH',
  // something does not exist, or exists already
  'KEYSPACE_UNKNOWN',
  'KEYSPACE_EXISTS',
  'REGION_UNKNOWN',
  'RANGE_UNKNOWN',
  'SHARD_UNKNOWN',
  'NODE_UNKNOWN',
  'OPERATION_UNKNOWN',
  'WEBHOOK_UNKNOWN',
  'SCHEMA_UNKNOWN',
  'KEY_OUTSIDE_RANGE',
  // the current state does not allow it
  'RANGE_NOT_VACANT',
  'RANGE_NOT_ACTIVE',
  'RANGE_BUSY',
  'RANGE_FROZEN',
  'TRANSFER_ENDED',
  'ROLLOUT_STOPPED',
  'NOT_ADJACENT',
  'OWNERS_DIFFER',
  'SPLIT_NOT_AT_SHARD_BOUND',
  'TOO_MANY_SHARDS',
  'GENERATION_MISMATCH',
  'OPERATION_REUSED',
  'NOT_OWNER_REGION',
  'NOT_ENOUGH_NODES',
  'NODE_ID_TAKEN',
  'NODE_DECOMMISSIONED',
  'NODE_BUSY',
  'REGION_BUSY',
  'RESIDENCY_VIOLATION',
  'SCHEMA_BEHIND',
  // the caller or the server has no right to do it
  'FORBIDDEN',
  'TOKEN_MISMATCH',
  'TOKEN_STALE',
  'NOT_LEADER',
  'NOT_SERVING',
  'NOT_CONTROLLER',
  'LEADERSHIP_LOST',
  'NO_NODE_LEASE',
  'NO_REGION_LEASE',
  'NODE_EPOCH_STALE',
  'SESSION_EXPIRED',
  'CLOCK_OFFSET',
  // the deployment
  'TOO_STALE',
  'NO_ROUTE',
  'UNAVAILABLE',
  'OVERLOADED',
  'STORE_FULL',
  'COMPACTED',
  'OUTCOME_UNKNOWN',
  'PORT_IN_USE',
  'WORLD_IN_USE',
  'TOOL_MISSING',
  'CALIBRATION_FAILED',
  'LINK_LEAK',
  'INTERRUPTED',
  'INTERNAL',
] as const

export type ErrorCode = (typeof ERROR_CODES)[number]

/** An operation was refused or failed. This is normal and is sent to clients. A broken invariant throws another error. */
export class MeridianError extends Error {
  override readonly name = 'MeridianError'
  readonly code: ErrorCode
  /** Machine-readable facts. Values are strings, as on the wire. */
  readonly details: Readonly<Record<string, string>>

  constructor(
    code: ErrorCode,
    message: string,
    options?: { details?: Readonly<Record<string, string>>; cause?: unknown },
  ) {
    // A server that starts refuses thousands of calls a second. The stack would cost more than the rest of each.
    const { stackTraceLimit } = Error
    if (code === 'UNAVAILABLE' || code === 'OVERLOADED') Error.stackTraceLimit = 0
    super(message, options?.cause === undefined ? undefined : { cause: options.cause })
    Error.stackTraceLimit = stackTraceLimit
    this.code = code
    this.details = options?.details ?? {}
  }

  /** True if the request may have taken effect. Errors with another code than OUTCOME_UNKNOWN say so in a detail. */
  get isOutcomeUnknown(): boolean {
    return this.code === 'OUTCOME_UNKNOWN' || this.details['outcome'] === 'unknown'
  }
}

/** Refuses one input of a request. @param field its name in the request; the HTTP API shows it as `field` */
export const invalidField = (field: string, message: string): MeridianError =>
  new MeridianError('INVALID_ARGUMENT', message, { details: { field } })

export function isMeridianError(error: unknown, code?: ErrorCode): error is MeridianError {
  return error instanceof MeridianError && (code === undefined || error.code === code)
}

/** What a caught value says, for messages and logs. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** The code that a caught error has: one of ours, or one of the operating system such as `ENOENT`. */
export function codeOf(error: unknown): unknown {
  return error instanceof Error && 'code' in error ? error.code : undefined
}
