import { isDeepStrictEqual } from 'node:util'
import type { KeyRange } from '@meridian/topology'
import { clip, holds, within } from '../../db/key-sets.ts'
import { isAtRest, isBefore, isSamePosition, standsStill } from '../../stored/state-queries.ts'
import type { DatabaseState, FilledCopy, Position, StreamCopy, VoidCopy } from '../../stored/state.ts'
import { streamsFor } from '../home/home-copy.ts'
import { includes, isHeldElsewhere } from './last-copy.ts'
import { allAnswer, reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned } from './step.ts'

// Gets the rows of a key range for a database that has become its owner without a complete copy. It prevents the range
// from opening empty, or with older rows than another database has.
//
// Example: eu-west is forced to take over during its initial copy from us-east. The other standby, ap-south, has a
// complete copy. Once ap-south has stopped applying changes, eu-west copies the range from ap-south through a temporary
// subscription (a fetch), and then opens.
//
// Copies are compared by their position: the generation of the range, which rises with each change of owner, and then
// how much of that owner's WAL they have applied.

/** Reports that a range cannot open until another database offers a complete copy of these keys. */
export function waitForCopy(facts: Facts, keys: KeyRange): Planned {
  const what = 'the range stays closed: this database has no complete copy, and waits for one that has'
  return { obstacle: what, ...waitForPeers(facts, keys, what) }
}

/**
 * Plans the fetch of the latest complete copy that another database has. It waits while a copy that could be later
 * still changes, or may be in a database that does not answer. The result is never empty.
 *
 * @param own this database's unusable rows of the range. If they may have writes that exist nowhere else, they are
 *   saved first.
 */
export function planFetch(facts: Facts, assignment: Assignment, own: VoidCopy): Planned[] {
  const { local } = facts
  const candidates = reachable(facts).flatMap(({ node, copies, schema }) =>
    within(copies, own).flatMap((copy) => (node === null ? [] : [{ node, copy, schema }])),
  )
  const [best] = candidates
    .flatMap(({ copy, ...of }) => (isAtRest(copy) && standsStill(copy) ? [{ ...of, copy }] : []))
    .toSorted(
      (a, b) => Number(isBefore(a.copy.position, b.copy.position)) - Number(isBefore(b.copy.position, a.copy.position)),
    )
  const isStillChanging = candidates.some(
    ({ copy }) =>
      copy.state === 'leading' ||
      (copy.state === 'following' && copy.position.generation >= (best?.copy.position.generation ?? 0)),
  )
  // No copy can be from a later generation if the best one is from the previous owner, or if every database answers.
  const isNewest = best?.copy.position.generation === assignment.generation - 1 || allAnswer(facts)
  if (best === undefined || !isNewest || isStillChanging || best.schema.freezes !== local.schema.freezes)
    return [waitForCopy(facts, own)]
  const copy = { ...clip(own, best.copy), shard: assignment.shard }
  const { doubted: _doubted, differs: _differs, ...peerAt } = best.copy.position
  if (own.was && !isDeepStrictEqual(own.was, peerAt)) {
    // No other database vouches for rows that differ from their position, that a promotion has lost, or for this database's own writes.
    const isHeld = isHeldElsewhere(facts, own.was, copy)
    const mayBeLast =
      own.was.differs === true || isHeld === false || (own.was.node === facts.self && !includes(best.copy, own.was))
    const at = mayBeLast ? undefined : own.was
    if (mayBeLast || isHeld === undefined)
      return [{ kind: 'save-rows', on: copy, copy, ownership: undefined, peer: best.node, peerAt, at }]
  }
  if (local.streams.some(({ kind, source }) => kind === 'fetch' && source === best.node))
    return [{ kind: 'wait', on: own }]
  const from = { ...best.copy, shard: assignment.shard }
  return streamsFor(local, copy).map((part) => ({
    kind: 'fetch-rows',
    ...part,
    peer: best.node,
    from: clip(from, part.on),
  }))
}

/**
 * Whether the source's copy is still stopped at the position at which the fetch began. Otherwise the fetched tables may
 * not fit together.
 */
export function stillHas(source: DatabaseState, copy: StreamCopy): boolean {
  const withoutDoubt = (each: FilledCopy): Position => ({ ...each.position, doubted: false })
  const same = within(source.copies, copy).filter(
    (each) => isAtRest(each) && standsStill(each) && isSamePosition(withoutDoubt(each), withoutDoubt(copy)),
  )
  return holds(same, copy)
}
