import type { DrainNodeResponse, LeadershipServiceDefinition, NodeOperationServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { invalidField, isMeridianError, nodeId, parseShardId } from '@meridian/topology'
import type { NodeDuty, NodeId } from '@meridian/topology'
import { knownNode } from '../known-node.ts'
import type { KnownNodes } from '../known-node.ts'
import type { RegionController } from './controller.ts'

export interface LeadershipParts {
  readonly controller: Pick<RegionController, 'handOver'>
}

export function leadershipHandlers(parts: () => LeadershipParts): HandlersOf<typeof LeadershipServiceDefinition> {
  return {
    handOverShard: async (request, call) => {
      const target = request.target === '' ? undefined : nodeId(request.target)
      return { shard: await parts().controller.handOver(parseShardId(request.shardId), target, call.signal) }
    },
  }
}

export interface DrainParts extends KnownNodes {
  readonly controller: Pick<RegionController, 'acting'>
}

export function drainHandlers(
  parts: () => DrainParts,
): Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'drainNode' | 'undrainNode'> {
  return {
    drainNode: async (request, call) => {
      const server = parts()
      const node = knownNode(server, request.nodeId)
      const { decommission, force } = request
      if (force && !decommission) throw invalidField('force', 'only a decommission can be forced')
      if (!decommission) return drained(server, node, 'draining', false, call.signal)
      if (force) return drained(server, node, 'decommissioned', true, call.signal)
      const left = await leaving(server, node, call.signal)
      if (left.shardsHeld > 0 || left.shardsLed > 0 || left.duty === 'decommissioned') return left
      return drained(server, node, 'decommissioned', false, call.signal)
    },

    undrainNode: async (request, call) => {
      const server = parts()
      await drained(server, knownNode(server, request.nodeId), 'serving', false, call.signal)
      return {}
    },
  }
}

/**
 * Asks the node to leave. The controller decommissions a leaving node as soon as it holds nothing. This may happen
 * between two requests, so NODE_DECOMMISSIONED is a success here.
 */
async function leaving(server: DrainParts, node: NodeId, signal: AbortSignal): Promise<DrainNodeResponse> {
  try {
    return await drained(server, node, 'leaving', false, signal)
  } catch (error) {
    if (isMeridianError(error, 'NODE_DECOMMISSIONED')) return OVER
    throw error
  }
}

const OVER: DrainNodeResponse = { shardsLed: 0, shardsHeld: 0, duty: 'decommissioned' }

async function drained(
  { controller }: DrainParts,
  node: NodeId,
  duty: NodeDuty,
  forced: boolean,
  signal: AbortSignal,
): Promise<DrainNodeResponse> {
  const { led, held } = await controller.acting(({ commands }) => commands.setDuty(node, duty, forced, signal))
  return { shardsLed: led, shardsHeld: held, duty }
}
