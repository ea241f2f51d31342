import type { KeyRange } from '@meridian/topology'
import { publicationName } from '../names.ts'
import {
  chainOf,
  covers,
  freezesOf,
  hasStream,
  intersection,
  isKept,
  isSamePosition,
  keysOf,
  ledTerms,
  markOf,
  overlapping,
  positionOf,
  spareReaches,
  stillKnows,
  subscriptionOf,
  usableSlot,
  without,
} from '../state.ts'
import type { Copy, DatabaseState, Mark, StillCopy, StreamCopy, Subscription, Term } from '../state.ts'
import { planLastCopy } from './last-copy.ts'
import { claim } from './owner.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned } from './step.ts'

/** The owner's database, and its term for the duty. */
interface Owner {
  readonly state: DatabaseState
  readonly term: Term
}

/** How long a subscription has no worker before it gets its connection string again, with the present password, ms. */
const RESTART_AFTER_MS = 3_000

const abandon = (copy: Copy, why: string): Planned[] => [{ kind: 'abandon', on: copy, copy, why }]

const isPublished = ({ publications }: DatabaseState, term: Term): boolean =>
  publications.some(({ name, current }) => name === publicationName(term) && current)

/**
 * The next step for a shard that this node follows. A copy that is exactly where a term began continues with its
 * stream. Any other is deleted and copied again, but only while the owner is seen to have the rows.
 */
export function planFollow(facts: Facts, duty: Duty): Planned[] {
  const { local } = facts
  // A database that may be a backup decides nothing about the rows here.
  const resumed = reachable(facts).filter(({ standing }) => standing === 'resumed')
  const [owner] = resumed.flatMap((state) =>
    ledTerms(state)
      .filter(({ shard, generation }) => shard === duty.shard && generation === duty.generation)
      .map((term) => ({ state, term })),
  )
  const copies = overlapping(local.copies, duty)
  // The owner's steps come first.
  if (copies.some((copy) => overlapping(facts.duties, copy).some(({ role }) => role === 'leader'))) return []
  const streamed = copies.find(hasStream)
  if (streamed !== undefined) return planStream(facts, duty, streamed, owner)
  if (copies.some((copy) => copy.state === 'leading' || copy.state === 'retired' || isKept(copy))) return []
  if (owner === undefined) return [waitForPeers(facts, duty, 'the owner is not known')]
  if (owner.state.schema.freezes !== local.schema.freezes && !mayCatchUp(local, copies, owner))
    return [otherSchema(duty)]
  if (owner.state.tables !== local.tables) return [otherTables(duty)]
  const sealed = copies.find((copy): copy is StillCopy => copy.state === 'sealed')
  if (sealed !== undefined) return planSealed(facts, duty, sealed, owner)
  const [unknown] = copies.reduce<KeyRange[]>(
    (rest, copy) => rest.flatMap((keys) => without(keys, copy)),
    [keysOf(duty)],
  )
  if (unknown !== undefined) return claim(facts, duty, unknown)
  const first = copies.flatMap((copy) => (copy.state === 'void' ? planLastCopy(facts, copy, owner.term) : []))
  if (first.length > 0) return first
  // Adopted keys take writes without a lease or a barrier until their shard is opened.
  const isFenced = overlapping(owner.state.unclaimed, duty).length === 0
  if (!isFenced || !isPublished(owner.state, owner.term)) return [{ kind: 'wait', on: duty }]
  return [
    { kind: 'copy', on: duty, term: owner.term, peer: owner.term.node, failover: usesFailover(local, owner.state) },
  ]
}

const usesFailover = (local: DatabaseState, owner: DatabaseState): boolean => local.major >= 17 && owner.failoverSlots

const otherTables = (on: KeyRange): Planned => ({
  kind: 'wait',
  on,
  obstacle: 'the owner has other tables. Run `meridian postgres install` with the same file in every region',
})

const otherSchema = (on: KeyRange): Planned => ({
  kind: 'wait',
  on,
  obstacle: 'the owner has another version of the schema. See `meridian schema status`',
})

/** Sealed rows may follow an owner that has changed its tables since: their stream stops at that change. */
const mayCatchUp = (local: DatabaseState, copies: readonly Copy[], { state }: Owner): boolean =>
  state.schema.freezes > local.schema.freezes && copies.some((copy) => copy.state === 'sealed')

/** Whether this database changed its tables at another place of the stream than the owner did. */
function hasMissedFreeze(local: DatabaseState, copy: StreamCopy, { state, term }: Owner): boolean {
  const { freezes } = local.schema
  if (copy.state === 'copying') return (copy.freezes ?? 0) < freezes
  if (freezesOf(local, copy) >= freezes || state.schema.freezes < freezes) return false
  const barrier = markOf(local, term.id)?.barrier
  if (state.schema.freezes > freezes) return !barrier
  return freezesOf(local, copy) < freezes - 1 || !barrier || barrier !== markOf(state, term.id)?.frozenAt
}

/** Whether the stream fails at a row that the owner wrote under an earlier version, and has changed or deleted since. */
const isOutdated = (local: DatabaseState, mark: Mark, subscription: Subscription, { state }: Owner): boolean =>
  subscription.errors > 0 &&
  !subscription.running &&
  local.schema.level % 2 === 0 &&
  mark.level < local.schema.level &&
  state.schema.level >= local.schema.level &&
  state.schema.freezes === local.schema.freezes &&
  state.columns === local.columns

function planSealed({ duties, local }: Facts, duty: Duty, copy: StillCopy, { state, term }: Owner): Planned[] {
  // After two quick splits, the next term is not the last one.
  const next = chainOf(state, term.id).findLast(({ base }) => isSamePosition(base, copy.position))
  const continues =
    next !== undefined &&
    next.continuable &&
    // A stream that has skipped the end of its term has brought writes of the next one.
    markOf(local, next.id) === undefined &&
    (next.freezes ?? 0) >= local.schema.freezes &&
    spareReaches(state, next.lsn) &&
    covers(copy, next) &&
    [next.tables, state.tables].every((tables) => tables === copy.tables) &&
    isPublished(state, next) &&
    overlapping(duties, next).every(({ role }) => role === 'standby')
  if (continues)
    return [{ kind: 'continue', on: next, term: next, peer: next.node, failover: usesFailover(local, state) }]
  return abandon({ ...copy, ...intersection(copy, duty) }, 'the owner did not continue from its position')
}

function planStream(facts: Facts, duty: Duty, copy: StreamCopy, owner: Owner | undefined): Planned[] {
  const { local, limits } = facts
  const subscription = subscriptionOf(local, copy)
  const mark = markOf(local, copy.position.term)
  if (subscription === undefined) return abandon(copy, 'its subscription is gone')
  if (copy.state === 'fetching') return abandon(copy, 'this node does not lead it any more')
  const isFollowing = copy.state === 'following'
  const seal = { kind: 'seal', on: copy, copy } as const
  if (mark?.hasHole) {
    const obstacle = 'its stream has skipped transactions. It copies again when the owner answers'
    return owner === undefined ? [{ kind: 'wait', on: copy, obstacle }] : abandon(copy, 'its stream has a hole')
  }
  if (mark?.ended === true) return isFollowing ? [seal] : abandon(copy, 'its term ended during the first copy')
  if (!subscription.enabled) return [{ kind: 'start', on: copy, copy }]
  const isCopied = subscription.missing + subscription.unready === 0 && mark?.tables === copy.tables
  if (!isFollowing && isCopied) return [{ kind: 'complete', on: copy, copy }]
  const isPast = owner === undefined ? copy.position.generation < duty.generation : owner.term.id !== copy.position.term
  if (isPast) {
    if (copy.position.generation > duty.generation) return []
    if (!isFollowing) return owner === undefined ? [{ kind: 'wait', on: copy }] : abandon(copy, 'it has a new owner')
    // The rest up to a barrier is worth waiting for.
    const barrier = owner?.term.history[copy.source]?.barrier
    const isDone = owner !== undefined && (barrier === undefined || barrier === mark?.barrier)
    return [isDone ? seal : { ...seal, afterMs: limits.idleMs, progress: mark?.n ?? 0 }]
  }
  const planned: Planned[] = []
  if (owner !== undefined) {
    const slot = usableSlot(owner.state, copy.stream)
    if (slot === undefined) return abandon(copy, 'its slot at the owner is gone')
    if (stillKnows(owner.state, positionOf(local, copy)) === false) return abandon(copy, 'the owner was restored')
    // PostgreSQL skips the updates of a mark whose first row fell into a hole.
    if (isFollowing && mark === undefined && subscription.running && (slot.confirmed ?? 0) > owner.term.lsn)
      planned.push({ kind: 'abandon', on: copy, copy, why: 'its stream has a hole', afterMs: limits.idleMs })
    if (copy.timeline !== local.timeline) return abandon(copy, 'this database was promoted, and may lack changes')
    if (hasMissedFreeze(local, copy, owner)) return abandon(copy, 'it has missed a change of the schema')
    if (mark !== undefined && isOutdated(local, mark, subscription, owner)) {
      const why = 'it has a row that the present schema refuses'
      planned.push({ kind: 'abandon', on: copy, copy, why, afterMs: limits.idleMs, progress: mark.n })
    }
    const isSameForm = [owner.state.schema.freezes, freezesOf(local, copy)].every((n) => n === local.schema.freezes)
    const isStalled = local.nowMs - positionOf(local, copy).wallMs > limits.idleMs
    if (!isSameForm) planned.push(isStalled ? otherSchema(copy) : { kind: 'wait', on: copy })
    else if (owner.state.tables !== local.tables) planned.push(otherTables(copy))
    else if ((copy.tables !== local.tables || subscription.missing > 0) && isPublished(owner.state, owner.term))
      return [{ kind: 'refresh', on: copy, copy }]
  }
  // A standby confirms only what is on its disk, and the owner's commits wait for that.
  const flushes = mark?.synchronous === facts.self
  if (flushes !== subscription.flushes) planned.push({ kind: 'flush', on: copy, copy, flushes })
  if (!subscription.running) planned.push({ kind: 'start', on: copy, copy, afterMs: RESTART_AFTER_MS })
  return isFollowing ? planned : [...planned, waitForPeers(facts, copy, 'the first copy waits')]
}
