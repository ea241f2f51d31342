import { setImmediate as turn } from 'node:timers/promises'
import { WorkMeter } from '@meridian/loop'
import { MapDigest } from '@meridian/topology'
import { hasRecord } from './record-changes.ts'
import type { Snapshot } from './snapshot.ts'

/** Records in one turn of the event loop: 5 ms if all are full pages. */
const RECORDS_PER_TURN = 256

/**
 * True if the digest of a snapshot fits its records. A large region has thousands of pages, so this may take several turns of the
 * event loop.
 *
 * @param onRecord called with each record
 * @param known is intact. Only what differs from it is hashed
 */
export async function isIntact(
  { records, digest }: Snapshot,
  onRecord: (key: string, value: Uint8Array) => void,
  known?: Snapshot,
): Promise<boolean> {
  const found = new MapDigest(known?.digest)
  const work = new WorkMeter(RECORDS_PER_TURN)
  for (const [key, value] of records) {
    if (work.isPauseDue()) await turn()
    if (known === undefined || !hasRecord(known.records, key, value)) found.toggle(key, value)
    onRecord(key, value)
  }
  for (const [key, value] of known?.records ?? []) {
    if (hasRecord(records, key, value)) continue
    if (work.isPauseDue()) await turn()
    found.toggle(key, value)
  }
  return found.value === digest
}
