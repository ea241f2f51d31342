import { deflateSync, inflateSync } from 'node:zlib'
import { VALUE_BYTES_MAX } from '@meridian/store'
import type { Store } from '@meridian/store'
import {
  formatByteSize,
  jobInputKey,
  keyOfTenant,
  list,
  MeridianError,
  object,
  oneOf,
  optional,
  RecordCodec,
  regionId,
  spanOfTenant,
  text,
} from '@meridian/topology'
import type { Key, KeyRange, KeyType, OperationId } from '@meridian/topology'
import { flatMapInTurns } from '../in-turns.ts'
import type { Placement } from './placement.ts'

interface StoredGoal {
  readonly tenant: string
  /** When the job began. A tenant that cannot be moved gets it back. */
  readonly from: Placement
  readonly to: Placement
}

/** What a job does with one tenant. */
export interface Goal extends StoredGoal, KeyRange {
  readonly key: Key
  /** It only takes back what the job has added, so it does not wait for the old copies. */
  readonly isRollback?: boolean
}

export const goalOf = (type: KeyType, stored: StoredGoal): Goal => ({
  ...stored,
  ...spanOfTenant(type, stored.tenant),
  key: keyOfTenant(type, stored.tenant),
})

const regions = list(text(regionId))
const placement = object<Placement>({ owner: text(regionId), standbys: regions, residency: optional(regions) })
const codec = new RecordCodec<{ readonly type: KeyType; readonly goals: readonly StoredGoal[] }>('tenant goals', {
  type: oneOf(['bigint', 'uuid', 'text']),
  goals: list(object<StoredGoal>({ tenant: text(), from: placement, to: placement })),
})

/** @param goals in key order @throws MeridianError REQUEST_TOO_LARGE */
export function encodeGoals(type: KeyType, goals: readonly Goal[]): Uint8Array {
  const bytes = deflateSync(codec.encode({ type, goals }))
  if (bytes.length <= VALUE_BYTES_MAX) return bytes
  const [taken, most] = [bytes.length, VALUE_BYTES_MAX].map(formatByteSize)
  throw new MeridianError(
    'REQUEST_TOO_LARGE',
    `these tenants take ${taken}, and a job holds ${most}: move them in parts`,
  )
}

/** Undefined once the job has ended. */
export async function readGoals(store: Store, job: OperationId, signal: AbortSignal): Promise<Goal[] | undefined> {
  const read = (consistency: 'local' | 'linearizable') => store.get(jobInputKey(job), { consistency, signal })
  // The record never changes, so any copy of it will do.
  const record = (await read('local')) ?? (await read('linearizable'))
  if (record === undefined) return undefined
  const { type, goals } = codec.decode(inflateSync(record.value))
  return flatMapInTurns(goals, (each) => [goalOf(type, each)])
}
