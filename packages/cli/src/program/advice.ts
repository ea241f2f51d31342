import { ERROR_TABLE } from '@meridian/protocol'
import type { RetryClass } from '@meridian/protocol'
import { shellWord } from '@meridian/topology'
import type { ErrorCode } from '@meridian/topology'

const BY_CODE: Partial<Record<ErrorCode, string>> = {
  KEYSPACE_UNKNOWN: 'list the keyspaces: meridian keyspace list',
  RANGE_UNKNOWN: 'list the ranges and their bounds: meridian range list',
  SHARD_UNKNOWN: 'list the shards: meridian shard list',
  NODE_UNKNOWN: 'list the nodes: meridian node list',
  WEBHOOK_UNKNOWN: 'list the webhooks: meridian webhooks list',
  OPERATION_UNKNOWN: 'list the operations: meridian ops list --all',
  TRANSFER_ENDED: 'see how it ended: meridian ops list --all',
  KEY_OUTSIDE_RANGE: 'list the ranges and their bounds: meridian range list',
  RANGE_NOT_ACTIVE: 'open it first: meridian range open KEYSPACE/KEY',
  RANGE_NOT_VACANT: 'move its data with: meridian range transfer KEYSPACE/KEY --to REGION',
  RANGE_BUSY: 'list the operations in progress: meridian ops list; list the drained regions: meridian region list',
  NOT_ENOUGH_NODES: 'see which nodes are up, and which are drained: meridian node list',
  NOT_ADJACENT: 'list the ranges and their bounds: meridian range list',
  SPLIT_NOT_AT_SHARD_BOUND: 'cut the shard there: meridian shard split; or list the bounds: meridian shard list',
  GENERATION_MISMATCH: 'read the range again: meridian range list',
  OPERATION_REUSED: 'leave out --operation to get a new id',
  OUTCOME_UNKNOWN: 'check whether it took effect before you repeat it',
  NO_ROUTE: 'check regions and leaders: meridian status',
  UNAVAILABLE: 'see which regions answer: meridian status',
  STORE_FULL: 'see which store is full and how to free space: meridian status',
  PORT_IN_USE: 'stop the process that uses the port, or choose other ports with --base-port',
  WORLD_IN_USE: 'stop the other process, or use another folder with --data',
  TOOL_MISSING: 'check the installed tools: meridian doctor',
  INTERNAL: 'repeat with --debug to see the stack trace',
}

const BY_CLASS: Record<RetryClass, string | undefined> = {
  retry: 'this may be temporary: try again',
  refresh: 'the state has changed: read it again, then repeat',
  'give-up': undefined,
  unknown: 'check whether it took effect before you repeat it',
}

/**
 * Adds `--data` to each command that a message suggests after a colon, as in `: meridian status`, unless it has one.
 * Without it the suggested command would talk to another world than the command that failed.
 *
 * @param data as given on the command line; undefined when the next command finds the same world without it
 */
export function withData(text: string, data: string | undefined): string {
  if (data === undefined) return text
  return text.replaceAll(
    /(?<=: (?:\.\/)?)meridian (?=[a-z])(?!.* --data )/g,
    () => `meridian --data ${shellWord(data)} `,
  )
}

/** As `withData`, for `--context`. */
export function withContext(text: string, name: string | undefined): string {
  return name === undefined
    ? text
    : text.replaceAll(/(?<=: (?:\.\/)?)meridian (?=[a-z])(?!context |help )/g, `meridian --context ${name} `)
}

/** What the user can do about an error; undefined when the message already says it. */
export function adviceFor(code: ErrorCode, message: string): string | undefined {
  if (/meridian |--operation|try again/.test(message)) return undefined
  // It names a database, and before `init` there is no region to ask.
  if (code === 'UNAVAILABLE' && message.includes('postgres://')) return 'check the URL, and that its server runs'
  return BY_CODE[code] ?? BY_CLASS[ERROR_TABLE[code].retry]
}
