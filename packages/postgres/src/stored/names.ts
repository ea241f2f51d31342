import { createHash, randomBytes } from 'node:crypto'
import { getOrInsert } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Stream } from './state.ts'

// The names of the replication slots, subscriptions and publications that Meridian creates. A node is one region's database
// with its agent, the process that manages it. A stream is a slot at a source node with a subscription at a reader node. Each
// such pair of nodes has one permanent (steady) stream, and temporary ones for initial copies.

export const digestOf = (...parts: string[]): string =>
  createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 12)

/** Generates a random id of 12 hex digits: for a stream, a period in which a node owns a range, or a stop of its writes. */
export const newId = (): string => randomBytes(6).toString('hex')

const tags = new Map<NodeId, string>()

/** A short digest that represents a node in an identifier, which PostgreSQL limits to 63 bytes. */
export const tagOf = (node: NodeId): string => getOrInsert(tags, node, () => digestOf(node))

/** The name of both the slot at the source and the subscription at the reader. */
export const streamName = (id: string, reader: NodeId): string => `meridian_${id}_${tagOf(reader)}`

/** A regular expression for the results of {@link streamName}, which works both in SQL and in JavaScript. */
export const STREAM_NAME_PATTERN = '^meridian_[0-9a-f]{12}_[0-9a-f]{12}$'
const STREAM_NAME = new RegExp(STREAM_NAME_PATTERN)

export const isStreamName = (name: string): boolean => STREAM_NAME.test(name)

export const isReadBy = (stream: string, reader: NodeId): boolean => stream.endsWith(`_${tagOf(reader)}`)

export const idOfStream = (name: string): string => name.slice('meridian_'.length, name.lastIndexOf('_'))

/** The publication of all replicated tables without a row filter. Transactions that a failover has lost are decoded with it. */
export const ALL_ROWS = 'meridian_all'

/** The publication of the marks (heartbeat rows). Every stream subscribes to it, beside the publication of its rows. */
export const MARKS = 'meridian_marks'

/**
 * The publication of the marks that this database has applied, and of the ids of the applied two-phase commits (mixed
 * transactions). Nobody subscribes to it: the agent decodes its own WAL with it, to list what a source has lost.
 */
export const APPLIED_MARKS = 'meridian_applied'

const steadyPublications = new Map<NodeId, string>()

export const steadyPublication = (reader: NodeId): string =>
  getOrInsert(steadyPublications, reader, () => `meridian_${tagOf(reader)}`)

export const temporaryPublication = (stream: string): string => `meridian_${idOfStream(stream)}`

/** The publication of a stream's rows. */
export const publicationOf = ({ kind, name }: Stream, reader: NodeId): string =>
  kind === 'steady' ? steadyPublication(reader) : temporaryPublication(name)

/** An entry for `synchronous_standby_names` that shows which agent has written the setting. No standby has this name. */
export const signatureOf = (node: NodeId): string => `meridian_of_${tagOf(node)}`

/** Parses the name of a table synchronization slot into the subscription's OID and the subscriber's system identifier. */
export function parseCopySlotName(name: string): { readonly oid: number; readonly system: string } | undefined {
  const [, oid, system] = /^pg_(\d+)_sync_\d+_(\d+)$/.exec(name) ?? []
  return system === undefined ? undefined : { oid: Number(oid), system }
}

/**
 * SQL for the name of the retention slot, which nobody reads. It keeps the WAL from which the transactions that a failover has
 * lost are listed. Slot names are server-wide, so the name includes the database's OID.
 */
export const RETENTION_SLOT_SQL = `('meridian_spare_' || (select oid from pg_database where datname = current_database()))`
