import type { NodeId } from '@meridian/topology'
import { markOf, ownMark, subscriptionOf } from '../../../stored/state-queries.ts'
import type { DatabaseState, Stream } from '../../../stored/state.ts'
import { copiesOn, ownOwnerships } from '../../../streams/plan/copy-index.ts'
import type { SchemaStatus } from '../../status.ts'

// The conditions for each phase of a freeze: a pause of all writes, in which all databases run the same DDL. Without it, one
// database could drop a column while rows with that column are still being replicated to it, and its apply worker would fail.
//
// The agent that manages each database polls the others, and goes through four phases: declare itself willing (ready to pause,
// while writes still go on), pause writes, change the tables, commit. Each `before...` function is pure, and returns what its
// phase still waits for, or undefined.
//
// A stream is logical replication from a `source` database, and its copies are the tenant ranges that it keeps current. A
// mark is a heartbeat row in a stream, and a barrier is the mark after the source's last write. `freezes` counts the freezes
// that a database has committed, so a database with a higher count is ahead: it has made this change already.

/** The most replication lag with which a freeze begins. More would make the pause long. */
const LAG_MS_MAX = 1_000
/** The time that a peer's pause must still last. With less, the peer might give up before it sees this database's commit. */
const MARGIN_MS = 500

export interface FreezeFacts {
  readonly local: DatabaseState
  /** The status of each other database that responds. */
  readonly statuses: ReadonlyMap<NodeId, SchemaStatus>
}

const isAhead = ({ local }: FreezeFacts, status: SchemaStatus | undefined): boolean =>
  status !== undefined && status.freezes > local.schema.freezes

/** Whether some database has committed the change, so that all others must follow. */
const isDecided = (facts: FreezeFacts): boolean => facts.statuses.values().some((status) => isAhead(facts, status))

/**
 * The incoming streams that began before the change, and so may carry rows of the old definition. A stream without copies
 * counts only while its source's agent runs.
 */
const oldStreams = ({ local, statuses }: FreezeFacts): Stream[] =>
  local.streams.filter(
    ({ name, source, freezes }) =>
      freezes <= local.schema.freezes && (copiesOn(local, name).length > 0 || statuses.get(source)?.hasAgent),
  )

const firstReason = <T>(all: Iterable<T>, why: (each: T) => string | false | undefined): string | undefined =>
  Iterator.from(all)
    .map(why)
    .find((text) => typeof text === 'string')

/**
 * The databases to wait for: the source of each old stream, and, until one has committed, every database whose agent runs.
 * Databases that are ahead are left out.
 */
function partners(facts: FreezeFacts): [NodeId, SchemaStatus | undefined][] {
  const sources = oldStreams(facts).map(({ source }) => source)
  const others = isDecided(facts) ? [] : [...facts.statuses].flatMap(([node, { hasAgent }]) => (hasAgent ? [node] : []))
  return [...new Set([...sources, ...others])]
    .map((node): [NodeId, SchemaStatus | undefined] => [node, facts.statuses.get(node)])
    .filter(([, status]) => !isAhead(facts, status))
}

/** Whether the stream has delivered all that its source wrote before the freeze. */
function isAtBarrier(facts: FreezeFacts, { name, source }: Stream): boolean {
  const receivedBarrier = markOf(facts.local, name)?.barrier
  const status = facts.statuses.get(source)
  if (receivedBarrier === undefined || receivedBarrier === null) return false
  if (status === undefined) return isDecided(facts)
  // The source remembers only the barrier of its last freeze. If this barrier is the wrong one, the planner of streams
  // notices.
  if (status.freezes > facts.local.schema.freezes + 1) return true
  // A source that has committed keeps that freeze's barrier in `frozenAt`. One that is still paused has it in `barrier`.
  return receivedBarrier === (isAhead(facts, status) ? status.mark?.frozenAt : status.mark?.barrier)
}

/**
 * The streams that are still catching up with a source that has made the change. They stop at that source's barrier by
 * themselves, so this database can wait for them without pausing writes.
 */
export const lateStreams = (facts: FreezeFacts): Stream[] =>
  oldStreams(facts).filter(
    (stream) =>
      isAhead(facts, facts.statuses.get(stream.source)) && stream.kind === 'steady' && !isAtBarrier(facts, stream),
  )

const streamsFromUnchangedSources = (facts: FreezeFacts): Stream[] =>
  oldStreams(facts).filter(({ source }) => !isAhead(facts, facts.statuses.get(source)))

/** What the database waits for before it declares itself willing: its incoming streams must be complete and current. */
export function beforeWilling(facts: FreezeFacts): string | undefined {
  const { local } = facts
  return firstReason(streamsFromUnchangedSources(facts), ({ name, source, kind, tables }) => {
    // Only the permanent stream from a source is `steady`. The other kinds make initial copies.
    if (kind !== 'steady' || tables !== local.tables || subscriptionOf(local, name)?.unready !== 0)
      return `rows are being copied from ${source}`
    const mark = markOf(local, name)
    if (typeof mark?.barrier === 'string') return undefined
    if (!facts.statuses.has(source))
      return `${source} owns shard ${copiesOn(local, name)[0]?.shard}, and does not answer`
    return local.nowMs - (mark?.wallMs ?? 0) > LAG_MS_MAX && `the stream from ${source} is behind`
  })
}

/** What the database waits for before it pauses writes: all partners must be willing. That must also hold until the commit. */
export function beforePause(facts: FreezeFacts): string | undefined {
  return firstReason(partners(facts), ([node, status]) => {
    if (status === undefined) return !isDecided(facts) && `${node} does not answer`
    if (!status.hasAgent && !isDecided(facts)) return `the agent ${node} does not run`
    const isWilling = status.isWilling && status.freezes === facts.local.schema.freezes
    return !isWilling && status.hasAgent && `${node} is not ready for the freeze`
  })
}

/** What the database waits for before it runs the DDL: its own writes are paused, and its sources' barriers have arrived. */
export function beforeChange(facts: FreezeFacts): string | undefined {
  const { local } = facts
  const isSending = local.slots.length > 0 || ownOwnerships(local.copies).length > 0
  // Until it is `resumed`, a restarted database accepts no writes, so it needs no barrier.
  if (isSending && local.standing === 'resumed' && !ownMark(local)?.barrier) return 'its writes are not paused'
  return firstReason(
    streamsFromUnchangedSources(facts),
    (stream) => !isAtBarrier(facts, stream) && `the barrier of ${stream.source} has not arrived`,
  )
}

/** What the database waits for before it commits: the DDL has succeeded everywhere, or another database has committed. */
export function beforeCommit(facts: FreezeFacts): string | undefined {
  if (isDecided(facts)) return beforeChange(facts)
  return (
    beforeChange(facts) ??
    firstReason(partners(facts), ([node, status]) => {
      const isReady = status?.isReady === true && status.pauseLeftMs > MARGIN_MS
      return !isReady && `${node} has not made the change`
    })
  )
}
