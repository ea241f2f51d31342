import type { NodeId } from '@meridian/topology'
import { minus, overlapping, union } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { homeKeys } from '../../stored/home-keys.ts'
import { publicationOf, steadyPublication, temporaryPublication } from '../../stored/names.ts'
import {
  freezesOf,
  hasAgent,
  isPublished,
  ledIn,
  markOf,
  ownMark,
  steadyFrom,
  hasInItsPast,
  subscriptionOf,
  usableSlot,
} from '../../stored/state-queries.ts'
import type { DatabaseState, FilledCopy, Mark, Stream, Subscription } from '../../stored/state.ts'
import { copiesOn, liveKeys, ownGenerations, ownOwnerships } from './copy-index.ts'
import { stillHas } from './fetch.ts'
import { planFinishedCopies } from './finished-copy.ts'
import { mayRewind, promotionAt } from './promotion.ts'
import { peerState, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned, Step } from './step.ts'

// Plans the streams that this database reads. A stream is a logical subscription with its slot at the source. The plan
// prevents a subscription that has skipped transactions, which PostgreSQL does not report, from passing for a good one.
//
// Example: the standby eu-west is restored from a backup. Its slot at us-east has confirmed later transactions, and
// never sends them again. The source's marks, which are numbered heartbeats, then jump from 40 to 90. This is a hole:
// the stream is dropped and created anew, and its ranges are copied again.
//
// Each source has one `steady` stream for all key ranges. A `temporary` stream brings the initial copy of some ranges,
// and hands them over to the steady one. A `fetch` brings rows to a new owner that has none. A copy is this database's
// rows of one range, and follows at most one stream.

/**
 * How long a subscription may lack an apply worker before its connection string is set again with the present password,
 * in ms.
 */
const RESTART_AFTER_MS = 3_000
const PROMOTED = 'this database was promoted, and may lack changes'
const OTHER_SCHEMA = 'the owner has another version of the schema. See `meridian schema status`'
const OTHER_TABLES = 'the owner has other tables. Run `meridian postgres install` with the same file in every region'

/** Why the two databases' tables differ too much to copy rows, for the operator. Undefined if they match. */
export function schemaMismatchOf(local: DatabaseState, source: DatabaseState): string | undefined {
  if (source.schema.freezes !== local.schema.freezes) return OTHER_SCHEMA
  return source.tables === local.tables ? undefined : OTHER_TABLES
}

const assignedKeys = memo(union)

/**
 * Whether `source` owns keys that are assigned to this database, or is a standby that may come to own them. The stream
 * must exist before that happens.
 */
const sharesKeys = ({ assignments }: Facts, source: DatabaseState): boolean =>
  assignedKeys(assignments).some((keys) => overlapping(liveKeys(source.copies), keys).length > 0)

/**
 * The state of another database, if it answers and has been checked for a restore since its server started. No stream
 * is dropped because of an unchecked one.
 */
function resumed(facts: Facts, node: NodeId): DatabaseState | undefined {
  const state = peerState(facts, node)
  return state?.standing === 'resumed' ? state : undefined
}

const end = (stream: Stream, why: string): Step => ({ kind: 'drop-stream', on: stream.name, stream, why })

/** Creates, starts, refreshes and drops the subscriptions of this database. */
export function planStreams(facts: Facts): Planned[] {
  const { local, self } = facts
  const missing = [...facts.peers.keys()].flatMap((peer): Step[] => {
    const source = resumed(facts, peer)
    if (source === undefined || steadyFrom(local, peer) !== undefined || !sharesKeys(facts, source)) return []
    // A source whose agent is stopped gets no new slot: it may be about to run `pg_upgrade`, which refuses slots.
    if (
      !hasAgent(source) ||
      schemaMismatchOf(local, source) !== undefined ||
      !isPublished(source, steadyPublication(self))
    )
      return []
    return [
      {
        kind: 'create-stream',
        on: `the stream from ${peer}`,
        peer,
        failover: local.major >= 17 && source.failoverSlots,
      },
    ]
  })
  return [...missing, ...local.streams.flatMap((stream) => planStream(facts, stream))]
}

/** The next steps for one existing stream. The reasons to drop it come first. */
function planStream(facts: Facts, stream: Stream): Planned[] {
  const { local, limits, self } = facts
  const { name: on, kind } = stream
  const [subscription, mark, source] = [subscriptionOf(local, on), markOf(local, on), resumed(facts, stream.source)]
  const isEmpty = copiesOn(local, on).length === 0
  // The agent copies the global rows itself, before it creates the subscription. This step locks their keys, so it runs
  // only if that copy has ended unfinished. The slot's snapshot is then gone.
  if (stream.isFilling)
    return [{ ...end(stream, 'the copy of the global rows was cut short'), on: homeKeys(local.keyType) }]
  if (subscription === undefined) return [end(stream, 'its subscription is gone')]
  if (isEmpty && (kind !== 'steady' || !facts.peers.has(stream.source))) return [end(stream, 'it has done its work')]
  const seals = planFinishedCopies(facts, stream)
  if (seals.length > 0) return seals
  if (source !== undefined && hasLostPublication(stream, source))
    return [{ ...end(stream, 'its publication at the source is gone'), afterMs: limits.idleMs }]
  if (kind === 'fetch') return planFetching(facts, stream, subscription)
  const damage = source && damageOf(local, stream, source)
  if (damage === PROMOTED && mayRewind(facts, stream))
    return [{ kind: 'rewind-stream', on, stream, peer: stream.source }]
  if (damage !== undefined) {
    const promotion = promotionAt(facts, stream)
    return [{ kind: 'drop-stream', on, stream, why: damage, ...(promotion && { promotion, peer: stream.source }) }]
  }
  if (mark?.hasHole)
    return [
      { kind: 'wait', on, obstacle: 'its stream has skipped transactions. It copies again when the owner answers' },
    ]
  const planned: Planned[] = []
  if (isEmpty && (source === undefined ? facts.assignments.length === 0 : !sharesKeys(facts, source)))
    planned.push({ ...end(stream, 'the two databases share no range'), afterMs: limits.idleMs })
  else if (source !== undefined && isStuck(local, mark, subscription, source, isEmpty))
    planned.push({
      ...end(
        stream,
        `it has failed and stands still, ${isEmpty ? 'and no copy needs it' : 'before a change of the schema'}`,
      ),
      afterMs: limits.idleMs,
      progress: mark?.n ?? 0,
    })
  if (!subscription.enabled) {
    if (!mayStart(facts, stream, mark)) return [...planned, { kind: 'wait', on }]
    return [
      ...planned,
      { kind: 'start-stream', on, stream, ...(mayBeTakingOver(facts, stream) && { afterMs: limits.idleMs }) },
    ]
  }
  if (source !== undefined) planned.push(...planTables(facts, stream, subscription, source))
  // A standby confirms only what it has flushed. If the source's commits wait for this database, it must flush each one
  // at once.
  const flushes = mark?.synchronous === self
  if (flushes !== subscription.flushes) planned.push({ kind: 'set-flushing', on, stream, flushes })
  // A worker that keeps trying to connect to a former primary may appear in every poll, but has received nothing.
  if (!subscription.running || subscription.receivedLsn === null)
    planned.push({ kind: 'start-stream', on, stream, afterMs: RESTART_AFTER_MS })
  return planned
}

/**
 * Whether the stream's slot is gone or invalidated. A poll of the source from before the slot was created proves
 * nothing.
 */
const hasLostSlot = ({ name, madeMs }: Stream, source: DatabaseState): boolean =>
  source.nowMs > madeMs && usableSlot(source, name) === undefined

/**
 * Whether the publication of an initial copy or a fetch is gone. The source drops it as unused if the slot takes too
 * long to appear.
 */
function hasLostPublication(stream: Stream, { nowMs, publications }: DatabaseState): boolean {
  if (stream.kind === 'steady' || nowMs <= stream.madeMs) return false
  return !publications.some(({ name }) => name === temporaryPublication(stream.name))
}

/** Why the stream may have skipped transactions and must be replaced, for the log. Undefined if it is intact. */
function damageOf(local: DatabaseState, stream: Stream, source: DatabaseState): string | undefined {
  const mark = markOf(local, stream.name)
  if (mark?.hasHole) return 'it has a hole'
  if (hasLostSlot(stream, source)) return 'its slot at the owner is gone'
  if (mark !== undefined && hasInItsPast(source, mark) === false) return 'the owner was restored'
  if (stream.timeline !== local.timeline) return PROMOTED
  return hasMissedFreeze(local, stream, source) ? 'it has missed a change of the schema' : undefined
}

/**
 * Whether this database applied a schema change at another position of the stream than the source did. `freezes` counts
 * the schema changes that ran while all writes were paused, and the barrier identifies the pause.
 */
function hasMissedFreeze(local: DatabaseState, stream: Stream, source: DatabaseState): boolean {
  const { freezes } = local.schema
  if (subscriptionOf(local, stream.name)?.unready !== 0) return stream.freezes < freezes
  if (freezesOf(local, stream) >= freezes || source.schema.freezes < freezes) return false
  const barrier = markOf(local, stream.name)?.barrier
  if (source.schema.freezes > freezes) return !barrier
  return freezesOf(local, stream) < freezes - 1 || !barrier || barrier !== ownMark(source)?.frozenAt
}

/**
 * Whether the apply worker seems to fail at a row that it will never get past: a row that no copy needs, or one that
 * the source wrote under an earlier schema version. PostgreSQL's error count does not give the cause.
 *
 * @param isEmpty no copy follows the stream
 */
function isStuck(
  local: DatabaseState,
  mark: Mark | undefined,
  { errors }: Subscription,
  source: DatabaseState,
  isEmpty: boolean,
): boolean {
  const { level, freezes } = local.schema
  // An odd level means that a schema change is half done.
  const isSameSchema =
    level % 2 === 0 &&
    source.schema.level >= level &&
    source.schema.freezes === freezes &&
    source.columns === local.columns
  // A source without an agent sends no marks, so a silent stream is stuck only if the source has sent a later one.
  const isBehind = (ownMark(source)?.n ?? 0) > (mark?.n ?? 0)
  const owesList = ownOwnerships(local.copies).some(({ state }) => state === 'retired')
  return errors > 0 && isSameSchema && isBehind && !owesList && (isEmpty || (mark !== undefined && mark.level < level))
}

/**
 * Whether a disabled subscription may be enabled. A temporary stream stays at its handover mark until the steady stream
 * has reached that mark too. No stream starts while it could confirm commits that a takeover has lost.
 */
function mayStart(facts: Facts, stream: Stream, mark: Mark | undefined): boolean {
  const { local, assignments } = facts
  // Synchronous commits wait only for steady streams.
  if (mark === undefined && stream.kind !== 'steady') return true
  if (mark?.handover?.stream === stream.name) {
    const steady = steadyFrom(local, stream.source)
    if (steady !== undefined && (markOf(local, steady.name)?.n ?? 0) < mark.handover.n) return false
  }
  const source = peerState(facts, stream.source)
  // A range that this database has taken over may be missing from its assignments for a moment, so its stored
  // ownerships count too.
  return (
    source !== undefined &&
    ![assignments, ownGenerations(local.copies)].some((ranges) => awaitsLostCommits(source, stream, ranges))
  )
}

/**
 * Whether the source's commits wait for this stream, and a copy of a range that the source still owns is stopped here
 * and has no assignment. Either this standby was removed, or it is taking over and its assignment is missing for a moment.
 */
function mayBeTakingOver(facts: Facts, stream: Stream): boolean {
  const source = peerState(facts, stream.source)
  if (source?.synchronousNames.includes(stream.name) !== true) return false
  return minus(facts.local.copies, assignedKeys(facts.assignments)).some(
    (copy) => copy.state === 'sealed' && ledIn(source, copy).length > 0,
  )
}

/**
 * Whether synchronous commits to ranges that were taken over may still wait at the source. The stream would skip their
 * rows but confirm them, and their clients would be told that lost writes had succeeded.
 */
const awaitsLostCommits = (
  source: DatabaseState,
  stream: Stream,
  ranges: readonly Pick<Assignment, 'start' | 'end' | 'generation'>[],
): boolean =>
  source.synchronousNames.includes(stream.name) &&
  ranges.some((range) =>
    overlapping(source.copies, range).some(
      (copy) => copy.state === 'leading' && copy.position.generation < range.generation,
    ),
  )

/**
 * Disables the subscriptions that could confirm a former owner's synchronous commits after this database has taken the
 * range over. The streams that the copies followed are stopped already, but the last owner may be another database.
 * After a planned move no commit waits, so the stream goes on.
 */
export function planStops(facts: Facts, assignment: Assignment, copies: readonly FilledCopy[]): Step[] {
  const { local, self } = facts
  return local.streams.flatMap((stream): Step[] => {
    const hasFrozen = copies.every(
      ({ position: { node, barrier, generation } }) =>
        node === stream.source && barrier !== undefined && generation === assignment.generation - 1,
    )
    if (hasFrozen || subscriptionOf(local, stream.name)?.enabled !== true) return []
    const source = peerState(facts, stream.source)
    // A source that does not answer may have turned synchronous after its last mark. It may be the last owner if it wrote a
    // copy, or if a copy has missed a generation.
    const mayBeLastOwner =
      stream.kind === 'steady' &&
      typeof facts.peers.get(stream.source) === 'string' &&
      copies.some(({ position }) => position.node === stream.source || position.generation < assignment.generation - 1)
    const mayConfirm = source
      ? awaitsLostCommits(source, stream, [assignment])
      : mayBeLastOwner || markOf(local, stream.name)?.synchronous === self
    return mayConfirm ? [{ kind: 'stop-stream', on: stream.name, stream }] : []
  })
}

/** Refreshes a subscription that lacks a table, once both databases have the same tables and schema changes. */
function planTables(
  { local, limits, self }: Facts,
  stream: Stream,
  { missing }: Subscription,
  source: DatabaseState,
): Planned[] {
  const on = stream.name
  if ([source.schema.freezes, freezesOf(local, stream)].some((freezes) => freezes !== local.schema.freezes)) {
    const isStalled = local.nowMs - (markOf(local, on)?.wallMs ?? local.nowMs) > limits.idleMs
    return [{ kind: 'wait', on, ...(isStalled && { obstacle: OTHER_SCHEMA }) }]
  }
  if (source.tables !== local.tables) return [{ kind: 'wait', on, obstacle: OTHER_TABLES }]
  const isDue = (stream.tables !== local.tables || missing > 0) && isPublished(source, publicationOf(stream, self))
  return isDue ? [{ kind: 'refresh-stream', on, stream }] : []
}

/** Drives a fetch to its end, or drops it if the source's rows, its slot or the schema have changed meanwhile. */
function planFetching(facts: Facts, stream: Stream, subscription: Subscription): Planned[] {
  const { local } = facts
  const { name: on, source: peer } = stream
  const source = peerState(facts, peer)
  const isUseless =
    subscription.missing > 0 ||
    stream.timeline !== local.timeline ||
    [local, source ?? local].some(({ schema }) => schema.freezes !== stream.freezes) ||
    (source !== undefined &&
      (hasLostSlot(stream, source) || !copiesOn(local, on).some((copy) => stillHas(source, copy))))
  if (isUseless) return [end(stream, 'its source has changed')]
  if (!subscription.enabled) return [{ kind: 'start-stream', on, stream }]
  if (subscription.unready > 0) return [waitForPeers(facts, on, 'the range stays closed until its rows are copied')]
  return [{ kind: 'finish-fetch', on, stream, peer }]
}
