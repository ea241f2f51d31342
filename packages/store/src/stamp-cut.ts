import type { HybridClock, Timestamp } from '@meridian/hlc'
import { compareTimestamps } from '@meridian/hlc'
import { decodeStamp, MeridianError, STAMP_KEY } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { StampedWriter } from './stamped-writer.ts'
import type { Store } from './store.ts'

/** A point in the history of a tier: the last revision before the first stamp above `stamp`. */
export interface StampCut {
  readonly stamp: Timestamp
  readonly revision: Revision
}

/**
 * Finds the point of `stamp` in the history of a tier. Before that, it commits a later stamp. So no commit below
 * `stamp` can follow, what later commits cause is above it, and cuts of several tiers at one stamp belong together (I39).
 *
 * @param stamp undefined: the stamp of this commit itself
 * @throws MeridianError CLOCK_OFFSET if `stamp` is too far ahead of this clock; UNAVAILABLE if the store began after it, or
 *   if its stamp was reset after it; COMPACTED if it is too old
 */
export async function cutStore(
  store: Store,
  hlc: HybridClock,
  stamp: Timestamp | undefined,
  signal: AbortSignal,
): Promise<StampCut> {
  // The stamp comes from a caller. If the clock held it, one wrong stamp would stop all commits of this server.
  if (stamp !== undefined && !hlc.receive(stamp)) {
    throw new MeridianError(
      'CLOCK_OFFSET',
      'The stamp of the cut is too far ahead of the clock of this server. Set the wrong clock right, and try again.',
    )
  }
  // The cut of the global tier gives the stamp, and those of the regions take it.
  const writer = new StampedWriter(store, hlc, stamp === undefined ? 'global' : 'regional')
  const close = () => writer.commit({ guards: [], operations: [] }, undefined, signal)
  const first = await close()
  // The stamp names the backup, and the commit that overtook this one may be the cut of another backup.
  const { revision: closed } = first.committed && first.kept !== undefined ? await close() : first
  const at = async (revision: Revision) => {
    const { records } = await store.list(STAMP_KEY, { revision, signal })
    const [last] = records
    if (last === undefined) throw new MeridianError('UNAVAILABLE', 'The store began after this stamp.')
    return { stamp: decodeStamp(last.value), modRevision: last.modRevision }
  }
  let last = await at(closed)
  if (stamp === undefined) return { stamp: last.stamp, revision: closed }
  if (compareTimestamps(last.stamp, stamp) <= 0) throw new Error('assertion: the closing stamp is not above the cut')
  for (;;) {
    const revision = (last.modRevision - 1n) as Revision
    const before = await at(revision)
    if (compareTimestamps(before.stamp, stamp) <= 0) return { stamp, revision }
    // Nothing tells whether commits with wrong stamps came before or after the cut.
    if (compareTimestamps(before.stamp, last.stamp) > 0) {
      throw new MeridianError('UNAVAILABLE', 'A stamp from a wrong clock was reset during this cut. Try again.')
    }
    last = before
  }
}
