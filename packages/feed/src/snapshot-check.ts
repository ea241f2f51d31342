import { setImmediate as turn } from 'node:timers/promises'
import { WorkMeter } from '@meridian/loop'
import { MapDigest } from '@meridian/topology'
import type { Snapshot } from './snapshot.ts'

/** Records in one turn of the event loop: 5 ms if all are full pages. */
const RECORDS_PER_TURN = 256

/**
 * True if the digest of a snapshot fits its records. A large region has thousands of pages, so this may take several turns of the
 * event loop.
 *
 * @param onRecord called with each record
 */
export async function isIntact(
  { records, digest }: Snapshot,
  onRecord: (key: string, value: Uint8Array) => void,
): Promise<boolean> {
  const found = new MapDigest()
  const work = new WorkMeter(RECORDS_PER_TURN)
  for (const [key, value] of records) {
    if (work.isPauseDue()) await turn()
    found.toggle(key, value)
    onRecord(key, value)
  }
  return found.value === digest
}
