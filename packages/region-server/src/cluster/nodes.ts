import type { NodeOperationServiceDefinition } from '@meridian/protocol'
import type { HandlersOf } from '@meridian/rpc'
import {
  counted,
  expectedKey,
  expectedNodeCodec,
  isAddress,
  MeridianError,
  nodeId,
  nodeKey,
  quoted,
  revision,
  zoneId,
} from '@meridian/topology'
import type { ExpectedNode, NodeId } from '@meridian/topology'
import { badField, field } from '../request-fields.ts'
import { namedRegion, requireHere, succeeded, validated } from './cluster-parts.ts'
import type { ClusterHandlers, ClusterParts } from './cluster-parts.ts'

/** Nodes of one region that may be registered without having started. */
const PENDING_MAX = 1000
/** A registration also deletes so many records of nodes that have started meanwhile. */
const SWEPT_MAX = 32

export function nodeHandlers(
  parts: () => ClusterParts,
  { drainNode }: Pick<HandlersOf<typeof NodeOperationServiceDefinition>, 'drainNode'>,
): ClusterHandlers<'expectNode' | 'decommissionNode'> {
  return {
    expectNode: async (request, { signal }) => {
      const server = parts()
      const { inventory } = server
      const id = field('node_id', request.nodeId, nodeId)
      const node = { nodeId: id, address: addressOf(request), zone: field('zone', request.zone, zoneId) }
      const known = inventory.findNode(id)
      const region =
        namedRegion(server, request.region) ??
        known?.region ??
        inventory.regions().find((each) => inventory.nodes(each).some(({ zone }) => zone === node.zone)) ??
        server.region
      requireHere(server, `node ${id}`, region)
      if (known === undefined) checkRoom(server)
      else if ('duty' in known.node && known.node.duty === 'decommissioned')
        throw new MeridianError('NODE_DECOMMISSIONED', `node ${id} was decommissioned: choose another node_id`)
      else if (known.region !== region || known.node.address !== node.address || known.node.zone !== node.zone) {
        const { address, zone } = known.node
        const text = `node ${id} exists, at ${address} in zone ${zone} of ${known.region}: choose another node_id`
        throw new MeridianError('NODE_ID_TAKEN', text, { details: { field: 'node_id' } })
      }
      if (request.validateOnly) return { ...validated(`Node would be registered in ${region}`), nodeId: id, region }
      if (known === undefined) await store(server, node, signal)
      return { ...succeeded('Node registered'), nodeId: id, region }
    },

    decommissionNode: async (request, call) => {
      const server = parts()
      const id = field('node_id', request.nodeId, nodeId)
      const known = server.inventory.findNode(id)
      if (known === undefined) server.inventory.checkComplete(`node ${id}`)
      if (known === undefined)
        throw new MeridianError('NODE_UNKNOWN', `no node ${id} is known; GET /cluster/nodes lists all`)
      requireHere(server, `node ${id}`, known.region)
      if (request.validateOnly) {
        if ('duty' in known.node && known.node.duty !== 'decommissioned')
          await server.controller.acting(async ({ commands }) => commands.checkDuty(id, 'leaving', false))
        const shards = server.inventory.holdings(known.region, id).held
        return { ...validated(`Node ${id} would give up ${counted(shards, 'replica')}`), shards }
      }
      if (!('duty' in known.node)) {
        await commit(server, id, [], [{ kind: 'delete', key: expectedKey(id) }], call.signal)
        return { ...succeeded(`Node ${id} had not started, and is no longer registered`), shards: 0 }
      }
      const { duty, shardsHeld } = await drainNode({ nodeId: id, decommission: true, force: false }, call)
      const state = duty === 'decommissioned' ? 'is decommissioned' : 'marked for decommission'
      return { ...succeeded(`Node ${id} ${state}`), shards: shardsHeld }
    },
  }
}

function addressOf({ host, port }: { readonly host: string; readonly port: number }): string {
  if (port < 1 || port > 65_535) throw badField('port', `${port} is not 1 to 65535`)
  const address = `${/^[^[].*:.*:|^::/.test(host) ? `[${host}]` : host}:${port}`
  if (isAddress(address)) return address
  throw badField('host', `${quoted(host)} is no host name or IP address`)
}

function checkRoom({ inventory, region }: ClusterParts): void {
  if (inventory.pending(region).length >= PENDING_MAX)
    throw new MeridianError('REGION_BUSY', `${PENDING_MAX} nodes of ${region} are pending: start or remove some first`)
}

function store(server: ClusterParts, node: ExpectedNode, signal: AbortSignal): Promise<void> {
  const { inventory, region, regionView } = server
  const started = new Set(inventory.nodes(region).map((each) => expectedKey(each.nodeId)))
  const swept = regionView.expected().filter((record) => started.has(record.key))
  const key = expectedKey(node.nodeId)
  const operations: Operations = [
    { kind: 'put', key, value: expectedNodeCodec.encode(node) },
    ...swept.slice(0, SWEPT_MAX).map((record) => ({ kind: 'delete' as const, key: record.key })),
  ]
  return commit(server, node.nodeId, [key], operations, signal)
}

type Operations = Parameters<ClusterParts['regionWriter']['commit']>[0]['operations']

/** Commits unless the node has started, or one of the `absent` keys exists. Returns once this server's view shows it. */
async function commit(
  { regionWriter, regionView }: ClusterParts,
  id: NodeId,
  absent: readonly string[],
  operations: Operations,
  signal: AbortSignal,
): Promise<void> {
  const guards = [nodeKey(id), ...absent].map((key) => ({ kind: 'mod-revision' as const, key, equals: revision(0) }))
  const result = await regionWriter.commit({ guards, operations }, undefined, signal)
  if (!result.committed) throw new MeridianError('UNAVAILABLE', `node ${id} has changed just now: try again`)
  await regionView.waitFor(result.revision, signal)
}
