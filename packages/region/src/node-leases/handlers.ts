import type { NodeServiceDefinition, PastKeys as WirePastKeys, Successor as WireSuccessor } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  checkRelease,
  generation,
  keyBytes,
  keyOfBytes,
  keyspaceName,
  MeridianError,
  nodeEpoch,
  nodeId,
  nodeRelease,
  parseShardId,
  poolName,
  reportedRelease,
  zoneId,
} from '@meridian/topology'
import type { RegionController } from '../controller/controller.ts'
import { RegionLimits } from '../region-timing.ts'
import type { RegionView } from '../region-view.ts'
import type { PastKeys, Successor } from '../replica-move/successors.ts'
import { fromWireSchemas, sameSchemas } from './held-schemas.ts'
import { lastHandedOut } from './node-registry.ts'
import type { NodeRegistry } from './node-registry.ts'
import { fromWireRenewal } from './relay.ts'
import type { Relay } from './relay.ts'

export interface NodeParts {
  readonly registry: Pick<NodeRegistry, 'register' | 'endLife' | 'noteWrongVersion' | 'noteTold' | 'budgetFloor'>
  readonly controller: Pick<RegionController, 'acting'>
  readonly relay: Pick<Relay, 'renew'>
  readonly regionView: Pick<RegionView, 'nodes'>
  /** The cluster version: the newest format that may be written. */
  readonly clusterVersion: () => number
  /** See `isLargeRegion`. */
  readonly isLarge: () => boolean
}

/** Over this time the nodes of a large region return after a partition, ms. It is half of the grace period in `recovery.ts`. */
const RECONNECT_SPREAD_MS = 5000

/** The handler of `ConfirmRanges`, which belongs to the global tier. */
export type ConfirmRanges = HandlersOf<typeof NodeServiceDefinition>['confirmRanges']

export function nodeHandlers(
  parts: () => NodeParts,
  confirmRanges: ConfirmRanges,
): Pick<
  HandlersOf<typeof NodeServiceDefinition>,
  'registerNode' | 'renewNode' | 'confirmRanges' | 'endNodeLife' | 'releaseShards' | 'findSuccessors'
> {
  return {
    registerNode: async (request, call) => {
      const { registry, clusterVersion } = parts()
      const release = reportedRelease(request)
      const { pool, clientAddress } = request
      const member = pool && {
        pool: poolName(pool.name),
        abilities: pool.abilities,
        ...(pool.peers && { peers: pool.peers.nodeIds.map(nodeId) }),
      }
      const offer = { ...member, ...(clientAddress !== undefined && { clientAddress }) }
      try {
        const declared = { ...release, ...offer, capacity: request.capacity }
        checkRelease({ ...nodeRelease(declared), oldestFormat: request.oldestFormat }, clusterVersion())
      } catch (error) {
        await registry.noteWrongVersion(nodeId(request.nodeId), call.signal)
        throw error
      }
      const registration = {
        nodeId: nodeId(request.nodeId),
        zone: zoneId(request.zone),
        ...(request.labels.length > 0 && {
          labels: Object.fromEntries(request.labels.map(({ name, value }) => [name, value])),
        }),
        address: request.address,
        offer,
        capacity: request.capacity,
        previousEpoch: nodeEpoch(request.previousEpoch),
        attempt: request.attempt,
        isOwnAttempt: request.isOwnAttempt,
        release,
        schemas: fromWireSchemas(request.schemas),
      }
      const epoch = await registry.register(registration, call.signal)
      const budgetFloor = registry.budgetFloor()
      return { nodeEpoch: epoch, ...(budgetFloor > 0n && { budgetFloor }) }
    },

    renewNode: async (request, call) => {
      const { relay, registry, regionView, clusterVersion, isLarge } = parts()
      const renewal = fromWireRenewal(request)
      const node = regionView.nodes.get(renewal.nodeId)?.node
      // The cluster version may have risen while the node registered: no commit can compare records of both tiers.
      if (node?.nodeEpoch === renewal.nodeEpoch)
        checkRelease({ ...nodeRelease(node), oldestFormat: 0 }, clusterVersion())
      const schemas = fromWireSchemas(request.schemas)
      const answer = await relay.renew(renewal, call.signal)
      const { shortenedTo = 0n } = request
      const news = shortenedTo > (node?.shortenedTo ?? 0n) && { shortenedTo }
      if (news || !sameSchemas(node?.schemas, schemas))
        await registry.noteTold(renewal.nodeId, renewal.nodeEpoch, { schemas, ...news }, call.signal)
      const confirmed = await confirmRanges(request, call)
      // A node that leads nothing now may still have a lease by a lowered budget.
      const confirmation = request.ranges.length > 0 || confirmed.loweredRevision !== undefined ? confirmed : undefined
      const reconnectSpreadMs = isLarge() ? RECONNECT_SPREAD_MS : undefined
      return { leaseMs: answer.leaseMs, revision: answer.revision, confirmation, reconnectSpreadMs }
    },

    // It reads memory only, so it goes on without the region's store.
    confirmRanges: async (request, call) => {
      if (request.nodeEpoch !== undefined) {
        const node = parts().regionView.nodes.get(nodeId(request.nodeId))?.node
        if (node?.duty === 'decommissioned' || request.nodeEpoch < lastHandedOut(node))
          throw new MeridianError(
            'NODE_EPOCH_STALE',
            `Node ${request.nodeId} has registered again since its node epoch ${request.nodeEpoch}, or was decommissioned.`,
          )
      }
      return await confirmRanges(request, call)
    },

    endNodeLife: async (request, call) => {
      await parts().registry.endLife(nodeId(request.nodeId), nodeEpoch(request.nodeEpoch), call.signal)
      return {}
    },

    releaseShards: async ({ nodeId: id, shardIds, keys, left }, call) => {
      checkShardCount(Math.max(shardIds.length, keys.length, left.length))
      const question = {
        node: nodeId(id),
        shards: shardIds.map(parseShardId),
        keys: keys.map(keyOfBytes),
        left: left.map((each) => ({
          ...fromWirePast(each),
          shardId: parseShardId(each.shardId),
          compared: each.compared,
        })),
      }
      return { shards: await parts().controller.acting(({ moves }) => moves.release(question, call.signal)) }
    },

    findSuccessors: async (request) => {
      checkShardCount(request.past.length)
      const past = request.past.map(fromWirePast)
      const found = await parts().controller.acting(({ moves }) =>
        Promise.resolve(past.map((keys) => moves.successors(keys))),
      )
      return { successions: found.map((each) => ({ successors: each.map(toWireSuccessor) })) }
    },
  }
}

function checkShardCount(shards: number): void {
  if (shards > RegionLimits.releasesMax)
    throw new MeridianError('REQUEST_TOO_LARGE', `a request names at most ${RegionLimits.releasesMax} shards`)
}

const fromWirePast = (wire: WirePastKeys): PastKeys => ({
  keyspace: keyspaceName(wire.keyspace),
  start: keyOfBytes(wire.start),
  end: keyOfBytes(wire.end),
  generation: generation(wire.generation),
})

const toWireSuccessor = ({ shardId, start, end, ...rest }: Successor): WireSuccessor => ({
  ...rest,
  shardId: shardId ?? '',
  start: Buffer.from(keyBytes(start)),
  end: Buffer.from(keyBytes(end)),
})
