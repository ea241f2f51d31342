import type { Consistency, ListOptions, Listing, Store, StoreRecord } from '@meridian/store'
import { AUDIT_KEY, isMeridianError } from '@meridian/topology'
import type { Revision } from '@meridian/topology'

/** Most reads of the history for one copy. Older records are left out, and the log shows a gap. */
const READS_MAX = 10_000

/** The last record of a log. */
export interface Copied {
  readonly revision: bigint
  /** Its line. */
  readonly text: string
  /** False if it is from before this process started: the store may be another one, which counts its revisions from 1. */
  readonly isInStore: boolean
}

export interface Missing {
  /** The oldest first. */
  readonly records: readonly Pick<StoreRecord, 'value' | 'modRevision'>[]
  /** Older ones may be missing. */
  readonly gap: boolean
}

/**
 * The records after the last copied one. Goes back in the history of the key, one version at a time.
 *
 * Incarnations do not tell whether the history is still that of the log. A restore begins a new one in the same etcd, and an etcd
 * that lost its data begins with the first one again. So the last record itself is looked for.
 */
export async function missingRecords(
  store: Store,
  copied: Copied | undefined,
  consistency: Consistency,
  signal: AbortSignal,
): Promise<Missing> {
  const found: StoreRecord[] = []
  // A member that lags has not got the last record yet, and would pass for another store.
  let options: ListOptions = { consistency: copied?.isInStore === false ? 'linearizable' : consistency, signal }
  for (let reads = 0; reads < READS_MAX; reads += 1) {
    let listing: Listing
    try {
      listing = await store.list(AUDIT_KEY, options)
    } catch (error) {
      if (isMeridianError(error, 'COMPACTED')) break
      throw error
    }
    const record = listing.records.find(({ key }) => key === AUDIT_KEY)
    if (record !== undefined && isCopied(record, copied)) return { records: found.toReversed(), gap: false }
    if (record !== undefined) found.push(record)
    const before = ((record?.modRevision ?? options.revision ?? listing.revision) - 1n) as Revision
    if (copied?.isInStore === true && before <= copied.revision) return { records: found.toReversed(), gap: false }
    if (record === undefined || record.createRevision === record.modRevision) {
      if (copied === undefined) return { records: found.toReversed(), gap: false }
      // Otherwise go on: a restore deletes the key of a regional store, and its last records are before that.
      if (before < copied.revision) break
    }
    options = { consistency: 'local', signal, revision: before }
  }
  return { records: found.toReversed(), gap: true }
}

function isCopied({ modRevision, value }: StoreRecord, copied: Copied | undefined): boolean {
  if (copied === undefined) return false
  if (copied.isInStore) return modRevision <= copied.revision
  return modRevision === copied.revision && copied.text.endsWith(`"record":${Buffer.from(value).toString()}}`)
}
