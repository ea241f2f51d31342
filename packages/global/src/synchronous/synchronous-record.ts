import { nodeId, optional, RecordCodec, regionId, text } from '@meridian/topology'
import type { NodeId, PoolName, RegionId } from '@meridian/topology'

export const SYNCHRONOUS_PREFIX = '/synchronous/'

export const synchronousKey = (region: RegionId, pool: PoolName): string => `${SYNCHRONOUS_PREFIX}${region}/${pool}`

/**
 * Of a database in synchronous mode. Its agent commits a record without `inStep` before it lets a commit go without the standby,
 * and one with `inStep` only after commits wait again. Each automatic takeover of its ranges compares the record.
 */
export interface SynchronousRecord {
  /** Absent only if this version cannot read the record. */
  readonly standby?: NodeId
  /** The region of `standby`, while that has every acknowledged commit. */
  readonly inStep?: RegionId
}

export const synchronousCodec = new RecordCodec<SynchronousRecord>('synchronous standby', {
  standby: optional(text(nodeId)),
  inStep: optional(text(regionId)),
})
