import type { KeyRange, NodeId } from '@meridian/topology'
import { holds, keysOf, minus } from '../db/key-sets.ts'
import { steadyPublication } from '../stored/names.ts'
import { isOwnership } from '../stored/state-queries.ts'
import type { DatabaseState, History, HomeProgress, Mark, Position, StillCopy, Ownership } from '../stored/state.ts'
import type { Assignment } from './plan/step.ts'

// Pure functions that compute how a database's ownerships change, and the news that announces each change to its standbys. The
// agent's steps in `steps/ownerships.ts` call them when a range opens, stops its writes, is merged, or gets a new standby.
//
// - An ownership is the unbroken time for which one database takes the writes of a key range. Stored data calls its id `term`.
// - A position is a point in an owner's writes. An ownership began at `since`, with the rows of `base`, and its `history` has the
//   position up to which those rows include each former owner's writes.
// - A barrier is a position at which the owner had stopped all writes, so all databases that have reached it have the same rows.
// - News travels with a mark, a numbered heartbeat row in the replication stream, so a standby gets it in commit order.
// - An assignment is the control plane's order to own a range (a shard). Its generation and epoch are the fencing token.
//
// Example: to move a range, us-east announces a barrier (`frozen`), and its standbys stop applying that range. Then eu-west
// announces that it continues `from` that barrier (`begunOrResumed`). Standbys at the same barrier follow eu-west, without
// copying the rows again.

export interface News {
  /**
   * - `terms`: these ownerships have begun, or have another shard, fencing token or barrier.
   * - `handover`: the permanent subscription takes these ranges over from the temporary one that copied them.
   * - `leave`: the publication stops sending these keys.
   */
  readonly kind: 'terms' | 'handover' | 'leave'
  readonly items: readonly NewsItem[]
}

export interface NewsItem extends KeyRange {
  /** What the standby stores as its record of these keys. `unproven` tells it to compare its rows with the owner's. */
  readonly copy?: Pick<Ownership, 'shard' | 'position' | 'history' | 'unproven'>
  /** The position at which writes had stopped, and from which this ownership continues. */
  readonly from?: Position | undefined
  /** The databases that get all changes of these keys from here on. For `leave`, the databases that no longer do. */
  readonly to: readonly NodeId[]
}

export interface OwnershipChange {
  readonly ownership: Ownership
  readonly from?: Position | undefined
  /**
   * The ownership begins with rows that were not compared with the former owner's since their apply worker last started.
   * They may lack skipped transactions, so each database that follows the new owner compares its own rows with them.
   */
  readonly isUnproven?: boolean
}

/**
 * The mark at which ownerships change: its number `n`, its time, the id of this run of the server (`boot`), its LSN, and a digest
 * of the names of the replicated tables.
 */
export interface Moment extends Pick<Mark, 'n' | 'wallMs' | 'boot' | 'lsn' | 'tables'> {
  readonly node: NodeId
  /** A new unique id for the ownerships and barriers that begin at this mark. */
  readonly id: string
}

type Token = Pick<Position, 'generation' | 'epoch'>

function positionAt({ node, n, wallMs, boot, lsn }: Moment, term: string, { generation, epoch }: Token): Position {
  return { node, term, generation, epoch, n, wallMs, boot, lsn }
}

const barrierOf = ({ position }: Ownership): Position | undefined =>
  position.barrier === undefined ? undefined : position

/**
 * Begins or resumes the ownerships of an assigned shard.
 *
 * @param parts what this database has of the shard's keys: its own ownerships, and stopped replicas of another owner's rows. Keys
 *   that no part covers begin empty.
 */
export function begunOrResumed(
  at: Moment,
  assignment: Assignment,
  parts: readonly (Ownership | StillCopy)[],
): OwnershipChange[] {
  // `leading` is the state of an ownership that has not ended.
  const label = { state: 'leading', shard: assignment.shard, tables: at.tables } as const
  const since = positionAt(at, at.id, assignment)
  const begun = (keys: KeyRange, history: History, base?: Position): OwnershipChange => ({
    ownership: { ...keysOf(keys), ...label, position: since, since, history, base },
    from: base,
  })
  // This database's own ownership keeps its id. Rows from another owner begin a new one, whose `history` records how much
  // of that owner's writes they have.
  const continued = (part: Ownership | StillCopy): OwnershipChange =>
    isOwnership(part)
      ? {
          ownership: { ...part, ...label, position: positionAt(at, part.position.term, assignment) },
          from: barrierOf(part),
        }
      : {
          ...begun(part, { ...part.history, [part.position.node]: part.position }, part.position),
          isUnproven: part.unproven !== undefined,
        }
  return [...parts.map(continued), ...minus([keysOf(assignment)], parts).map((keys) => begun(keys, {}))]
}

/**
 * Sets a barrier on an ownership whose writes have all ended. An existing barrier stays, as no row has changed since. `state` is
 * `leading` if the writes only pause, and `retired` if the ownership ends.
 */
export function withBarrier(
  at: Moment,
  ownership: Ownership,
  state: Ownership['state'],
  token: Token = ownership.position,
): OwnershipChange {
  const position = { ...positionAt(at, ownership.position.term, token), barrier: ownership.position.barrier ?? at.id }
  return { ownership: { ...ownership, state, position, tables: at.tables }, from: barrierOf(ownership) }
}

/** Sets the barrier of a planned move. `home` says how far the new owner must have replicated the global (tenantless) rows. */
export function frozen(
  at: Moment,
  ownership: Ownership,
  assignment: Assignment,
  home: HomeProgress | undefined,
): OwnershipChange {
  const change = withBarrier(at, ownership, 'leading', assignment)
  return home
    ? { ...change, ownership: { ...change.ownership, position: { ...change.ownership.position, home } } }
    : change
}

/**
 * Announces an ownership to a standby that has just copied it. If that standby takes over later, this database lists the lost
 * writes by decoding its WAL from the standby's position. An old barrier would be a bad position: no WAL is kept for a standby
 * that is still copying, so the WAL there may be gone. The barrier therefore gets the LSN of this mark, which stands for the same
 * rows because none has changed since.
 */
export function handedOver({ lsn, boot }: Moment, ownership: Ownership): OwnershipChange {
  const { position } = ownership
  // Only within one run of the server: after a restore or a promotion, the same LSN may stand for other commits.
  const isFrozen = position.barrier !== undefined && position.boot === boot
  return { ownership: isFrozen ? { ...ownership, position: { ...position, lsn } } : ownership }
}

/** Merges the ownerships of one shard into one. Call it only when no other database needs their separate histories. */
export function merged(at: Moment, assignment: Assignment, parts: readonly Ownership[]): OwnershipChange {
  // After a failover, the new owner's position is compared with `since` to tell whether it lies within this ownership. That must
  // hold for all keys, so `since` is the latest start of the parts. It gets their lowest generation, so that a later position
  // counts whichever part it comes from. `isMerged` warns that some keys have commits before `since`.
  const latest = parts.map(({ since }) => since).reduce((a, b) => (a.n < b.n ? b : a))
  const generation = parts.reduce((least, { since }) => Math.min(least, since.generation), Infinity)
  // A failover also compares histories, to find writes of former owners that the new owner lacks. So each entry must cover what
  // any part has from that owner: it gets the latest position and the highest generation.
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

/**
 * The news of one change, addressed to each standby whose permanent publication sends these keys in full. A key of a row filter
 * is `settled` once all transactions have ended that began before the key was added.
 */
export function itemOf({ filters }: DatabaseState, { ownership, from, isUnproven }: OwnershipChange): NewsItem {
  const { shard, position, history } = ownership
  const sending = filters.filter(
    ({ name, reader, settled }) => name === steadyPublication(reader) && holds(settled, ownership),
  )
  const copy = { shard, position, history, ...(isUnproven === true && { unproven: {} }) }
  return { ...keysOf(ownership), copy, from, to: sending.map(({ reader }) => reader) }
}
