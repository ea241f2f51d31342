import { isDeepStrictEqual } from 'node:util'
import type { KeyRange, NodeId } from '@meridian/topology'
import { within } from '../db/key-sets.ts'
import { idOfStream, steadyPublication } from './names.ts'
import type {
  Copy,
  DatabaseState,
  FilledCopy,
  Filter,
  Mark,
  Overview,
  Position,
  Slot,
  StillCopy,
  Stream,
  StreamCopy,
  Subscription,
  Ownership,
} from './state.ts'

// Pure functions over the polled state of a database, with which its agent plans replication and reports on it.
//
// - The agent is the process that manages a database, and a key identifies a tenant.
// - A copy records what the database's rows of a range of keys are: written here (an ownership, which is `leading` or has ended as
//   `retired`), replicated by a stream, unchanging (`sealed`, `kept`), or given up (`void`).
// - A stream is a subscription, and the steady one is the permanent one between two databases. A filter has the ranges that a
//   publication sends. A mark is a numbered heartbeat row in a stream.
// - A position is a point in an owner's writes, and a barrier is one at which the owner had stopped writing.
// - A boot is one run of a PostgreSQL server. The quarantine holds what a failover has lost, for an operator to review.

export const hasStream = (copy: Copy): copy is StreamCopy => 'stream' in copy

export const isOwnership = (copy: Copy): copy is Ownership => copy.state === 'leading' || copy.state === 'retired'

/** Whether the copy is complete, and nothing changes it. */
export const standsStill = (copy: Copy): boolean =>
  copy.state === 'sealed' || copy.state === 'retired' || copy.state === 'kept'

/** Whether this database could begin to write the copy as it is: its rows count, and no stream changes them. */
export const isAtRest = (copy: Copy): copy is StillCopy | Ownership => copy.state !== 'void' && !hasStream(copy)

/** Whether the copy's rows stay until an operator drops the quarantine, because they may be the last copy of some writes. */
export const isKept = (copy: Copy): boolean => copy.state === 'kept' || (copy.state === 'void' && copy.isKept === true)

/**
 * Whether the copy receives or sends changes, or may do so again without a new initial copy. A sealed copy may only if it has
 * stopped at a barrier, because nothing else proves that it has missed none of its owner's writes.
 */
export const isLive = (copy: Copy): boolean =>
  hasStream(copy) || isOwnership(copy) || (copy.state === 'sealed' && copy.position.barrier !== undefined)

/** The parts of these keys that this database owns now. */
export const ledIn = ({ copies }: DatabaseState, keys: KeyRange): Ownership[] =>
  within(copies, keys).filter((copy): copy is Ownership => copy.state === 'leading')

/** The last mark that a stream has brought. */
export function markOf(state: Overview, stream: string | undefined): Mark | undefined {
  if (stream === undefined) return undefined
  const id = idOfStream(stream)
  return state.marks.find((mark) => mark.id === id)
}

/** The last mark that this database has sent. */
export const ownMark = (state: Overview): Mark | undefined => state.marks.find(({ id }) => id === '')

/** An agent sends several marks a second, so it counts as gone after this long without one. */
const SILENT_MS = 5_000

/** Whether the database's agent is running. `wallMs` is when a mark was sent, and `nowMs` when the state was read. */
export const hasAgent = (state: Overview): boolean => state.nowMs - (ownMark(state)?.wallMs ?? 0) < SILENT_MS

export const streamOf = (state: Overview, name: string): Stream | undefined =>
  state.streams.find((stream) => stream.name === name)

export const steadyFrom = (state: Overview, node: NodeId): Stream | undefined =>
  state.streams.find(({ kind, source }) => kind === 'steady' && source === node)

export const subscriptionOf = (state: Overview, stream: string): Subscription | undefined =>
  state.subscriptions.find(({ name }) => name === stream)

export const filterOf = (state: DatabaseState, publication: string): Filter | undefined =>
  state.filters.find(({ name }) => name === publication)

export const filterFor = (state: DatabaseState, reader: NodeId): Filter | undefined =>
  filterOf(state, steadyPublication(reader))

/** Whether the publication exists, and has exactly the replicated tables (`current`). */
export const isPublished = ({ publications }: Overview, publication: string): boolean =>
  publications.some(({ name, current }) => name === publication && current)

/** The slot with this name, unless PostgreSQL has removed WAL that it needs (`lost`). */
export const usableSlot = (state: Overview, name: string | undefined): Slot | undefined =>
  state.slots.find((slot) => slot.name === name && !slot.lost)

/**
 * The LSN from which on a copy at this position may lack commits. That is normally the last one applied. But while an apply
 * worker is disconnected, another reader, such as a clone of this database, can consume commits from its slot. Only the next
 * mark would reveal that gap. So if the worker has restarted since the last mark (`restarts`), the LSN before its first restart
 * counts.
 */
export const firstMissingLsn = ({ lsn = 0, restarts }: Pick<Position, 'lsn' | 'restarts'>): number =>
  restarts?.[0]?.fromLsn ?? lsn

/**
 * A slot that has every commit of the database's own writes that a copy at this position may lack. The retention slot comes
 * first: it has no subscriber, and only keeps WAL for this purpose.
 */
export function slotReaching(state: Overview, position: Position): Slot | undefined {
  const [lsn, { boot }] = [firstMissingLsn(position), position]
  // LSNs from a server with another system identifier, as before a restore from a dump, mean nothing here.
  if ((state.boots.find(({ id }) => id === boot)?.system ?? state.system) !== state.system) return undefined
  const own = [
    ...(state.retentionSlot ? [state.retentionSlot] : []),
    ...state.slots.filter(({ name }) => name.startsWith('meridian_')),
  ]
  return own.find(({ lost, confirmed }) => !lost && confirmed !== null && confirmed <= lsn)
}

/** The present position of a copy. While its rows change, the last mark is newer than the stored position. */
export function positionOf(state: Overview, copy: FilledCopy): Position {
  // A `fetching` copy is being copied from rows that no longer change, so its stored position holds too.
  if (standsStill(copy) || copy.state === 'fetching' || copy.position.barrier !== undefined) return copy.position
  const mark = hasStream(copy) ? markOf(state, copy.stream) : ownMark(state)
  if (mark === undefined) return copy.position
  const { n, wallMs, boot, lsn } = mark
  return { ...copy.position, n, wallMs, boot, lsn }
}

/**
 * Whether the database that wrote a position still has the writes up to it. False if a restore has taken it back to an earlier point.
 * Undefined if the given state cannot tell.
 */
export function hasInItsPast(
  writer: Overview,
  { boot, wallMs, lsn = 0 }: Pick<Position, 'boot' | 'wallMs' | 'lsn'>,
): boolean | undefined {
  // Positions that release 0.4.0 has stored name no boot.
  if (!boot) return true
  const known = writer.boots.find(({ id }) => id === boot)
  // No agent has recorded the server's present boot yet, or this state was read before the position was written.
  if (writer.standing === 'unrecorded' || (known === undefined && writer.nowMs < wallMs)) return undefined
  // A restore removes later boots, and cuts the last one short: `endedMs` and `endedLsn` say where it ends in the restored data.
  return known !== undefined && wallMs <= (known.endedMs ?? Infinity) && lsn <= (known.endedLsn ?? Infinity)
}

/**
 * Whether the owner was restored from a backup and refuses writes for that reason (`behind`), and this copy has writes that it
 * has lost. The copy then differs from its owner through no fault of its own, so it must not be reported as broken. `owner` is
 * a string or undefined if it could not be polled.
 */
export const isAheadOf = (local: DatabaseState, copy: StreamCopy, owner: DatabaseState | string | undefined): boolean =>
  typeof owner === 'object' && owner.standing === 'behind' && hasInItsPast(owner, positionOf(local, copy)) === false

/** How many schema changes the source had run during a pause of writes (a freeze), as of the stream's last mark. */
export const freezesOf = (state: Overview, stream: Stream): number =>
  markOf(state, stream.name)?.freezes ?? stream.freezes

/**
 * Whether a stream has left out nothing that its source has sent. `meridian.is_sound` is the counterpart in SQL. It is false if:
 *
 * - the stream has no mark, or has skipped transactions (a hole);
 * - the source has other tables than the subscription knows (`tables` is a digest of their names), whose rows PostgreSQL skips;
 * - a table's initial copy is unfinished (`unready`);
 * - this database has run a schema change that the source has not (`freezes` counts them), while the source has no barrier, and
 *   so goes on writing rows of the old form;
 * - this database was promoted (has a new timeline). It may then lack commits that the old primary has confirmed, and PostgreSQL does
 *   not send them again.
 */
export function isSound(state: Overview, name: string): boolean {
  const [stream, mark] = [streamOf(state, name), markOf(state, name)]
  if (stream === undefined || mark === undefined || mark.hasHole || mark.tables !== stream.tables) return false
  if (mark.freezes < state.schema.freezes && mark.barrier === null) return false
  return stream.timeline === state.timeline && subscriptionOf(state, name)?.unready === 0
}

/**
 * Whether there is a reason to think that the copy differs from its owner's rows. `unproven.difference` is set after a failed
 * comparison or a manual change. For a copy without a stream, the verdict was stored in `doubted` when its stream ended.
 */
export const isDoubted = (state: Overview, copy: FilledCopy): boolean =>
  hasStream(copy)
    ? copy.unproven?.difference !== undefined || !isSound(state, copy.stream)
    : copy.position.doubted === true

/** Whether copies at these positions have the same rows. */
export function isSamePosition(a: Position | undefined, b: Position | undefined): boolean {
  // `term` is the id of an ownership, and a `doubted` copy may lack some of its commits.
  if (a === undefined || b === undefined || a.term !== b.term || a.doubted || b.doubted) return false
  if (a.barrier !== undefined && a.barrier === b.barrier) return true
  // Different restarts of the apply workers may have skipped different commits.
  if (!isDeepStrictEqual(a.restarts, b.restarts)) return false
  // After a restore or a promotion, a server uses the same LSNs again for other commits.
  return a.lsn !== undefined && a.lsn === b.lsn && (!a.boot || !b.boot || a.boot === b.boot)
}

/**
 * Whether `a` is known to be earlier than `b`: by the generation, which rises with each new owner, then by the mark's number,
 * and then by the LSN. With the same mark, a missing LSN gives false.
 */
export function isBefore(a: Position, b: Position): boolean {
  if (a.generation !== b.generation) return a.generation < b.generation
  return a.n === b.n ? (a.lsn ?? Infinity) < (b.lsn ?? 0) : a.n < b.n
}

/** The id of the present run of the server. Undefined until the check for a restore has passed. */
export const bootOf = ({ standing, boots }: Overview): string | undefined =>
  standing === 'resumed' ? boots.find(({ endedMs }) => endedMs === null)?.id : undefined
