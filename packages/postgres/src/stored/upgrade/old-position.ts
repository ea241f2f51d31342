import type { Mark, Overview, Position, StreamCopy } from '../state.ts'

/**
 * How far this database has replicated a key range (its `copy`) through a subscription that release 0.4.0 created. An
 * upgrade needs that position, but such a subscription does not store it. So it is rebuilt from the last heartbeat row that
 * has arrived from the publisher, the `mark`:
 *
 * - `n` and `wallMs` are the mark's number and time. Every commit before the mark has been applied.
 * - `barrier` is set if the publisher had stopped writes, so that the copy lacks nothing.
 * - `oldTerm` has the columns that only 0.4.0 fills. Its `epoch` rises whenever the publisher is appointed again as the range's
 *   writer, and 0 sorts before every real epoch.
 */
export function oldPosition({ subscriptions }: Overview, copy: StreamCopy, mark: Mark): Position {
  const { n, wallMs, barrier, oldTerm } = mark
  // The slot shows the copy's position only if the stream has stopped. A running stream also confirms rows that it skips.
  const isStopped = subscriptions.some(({ name, enabled }) => name === copy.stream && !enabled)
  const slot = isStopped ? copy.stream : undefined
  return { ...copy.position, epoch: oldTerm?.epoch ?? 0, n, wallMs, barrier: barrier ?? undefined, slot }
}
