import { STOP_LEASE_MS } from '@meridian/global'
import type { GlobalView, RegionAgent } from '@meridian/global'
import type { Logger } from '@meridian/loop'
import { StopNoticeServiceDefinition } from '@meridian/protocol'
import type { NodeServiceDefinition, PlannedStopServiceDefinition } from '@meridian/protocol'
import type { RegionView } from '@meridian/region'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool, HandlersOf } from '@meridian/rpc'
import { invalidField, messageOf, MeridianError, nodeId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'

/** How long a server that stops waits for its nodes, ms. */
const NOTICE_MS_MAX = 3_000

export interface StopParts {
  readonly region: RegionId
  readonly agent: Pick<RegionAgent, 'plannedStops' | 'changeStops'>
  readonly globalView: Pick<GlobalView, 'ranges'>
  readonly regionView: Pick<RegionView, 'nodeRecords'>
  readonly pool: ChannelPool
  readonly wallMs: () => number
}

/** The servers that have announced their stop. */
const leaving = new WeakSet<StopParts>()

/** @param confirmRanges the handler, with its check of the node's epoch */
export function stopHandlers(
  parts: () => StopParts,
  confirmRanges: HandlersOf<typeof NodeServiceDefinition>['confirmRanges'],
): HandlersOf<typeof PlannedStopServiceDefinition> {
  return {
    beginStop: async ({ stopId: id, ...question }, call) => {
      const { region, agent, regionView, wallMs } = parts()
      const node = nodeId(question.nodeId)
      if (!/^[A-Za-z0-9-]{1,64}$/.test(id))
        throw invalidField('stop_id', 'stop_id: 1 to 64 letters, digits and hyphens')
      if (regionView.nodeRecords().find((each) => each.nodeId === node)?.pool === undefined)
        throw new MeridianError('NODE_UNKNOWN', `${node} is no node of a pool in ${region}`)
      // A node that would get nothing must not delay a takeover.
      if ((await confirmRanges(question, call)).confirmed.length === 0)
        throw new MeridianError('NO_REGION_LEASE', `${region} has no lease for the ranges of ${node}`)
      const untilWallMs = Math.round(wallMs()) + STOP_LEASE_MS
      await agent.changeStops({ begins: { node, id, untilWallMs } }, call.signal)
      return { leaseMs: STOP_LEASE_MS, confirmed: (await confirmRanges(question, call)).confirmed }
    },

    listStops: (request) =>
      Promise.try(() => {
        const server = parts()
        if (leaving.has(server)) throw new MeridianError('UNAVAILABLE', 'the server is shutting down')
        return { stopIds: server.agent.plannedStops.filter(({ node }) => node === request.nodeId).map(({ id }) => id) }
      }),

    endStops: async (request, { signal }) => {
      await parts().agent.changeStops({ ends: request.stopIds, node: nodeId(request.nodeId) }, signal)
      return {}
    },
  }
}

/**
 * Lets the nodes of the region's pools begin planned stops, while this server still answers. It cannot know that it is not
 * the last: the others may be stopping too. If one stays, the nodes end these stops at once.
 */
export async function announceStop(server: StopParts, log: Logger): Promise<void> {
  const { region, globalView, regionView, pool } = server
  leaving.add(server)
  const owned = globalView.ranges.list().filter(({ owner }) => owner === region)
  const pools = new Set(owned.flatMap((range) => range.pool ?? []))
  const nodes = regionView
    .nodeRecords()
    .filter((node) => node.pool !== undefined && pools.has(node.pool) && node.duty !== 'decommissioned')
  await Promise.all(
    nodes.map(({ nodeId: node, address }) =>
      clientOf(StopNoticeServiceDefinition, pool.channel(address))
        .announceStop({}, { timeoutMs: NOTICE_MS_MAX })
        .catch((error: unknown) => log.info({ node, reason: messageOf(error) }, 'the node began no planned stop')),
    ),
  )
}
