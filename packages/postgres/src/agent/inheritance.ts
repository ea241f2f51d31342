import { MEMBERSHIP_LIMITS } from '@meridian/agent'
import type { RegionApi } from '@meridian/agent'
import { withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { ShardRecord } from '@meridian/protocol'
import { MeridianError, nodeEpoch } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { AssignmentSet } from '../streams/assignments.ts'
import type { Assignment } from '../streams/plan/step.ts'

/** A large set of shards needs longer than one call. So each round of the servers waits longer, up to so many times. */
const PATIENCE_MAX = 4

interface InheritanceParts {
  readonly self: NodeId
  readonly keyspace: string
  readonly api: RegionApi
  readonly clock: Clock
  readonly log: Logger
}

/**
 * The shards that the region has for this node, whichever life leads them. They name the ranges of the fence's rows. Any server
 * tells them from its memory, also while the agent cannot register because the region's etcd is down.
 *
 * @returns undefined if they were no longer wanted before a server answered
 */
export async function askInheritance(
  { self, keyspace, api, clock, log }: InheritanceParts,
  isWanted: () => boolean,
  signal: AbortSignal,
): Promise<readonly Assignment[] | undefined> {
  const ask = async (limited: AbortSignal): Promise<ShardRecord[]> => {
    const shards: ShardRecord[] = []
    for await (const message of api.client.watchAssignments({ nodeId: self, digest: 0n }, { signal: limited })) {
      shards.push(...message.shards)
      if (message.revision !== 0n) return shards
    }
    throw new MeridianError('UNAVAILABLE', 'the stream of assignments ended')
  }
  for (let failures = 0; isWanted(); failures++) {
    const patience = Math.min(PATIENCE_MAX, 1 + Math.floor(failures / api.servers))
    try {
      const shards = await withTimeLimit(clock, patience * MEMBERSHIP_LIMITS.regionCallMs, ask, signal)
      const set = new AssignmentSet({ self, life: nodeEpoch(0), keyspace, isLeased: () => false })
      set.apply({ complete: true, shards, removed: [] })
      return set.all
    } catch (error) {
      signal.throwIfAborted()
      log.debug({ err: error, server: api.address }, 'the ranges of the fence are not known yet')
      api.next()
      if ((failures + 1) % api.servers === 0) await clock.sleep(MEMBERSHIP_LIMITS.confirmRetryMs, signal)
    }
  }
  return undefined
}
