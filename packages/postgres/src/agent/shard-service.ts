import { once } from 'node:events'
import { LinkedAbort } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { fromWireToken, ShardServiceDefinition } from '@meridian/protocol'
import type { Barrier, ShardPosition } from '@meridian/protocol'
import { implement } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { compareTokens, isMeridianError, MeridianError, messageOf, operationId, parseShardId } from '@meridian/topology'
import type { KeyRange, ShardId } from '@meridian/topology'
import { overlapping } from '../db/key-sets.ts'
import { writingMs } from '../stored/fence/fence.ts'
import { hasAgent, hasStream } from '../stored/state-queries.ts'
import { assignmentsByShard } from '../streams/assignments.ts'
import { withHomeLsns } from '../streams/home/applied-lsn.ts'
import { heldForHome } from '../streams/home/home-progress.ts'
import { dropQuarantine, listQuarantine } from '../streams/lost/quarantine.ts'
import { isReadyToLead } from '../streams/plan/readiness.ts'
import { peerState } from '../streams/plan/step.ts'
import { barriersOf, positionsOf } from '../streams/positions.ts'
import type { Reported } from '../streams/positions.ts'
import { SILENT } from '../streams/stall/stalls.ts'
import type { AgentRun } from './agent-run.ts'
import { withTotalBytes } from './copy-progress.ts'
import { withOwnerForced } from './forced-report.ts'
import { holdingsOf } from './holdings.ts'

// The gRPC service by which the control plane reads the state of a database's shards (intervals of tenants), above all
// to move them between regions.
//
// A position reports a shard's role here, and how far it has been written or replicated. In a transfer (a planned move),
// the owner stops writes and reports its final position, the barrier. The target, a standby, must reach the barrier before
// it becomes the owner. The quarantine lists the transactions that an unplanned failover lost. Global rows belong to no
// tenant, and are written in one region, the home.
//
// Responses are computed from a snapshot of the database's replication state. `run.read()` queries a new snapshot, and
// `run.reported()` returns the latest one from memory.

const SHARDS_PER_REQUEST_MAX = 4_096
const LONG_POLL_MS_MAX = 1_000

/** @param current returns the agent's present session with its database, or throws UNAVAILABLE if it has none */
export function shardService(current: () => AgentRun, clock: Clock): Service {
  /**
   * Calls `extract` on each new snapshot until `isDone` accepts the result or time is up, and returns the last result.
   * Waiting here saves a caller in another region the round trips of polling.
   */
  const longPoll = async <T>(
    run: AgentRun,
    extract: (reported: Reported) => T,
    isDone: (seen: T) => boolean,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<T> => {
    const endMs = clock.nowMs() + Math.min(waitMs, LONG_POLL_MS_MAX)
    for (;;) {
      const [seen, leftMs] = [extract(run.reported()), endMs - clock.nowMs()]
      if (isDone(seen) || leftMs <= 0) return seen
      using woken = new LinkedAbort(signal)
      await Promise.race([once(run.readings, 'state', woken), clock.sleep(leftMs, woken.signal)])
      woken.abort(new Error('the wait has ended'))
    }
  }
  /** Runs a handler in the present session. Any error but a `MeridianError` becomes UNAVAILABLE. */
  const answer = async <T>(work: (run: AgentRun) => Promise<T>): Promise<T> => {
    try {
      return await work(current())
    } catch (error) {
      throw isMeridianError(error)
        ? error
        : new MeridianError('UNAVAILABLE', `the database failed: ${messageOf(error)}`)
    }
  }
  return implement(ShardServiceDefinition, {
    // The fields of the request select what is reported:
    // - `holdings`: no positions, but the key ranges that have data in this database.
    // - `shardIds`: the positions of these shards. If empty, those of all shards, with their reports of lost transactions.
    // - `compareFor`: the id of a transfer that is about to stop writes. Each position also says whether it may go on.
    // - `awaited`: the response is delayed until the shards have reached these barriers, or time is up.
    getPositions: ({ shardIds, holdings, awaited, compareFor }, { signal }) =>
      answer(async (run) => {
        if (holdings === true)
          return { positions: [], withheld: [], holdings: { items: await holdingsOf(run, signal) } }
        const requested = requestedShards(shardIds)
        // Warm up the connection that will stop or resume writes, so that the transfer's pause is short.
        if (compareFor) run.reconciler.warmUpForPause(compareFor)
        // Writes are paused while a barrier is awaited, so skip the query: the apply worker notifies the agent of the
        // barrier, which refreshes the snapshot. The arrival of global rows sends no notification, so they need the query.
        const skipsQuery = requested !== undefined && awaited !== undefined && !run.session.state.hasGlobalRows
        const countsQuarantine = requested === undefined
        const snapshot = skipsQuery ? run.reported() : await run.read(countsQuarantine)
        // A report on all shards stays with `snapshot`, which was read before the quarantine was counted. A newer one could
        // say that a shard's lost transactions are all listed while the count is still 0. Other requests use the latest.
        const extract = (reported: Reported) =>
          positionsOf(requested === undefined && awaited === undefined ? snapshot : reported, requested)
        const found = await longPoll(
          run,
          extract,
          (seen) => hasReached(seen, awaited?.ends ?? []),
          awaited?.waitMs ?? 0,
          signal,
        )
        const isTransferSource = compareFor && found.some(({ role }) => role === 'serving')
        const oldestWriterMs = isTransferSource ? await run.session.connections.use(writingMs) : undefined
        /**
         * Adds what a transfer checks before it stops writes. The owner reports the age of its oldest open write
         * transaction, which the pause would wait for. A standby reports on the comparison of its rows with the owner's.
         */
        const forTransfer = (position: ShardPosition, operation: string): ShardPosition => {
          const assignment = assignmentsByShard(snapshot.assignments).get(parseShardId(position.shardId))
          if (assignment?.role !== 'standby')
            return { ...position, writingMs: assignment && oldestWriterMs?.get(assignment.shard) }
          // The obstacle `SILENT` says that the subscription has applied nothing for a while. If the owner is alive, the
          // likely cause is a large transaction. Hide the obstacle then, so that the transfer keeps waiting.
          const isLargeTransaction = position.obstacle === SILENT && isOwnerAlive(snapshot, assignment)
          const shown = isLargeTransaction ? { ...position, obstacle: undefined } : position
          return run.comparer.forTransfer(shown, assignment, operation, () => isReadyToLead(snapshot, assignment))
        }
        const homeFacts = compareFor || awaited ? await readHomeFacts(run) : undefined
        const positions = found.map((plain) => {
          // For a standby, add the estimated size of a running initial copy, and whether an operator has forced its owner
          // to take writes, which rules out an automatic failover.
          const position = withTotalBytes(
            run,
            snapshot,
            withOwnerForced(snapshot, run.reconciler.peers, plain),
            clock.nowMs(),
          )
          const assignment = homeFacts && assignmentsByShard(homeFacts.assignments).get(parseShardId(position.shardId))
          // A target that lacks some of the owner's global rows reports that as an obstacle, and is not compared yet.
          const awaitingGlobalRows = homeFacts && assignment && heldForHome(homeFacts, assignment, position)
          return awaitingGlobalRows ?? (compareFor ? forTransfer(position, compareFor) : position)
        })
        return {
          // Only a report on all shards has a fresh count of the quarantine, so only it includes `losses`.
          positions: requested === undefined ? positions : positions.map((each) => ({ ...each, losses: undefined })),
          withheld: [],
        }
      }),
    // Returns the barriers of the shards whose writes this owner has stopped for `operation`.
    getBarriers: ({ operation, shardIds, waitMs = 0 }, { signal }) =>
      answer(async (run) => {
        const [requested, id] = [requestedShards(shardIds), operationId(operation)]
        // A caller that does not wait needs a new snapshot. `false` skips counting the quarantine.
        if (waitMs === 0) await run.read(false)
        const extract = (reported: Reported) => barriersOf(reported, id, requested)
        return { barriers: await longPoll(run, extract, (seen) => seen.length >= shardIds.length, waitMs, signal) }
      }),
    listQuarantine: (request) =>
      answer(({ session }) => session.forSteps.use((db) => listQuarantine(db, session.state.keyType, request))),
    dropQuarantine: ({ shardId }) =>
      answer(async ({ session, reconciler }) => {
        const shard = parseShardId(shardId)
        const entries = await session.forSteps.use((db) => dropQuarantine(db, shard))
        reconciler.wake()
        return { entries: BigInt(entries) }
      }),
    getLoad: () =>
      Promise.reject(new MeridianError('INVALID_ARGUMENT', 'an agent of PostgreSQL does not report its load')),
  })
}

/**
 * Reads the LSNs that show whether a transfer must wait for global rows. Returns undefined if there are no such rows.
 */
async function readHomeFacts(run: AgentRun): Promise<Reported | undefined> {
  const { connections, state } = run.session
  return state.hasGlobalRows ? run.reported(await connections.use((db) => withHomeLsns(db, state))) : undefined
}

/** Whether the database that publishes these keys responds, and its agent writes heartbeats. */
function isOwnerAlive(facts: Reported, keys: KeyRange): boolean {
  const copy = overlapping(facts.local.copies, keys).find(hasStream)
  const owner = copy && peerState(facts, copy.source)
  return owner !== undefined && hasAgent(owner)
}

/** Whether each shard has a complete copy (is not `installing`), at or past the index and fencing token of its barrier. */
function hasReached(positions: readonly ShardPosition[], ends: readonly Barrier[]): boolean {
  const byShard = new Map(positions.map((position) => [position.shardId, position]))
  return ends.every(({ shardId, index, token }) => {
    const own = byShard.get(shardId)
    if (own === undefined || own.installing || own.lastIndex < index) return false
    return compareTokens(fromWireToken(own.lastToken), fromWireToken(token)) >= 0
  })
}

/** Parses the shard ids of a request. An empty list means all shards, and gives undefined. */
function requestedShards(shardIds: readonly string[]): ReadonlySet<ShardId> | undefined {
  if (shardIds.length > SHARDS_PER_REQUEST_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `a question names at most ${SHARDS_PER_REQUEST_MAX} shards`)
  return shardIds.length === 0 ? undefined : new Set(shardIds.map(parseShardId))
}
