import type { Mark, Overview, Position, StreamCopy } from '../state.ts'

/**
 * How far a replicated range (a copy) has come, if release 0.4.0 created its subscription (stream). This is needed during
 * an upgrade. Such a stream does not update the stored position. Its last heartbeat row (mark) has the owner's epoch, and
 * the barrier if the owner has stopped writing.
 */
export function oldPosition({ subscriptions }: Overview, copy: StreamCopy, mark: Mark): Position {
  const { n, wallMs, barrier, oldTerm } = mark
  // The slot shows the copy's position only if the stream has stopped. A running stream also confirms rows that it skips.
  const isStopped = subscriptions.some(({ name, enabled }) => name === copy.stream && !enabled)
  const slot = isStopped ? copy.stream : undefined
  return { ...copy.position, epoch: oldTerm?.epoch ?? 0, n, wallMs, barrier: barrier ?? undefined, slot }
}
