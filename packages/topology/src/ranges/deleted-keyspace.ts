import { operationId, poolName, regionId } from '../ids.ts'
import type { OperationId, PoolName, RegionId } from '../ids.ts'
import { counter, flag, integer, list, optional, RecordCodec, text } from '../records/json-record.ts'
import { generation } from '../token.ts'
import type { Generation } from '../token.ts'

/**
 * The tombstone of a keyspace. A missing range proves nothing, so only this record allows anybody to delete pages and data. It
 * stays when the name is used again, because a region or node may return at any time.
 */
export interface DeletedKeyspace {
  /** The job of the last deletion. */
  readonly operation: OperationId
  /** Pages and logs of this name up to this generation are deleted. A new keyspace of the name begins above it. */
  readonly generation: Generation
  /** The longest budget of its ranges, ms: for so long, a leader that is cut off may go on. */
  readonly budgetMs: number
  /** The owners of its ranges with a budget, and the pool of their nodes. */
  readonly owners?: readonly RegionId[]
  readonly pool?: PoolName
  /** False while records of its ranges remain, or a leader may still serve. Such ranges are in no map, and the name is not free. */
  readonly finished: boolean
}

const tombstones = new RecordCodec<DeletedKeyspace>('deleted keyspace', {
  operation: text(operationId),
  generation: counter(generation),
  budgetMs: integer(),
  owners: optional(list(text(regionId))),
  pool: optional(text(poolName)),
  finished: flag,
})

export const encodeDeleted = (record: DeletedKeyspace): Uint8Array => tombstones.encode(record)
/** @throws Error on bytes that this version cannot read */
export const decodeDeleted = (bytes: Uint8Array): DeletedKeyspace => tombstones.decode(bytes)

/** Whether a page or log that had this generation belongs to the deleted keyspace. Generation 0 says nothing. */
export const isDeletedBy = (tombstone: DeletedKeyspace | undefined, held: Generation): boolean =>
  tombstone !== undefined && held > 0n && held <= tombstone.generation
