import type { Command } from 'commander'
import { Option } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { NodeOperationServiceDefinition } from '@meridian/protocol'
import { counted, MeridianError, nodeId } from '@meridian/topology'
import type { NodeId, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { dryRunDuty } from './dry-run.ts'
import { addNodeList } from './list.ts'
import { callOptions } from '../../change/range-results.ts'

/** Pause between two checks of what a node still holds, ms. */
const LOOK_EVERY_MS = 500

interface DrainOptions {
  readonly wait: boolean
  readonly dryRun?: boolean
}

/** The server package adds to this command how to run a node. */
export function addNode(program: Command): void {
  const group = program
    .command('node')
    .summary('List, drain or decommission data nodes, or run one.')
    .description('Lists, drains, decommissions or returns data nodes.')
  withExamples(group, 'meridian node list', 'meridian node drain us-east-n1')
  addNodeList(group)
  const drainCommand = group
    .command('drain')
    .summary('Move all leaders off a node.')
    .description(
      'Moves the leadership of every shard away from a data node and gives it no new one, unless no other node can ' +
        'lead. Its replicas stay and keep copying. Ends when the node leads no shard.',
    )
    .argument('<node>', 'the node', nodeId)
    .addOption(dryRunOption())
    .addOption(noWaitOption())
    .action(async (node: NodeId, options: DrainOptions, self: Command) => {
      const context = contextOf(self)
      if (options.dryRun === true) return dryRunDuty(context, node, 'draining')
      await using connection = await connect(context, { need: needOf(context) })
      await drain(context, connection.client, node, { decommission: false, force: false }, options.wait)
    })
  withExamples(drainCommand, 'meridian node drain us-east-n1')

  const decommission = group
    .command('decommission')
    .summary('Move everything off a node and retire it.')
    .description(
      'Drains the node and moves its replicas to other nodes of the region. An empty node is retired: its id cannot be ' +
        'used again. If you interrupt the command, the node goes on emptying; repeat the command to wait for the end. ' +
        'Use --force for a node that is lost: its replicas count as lost, and other nodes get new copies.',
    )
    .argument('<node>', 'the node', nodeId)
    .addOption(dryRunOption())
    .addOption(noWaitOption())
    .option('--force', 'retire the node at once, whatever it still holds')
    .option('--yes', 'with --force: do not ask to type the name of the node')
    .action(async (node: NodeId, options: DrainOptions & { force?: boolean; yes?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { force = false, yes = false } = options
      if (options.dryRun === true) return dryRunDuty(context, node, force ? 'decommissioned' : 'leaving')
      if (force) await confirm(context, yes, `All replicas on ${node} will count as lost. This cannot be undone.`, node)
      await using connection = await connect(context, { need: needOf(context) })
      await drain(context, connection.client, node, { decommission: true, force }, options.wait)
    })
  withExamples(
    decommission,
    'meridian node decommission us-east-n1 --dry-run',
    'meridian node decommission us-east-n1',
    'meridian node decommission us-east-n1 --force --yes',
  )

  const undrain = group
    .command('undrain')
    .summary('Let a drained node lead and hold shards again.')
    .description(
      'Ends a drain, or a decommission that has not finished. The node may lead and hold shards again. It gets its share ' +
        'of leaderships back a minute after the last change in its region.',
    )
    .argument('<node>', 'the node', nodeId)
    .action(async (node: NodeId, _: object, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: needOf(context) })
      const server = nodeOperations(context, connection.client, node)
      await persistently(context, () => server.undrainNode({ nodeId: node }))
      context.terminal.show(
        () => ({ node, duty: 'serving' }),
        () => [`${node} may lead and hold shards again`],
      )
    })
  withExamples(undrain, 'meridian node undrain us-east-n1')
}

const dryRunOption = (): Option =>
  new Option('--dry-run', 'only show what would move, and whether enough nodes are left')

const noWaitOption = (): Option => new Option('--no-wait', 'return as soon as the change is recorded')

/** Repeats the request to see progress: the answer says what is left. */
async function drain(
  context: CommandContext,
  client: MeridianClient,
  node: NodeId,
  how: { readonly decommission: boolean; readonly force: boolean },
  wait: boolean,
): Promise<void> {
  const { terminal, clock, signal } = context
  const server = nodeOperations(context, client, node)
  const ask = () => persistently(context, () => server.drainNode({ nodeId: node, ...how }))
  let left = await ask()
  const isOver = ({ duty, shardsLed }: typeof left): boolean =>
    how.decommission ? duty === 'decommissioned' : shardsLed === 0
  const line = ({ duty, shardsLed, shardsHeld }: typeof left): string =>
    printable(`${node} is ${duty}: it leads ${counted(shardsLed, 'shard')} and holds ${shardsHeld}`)
  const onWait = (seen: typeof left): void => terminal.progress(line(seen))
  try {
    if (wait) left = await pollUntil(ask, isOver, { clock, signal, everyMs: LOOK_EVERY_MS, first: left, onWait })
  } catch (error) {
    terminal.note(`${node} goes on emptying; to stop that: meridian node undrain ${node}`)
    throw error
  }
  terminal.show(
    () => ({ node, ...left, over: isOver(left) }),
    () => [line(left)],
  )
}

/** With --region the map is not needed to find the node. */
function needOf({ options }: CommandContext): 'nothing' | 'map' {
  return options.region === undefined ? 'map' : 'nothing'
}

/** The controller of the region that the node is in. */
function nodeOperations(context: CommandContext, client: MeridianClient, node: NodeId) {
  return client.calls.of(NodeOperationServiceDefinition, callOptions(context), regionOfNode(context, client, node))
}

/** The region of --region, else the one whose map has the node. If undefined, the server refuses the request. @throws MeridianError UNAVAILABLE */
export function regionOfNode(
  { options }: CommandContext,
  { router }: MeridianClient,
  node: NodeId,
): RegionId | undefined {
  if (options.region !== undefined) return undefined
  const regions = [...router.map.global.regions.keys()]
  const found = regions.find((region) => router.knownMap(region)?.nodes.get(node) !== undefined)
  const missing = regions.filter((region) => router.knownMap(region) === undefined)
  if (found !== undefined || missing.length === 0) return found
  throw new MeridianError('UNAVAILABLE', `node ${node} is not known: the map of ${missing.join(', ')} has not arrived`)
}
