import type { NodeId } from '@meridian/topology'
import { hasStream, ledTerms, markOf, positionOf } from '../state.ts'
import type { DatabaseState, StreamCopy } from '../state.ts'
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

/** Streams that began before the change. Others have no rows of the old form. */
const oldStreams = ({ local }: FreezeFacts): StreamCopy[] =>
  local.copies.filter(hasStream).filter((copy) => (copy.freezes ?? 0) <= local.schema.freezes)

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
function isAtBarrier(facts: FreezeFacts, copy: StreamCopy): boolean {
  const own = markOf(facts.local, copy.position.term)?.barrier
  const stand = facts.stands.get(copy.source)
  if (own === undefined || own === null) return false
  if (stand === undefined) return isDecided(facts)
  // After several freezes the owner remembers only the last. The plan finds out if this was the wrong barrier.
  if (stand.freezes > facts.local.schema.freezes + 1) return true
  const theirs = stand.marks.find(({ term }) => term === copy.position.term)
  return own === (isAhead(facts, stand) ? theirs?.frozenAt : theirs?.barrier)
}

/** Streams of owners that have made the change already. They stop at its barrier, so no write need wait for them. */
export const lateStreams = (facts: FreezeFacts): StreamCopy[] =>
  oldStreams(facts).filter(
    (copy) => isAhead(facts, facts.stands.get(copy.source)) && copy.state === 'following' && !isAtBarrier(facts, copy),
  )

const liveStreams = (facts: FreezeFacts): StreamCopy[] =>
  oldStreams(facts).filter((copy) => !isAhead(facts, facts.stands.get(copy.source)))

/** Before it tells the others that it is willing. */
export function beforeWilling(facts: FreezeFacts): string | undefined {
  const { local } = facts
  return first(liveStreams(facts), (copy) => {
    const { source, shard, state, tables } = copy
    if (state !== 'following' || tables !== local.tables) return `shard ${shard} is being copied`
    const { barrier, wallMs } = positionOf(local, copy)
    if (barrier !== undefined) return undefined
    if (!facts.stands.has(source)) return `${source} owns shard ${shard}, and does not answer`
    return local.nowMs - wallMs > LAG_MS_MAX && `the stream of shard ${shard} from ${source} is behind`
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
  return (
    first(ledTerms(local), ({ id, shard }) => !markOf(local, id)?.barrier && `shard ${shard} is not frozen`) ??
    first(
      liveStreams(facts),
      (copy) => !isAtBarrier(facts, copy) && `the barrier of shard ${copy.shard} has not arrived`,
    )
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
