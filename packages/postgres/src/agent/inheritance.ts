import { MEMBERSHIP_LIMITS } from '@meridian/agent'
import { LinkedAbort, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { NodeServiceDefinition } from '@meridian/protocol'
import type { ShardRecord } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { MeridianError, nodeEpoch } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { AssignmentSet } from '../streams/assignments.ts'
import type { Assignment } from '../streams/plan/step.ts'

// Keeps a database writable when its agent restarts while the region's etcd is down.
//
// The fence (the triggers that check each write) refuses writes once its leases run out. To renew them, the new agent
// must know which ranges of tenants its shards belong to. It normally learns that by registering, which needs etcd. So
// it also asks the region servers, Meridian's control processes, for the assignments of its predecessor.

/**
 * The delay before the next server is asked too. A server may have failed together with the last agent's host, and the
 * lease is too short to wait for its timeout.
 */
const ASK_NEXT_MS = 100
const ANSWER_MS_MAX = 10_000

interface InheritanceParts {
  readonly self: NodeId
  readonly keyspace: string
  readonly pool: ChannelPool
  readonly servers: readonly string[]
  readonly clock: Clock
  readonly log: Logger
}

interface Inheritance {
  readonly assignments: readonly Assignment[] | undefined
  /** The region server that responded, and so is known to be reachable. */
  readonly server: string
}

/**
 * Fetches the shards that are assigned to this node, under any of its registrations. Each server has them in memory.
 *
 * @returns undefined if `isWanted` became false before a server responded
 */
export async function askInheritance(
  { self, keyspace, pool, servers, clock, log }: InheritanceParts,
  isWanted: () => boolean,
  signal: AbortSignal,
): Promise<Inheritance | undefined> {
  using over = new LinkedAbort(signal)
  const ask = async (server: string, limited: AbortSignal): Promise<Inheritance> => {
    const client = clientOf(NodeServiceDefinition, pool.channel(server))
    const shards: ShardRecord[] = []
    for await (const message of client.watchAssignments({ nodeId: self, digest: 0n }, { signal: limited })) {
      shards.push(...message.shards)
      // A long list comes in several messages, and only the last has a revision.
      if (message.revision === 0n) continue
      // No registration has the number (node epoch) 0, so these assignments make the node the leader of nothing.
      const set = new AssignmentSet({ self, life: nodeEpoch(0), keyspace, isLeased: () => false })
      set.apply({ complete: true, shards, removed: [] })
      return { assignments: set.all, server }
    }
    throw new MeridianError('UNAVAILABLE', 'the stream of assignments ended')
  }
  const keepAsking = async (server: string, at: number): Promise<Inheritance | undefined> => {
    for (let pauseMs = at * ASK_NEXT_MS; ; pauseMs = MEMBERSHIP_LIMITS.confirmRetryMs) {
      await clock.sleep(pauseMs, over.signal)
      if (!isWanted()) return undefined
      try {
        return await withTimeLimit(clock, ANSWER_MS_MAX, (limited) => ask(server, limited), over.signal)
      } catch (error) {
        over.signal.throwIfAborted()
        log.debug({ err: error, server }, 'the ranges of the fence are not known yet')
      }
    }
  }
  try {
    return await Promise.race(servers.map(keepAsking))
  } finally {
    over.abort(new Error('the answer is no longer needed'))
  }
}
