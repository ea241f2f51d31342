import { createHash, randomBytes } from 'node:crypto'
import { getOrInsert } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Stream } from './state.ts'

export const digestOf = (...parts: string[]): string =>
  createHash('sha256').update(JSON.stringify(parts)).digest('hex').slice(0, 12)

/** For an ownership, a barrier or a stream. */
export const newId = (): string => randomBytes(6).toString('hex')

const tags = new Map<NodeId, string>()

/** Stands for a node in a name, which has at most 63 characters. */
export const tagOf = (node: NodeId): string => getOrInsert(tags, node, () => digestOf(node))

/** Of the slot at the source, and of the subscription at the reader. */
export const streamName = (id: string, reader: NodeId): string => `meridian_${id}_${tagOf(reader)}`

export const isStreamName = (name: string): boolean => /^meridian_[\da-f]{12}_[\da-f]{12}$/.test(name)

export const isReadBy = (stream: string, reader: NodeId): boolean => stream.endsWith(`_${tagOf(reader)}`)

export const idOfStream = (name: string): string => name.slice('meridian_'.length, name.lastIndexOf('_'))

/** Has every sharded table without a row filter. The list of lost transactions is decoded with it. */
export const ALL_ROWS = 'meridian_all'

/** The publication of the marks. Every stream has it beside that of its rows. */
export const MARKS = 'meridian_marks'

const steadyPublications = new Map<NodeId, string>()

export const steadyPublication = (reader: NodeId): string =>
  getOrInsert(steadyPublications, reader, () => `meridian_${tagOf(reader)}`)

export const temporaryPublication = (stream: string): string => `meridian_${idOfStream(stream)}`

export const publicationOf = ({ kind, name, oldPublication }: Stream, reader: NodeId): string =>
  kind === 'steady' ? steadyPublication(reader) : (oldPublication ?? temporaryPublication(name))

/** In `synchronous_standby_names` it shows whose setting that is. No standby has this name. */
export const signatureOf = (node: NodeId): string => `meridian_of_${tagOf(node)}`

/** PostgreSQL makes a slot for the first copy of each table. Its name tells the subscription and its server. */
export function parseCopySlotName(name: string): { readonly oid: number; readonly system: string } | undefined {
  const [, oid, system] = /^pg_(\d+)_sync_\d+_(\d+)$/.exec(name) ?? []
  return system === undefined ? undefined : { oid: Number(oid), system }
}

/** SQL for the name of the spare slot. Slots of all databases of a server share their names. */
export const SPARE_SQL = `('meridian_spare_' || (select oid from pg_database where datname = current_database()))`
