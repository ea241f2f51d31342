import type { Erasure } from '@meridian/protocol'
import { integer, optional, RecordCodec, text } from '@meridian/topology'

/** The erased tenants of PostgreSQL. Nothing deletes these records: neither a restore, nor the deletion of their keyspace. */
export const ERASED_PREFIX = '/erased/'
/** The secret key of the hashes and the encryption of the erasures. */
export const ERASURE_SECRET_KEY = '/erasure-secret'
/** So many erasures fit into one transaction. */
export const ERASURES_PER_CALL = 40

interface ErasureRecord extends Erasure {
  /** For the audit log: `begun`, `done` or `restored`. */
  readonly state: string
  /** For the audit log: the range that had the tenant. */
  readonly rangeId?: number
}

export const erasureCodec = new RecordCodec<ErasureRecord>('erasure', {
  keyspace: text(),
  tenant: text(),
  erasedMs: integer(),
  state: text(),
  rangeId: optional(integer()),
})
