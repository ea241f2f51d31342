import { formatKeyRange } from '@meridian/topology'
import type { KeyRange, NodeId } from '@meridian/topology'
import { common, holds, minus, overlapping, union } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { ALL_ROWS, steadyPublication, temporaryPublication } from '../../stored/names.ts'
import { filterFor, isPublished, isOwnership } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, FilledCopy, Filter } from '../../stored/state.ts'
import { activeKeys } from './copy-index.ts'
import { MAKING_MS, peerState } from './step.ts'
import type { Assignment, Facts, Step } from './step.ts'

// Plans the publications of this database: one for each subscriber (its reader), with a row filter of key ranges. The
// plan prevents a region from receiving rows that it may not hold, and a standby from missing the first writes of a new
// owner.
//
// Example: us owns a range with the standbys eu and ap. The publication of eu for ap already includes the range,
// although eu writes nothing to it. When the range moves to eu, no publication changes, and ap misses nothing.
//
// So a filter has the keys that its reader may hold, whoever owns them. The owner learns them from the control plane's
// assignments, and a standby from the owner's filter. PostgreSQL may send only a part of a transaction that was running
// when keys were added. So keys count as `settled` only when all such transactions have ended.
//
// PostgreSQL 15 lacks `origin = none`, and also publishes the rows that it has received. Each would lock its original
// at the owner. There, a filter has only the keys that its database owns.

/**
 * Which of the keys that a reader may hold belong in its filter.
 *
 * - `all`: also those of which this database is a standby.
 * - `led`: only those that this database owns, because one side runs PostgreSQL 15.
 * - `present`: those that it owns or the filter already has, because the reader does not answer and its version is
 *   unknown.
 */
type Reach = 'all' | 'led' | 'present'

function reachOf({ local }: Facts, reader: DatabaseState | undefined): Reach {
  if (Math.min(local.major, reader?.major ?? Infinity) < 16) return 'led'
  return reader === undefined ? 'present' : 'all'
}

/** The keys of which this database has complete rows, by its role. */
interface Holdings {
  /** The keys that the database's own records show it to own, or to have owned until a moment ago. */
  readonly own: readonly KeyRange[]
  /** The keys that the database is assigned to own, and of which it has a complete copy. */
  readonly led: readonly KeyRange[]
  /** For each standby, the keys of `led` that it is to receive. */
  readonly learned: ReadonlyMap<NodeId, readonly KeyRange[]>
  /** For each other owner, the keys that this database holds as its standby, and so may take over. */
  readonly followed: ReadonlyMap<NodeId, readonly KeyRange[]>
}

const holdingsOf = memo((assignments: readonly Assignment[], copies: readonly Copy[]): Holdings => {
  const complete = copies.filter(
    (copy): copy is FilledCopy => isOwnership(copy) || copy.state === 'following' || copy.state === 'sealed',
  )
  const leading = assignments.filter(({ role }) => role === 'leader')
  const completeKeys = union(complete)
  const ledOf = (some: readonly Assignment[]): KeyRange[] => common(union(some), completeKeys)
  const learners = new Set(leading.flatMap((assignment) => assignment.learners))
  const byOwner = Map.groupBy(
    common(
      complete.filter((copy) => !isOwnership(copy)),
      union(assignments),
    ),
    ({ position }) => position.node,
  )
  return {
    own: union(complete.filter(isOwnership)),
    led: ledOf(leading),
    learned: new Map(
      [...learners].map((node) => [node, ledOf(leading.filter((assignment) => assignment.learners.includes(node)))]),
    ),
    followed: new Map([...byOwner].map(([node, some]) => [node, union(some)])),
  }
})

/** How a row filter differs from the wanted one: keys to be `added`, and `surplus` keys to be removed. */
interface Difference {
  readonly added: readonly KeyRange[]
  readonly surplus: readonly KeyRange[]
  /** Wanted keys that the filter lacks, or whose older transactions may still be running. */
  readonly unready: readonly KeyRange[]
}

/**
 * Compares a row filter with the keys that its reader should receive.
 *
 * @param ofOwners for each owner in `followed`, the keys that this owner publishes for the same reader
 */
const differenceOf = memo(
  (
    filter: Filter,
    { led, learned, followed }: Holdings,
    reach: Reach,
    ...ofOwners: (readonly KeyRange[])[]
  ): Difference => {
    const inherited = union(
      [...followed].flatMap(([owner, keys], at) => (owner === filter.reader ? keys : common(keys, ofOwners[at] ?? []))),
    )
    const wanted = union([
      ...(learned.get(filter.reader) ?? []),
      ...(reach === 'all' ? inherited : common(inherited, reach === 'led' ? led : union([...led, ...filter.keys]))),
    ])
    return {
      added: minus(wanted, filter.keys),
      surplus: minus(filter.keys, wanted),
      unready: minus(wanted, filter.settled),
    }
  },
)

function differenceFor(facts: Facts, reader: NodeId): Difference {
  const { local, assignments } = facts
  const filter = filterFor(local, reader) ?? { name: '', reader, keys: [], settled: [] }
  const holdings = holdingsOf(assignments, local.copies)
  // While an owner does not answer, this database's own filter stands in for that owner's, so nothing changes.
  const ofOwners = [...holdings.followed.keys()].map((owner) => {
    const state = peerState(facts, owner)
    return ((state && filterFor(state, reader)) ?? filter).keys
  })
  return differenceOf(filter, holdings, reachOf(facts, peerState(facts, reader)), ...ofOwners)
}

/** Whether every standby of these keys would receive whole transactions if this database began to write them now. */
export const isSent = (facts: Facts, keys: KeyRange): boolean => overlapping(unsent(facts), keys).length === 0

const unsent = memo((facts: Facts): KeyRange[] =>
  union([...facts.peers.keys()].flatMap((reader) => differenceFor(facts, reader).unready)),
)

/**
 * Creates and updates the publications, and drops temporary ones whose slot is gone. `ALL_ROWS` has no filter and no
 * subscriber: it serves to decode lost transactions.
 */
export function planFilters(facts: Facts): Step[] {
  const { local } = facts
  const readers = [...facts.peers.keys()]
  const steady = readers.map(steadyPublication)
  const isRead = (name: string): boolean => local.slots.some((slot) => temporaryPublication(slot.name) === name)
  const isTemporary = (name: string): boolean => name !== ALL_ROWS && !steady.includes(name)
  const filtered = local.filters.map(({ name }) => name).filter(isTemporary)
  const published = local.publications.map(({ name }) => name).filter(isTemporary)
  const missing = [ALL_ROWS, ...filtered.filter(isRead)].filter((name) => !isPublished(local, name))
  const unread = [...published, ...filtered.filter((name) => !published.includes(name))].filter((name) => !isRead(name))
  return [
    ...missing.map((name): Step => ({ kind: 'widen-filter', on: name, name, added: [] })),
    ...readers.flatMap((reader) => planFilter(facts, reader)),
    ...unread.map((name): Step => ({ kind: 'drop-publication', on: name, name, afterMs: MAKING_MS })),
  ]
}

const isSettled = memo(({ keys, settled }: Filter): boolean => keys.every((each) => holds(settled, each)))

/** Brings the permanent publication for one reader to the wanted keys, and waits until added keys are settled. */
function planFilter(facts: Facts, reader: NodeId): Step[] {
  const { local } = facts
  const [name, filter] = [steadyPublication(reader), filterFor(local, reader)]
  const { added, surplus } = differenceFor(facts, reader)
  const steps = surplus.length === 0 ? [] : planNarrowing(facts, reader, surplus)
  if (filter === undefined || added.length > 0 || !isPublished(local, name))
    steps.push({ kind: 'widen-filter', on: name, name, reader, added })
  if (filter !== undefined && !isSettled(filter))
    steps.push({ kind: 'await-old-transactions', on: `the transactions before ${name}`, name })
  return steps
}

/**
 * Removes surplus keys from a reader's filter. It mostly waits first, because a reader that loses keys by mistake must
 * copy them again.
 */
function planNarrowing(facts: Facts, reader: NodeId, surplus: readonly KeyRange[]): Step[] {
  const { local, assignments, limits } = facts
  const [name, theirs] = [steadyPublication(reader), peerState(facts, reader)]
  const { own, led } = holdingsOf(assignments, local.copies)
  const narrow = (ranges: readonly KeyRange[], afterMs: number): Step[] =>
    ranges.map((keys) => ({ kind: 'narrow-filter', on: `${name} ${formatKeyRange(keys)}`, reader, keys, afterMs }))
  // A removed standby stops following by itself. One that still follows may only be missing from this region's view for
  // a while, so its keys stay longer.
  const read = common(own, theirs === undefined ? surplus : common(activeKeys(theirs.copies), surplus))
  return [
    ...narrow(read, Math.max(limits.deleteAfterMs, limits.idleMs)),
    ...narrow(minus(common(own, surplus), read), limits.idleMs),
    ...narrow(minus(minus(surplus, own), led), reachOf(facts, theirs) === 'led' ? 0 : limits.idleMs),
  ]
}
