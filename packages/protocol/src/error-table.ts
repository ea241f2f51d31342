import type { ErrorCode } from '@meridian/topology'

/**
 * What a caller should do after an error.
 * - `retry`: send the same request to the same server again, after a pause.
 * - `refresh`: the caller's map is old. Take the newer record from the error or fetch one, then retry once.
 * - `give-up`: a retry cannot succeed.
 * - `unknown`: the request may have taken effect. Retry only with the same operation id or sequence number.
 */
export type RetryClass = 'retry' | 'refresh' | 'give-up' | 'unknown'

export interface ErrorRow {
  /** gRPC status code number. */
  readonly grpc: number
  readonly retry: RetryClass
  /** Exit code of a command that fails with this error. */
  readonly exit: number
  /** One sentence for `meridian errors`. */
  readonly meaning: string
}

/** How a command ends, if not with 0. */
export const EXIT_CODES = {
  failure: 1,
  usage: 2,
  notFound: 3,
  conflict: 4,
  unknown: 5,
  /** The command worked, and its result is negative: a check failed, a goal was missed, a region did not answer. */
  findings: 6,
  interrupted: 130,
} as const

const GRPC = {
  deadlineExceeded: 4,
  invalidArgument: 3,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  cancelled: 1,
} as const

const row = (grpc: number, retry: RetryClass, exit: number, meaning: string): ErrorRow => ({
  grpc,
  retry,
  exit,
  meaning,
})

const { failure, usage, notFound, conflict, unknown, findings, interrupted } = EXIT_CODES

/** All error codes with their gRPC status and retry rule. */
export const ERROR_TABLE: Readonly<Record<ErrorCode, ErrorRow>> = {
  INVALID_ARGUMENT: row(GRPC.invalidArgument, 'give-up', usage, 'The request is invalid; the message says why.'),
  KEY_TOO_LARGE: row(GRPC.invalidArgument, 'give-up', usage, 'A key is longer than 1,024 bytes.'),
  VALUE_TOO_LARGE: row(GRPC.invalidArgument, 'give-up', usage, 'A value is longer than the node allows.'),
  REQUEST_TOO_LARGE: row(GRPC.resourceExhausted, 'give-up', usage, 'The request has too many items or bytes.'),
  RANGE_EMPTY: row(GRPC.invalidArgument, 'give-up', usage, 'The change would create a range without keys.'),
  RANGE_OVERLAP: row(GRPC.invalidArgument, 'give-up', usage, 'The change would put one key into two ranges.'),
  CONFIG_INVALID: row(
    GRPC.invalidArgument,
    'give-up',
    usage,
    'A configuration file is invalid; the message has the file, line and column.',
  ),
  VERSION_MISMATCH: row(
    GRPC.failedPrecondition,
    'give-up',
    usage,
    'A process is too old or too new for the cluster version, or for what it is asked; the message says more.',
  ),
  KEYSPACE_UNKNOWN: row(GRPC.notFound, 'give-up', notFound, 'The keyspace does not exist.'),
  KEYSPACE_EXISTS: row(GRPC.alreadyExists, 'give-up', conflict, 'The keyspace already exists.'),
  REGION_UNKNOWN: row(GRPC.notFound, 'give-up', notFound, 'The topology has no such region.'),
  RANGE_UNKNOWN: row(GRPC.notFound, 'refresh', notFound, 'No range has that start key or id.'),
  SHARD_UNKNOWN: row(GRPC.notFound, 'refresh', notFound, 'The server or node that was asked does not have the shard.'),
  NODE_UNKNOWN: row(GRPC.notFound, 'give-up', notFound, 'The region has no such node.'),
  OPERATION_UNKNOWN: row(GRPC.notFound, 'give-up', notFound, 'No running or recent operation has that id.'),
  WEBHOOK_UNKNOWN: row(GRPC.notFound, 'give-up', notFound, 'No webhook has that name.'),
  SCHEMA_UNKNOWN: row(GRPC.notFound, 'give-up', notFound, 'The schema of the keyspace has no such version or table.'),
  KEY_OUTSIDE_RANGE: row(
    GRPC.outOfRange,
    'refresh',
    conflict,
    'The key is outside the shard that the request was sent to.',
  ),
  RANGE_NOT_VACANT: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'The range is open already; its shards and its owner cannot be set again.',
  ),
  RANGE_NOT_ACTIVE: row(GRPC.failedPrecondition, 'give-up', conflict, 'The range is not open yet.'),
  RANGE_BUSY: row(
    GRPC.aborted,
    'retry',
    conflict,
    'Another change of the range is in progress, or the two ranges differ in status.',
  ),
  RANGE_FROZEN: row(
    GRPC.unavailable,
    'retry',
    failure,
    'Writes to the range are paused while it moves to another region.',
  ),
  TRANSFER_ENDED: row(GRPC.failedPrecondition, 'give-up', conflict, 'The transfer was already committed or aborted.'),
  ROLLOUT_STOPPED: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'The rollout has halted or ended, or has passed its gate.',
  ),
  NOT_ADJACENT: row(GRPC.failedPrecondition, 'give-up', conflict, 'No two ranges meet at that key.'),
  OWNERS_DIFFER: row(GRPC.failedPrecondition, 'give-up', conflict, 'The two ranges belong to different regions.'),
  SPLIT_NOT_AT_SHARD_BOUND: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'An active range can be split only at a bound between two of its shards.',
  ),
  TOO_MANY_SHARDS: row(GRPC.failedPrecondition, 'give-up', conflict, 'A range can have at most 512 shards.'),
  GENERATION_MISMATCH: row(
    GRPC.aborted,
    'refresh',
    conflict,
    'The range does not have the generation that the caller expected.',
  ),
  OPERATION_REUSED: row(
    GRPC.alreadyExists,
    'give-up',
    conflict,
    'The operation id was already used for another change.',
  ),
  NOT_OWNER_REGION: row(
    GRPC.failedPrecondition,
    'refresh',
    conflict,
    'Only a server of the owner region can decide this; the error names the region.',
  ),
  NOT_ENOUGH_NODES: row(
    GRPC.failedPrecondition,
    'retry',
    failure,
    'The region has too few live nodes for the requested number of replicas.',
  ),
  NODE_ID_TAKEN: row(
    GRPC.alreadyExists,
    'give-up',
    conflict,
    'The data folder of this node is older than the last state that the region knows, or it is a copy.',
  ),
  NODE_DECOMMISSIONED: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'This node was decommissioned. Start a new node with a new id.',
  ),
  NODE_BUSY: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'The node still holds replicas. Wait until they have moved, or use --force to count them as lost.',
  ),
  REGION_BUSY: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'The region is still needed, or something of it still runs; the message says what to do first.',
  ),
  RESIDENCY_VIOLATION: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'A residency rule forbids a region that would hold the data, or that holds it now.',
  ),
  SCHEMA_BEHIND: row(
    GRPC.failedPrecondition,
    'retry',
    conflict,
    'A shard, node or region lacks the schema version that is active, or that the request needs.',
  ),
  FORBIDDEN: row(
    GRPC.permissionDenied,
    'give-up',
    failure,
    'The caller may not do this; the message says what it needs.',
  ),
  TOKEN_MISMATCH: row(
    GRPC.failedPrecondition,
    'refresh',
    conflict,
    'The token of the request differs from the token of the shard.',
  ),
  TOKEN_STALE: row(GRPC.failedPrecondition, 'refresh', conflict, 'A replica has already promised a higher token.'),
  NOT_LEADER: row(GRPC.failedPrecondition, 'refresh', conflict, 'This node is not the leader of the shard.'),
  NOT_SERVING: row(
    GRPC.unavailable,
    'retry',
    failure,
    'The shard has no leader, or its leader has not sealed a write quorum yet.',
  ),
  NOT_CONTROLLER: row(
    GRPC.failedPrecondition,
    'refresh',
    conflict,
    'Another server is the controller of the region; the error has its address.',
  ),
  LEADERSHIP_LOST: row(
    GRPC.aborted,
    'retry',
    conflict,
    'Another process took over the role before the change was committed.',
  ),
  NO_NODE_LEASE: row(
    GRPC.unavailable,
    'retry',
    failure,
    'The node has no valid node lease, so it cannot prove that its region counts it as live.',
  ),
  NO_REGION_LEASE: row(
    GRPC.unavailable,
    'retry',
    failure,
    'The region has no valid region lease, so it cannot prove that it owns the range.',
  ),
  NODE_EPOCH_STALE: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'The region has declared this epoch of the node dead.',
  ),
  SESSION_EXPIRED: row(
    GRPC.failedPrecondition,
    'give-up',
    conflict,
    'The write is too old: the node can no longer tell whether it is a duplicate.',
  ),
  CLOCK_OFFSET: row(
    GRPC.failedPrecondition,
    'give-up',
    failure,
    'The clock of the server differs from the other clocks, or from a stored stamp, by more than the maximum clock offset.',
  ),
  TOO_STALE: row(
    GRPC.unavailable,
    'retry',
    failure,
    'The replica cannot prove that its data is as recent as requested.',
  ),
  NO_ROUTE: row(GRPC.unavailable, 'retry', failure, 'The map has no leader for the key at the moment.'),
  UNAVAILABLE: row(GRPC.unavailable, 'retry', failure, 'No server answered, and the request certainly had no effect.'),
  OVERLOADED: row(GRPC.resourceExhausted, 'retry', failure, 'A queue is full.'),
  STORE_FULL: row(
    GRPC.resourceExhausted,
    'give-up',
    failure,
    'An etcd cluster has used up its quota. The request may have taken effect. `meridian status` shows how to free space.',
  ),
  COMPACTED: row(GRPC.outOfRange, 'refresh', failure, 'The requested history was compacted.'),
  OUTCOME_UNKNOWN: row(
    GRPC.deadlineExceeded,
    'unknown',
    unknown,
    'No answer arrived. The request may have taken effect, or may still do so.',
  ),
  PORT_IN_USE: row(GRPC.failedPrecondition, 'give-up', failure, 'Another process uses a port that is needed.'),
  WORLD_IN_USE: row(GRPC.failedPrecondition, 'give-up', failure, 'Another process uses this data folder.'),
  TOOL_MISSING: row(GRPC.failedPrecondition, 'give-up', failure, 'A required program, such as etcd, was not found.'),
  CALIBRATION_FAILED: row(
    GRPC.failedPrecondition,
    'give-up',
    findings,
    'Measured round trips differ from the configured ones by more than 2 ms + 2 %.',
  ),
  LINK_LEAK: row(GRPC.failedPrecondition, 'give-up', findings, 'Data crossed a link that was cut.'),
  INTERRUPTED: row(GRPC.cancelled, 'give-up', interrupted, 'The user or the supervisor stopped the program.'),
  INTERNAL: row(GRPC.internal, 'give-up', failure, 'A bug or an unforeseen failure.'),
}

/** The code for a plain gRPC status, when the peer sent no details. */
export function errorOfStatus(grpc: number): ErrorCode {
  switch (grpc) {
    case GRPC.invalidArgument:
      return 'INVALID_ARGUMENT'
    case GRPC.permissionDenied:
      return 'FORBIDDEN'
    case GRPC.resourceExhausted:
      return 'REQUEST_TOO_LARGE'
    // Includes CANCELLED: a caller that cancels does not learn the outcome.
    case GRPC.unavailable:
    case GRPC.deadlineExceeded:
    case GRPC.cancelled:
      return 'OUTCOME_UNKNOWN'
    // The peer does not know the call.
    case GRPC.unimplemented:
      return 'VERSION_MISMATCH'
    default:
      return 'INTERNAL'
  }
}
