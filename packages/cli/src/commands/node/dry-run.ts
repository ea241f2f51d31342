import type { MeridianClient } from '@meridian/client'
import { PreviewServiceDefinition } from '@meridian/protocol'
import { counted, MeridianError } from '@meridian/topology'
import type { NodeDuty, NodeId } from '@meridian/topology'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { nodesIn } from './view.ts'
import type { NodeView } from './view.ts'
import type { CommandContext } from '../../program/program.ts'
import { silentRegions, silentText } from '../../ask/silent-regions.ts'
import { callOptions } from '../../change/range-results.ts'

type Wanted = Exclude<NodeDuty, 'serving'>

/**
 * Says what would follow if a node got this duty.
 *
 * @throws MeridianError with which the controller would refuse; UNAVAILABLE if the map of the region is missing
 */
export async function dryRunDuty(context: CommandContext, id: NodeId, wanted: Wanted): Promise<void> {
  await using connection = await connect(context, { need: 'map' })
  const node = find(context, connection.client, id)
  if ((await silentRegions(context, connection.client)).includes(node.region))
    throw new MeridianError('UNAVAILABLE', silentText(node.region))
  const { duty, shardsLed, shardsHeld } = node
  const already = duty === wanted || (duty === 'decommissioned' && wanted === 'leaving')
  if (!already) {
    const server = connection.client.calls.of(PreviewServiceDefinition, callOptions(context), node.region)
    await server.previewDrain({ nodeId: id, duty: wanted })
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

function find({ options }: CommandContext, { router }: MeridianClient, id: NodeId): NodeView {
  const silent: string[] = []
  for (const name of options.region === undefined ? router.map.global.regions.keys() : [options.region]) {
    const nodes = nodesIn(router, name)
    const node = nodes?.find(({ nodeId }) => nodeId === id)
    if (nodes === undefined) silent.push(name)
    else if (node !== undefined) return node
  }
  if (silent.length === 0) throw new MeridianError('NODE_UNKNOWN', `There is no node ${id}.`)
  throw new MeridianError('UNAVAILABLE', `node ${id} is not known: the map of ${silent.join(', ')} has not arrived`)
}
