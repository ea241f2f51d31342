import type { NodeId } from '@meridian/topology'
import { markOf, ownMark, subscriptionOf } from '../../../stored/state-queries.ts'
import type { DatabaseState, Stream } from '../../../stored/state.ts'
import { copiesOn, ownOwnerships } from '../../../streams/plan/copy-index.ts'
import type { Stand } from './party.ts'

// When a database may take the next step of a freeze. Each function names what it waits for, or returns undefined.

/** A stream that is further behind would make the freeze long, ms. */
const LAG_MS_MAX = 1_000
/** A database that has less of its pause left may give up before it sees the commit, ms. */
const MARGIN_MS = 500

export interface FreezeFacts {
  readonly local: DatabaseState
  /** Of the databases that answer. */
  readonly stands: ReadonlyMap<NodeId, Stand>
}

const isAhead = ({ local }: FreezeFacts, stand: Stand | undefined): boolean =>
  stand !== undefined && stand.freezes > local.schema.freezes

/** One database has committed the change, so all others must follow. */
const isDecided = (facts: FreezeFacts): boolean => facts.stands.values().some((stand) => isAhead(facts, stand))

/** Streams that began before the change. Others have no rows of the old form. One without copies counts only while its source takes part. */
const oldStreams = ({ local, stands }: FreezeFacts): Stream[] =>
  local.streams.filter(
    ({ name, source, freezes }) =>
      freezes <= local.schema.freezes && (copiesOn(local, name).length > 0 || stands.get(source)?.hasAgent),
  )

const first = <T>(all: Iterable<T>, why: (each: T) => string | false | undefined): string | undefined =>
  Iterator.from(all)
    .map(why)
    .find((text) => typeof text === 'string')

/** Every owner of a stream must take part. So does every other database whose agent runs, unless the change is decided. */
function partners(facts: FreezeFacts): [NodeId, Stand | undefined][] {
  const sources = oldStreams(facts).map(({ source }) => source)
  const others = isDecided(facts) ? [] : [...facts.stands].flatMap(([node, { hasAgent }]) => (hasAgent ? [node] : []))
  return [...new Set([...sources, ...others])]
    .map((node): [NodeId, Stand | undefined] => [node, facts.stands.get(node)])
    .filter(([, stand]) => !isAhead(facts, stand))
}

/** Whether the stream has all that its owner wrote before the freeze. */
function isAtBarrier(facts: FreezeFacts, { name, source }: Stream): boolean {
  const own = markOf(facts.local, name)?.barrier
  const stand = facts.stands.get(source)
  if (own === undefined || own === null) return false
  if (stand === undefined) return isDecided(facts)
  // After several freezes the owner remembers only the last. The plan finds out if this was the wrong barrier.
  if (stand.freezes > facts.local.schema.freezes + 1) return true
  return own === (isAhead(facts, stand) ? stand.mark?.frozenAt : stand.mark?.barrier)
}

/** Streams of owners that have made the change already. They stop at its barrier, so no write need wait for them. */
export const lateStreams = (facts: FreezeFacts): Stream[] =>
  oldStreams(facts).filter(
    (stream) =>
      isAhead(facts, facts.stands.get(stream.source)) && stream.kind === 'steady' && !isAtBarrier(facts, stream),
  )

const liveStreams = (facts: FreezeFacts): Stream[] =>
  oldStreams(facts).filter(({ source }) => !isAhead(facts, facts.stands.get(source)))

/** Before it tells the others that it is willing. */
export function beforeWilling(facts: FreezeFacts): string | undefined {
  const { local } = facts
  return first(liveStreams(facts), ({ name, source, kind, tables }) => {
    if (kind !== 'steady' || tables !== local.tables || subscriptionOf(local, name)?.unready !== 0)
      return `rows are being copied from ${source}`
    const mark = markOf(local, name)
    if (typeof mark?.barrier === 'string') return undefined
    if (!facts.stands.has(source)) return `${source} owns shard ${copiesOn(local, name)[0]?.shard}, and does not answer`
    return local.nowMs - (mark?.wallMs ?? 0) > LAG_MS_MAX && `the stream from ${source} is behind`
  })
}

/** Before it stops its writes. It must also hold until the commit. */
export function beforePause(facts: FreezeFacts): string | undefined {
  return first(partners(facts), ([node, stand]) => {
    if (stand === undefined) return !isDecided(facts) && `${node} does not answer`
    if (!stand.hasAgent && !isDecided(facts)) return `the agent ${node} does not run`
    const isWilling = stand.isWilling && stand.freezes === facts.local.schema.freezes
    return !isWilling && stand.hasAgent && `${node} is not ready for the freeze`
  })
}

/** Before it changes the tables: no row is on its way to or from them. */
export function beforeChange(facts: FreezeFacts): string | undefined {
  const { local } = facts
  const isSending = local.slots.length > 0 || ownOwnerships(local.copies).length > 0
  if (isSending && local.standing === 'resumed' && !ownMark(local)?.barrier) return 'its writes are not paused'
  return first(
    liveStreams(facts),
    (stream) => !isAtBarrier(facts, stream) && `the barrier of ${stream.source} has not arrived`,
  )
}

/** Before it commits: the change has succeeded everywhere. */
export function beforeCommit(facts: FreezeFacts): string | undefined {
  if (isDecided(facts)) return beforeChange(facts)
  return (
    beforeChange(facts) ??
    first(partners(facts), ([node, stand]) => {
      const isReady = stand?.isReady === true && stand.pauseLeftMs > MARGIN_MS
      return !isReady && `${node} has not made the change`
    })
  )
}
