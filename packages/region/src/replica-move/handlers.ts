import type { AbortMoveRequest, NodeOperationServiceDefinition, ReplicaMove as WireMove } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import { invalidField, MeridianError, nodeId, operationId, parseShardId, regionId } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'
import type { RegionController } from '../controller/controller.ts'
import { knownNode } from '../known-node.ts'
import type { KnownNodes } from '../known-node.ts'
import type { RegionView } from '../region-view.ts'
import { movesOf } from './move-driver.ts'
import type { ReplicaMove } from './move-record.ts'

/** Maximum number of moves in one answer. */
const MOVES_MAX = 2000

export interface MoveParts extends KnownNodes {
  readonly regionView: KnownNodes['regionView'] & Pick<RegionView, 'moves'>
  readonly controller: Pick<RegionController, 'acting'>
}

export function moveHandlers(
  parts: () => MoveParts,
): Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'moveReplica' | 'listMoves' | 'getMove' | 'abortMove'> {
  return {
    moveReplica: async (request, call) => {
      const server = parts()
      const operation = operationId(request.operation)
      const shardId = parseShardId(request.shardId)
      const from = nodeId(request.from)
      const to = request.to === '' ? undefined : knownNode(server, request.to)
      if (from === to) throw invalidField('to', `a replica cannot move from ${from} to itself`)
      const order = { operation, shardId, from, to }
      const move = await server.controller.acting(({ moves }) => moves.begin(order, call.signal))
      return { move: toWireMove(move), region: server.region }
    },

    /** Any server can answer, not only the controller. */
    listMoves: () => Promise.resolve({ moves: movesOf(parts().regionView).slice(0, MOVES_MAX).map(toWireMove) }),

    getMove: async (request) => {
      const { region, regionView, controller } = parts()
      const operation = ownMove(region, request)
      const known = (): ReplicaMove | undefined => regionView.moves.get(operation)?.move
      // Only the controller is sure to know a move that has just begun.
      const move = known() ?? (await controller.acting(() => Promise.resolve(known())))
      if (move === undefined) throw new MeridianError('OPERATION_UNKNOWN', `${region} knows no move ${operation}`)
      return { move: toWireMove(move), region }
    },

    abortMove: async (request, call) => {
      const operation = ownMove(parts().region, request)
      return { move: toWireMove(await parts().controller.acting(({ moves }) => moves.abort(operation, call.signal))) }
    },
  }
}

function ownMove(own: RegionId, { operation, region = own }: AbortMoveRequest): OperationId {
  if (regionId(region) === own) return operationId(operation)
  throw new MeridianError('OPERATION_UNKNOWN', `this is a server of ${own}, which knows no moves of ${region}`)
}

const toWireMove = ({ operation, shardId, from, to, phase, note, startedWallMs }: ReplicaMove): WireMove => ({
  operation,
  shardId,
  from,
  to,
  phase,
  note,
  startedWallMs: BigInt(startedWallMs),
})
