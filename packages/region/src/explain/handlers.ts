import type { NodeOperationServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { MeridianError, parseShardId, rangeId } from '@meridian/topology'
import type { RegionController } from '../controller/controller.ts'
import { knownNode } from '../known-node.ts'
import type { KnownNodes } from '../known-node.ts'

export interface ExplainParts extends KnownNodes {
  readonly controller: Pick<RegionController, 'acting'>
}

export function explainHandlers(
  parts: () => ExplainParts,
): Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'explain'> {
  return {
    explain: async ({ shardId, nodeId, rangeId: range }) => {
      const server = parts()
      const about =
        range > 0
          ? { range: rangeId(range) }
          : shardId === ''
            ? { node: knownNode(server, nodeId) }
            : { shard: parseShardId(shardId) }
      const explanation = await server.controller.acting((term) => term.explain(about))
      if (explanation === undefined && range > 0)
        throw new MeridianError('RANGE_UNKNOWN', `There is no range ${range}.`)
      if (explanation === undefined)
        throw new MeridianError('SHARD_UNKNOWN', `${server.region} has no shard ${shardId}.`)
      const { findings, decisions } = explanation
      return {
        findings: [...findings],
        decisions: decisions.map(({ wallMs, ...decision }) => ({ ...decision, wallMs: BigInt(Math.round(wallMs)) })),
      }
    },
  }
}
