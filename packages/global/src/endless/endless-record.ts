import { keyField, list, object, RecordCodec } from '@meridian/topology'
import type { Field, KeyRange, PoolName, RegionId } from '@meridian/topology'

export const ENDLESS_PREFIX = '/endless/'

export const endlessKey = (region: RegionId, pool: PoolName): string => `${ENDLESS_PREFIX}${region}/${pool}`

/** The keys to which a database may have an endless lease (SPEC G18). An empty record stays, so no revision returns. */
interface EndlessRecord {
  readonly keys: readonly KeyRange[]
}

const span: Field<KeyRange> = {
  ...object<KeyRange>({ start: keyField, end: keyField }),
  write: ({ start, end }) => ({ start: keyField.write(start), end: keyField.write(end) }),
}

export const endlessCodec = new RecordCodec<EndlessRecord>('endless leases', { keys: list(span) })
