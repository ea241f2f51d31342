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

// A filter has the keys that its reader may hold, whoever owns them. So a move changes none. The owner takes that from its
// region, and a standby from the owner's filter.
//
// PostgreSQL 15 also sends the rows that it has received, and each would lock its original at the owner. There a filter has
// only the keys that its database leads.

/** `present`: the reader does not answer, and may run PostgreSQL 15. */
type Reach = 'all' | 'led' | 'present'

function reachOf({ local }: Facts, reader: DatabaseState | undefined): Reach {
  if (Math.min(local.major, reader?.major ?? Infinity) < 16) return 'led'
  return reader === undefined ? 'present' : 'all'
}

interface Holdings {
  /** Of this database's ownerships. */
  readonly own: readonly KeyRange[]
  /** That it is to lead, and has complete. */
  readonly led: readonly KeyRange[]
  /** Those of `led` that each standby is to get. */
  readonly learned: ReadonlyMap<NodeId, readonly KeyRange[]>
  /** Of the copies that may become its ownerships, by their owner. */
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

interface Difference {
  readonly added: readonly KeyRange[]
  readonly surplus: readonly KeyRange[]
  /** Keys that are wanted, and not settled. */
  readonly unready: readonly KeyRange[]
}

/** @param ofOwners for each of `followed`, the keys that this owner sends to the same reader */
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
  // While an owner does not answer, the filter stays as it is.
  const ofOwners = [...holdings.followed.keys()].map((owner) => {
    const state = peerState(facts, owner)
    return ((state && filterFor(state, reader)) ?? filter).keys
  })
  return differenceOf(filter, holdings, reachOf(facts, peerState(facts, reader)), ...ofOwners)
}

/** Whether all that are to get the changes of these keys would get them from now on. */
export const isSent = (facts: Facts, keys: KeyRange): boolean => overlapping(unsent(facts), keys).length === 0

const unsent = memo((facts: Facts): KeyRange[] =>
  union([...facts.peers.keys()].flatMap((reader) => differenceFor(facts, reader).unready)),
)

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

function planNarrowing(facts: Facts, reader: NodeId, surplus: readonly KeyRange[]): Step[] {
  const { local, assignments, limits } = facts
  const [name, theirs] = [steadyPublication(reader), peerState(facts, reader)]
  const { own, led } = holdingsOf(assignments, local.copies)
  const narrow = (ranges: readonly KeyRange[], afterMs: number): Step[] =>
    ranges.map((keys) => ({ kind: 'narrow-filter', on: `${name} ${formatKeyRange(keys)}`, reader, keys, afterMs }))
  // A removed standby stops by itself. One that still reads may be unknown to this region only for a while.
  const read = common(own, theirs === undefined ? surplus : common(activeKeys(theirs.copies), surplus))
  return [
    ...narrow(read, Math.max(limits.deleteAfterMs, limits.idleMs)),
    ...narrow(minus(common(own, surplus), read), limits.idleMs),
    ...narrow(minus(minus(surplus, own), led), reachOf(facts, theirs) === 'led' ? 0 : limits.idleMs),
  ]
}
