import type { KeyRange, NodeId } from '@meridian/topology'
import { holds, keysOf, minus } from '../db/key-sets.ts'
import { steadyPublication } from '../stored/names.ts'
import { isOwnership } from '../stored/state-queries.ts'
import type { DatabaseState, History, HomeProgress, Mark, Position, StillCopy, Ownership } from '../stored/state.ts'
import type { Assignment } from './plan/step.ts'

// How ownerships change at a mark, and what that mark tells the standbys. Pure.

export interface News {
  /**
   * - `terms`: these ownerships have begun, or have another shard, token or barrier.
   * - `handover`: the steady stream takes the copies of these ownerships from a temporary one.
   * - `leave`: the stream stops sending these keys.
   */
  readonly kind: 'terms' | 'handover' | 'leave'
  readonly items: readonly NewsItem[]
}

export interface NewsItem extends KeyRange {
  readonly copy?: Pick<Ownership, 'shard' | 'position' | 'history'>
  /** Where the rows stood still until now. */
  readonly from?: Position | undefined
  /** The databases that get all its changes from here on. For `leave`, those that do not. */
  readonly to: readonly NodeId[]
}

export interface OwnershipChange {
  readonly ownership: Ownership
  readonly from?: Position | undefined
}

/** The mark at which ownerships change. */
export interface Moment extends Pick<Mark, 'n' | 'wallMs' | 'boot' | 'lsn' | 'tables'> {
  readonly node: NodeId
  /** For the ownerships and barriers that begin there. */
  readonly id: string
}

type Token = Pick<Position, 'generation' | 'epoch'>

function positionAt({ node, n, wallMs, boot, lsn }: Moment, term: string, { generation, epoch }: Token): Position {
  return { node, term, generation, epoch, n, wallMs, boot, lsn }
}

const barrierOf = ({ position }: Ownership): Position | undefined =>
  position.barrier === undefined ? undefined : position

/** Makes the parts the running ownerships of an assignment. Keys without a part begin empty. */
export function led(at: Moment, assignment: Assignment, parts: readonly (Ownership | StillCopy)[]): OwnershipChange[] {
  const label = { state: 'leading', shard: assignment.shard, tables: at.tables } as const
  const since = positionAt(at, at.id, assignment)
  const begun = (keys: KeyRange, history: History, base?: Position): OwnershipChange => ({
    ownership: { ...keysOf(keys), ...label, position: since, since, history, base },
    from: base,
  })
  const continued = (part: Ownership | StillCopy): OwnershipChange =>
    isOwnership(part)
      ? {
          ownership: { ...part, ...label, position: positionAt(at, part.position.term, assignment) },
          from: barrierOf(part),
        }
      : begun(part, { ...part.history, [part.position.node]: part.position }, part.position)
  return [...parts.map(continued), ...minus([keysOf(assignment)], parts).map((keys) => begun(keys, {}))]
}

/** Gives a drained ownership a barrier. One that it has stays, because its rows have not changed. */
export function barred(
  at: Moment,
  ownership: Ownership,
  state: Ownership['state'],
  token: Token = ownership.position,
): OwnershipChange {
  const position = { ...positionAt(at, ownership.position.term, token), barrier: ownership.position.barrier ?? at.id }
  return { ownership: { ...ownership, state, position, tables: at.tables }, from: barrierOf(ownership) }
}

/** The barrier of a transfer. */
export function frozen(
  at: Moment,
  ownership: Ownership,
  assignment: Assignment,
  home: HomeProgress | undefined,
): OwnershipChange {
  const change = barred(at, ownership, 'leading', assignment)
  return home
    ? { ...change, ownership: { ...change.ownership, position: { ...change.ownership.position, home } } }
    : change
}

/** One ownership in place of those of an assignment. No other database may need their histories any more. */
export function merged(at: Moment, assignment: Assignment, parts: readonly Ownership[]): OwnershipChange {
  const latest = parts.map(({ since }) => since).reduce((a, b) => (a.n < b.n ? b : a))
  const generation = parts.reduce((least, { since }) => Math.min(least, since.generation), Infinity)
  const history: Partial<Record<NodeId, Position>> = {}
  for (const had of parts.flatMap((part) => Object.values(part.history).flatMap((each) => each ?? []))) {
    const known = history[had.node] ?? had
    history[had.node] = {
      ...(known.wallMs > had.wallMs ? known : had),
      generation: Math.max(known.generation, had.generation),
    }
  }
  const [position, since] = [positionAt(at, at.id, assignment), { ...latest, generation }]
  return {
    ownership: {
      ...keysOf(assignment),
      state: 'leading',
      shard: assignment.shard,
      tables: at.tables,
      position,
      since,
      history,
      isMerged: true,
    },
  }
}

export function itemOf({ filters }: DatabaseState, { ownership, from }: OwnershipChange): NewsItem {
  const { shard, position, history } = ownership
  const sending = filters.filter(
    ({ name, reader, settled }) => name === steadyPublication(reader) && holds(settled, ownership),
  )
  return { ...keysOf(ownership), copy: { shard, position, history }, from, to: sending.map(({ reader }) => reader) }
}
