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
// A position reports a shard's role here, and how far it has been written or replicated. In a transfer, the owner stops
// writes and reports its final position, the barrier; the target must reach it before it becomes the owner. Just
// before, a request with `compareFor` has the target compare its rows with the owner's. The quarantine lists the
// transactions that an unplanned failover lost. Global rows belong to no tenant, and are written in one region, the
// home.

const SHARDS_PER_QUESTION_MAX = 4_096
const HELD_MS_MAX = 1_000

/** @param current returns the agent's present session with its database, or throws UNAVAILABLE if it has none */
export function shardService(current: () => AgentRun, clock: Clock): Service {
  /**
   * Delays a response until `isDone` accepts a new state, or time is up. That beats a new request from another region.
   */
  const longPoll = async <T>(
    run: AgentRun,
    extract: (reported: Reported) => T,
    isDone: (seen: T) => boolean,
    waitMs: number,
    signal: AbortSignal,
  ): Promise<T> => {
    const endMs = clock.nowMs() + Math.min(waitMs, HELD_MS_MAX)
    for (;;) {
      const [seen, leftMs] = [extract(run.reported()), endMs - clock.nowMs()]
      if (isDone(seen) || leftMs <= 0) return seen
      using woken = new LinkedAbort(signal)
      await Promise.race([once(run.readings, 'state', woken), clock.sleep(leftMs, woken.signal)])
      woken.abort(new Error('the wait has ended'))
    }
  }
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
    getPositions: ({ shardIds, holdings, awaited, compareFor }, { signal }) =>
      answer(async (run) => {
        if (holdings === true)
          return { positions: [], withheld: [], holdings: { items: await holdingsOf(run, signal) } }
        const asked = requestedShards(shardIds)
        if (compareFor) run.reconciler.expectPause(compareFor)
        // When an apply worker receives a barrier, the agent reads the state anyway. Global rows cause no such reading.
        const isStateCurrent = asked !== undefined && awaited !== undefined && !run.session.state.hasGlobalRows
        const state = isStateCurrent ? run.reported() : await run.read(asked === undefined)
        // The quarantine was counted after `state` was read, so the count includes each list that `state` shows as
        // stored.
        const extract = (reported: Reported) =>
          positionsOf(asked === undefined && awaited === undefined ? state : reported, asked)
        const found = await longPoll(
          run,
          extract,
          (seen) => hasReached(seen, awaited?.ends ?? []),
          awaited?.waitMs ?? 0,
          signal,
        )
        const leads = compareFor && found.some(({ role }) => role === 'serving')
        const writing = leads ? await run.session.connections.use(writingMs) : undefined
        const forTransfer = (position: ShardPosition, operation: string): ShardPosition => {
          const assignment = assignmentsByShard(state.assignments).get(parseShardId(position.shardId))
          if (assignment?.role !== 'standby')
            return { ...position, writingMs: assignment && writing?.get(assignment.shard) }
          // If the owner is alive, a silent subscription means a large transaction. Hide the obstacle, so the transfer
          // waits.
          const isLarge = position.obstacle === SILENT && hasOwner(state, assignment)
          const patient = isLarge ? { ...position, obstacle: undefined } : position
          return run.comparer.forTransfer(patient, assignment, operation, () => isReadyToLead(state, assignment))
        }
        const facts = compareFor || awaited ? await forHome(run) : undefined
        const positions = found.map((plain) => {
          const position = withTotalBytes(
            run,
            state,
            withOwnerForced(state, run.reconciler.peers, plain),
            clock.nowMs(),
          )
          const assignment = facts && assignmentsByShard(facts.assignments).get(parseShardId(position.shardId))
          const waiting = facts && assignment && heldForHome(facts, assignment, position)
          return waiting ?? (compareFor ? forTransfer(position, compareFor) : position)
        })
        return {
          positions: asked === undefined ? positions : positions.map((each) => ({ ...each, losses: undefined })),
          withheld: [],
        }
      }),
    getBarriers: ({ operation, shardIds, waitMs = 0 }, { signal }) =>
      answer(async (run) => {
        const [asked, id] = [requestedShards(shardIds), operationId(operation)]
        if (waitMs === 0) await run.read(false)
        const extract = (reported: Reported) => barriersOf(reported, id, asked)
        return { barriers: await longPoll(run, extract, (seen) => seen.length >= shardIds.length, waitMs, signal) }
      }),
    listQuarantine: (request) => answer(({ session }) => session.forSteps.use((db) => listQuarantine(db, request))),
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
async function forHome(run: AgentRun): Promise<Reported | undefined> {
  const { connections, state } = run.session
  return state.hasGlobalRows ? run.reported(await connections.use((db) => withHomeLsns(db, state))) : undefined
}

/** Whether the database that publishes these keys responds, and its agent writes heartbeats. */
function hasOwner(facts: Reported, keys: KeyRange): boolean {
  const copy = overlapping(facts.local.copies, keys).find(hasStream)
  const owner = copy && peerState(facts, copy.source)
  return owner !== undefined && hasAgent(owner)
}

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
  if (shardIds.length > SHARDS_PER_QUESTION_MAX)
    throw new MeridianError('REQUEST_TOO_LARGE', `a question names at most ${SHARDS_PER_QUESTION_MAX} shards`)
  return shardIds.length === 0 ? undefined : new Set(shardIds.map(parseShardId))
}
