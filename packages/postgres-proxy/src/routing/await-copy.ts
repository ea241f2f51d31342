// Delays the response to a commit until the region's replicated copy has it. Sessions without a tenant read one nearby database,
// the reading database, which has copies of other regions' tenants. Those that allow older rows do not wait for that copy, and
// must still find what this region has written elsewhere. So the response waits until the copy has caught up, or until readers no
// longer trust so old a copy. `remote-write.ts` decides which transactions wait.
//
// A heartbeat is a row that each owner writes periodically, and whose arrival shows how recent the copy is. A receipt is a
// quicker proof for one commit: an LSN of the owner, which the copy reports once it has applied everything before it.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE } from '@meridian/postgres'
import type { Row } from '../server-connection.ts'
import { COPY_EVERY_MS, FIRST_POLLS_EVERY_MS, SAFE_SHARE } from './facts/copy-watch.ts'
import type { CopyView } from './facts/copy-watch.ts'
import type { RoutedSession } from './routed-session.ts'

/**
 * Whether the copy has a commit that the owner had made by the time `atMs`. The last argument is its receipt. For example, there
 * are two proofs for a commit of 12:00:00 with the receipt "LSN 900 of us-east":
 *
 * - The heartbeats show that the copy has all commits up to 12:00:00 or later (`currentAtMs`).
 * - The copy has applied us-east up to LSN 900 or further. That counts only if the last poll (`polledAtMs`) is also the last one
 *   that found the copy complete (`completeAtMs`), because an incomplete copy may lack the commit's tenant.
 */
const hasCommit = (view: CopyView, atMs: number, [node = '', lsn]: Row): boolean =>
  view.currentAtMs >= atMs || (view.completeAtMs >= view.polledAtMs && (view.receipts[node] ?? 0) >= Number(lsn))

/** Whether the session is in another database than the reading one, and the proxy's checks are not switched off. */
export const isOutsideReading = ({ destinations, server }: RoutedSession): boolean =>
  server.address !== destinations.reading.address && destinations.copyAt(server.address)?.view?.isOn !== false

/**
 * Waits after a transaction outside the reading database. Afterwards, no session of this region reads the copy without the
 * commits from before this call, unless its `meridian.max_age` allows more than `COPY_LEASE.ageMs` (2 s). The wait ends
 * when the copy has those commits, when nobody reads it, or after that age.
 *
 * @param allowsOld this session allows older rows, so it needs the commit there even if nobody else reads
 * @param askReceipt returns the LSN of the session's commit
 * @returns whether the reading database is known to have the commit
 */
export async function awaitCopy(
  session: RoutedSession,
  allowsOld: boolean,
  askReceipt: () => Promise<Row>,
): Promise<boolean> {
  const { destinations, upstream } = session
  const atMs = systemClock.nowMs()
  // After this time, a copy without the commit is too old for ordinary readers anyway. `SAFE_SHARE` adds a margin for clock
  // drift.
  const endMs = atMs + COPY_LEASE.ageMs / SAFE_SHARE
  // Each turn looks at the last poll of the reading database (`view`). If that settles nothing, it fetches the receipt, once, or
  // waits for another poll.
  let receipt: Row | undefined
  for (;;) {
    const { copy } = destinations.watch(destinations.reading.address ?? session.server.address, upstream.options.login)
    const { view } = copy
    if (view !== undefined && view.polledAtMs >= atMs) {
      // With the proxy's checks of reads switched off (`isOn`), there is no promise to keep. `isUnread` means that the copy is
      // too old for ordinary readers, and that the database admits none until it has this commit, so nobody can miss it. But a
      // session that allows older rows may still read a complete copy, so it goes on waiting.
      if (!view.isOn || hasCommit(view, atMs, receipt ?? [])) return true
      if (view.isUnread && !(allowsOld && view.state === 'complete')) return false
    }
    const nowMs = systemClock.nowMs()
    const leftMs = endMs - nowMs
    if (leftMs <= 0) return false
    // A poll has missed a commit that is probably being applied right now, so the next poll comes after a shorter interval.
    // `copy.next` polls if no poll was sent since its second argument, and waits for a result for at most its third.
    const hasJustMissed = receipt !== undefined && (view?.polledAtMs ?? 0) >= atMs && nowMs - atMs < COPY_EVERY_MS
    // A copy that is not complete needs no receipt, which may cost a round trip.
    if (receipt === undefined && view?.isOn === true && view.state === 'complete') receipt = await askReceipt()
    else if (hasJustMissed)
      await copy.next('writer', nowMs - FIRST_POLLS_EVERY_MS, FIRST_POLLS_EVERY_MS, session.ended.signal)
    else await copy.next('writer', atMs, Math.min(leftMs, COPY_EVERY_MS), session.ended.signal)
    session.ended.signal.throwIfAborted()
  }
}
