import { clip, holds, keysOf, minus, overlapping, union, within } from '../../db/key-sets.ts'
import { temporaryPublication } from '../../stored/names.ts'
import {
  filterFor,
  filterOf,
  isKept,
  isSamePosition,
  isOwnership,
  ledIn,
  markOf,
  steadyFrom,
  stillKnows,
  subscriptionOf,
} from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, Position, StreamCopy, Ownership, VoidCopy } from '../../stored/state.ts'
import { streamsFor } from '../home/home-copy.ts'
import { planLastCopy } from './last-copy.ts'
import { claim } from './owner.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Wait } from './step.ts'
import { otherForm } from './streams.ts'
import { blockingWriter } from './writers.ts'

/** The owner's database, and its ownership for some keys of the assignment. */
interface Owner {
  readonly state: DatabaseState
  readonly ownership: Ownership
}

/** First copies from one database that run at once. Each takes all ranges that wait; the second lets small ones pass a large one. */
const COPIES_MAX = 2
const GATHERED = { rangesMin: 16, ms: 1_500 }

const abandon = (copy: Copy, why: string): Planned[] => [{ kind: 'abandon-copy', on: copy, copy, why }]

/**
 * The next steps for a shard that this node follows. A copy that is exactly where an ownership begins needs none: its stream lets
 * it continue. Any other is deleted and copied again, but only while the owner is seen to have the rows, and
 * the new copy can begin.
 */
export function planFollow(facts: Facts, assignment: Assignment): Planned[] {
  const copies = within(facts.local.copies, assignment)
  // A database that may be a backup decides nothing about the rows here.
  const owners = reachable(facts)
    .filter(({ standing }) => standing === 'resumed')
    .flatMap((state) => ledIn(state, assignment).map((ownership) => ({ state, ownership })))
    .filter(({ ownership }) => ownership.position.generation === assignment.generation)
  const unowned = minus([keysOf(assignment)], union(owners.map(({ ownership }) => ownership)))
  return [
    ...owners.flatMap((owner) => [
      ...within(copies, owner.ownership).flatMap((copy) => planPart(facts, assignment, copy, owner)),
      ...minus([keysOf(owner.ownership)], copies).flatMap((keys) => claim(facts, assignment, keys)),
    ]),
    ...unowned.flatMap((keys) => [
      ...within(copies, keys).flatMap((copy) => planUnowned(facts, assignment, copy)),
      ...minus([keys], copies).map((gap) => waitForPeers(facts, gap, 'the owner is not known')),
    ]),
  ]
}

/** Many ranges come in pages, and each first copy costs many round trips. So it begins when no more have come for a moment. */
export function gatherCopies(planned: readonly Planned[]): readonly Planned[] {
  const progress = planned.filter(({ kind }) => kind === 'copy-rows').length
  if (progress < GATHERED.rangesMin) return planned
  return planned.map((each) => (each.kind === 'copy-rows' ? { ...each, afterMs: GATHERED.ms, progress } : each))
}

function planUnowned(facts: Facts, assignment: Assignment, copy: Copy): Planned[] {
  if (isOwnership(copy) || isKept(copy)) return []
  if (copy.state === 'fetching') return abandon(copy, 'this node does not lead it any more')
  if (copy.state !== 'following' && !(copy.state === 'sealed' && copy.position.generation === assignment.generation))
    return [waitForPeers(facts, copy, 'the owner is not known')]
  if (copy.state !== 'following' || copy.position.generation >= assignment.generation) return []
  // An owner without rows waits until all copies stand still.
  const isAwaited = reachable(facts).some(({ copies }) =>
    overlapping(copies, copy).some(({ state }) => state === 'void'),
  )
  return [isAwaited ? sealWhenIdle(facts, copy) : { kind: 'wait', on: copy }]
}

const sealWhenIdle = ({ local, limits }: Facts, copy: StreamCopy): Planned => ({
  kind: 'seal-copy',
  on: copy,
  copy,
  afterMs: limits.idleMs,
  progress: markOf(local, copy.stream)?.n ?? 0,
})

function planPart(facts: Facts, assignment: Assignment, copy: Copy, owner: Owner): Planned[] {
  if (isOwnership(copy) || isKept(copy)) return []
  if (copy.refusal !== undefined) return [{ kind: 'wait', on: copy, obstacle: copy.refusal.text }]
  if (copy.state === 'void') return planCopy(facts, copy, owner)
  if (copy.state === 'fetching') return abandon(copy, 'this node does not lead it any more')
  if (copy.position.generation > assignment.generation) return []
  if (copy.state === 'following') return planFollowing(facts, copy, owner.ownership)
  if (copy.state === 'copying') {
    const filter = filterOf(owner.state, temporaryPublication(copy.stream))
    if (copy.position.term !== owner.ownership.position.term)
      return abandon(copy, 'its ownership ended during the first copy')
    return filter && !holds(filter.keys, copy)
      ? abandon(copy, 'the owner has stopped sending it')
      : [{ ...waitOn(copy, blockingWriter(owner.state)), ...waitForPeers(facts, copy, 'the first copy waits') }]
  }
  return mayContinue(facts, copy.position, owner) ? [] : planReplace(facts, copy, owner)
}

const waitOn = (on: Copy, obstacle: string | undefined): Wait => ({ kind: 'wait', on, ...(obstacle && { obstacle }) })

/** The steps that make a copy wait for the owner's open transactions. This tells people which. */
function writerWaits(copy: Copy, source: DatabaseState): Wait[] {
  const obstacle = blockingWriter(source)
  return obstacle === undefined ? [] : [waitOn(copy, obstacle)]
}

/** Until it is given up, the copy can take over. */
function planReplace(facts: Facts, copy: Copy, owner: Owner): Planned[] {
  const { state, ownership } = owner
  const obstacle = otherForm(facts.local, state) ?? whyNotReplaced(facts, owner)
  if (obstacle !== undefined || !isOffered(facts, copy, owner)) return [waitOn(copy, obstacle)]
  const why = 'the owner did not continue from its position'
  return [
    { kind: 'replace-copy', on: copy, copy, peer: ownership.position.node, ownership: clip(ownership, copy), why },
    ...writerWaits(copy, state),
  ]
}

/** Why a new copy would fail, or never get a stream to follow. The steady stream shows that this server reaches the owner's. */
function whyNotReplaced({ local }: Facts, { state, ownership: { position } }: Owner): string | undefined {
  if (state.columns !== local.columns && state.schema.level === local.schema.level)
    return 'its old rows stay, because the tables are not as at the owner. Make the same change in every region, and run `meridian postgres install`'
  const stream = steadyFrom(local, position.node)?.name ?? ''
  const mark = markOf(local, stream)
  if (subscriptionOf(local, stream)?.running && mark !== undefined && !mark.hasHole) return undefined
  return blockingWriter(state) ?? `its old rows stay until a stream from ${position.node} runs. Then it copies again`
}

/** Whether the owner sends these keys, and it is their turn. */
const isOffered = ({ local, self }: Facts, copy: Copy, { state, ownership }: Owner): boolean =>
  // Adopted keys take writes without a lease or a barrier until their shard is opened.
  overlapping(state.unclaimed, copy).length === 0 &&
  holds(filterFor(state, self)?.keys ?? [], copy) &&
  local.streams.filter(({ kind, source }) => kind === 'temporary' && source === ownership.position.node).length <
    COPIES_MAX

function planFollowing(facts: Facts, copy: StreamCopy, { position, history }: Ownership): Planned[] {
  if (copy.source === position.node) return []
  // The rest up to a barrier is worth waiting for.
  const taken = history[copy.source]
  const isDue = taken?.barrier !== undefined && (markOf(facts.local, copy.stream)?.n ?? 0) < taken.n
  return [isDue ? sealWhenIdle(facts, copy) : { kind: 'seal-copy', on: copy, copy }]
}

/** Whether a mark that lets sealed rows follow again may still come. */
function mayContinue({ local }: Facts, at: Position, { state, ownership: { position } }: Owner): boolean {
  if (at.doubted) return false
  if (at.node === position.node) {
    if (at.barrier === undefined || stillKnows(state, at) === false) return false
    // The owner is frozen there, or its state was read before it froze.
    if (isSamePosition(at, position) || at.n >= position.n) return true
  }
  const stream = steadyFrom(local, position.node)
  return stream !== undefined && (markOf(local, stream.name)?.n ?? 0) < position.n
}

function planCopy(facts: Facts, copy: VoidCopy, owner: Owner): Planned[] {
  const [{ local }, { state, ownership }] = [facts, owner]
  const form = otherForm(local, state)
  if (form !== undefined) return [waitOn(copy, form)]
  const first = planLastCopy(facts, copy, ownership)
  if (first.length > 0) return first
  const obstacle = copy.was && whyNotReplaced(facts, owner)
  if (obstacle !== undefined || !isOffered(facts, copy, owner)) return [waitOn(copy, obstacle)]
  const peer = ownership.position.node
  return [
    ...streamsFor(local, copy).map((part): Planned => ({
      kind: 'copy-rows',
      ...part,
      peer,
      ownership: clip(ownership, part.on),
    })),
    ...writerWaits(copy, state),
  ]
}
