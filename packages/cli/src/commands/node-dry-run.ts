import type { MeridianClient } from '@meridian/client'
import { canGetReplicas, counted, inability, MeridianError, nodeCan } from '@meridian/topology'
import type { NodeDuty, NodeId } from '@meridian/topology'
import { connect } from '../connection.ts'
import { DRY_RUN_NOTE } from '../dry-run.ts'
import { nodesIn } from '../node-view.ts'
import type { NodeView, RegionNodes } from '../node-view.ts'
import type { CommandContext } from '../program.ts'
import { silentRegions, silentText } from '../silent-regions.ts'

type Wanted = Exclude<NodeDuty, 'serving'>

/**
 * Says what would follow if a node got this duty. It reads only the map.
 *
 * @throws MeridianError with which the controller would refuse; UNAVAILABLE if the map of the region is missing
 */
export async function dryRunDuty(context: CommandContext, id: NodeId, wanted: Wanted): Promise<void> {
  await using connection = await connect(context, { need: 'map' })
  const { node, region } = find(context, connection.client, id)
  if ((await silentRegions(context, connection.client)).includes(node.region))
    throw new MeridianError('UNAVAILABLE', silentText(node.region))
  const { duty, shardsLed, shardsHeld } = node
  if (duty === 'decommissioned' && wanted === 'draining')
    throw new MeridianError('NODE_DECOMMISSIONED', `Node ${id} was decommissioned. This cannot be undone.`)
  const already = duty === wanted || duty === 'decommissioned'
  const others = region.nodes.filter(
    (other) => other !== node && other.pool === node.pool && canGetReplicas(other),
  ).length
  const isSpare = node.pool !== undefined && shardsHeld === 0
  const leaving = region.mostReplicas.get(node.pool) ?? 1
  const needed = already || isSpare ? 0 : { draining: 1, leaving, decommissioned: 0 }[wanted]
  if (needed > 0 && shardsLed > 0 && !nodeCan(node, 'replicas')) throw inability(node, 'replicas')
  if (others < needed) {
    throw new MeridianError('NOT_ENOUGH_NODES', `At least ${needed} other nodes must serve; ${others} do.`, {
      details: { needed: String(needed), up: String(others) },
    })
  }
  const [leaders, replicas] = [counted(shardsLed, 'leader'), counted(shardsHeld, 'replica')]
  const effect = {
    draining: `${leaders} would move off ${id}; it would keep ${replicas}`,
    leaving: `${leaders} and ${replicas} would move off ${id}; then it would be retired`,
    decommissioned: `${id} would be retired at once; ${replicas} on it would count as lost`,
  }[wanted]
  context.terminal.show(
    () => ({ dryRun: true, node: id, duty, shardsLed, shardsHeld, already }),
    () => [already ? `${id} is ${duty} already: it has ${leaders} and ${replicas}` : effect, DRY_RUN_NOTE],
  )
}

function find(
  { options }: CommandContext,
  { router }: MeridianClient,
  id: NodeId,
): { node: NodeView; region: RegionNodes } {
  const silent: string[] = []
  for (const name of options.region === undefined ? router.map.global.regions.keys() : [options.region]) {
    const region = nodesIn(router, name)
    const node = region?.nodes.find(({ nodeId }) => nodeId === id)
    if (region === undefined) silent.push(name)
    else if (node !== undefined) return { node, region }
  }
  if (silent.length === 0) throw new MeridianError('NODE_UNKNOWN', `There is no node ${id}.`)
  throw new MeridianError('UNAVAILABLE', `node ${id} is not known: the map of ${silent.join(', ')} has not arrived`)
}
