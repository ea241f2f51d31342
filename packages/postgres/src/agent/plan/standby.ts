import { clip, holds, keysOf, minus, overlapping, union, within } from '../../key-sets.ts'
import { streamsFor } from '../home/home-copy.ts'
import { temporaryPublication } from '../names.ts'
import {
  filterFor,
  filterOf,
  isKept,
  isSamePosition,
  isTerm,
  ledIn,
  markOf,
  steadyFrom,
  stillKnows,
} from '../state-queries.ts'
import type { Copy, DatabaseState, Position, StreamCopy, Term, VoidCopy } from '../state.ts'
import { planLastCopy } from './last-copy.ts'
import { claim } from './owner.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned } from './step.ts'
import { otherForm } from './streams.ts'

/** The owner's database, and its term for some keys of the duty. */
interface Owner {
  readonly state: DatabaseState
  readonly term: Term
}

/** First copies from one database that run at once. Each takes all ranges that wait; the second lets small ones pass a large one. */
const COPIES_MAX = 2

const abandon = (copy: Copy, why: string): Planned[] => [{ kind: 'abandon', on: copy, copy, why }]

/**
 * The next steps for a shard that this node follows. A copy that is exactly where a term begins needs none: its stream lets
 * it continue. Any other is deleted and copied again, but only while the owner is seen to have the rows.
 */
export function planFollow(facts: Facts, duty: Duty): Planned[] {
  const copies = within(facts.local.copies, duty)
  // A database that may be a backup decides nothing about the rows here.
  const owners = reachable(facts)
    .filter(({ standing }) => standing === 'resumed')
    .flatMap((state) => ledIn(state, duty).map((term) => ({ state, term })))
    .filter(({ term }) => term.position.generation === duty.generation)
  const unowned = minus([keysOf(duty)], union(owners.map(({ term }) => term)))
  return [
    ...owners.flatMap((owner) => [
      ...within(copies, owner.term).flatMap((copy) => planPart(facts, duty, copy, owner)),
      ...minus([keysOf(owner.term)], copies).flatMap((keys) => claim(facts, duty, keys)),
    ]),
    ...unowned.flatMap((keys) => [
      ...within(copies, keys).flatMap((copy) => planUnowned(facts, duty, copy)),
      ...minus([keys], copies).map((gap) => waitForPeers(facts, gap, 'the owner is not known')),
    ]),
  ]
}

function planUnowned(facts: Facts, duty: Duty, copy: Copy): Planned[] {
  if (isTerm(copy) || isKept(copy)) return []
  if (copy.state === 'fetching') return abandon(copy, 'this node does not lead it any more')
  if (copy.state !== 'following' && !(copy.state === 'sealed' && copy.position.generation === duty.generation))
    return [waitForPeers(facts, copy, 'the owner is not known')]
  if (copy.state !== 'following' || copy.position.generation >= duty.generation) return []
  // An owner without rows waits until all copies stand still.
  const isAwaited = reachable(facts).some(({ copies }) =>
    overlapping(copies, copy).some(({ state }) => state === 'void'),
  )
  return [isAwaited ? sealWhenIdle(facts, copy) : { kind: 'wait', on: copy }]
}

const sealWhenIdle = ({ local, limits }: Facts, copy: StreamCopy): Planned => ({
  kind: 'seal',
  on: copy,
  copy,
  afterMs: limits.idleMs,
  progress: markOf(local, copy.stream)?.n ?? 0,
})

function planPart(facts: Facts, duty: Duty, copy: Copy, owner: Owner): Planned[] {
  if (isTerm(copy) || isKept(copy)) return []
  if (copy.refusal !== undefined) return [{ kind: 'wait', on: copy, obstacle: copy.refusal.text }]
  if (copy.state === 'void') return planCopy(facts, copy, owner)
  if (copy.state === 'fetching') return abandon(copy, 'this node does not lead it any more')
  if (copy.position.generation > duty.generation) return []
  if (copy.state === 'following') return planFollowing(facts, copy, owner.term)
  if (copy.state === 'copying') {
    const filter = filterOf(owner.state, temporaryPublication(copy.stream))
    if (copy.position.term !== owner.term.position.term) return abandon(copy, 'its term ended during the first copy')
    return filter && !holds(filter.keys, copy)
      ? abandon(copy, 'the owner has stopped sending it')
      : [waitForPeers(facts, copy, 'the first copy waits')]
  }
  if (mayContinue(facts, copy.position, owner)) return []
  const obstacle = otherForm(facts.local, owner.state)
  return obstacle
    ? [{ kind: 'wait', on: copy, obstacle }]
    : abandon(copy, 'the owner did not continue from its position')
}

function planFollowing(facts: Facts, copy: StreamCopy, { position, history }: Term): Planned[] {
  if (copy.source === position.node) return []
  // The rest up to a barrier is worth waiting for.
  const taken = history[copy.source]
  const isDue = taken?.barrier !== undefined && (markOf(facts.local, copy.stream)?.n ?? 0) < taken.n
  return [isDue ? sealWhenIdle(facts, copy) : { kind: 'seal', on: copy, copy }]
}

/** Whether a mark that lets sealed rows follow again may still come. */
function mayContinue({ local }: Facts, at: Position, { state, term: { position } }: Owner): boolean {
  if (at.doubted) return false
  if (at.node === position.node) {
    if (at.barrier === undefined || stillKnows(state, at) === false) return false
    // The owner is frozen there, or its state was read before it froze.
    if (isSamePosition(at, position) || at.n >= position.n) return true
  }
  const stream = steadyFrom(local, position.node)
  return stream !== undefined && (markOf(local, stream.name)?.n ?? 0) < position.n
}

function planCopy(facts: Facts, copy: VoidCopy, { state, term }: Owner): Planned[] {
  const { local, self } = facts
  const obstacle = otherForm(local, state)
  if (obstacle !== undefined) return [{ kind: 'wait', on: copy, obstacle }]
  const first = planLastCopy(facts, copy, term)
  if (first.length > 0) return first
  const peer = term.position.node
  const isReady =
    // Adopted keys take writes without a lease or a barrier until their shard is opened.
    overlapping(state.unclaimed, copy).length === 0 &&
    holds(filterFor(state, self)?.keys ?? [], copy) &&
    local.streams.filter(({ kind, source }) => kind === 'temporary' && source === peer).length < COPIES_MAX
  if (!isReady) return [{ kind: 'wait', on: copy }]
  return streamsFor(local, copy).map((part) => ({ kind: 'copy', ...part, peer, term: clip(term, part.on) }))
}
