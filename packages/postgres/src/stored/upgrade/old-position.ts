import type { Mark, Overview, Position, StreamCopy } from '../state.ts'

/** Of a copy on a stream of 0.4.0. That brings no news: its mark has the epoch and the barrier. */
export function oldPosition({ subscriptions }: Overview, copy: StreamCopy, mark: Mark): Position {
  const { n, wallMs, barrier, oldTerm } = mark
  // A stream that goes on without this copy confirms rows that it skips.
  const isStopped = subscriptions.some(({ name, enabled }) => name === copy.stream && !enabled)
  const slot = isStopped ? copy.stream : undefined
  return { ...copy.position, epoch: oldTerm?.epoch ?? 0, n, wallMs, barrier: barrier ?? undefined, slot }
}
