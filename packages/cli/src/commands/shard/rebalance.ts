import type { Command } from 'commander'
import { Option } from 'commander'
import { NodeOperationServiceDefinition } from '@meridian/protocol'
import { MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { balanceJson, balanceLines, balanceProgress } from './print-balance.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

/** Pause between two looks at the region, ms. */
const LOOK_EVERY_MS = 500
/** To plan for a large region takes seconds of CPU time, so the command pauses this many times as long as an answer took. */
const PAUSE_FACTOR = 10

const ORDERS = ['pause', 'abort', 'resume'] as const

interface RebalanceOptions {
  readonly dryRun?: boolean
  readonly pause?: boolean
  readonly abort?: boolean
  readonly resume?: boolean
  readonly wait: boolean
}

export function addRebalance(program: Command): void {
  const command = program
    .command('rebalance')
    .summary('Even out the load of the nodes of a region.')
    .description(
      'Moves replicas and leaderships until each node has its share, a few at a time. A region does this by itself when ' +
        'nothing else has changed there for a minute; this command does not wait for that. If you interrupt it, the ' +
        'region goes on. --pause stops it until --resume. To also take back the copies that run: meridian ops abort rebalance:REGION',
    )
    .argument('<region>', 'the region', regionId)
    .addOption(new Option('--dry-run', 'only show what would move').conflicts(['pause', 'resume']))
    .addOption(new Option('--pause', 'move nothing for balance from now on').conflicts('resume'))
    .addOption(new Option('--abort').conflicts(['dryRun', 'pause', 'resume']).hideHelp())
    .option('--resume', 'end the pause')
    .option('--no-wait', 'return as soon as it has begun')
    .action((region: RegionId, options: RebalanceOptions, self: Command) => {
      const order = options.dryRun ? 'look' : (ORDERS.find((each) => options[each]) ?? 'begin')
      return rebalance(contextOf(self), region, order, options.wait)
    })
  withExamples(command, 'meridian rebalance us-east --dry-run', 'meridian rebalance us-east')
}

export async function rebalance(
  context: CommandContext,
  region: RegionId,
  order: 'look' | 'begin' | (typeof ORDERS)[number],
  wait: boolean,
): Promise<void> {
  const { terminal, clock, signal } = context
  await using connection = await connect(context, { need: 'map' })
  const { client } = connection
  if (!client.router.map.global.regions.has(region))
    throw new MeridianError('REGION_UNKNOWN', `there is no region ${region}`)
  const server = client.calls.of(NodeOperationServiceDefinition, callOptions(context), region)
  const ask = () => persistently(context, () => server.balanceRegion({ order }))
  let beganMs = clock.nowMs()
  const first = await ask()
  let last = first
  const isOver = (): boolean => last.moving + (last.replicas?.toMove ?? 0) + (last.leaders?.toMove ?? 0) === 0
  try {
    while (order === 'begin' && wait && !isOver()) {
      terminal.progress(balanceProgress(last))
      await clock.sleep(Math.max(LOOK_EVERY_MS, PAUSE_FACTOR * (clock.nowMs() - beganMs)), signal)
      beganMs = clock.nowMs()
      last = await ask()
    }
  } catch (error) {
    terminal.note(`the region goes on; to stop that: meridian rebalance ${region} --pause`)
    throw error
  }
  terminal.show(
    () => ({ region, ...balanceJson(first, last) }),
    () => balanceLines(first, last, terminal.layout),
  )
}
