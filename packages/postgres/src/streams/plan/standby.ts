import { clip, holds, keysOf, minus, overlapping, union, within } from '../../db/key-sets.ts'
import { temporaryPublication } from '../../stored/names.ts'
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
  subscriptionOf,
} from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, Position, StreamCopy, Term, VoidCopy } from '../../stored/state.ts'
import { streamsFor } from '../home/home-copy.ts'
import { planLastCopy } from './last-copy.ts'
import { claim } from './owner.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned, Wait } from './step.ts'
import { otherForm } from './streams.ts'
import { blockingWriter } from './writers.ts'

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
 * it continue. Any other is deleted and copied again, but only while the owner is seen to have the rows, and
 * the new copy can begin.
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
  const { state, term } = owner
  const obstacle = otherForm(facts.local, state) ?? whyNotReplaced(facts, owner)
  if (obstacle !== undefined || !isOffered(facts, copy, owner)) return [waitOn(copy, obstacle)]
  const why = 'the owner did not continue from its position'
  return [
    { kind: 'replace', on: copy, copy, peer: term.position.node, term: clip(term, copy), why },
    ...writerWaits(copy, state),
  ]
}

/** Why a new copy would fail, or never get a stream to follow. The steady stream shows that this server reaches the owner's. */
function whyNotReplaced({ local }: Facts, { state, term: { position } }: Owner): string | undefined {
  if (state.columns !== local.columns && state.schema.level === local.schema.level)
    return 'its old rows stay, because the tables are not as at the owner. Make the same change in every region, and run `meridian postgres install`'
  const stream = steadyFrom(local, position.node)?.name ?? ''
  const mark = markOf(local, stream)
  if (subscriptionOf(local, stream)?.running && mark !== undefined && !mark.hasHole) return undefined
  return blockingWriter(state) ?? `its old rows stay until a stream from ${position.node} runs. Then it copies again`
}

/** Whether the owner sends these keys, and it is their turn. */
const isOffered = ({ local, self }: Facts, copy: Copy, { state, term }: Owner): boolean =>
  // Adopted keys take writes without a lease or a barrier until their shard is opened.
  overlapping(state.unclaimed, copy).length === 0 &&
  holds(filterFor(state, self)?.keys ?? [], copy) &&
  local.streams.filter(({ kind, source }) => kind === 'temporary' && source === term.position.node).length < COPIES_MAX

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

function planCopy(facts: Facts, copy: VoidCopy, owner: Owner): Planned[] {
  const [{ local }, { state, term }] = [facts, owner]
  const form = otherForm(local, state)
  if (form !== undefined) return [waitOn(copy, form)]
  const first = planLastCopy(facts, copy, term)
  if (first.length > 0) return first
  const obstacle = copy.was && whyNotReplaced(facts, owner)
  if (obstacle !== undefined || !isOffered(facts, copy, owner)) return [waitOn(copy, obstacle)]
  const peer = term.position.node
  return [
    ...streamsFor(local, copy).map((part): Planned => ({ kind: 'copy', ...part, peer, term: clip(term, part.on) })),
    ...writerWaits(copy, state),
  ]
}
