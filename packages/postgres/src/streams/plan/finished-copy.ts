import { holds, overlapping, union } from '../../db/key-sets.ts'
import { temporaryPublication } from '../../stored/names.ts'
import { filterOf, isAtRest, positionOf, streamOf, subscriptionOf } from '../../stored/state-queries.ts'
import type { Copy, Stream, StreamCopy } from '../../stored/state.ts'
import { copiesOn } from './copy-index.ts'
import { isKnownToWriter } from './last-copy.ts'
import { allAnswer, peerState, reachable } from './step.ts'
import type { Facts, Step } from './step.ts'

// Prevents a standby from giving up a finished initial copy when a restore may have made it the last copy of a key range.
//
// Example: eu-west has copied all tables from the owner ap-south, and waits for the handover, in which ap-south moves
// the range to eu-west's permanent subscription. Only then does the copy count as complete. But ap-south is restored to
// a time when it had no rows, so the handover never comes. If eu-west gave its copy up, the range could never open
// again. So eu-west seals the copy: it stops applying changes, and records its position. Then ap-south can fetch the
// rows from eu-west.

/**
 * Seals the finished initial copies of a subscription if their source has lost their writes in a restore, or if no
 * database has a complete copy. The source has not confirmed that it published every row, so the step marks the copies
 * as doubted, which rules out an automatic takeover.
 */
export function planFinishedCopies(facts: Facts, { kind, name }: Stream): Step[] {
  if (kind !== 'temporary') return []
  const isNeeded = (copy: StreamCopy): boolean =>
    isKnownToWriter(facts, positionOf(facts.local, copy)) === false || (allAnswer(facts) && !hasSubstitute(facts, copy))
  return copiesOn(facts.local, name)
    .filter((copy) => isNeeded(copy) && isFinished(facts, copy))
    .map((copy) => ({ kind: 'seal-copy', on: copy, copy }))
}

/** Whether a new owner must keep its finished initial copy for now, because it sees no complete copy to fetch instead. */
export const mayBeLastCopy = (facts: Facts, copy: StreamCopy): boolean =>
  isFinished(facts, copy) && !hasSubstitute(facts, copy)

const otherCopies = (facts: Facts, copy: StreamCopy): Copy[] =>
  reachable(facts).flatMap(({ copies }) => overlapping(copies, copy))

/** Whether the other databases that answer have complete copies of all the keys. */
const hasSubstitute = (facts: Facts, copy: StreamCopy): boolean =>
  holds(union(otherCopies(facts, copy).filter((each) => isAtRest(each) || each.state === 'following')), copy)

/** Whether an initial copy has read all tables, and nothing suggests that its source had withdrawn the rows by then. */
function isFinished(facts: Facts, copy: StreamCopy): boolean {
  const subscription = subscriptionOf(facts.local, copy.stream)
  if (copy.state !== 'copying' || subscription?.unready !== 0 || subscription.missing > 0) return false
  if (streamOf(facts.local, copy.stream)?.kind !== 'temporary') return false
  // A source removes keys from its row filters before it deletes their rows.
  const source = peerState(facts, copy.source)
  const filter = source && filterOf(source, temporaryPublication(copy.stream))
  if (filter !== undefined && !holds(filter.keys, copy)) return false
  // A restore also reverts the filters. But a source deletes only after another owner has begun, in a later generation.
  const { generation } = copy.position
  const direct = overlapping(facts.assignments, copy).filter(
    (assignment) => assignment.generation === generation + (assignment.role === 'standby' ? 0 : 1),
  )
  const isLater = (each: Copy): boolean =>
    ((each.state === 'void' ? each.was : each.position)?.generation ?? 0) > generation
  return holds(direct, copy) || (allAnswer(facts) && !otherCopies(facts, copy).some(isLater))
}
