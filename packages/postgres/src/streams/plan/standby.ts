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
  hasInItsPast,
  subscriptionOf,
} from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, Position, StreamCopy, Ownership, VoidCopy } from '../../stored/state.ts'
import { streamsFor } from '../home/home-copy.ts'
import { planLastCopy } from './last-copy.ts'
import { claim } from './owner.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Wait } from './step.ts'
import { schemaMismatchOf } from './streams.ts'
import { blockingWriter } from './writers.ts'

// Plans how a standby gets a copy of a key range (a shard), and keeps it through changes of the owner. It prevents a
// standby from applying a new owner's changes to rows that differ from those with which that owner began.
//
// Example: us-east fails, and eu-west takes over at LSN 700 of us-east. The other standby, ap-south, had applied up to
// 650. If ap-south simply followed eu-west, it would lack 650 to 700 for ever. So ap-south stops its copy, and copies
// the range again from eu-west.
//
// A copy is `void` (empty or given up), `copying` (in its initial copy), `following` (complete, and applying changes)
// or `sealed` (complete, and stopped at a known position). A stream is a subscription with its slot: each source has
// one steady stream, and each initial copy a temporary one. A mark is a numbered heartbeat in the streams. A barrier is
// a mark that the owner sends after it has stopped the range's writes.

/** The state of the owner's database, and its record of owning some keys of the assignment. */
interface Owner {
  readonly state: DatabaseState
  readonly ownership: Ownership
}

/**
 * How many initial copies from one database run at once. Each takes all ranges that wait, and the second lets small
 * ranges pass a large one.
 */
const COPIES_MAX = 2
/**
 * If at least `rangesMin` ranges wait for an initial copy, it begins only when their number has not changed for `ms`.
 */
const GATHERED = { rangesMin: 16, ms: 1_500 }

const abandon = (copy: Copy, why: string): Planned[] => [{ kind: 'abandon-copy', on: copy, copy, why }]

/**
 * The next steps for a shard of which this database is a standby. A copy that has stopped exactly where the new owner
 * began needs no step, because the apply worker resumes it. Any other copy is replaced, but only while the owner is
 * seen to have the rows and the new copy can begin.
 */
export function planFollow(facts: Facts, assignment: Assignment): Planned[] {
  const copies = within(facts.local.copies, assignment)
  // An owner counts only once it has been checked for a restore since its server started.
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

/**
 * Delays the initial copies while more ranges are being assigned. Thousands of assignments arrive in several messages,
 * and each copy costs many round trips, so one copy should take them all.
 */
export function gatherCopies(planned: readonly Planned[]): readonly Planned[] {
  const progress = planned.filter(({ kind }) => kind === 'copy-rows').length
  if (progress < GATHERED.rangesMin) return planned
  return planned.map((each) => (each.kind === 'copy-rows' ? { ...each, afterMs: GATHERED.ms, progress } : each))
}

/** Plans a copy whose present owner does not answer, or has not begun. A complete copy is never given up here. */
function planUnowned(facts: Facts, assignment: Assignment, copy: Copy): Planned[] {
  if (isOwnership(copy) || isKept(copy)) return []
  if (copy.state === 'fetching') return abandon(copy, 'this node does not lead it any more')
  if (copy.state !== 'following' && !(copy.state === 'sealed' && copy.position.generation === assignment.generation))
    return [waitForPeers(facts, copy, 'the owner is not known')]
  if (copy.state !== 'following' || copy.position.generation >= assignment.generation) return []
  // A new owner without rows fetches the latest copy, and waits until the other copies have stopped changing.
  const isAwaited = reachable(facts).some(({ copies }) =>
    overlapping(copies, copy).some(({ state }) => state === 'void'),
  )
  return [isAwaited ? sealWhenIdle(facts, copy) : { kind: 'wait', on: copy }]
}

/** Seals a copy once its subscription has delivered no mark for `idleMs`. */
const sealWhenIdle = ({ local, limits }: Facts, copy: StreamCopy): Planned => ({
  kind: 'seal-copy',
  on: copy,
  copy,
  afterMs: limits.idleMs,
  progress: markOf(local, copy.stream)?.n ?? 0,
})

/** Plans one copy whose owner answers. Former ownerships and rows kept for the operator are planned elsewhere. */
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

/**
 * Reports the long transaction at the source that delays a new copy, if there is one. PostgreSQL creates no logical
 * slot until it ends.
 */
function writerWaits(copy: Copy, source: DatabaseState): Wait[] {
  const obstacle = blockingWriter(source)
  return obstacle === undefined ? [] : [waitOn(copy, obstacle)]
}

/**
 * Replaces a sealed copy that cannot resume. The copy can still take over, so it is given up only when the new one can
 * begin.
 */
function planReplace(facts: Facts, copy: Copy, owner: Owner): Planned[] {
  const { state, ownership } = owner
  const obstacle = schemaMismatchOf(facts.local, state) ?? whyNotReplaced(facts, owner)
  if (obstacle !== undefined || !isOffered(facts, copy, owner)) return [waitOn(copy, obstacle)]
  const why = 'the owner did not continue from its position'
  return [
    { kind: 'replace-copy', on: copy, copy, peer: ownership.position.node, ownership: clip(ownership, copy), why },
    ...writerWaits(copy, state),
  ]
}

/**
 * Why a new copy would fail or could not follow the owner afterwards, for the operator. Undefined if nothing is in the
 * way. A running steady stream proves that this server can connect to the owner's.
 */
function whyNotReplaced({ local }: Facts, { state, ownership: { position } }: Owner): string | undefined {
  if (state.columns !== local.columns && state.schema.level === local.schema.level)
    return 'its old rows stay, because the tables are not as at the owner. Make the same change in every region, and run `meridian postgres install`'
  const stream = steadyFrom(local, position.node)?.name ?? ''
  const mark = markOf(local, stream)
  if (subscriptionOf(local, stream)?.running && mark !== undefined && !mark.hasHole) return undefined
  return blockingWriter(state) ?? `its old rows stay until a stream from ${position.node} runs. Then it copies again`
}

/** Whether the owner publishes these keys for this database, and there is room for another initial copy. */
const isOffered = ({ local, self }: Facts, copy: Copy, { state, ownership }: Owner): boolean =>
  // Rows from before Meridian was installed take writes outside the protocol until their shard is first opened.
  overlapping(state.unclaimed, copy).length === 0 &&
  holds(filterFor(state, self)?.keys ?? [], copy) &&
  local.streams.filter(({ kind, source }) => kind === 'temporary' && source === ownership.position.node).length <
    COPIES_MAX

/** Seals a copy that still follows a former owner. */
function planFollowing(facts: Facts, copy: StreamCopy, { position, history }: Ownership): Planned[] {
  if (copy.source === position.node) return []
  // After a planned move, the copy can resume without a new copy if it reaches the former owner's barrier. So it waits
  // for that.
  const taken = history[copy.source]
  const isDue = taken?.barrier !== undefined && (markOf(facts.local, copy.stream)?.n ?? 0) < taken.n
  return [isDue ? sealWhenIdle(facts, copy) : { kind: 'seal-copy', on: copy, copy }]
}

/**
 * Whether the owner may still announce that it continues from `at`, where a sealed copy has stopped. The apply worker
 * would then resume the copy. A doubted copy, which may lack earlier commits, never resumes.
 */
function mayContinue({ local }: Facts, at: Position, { state, ownership: { position } }: Owner): boolean {
  if (at.doubted) return false
  if (at.node === position.node) {
    if (at.barrier === undefined || hasInItsPast(state, at) === false) return false
    // The owner's writes are still stopped at this barrier, or the poll of the owner is older than the barrier.
    if (isSamePosition(at, position) || at.n >= position.n) return true
  }
  const stream = steadyFrom(local, position.node)
  return stream !== undefined && (markOf(local, stream.name)?.n ?? 0) < position.n
}

/** Starts the initial copy over a void copy, after any old rows that exist nowhere else have been preserved. */
function planCopy(facts: Facts, copy: VoidCopy, owner: Owner): Planned[] {
  const [{ local }, { state, ownership }] = [facts, owner]
  const form = schemaMismatchOf(local, state)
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
