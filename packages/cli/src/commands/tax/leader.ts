import type { Command } from 'commander'
import { MeridianError, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { leaderJson, leaderLines } from './print-leader.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'

export function addLeader(program: Command): void {
  const leader = program
    .command('leader')
    .summary('Show or set where the leader of the global tier is.')
    .description(
      'Shows or sets in which region the etcd leader of the global tier is. Its place decides what a commit costs.',
    )
  withExamples(leader, 'meridian leader explain', 'meridian leader prefer eu-west')

  const explain = leader
    .command('explain')
    .summary('Show the cost of every candidate, and why the leader moved or stayed.')
    .description(
      'Shows what commits would cost with each voter as leader, from measured round trips and demand, and the last ' +
        'decision. Each region column shows the least time of a commit from that region, in ms.',
    )
    .option('--watch', WATCH_HELP)
    .action(async (options: { watch?: boolean }, self: Command) => explained(contextOf(self), options.watch ?? false))
  withExamples(explain, 'meridian leader explain', 'meridian leader explain --json')

  const prefer = leader
    .command('prefer')
    .summary('Prefer a region for the leader, or let costs decide.')
    .description(
      'Sets the region that the leader should be in. The preference overrides costs. The leader moves there within ' +
        'seconds if the voter of that region is healthy. --clear lets costs decide again.',
    )
    .argument('[region]', 'a region with a voter of the global tier', regionId)
    .option('--clear', 'remove the preference')
    .action(async (region: RegionId | undefined, options: { clear?: boolean }, self: Command) =>
      preferred(contextOf(self), region, options.clear ?? false),
    )
  withExamples(prefer, 'meridian leader prefer eu-west', 'meridian leader prefer --clear')
}

async function explained(context: CommandContext, watch: boolean): Promise<void> {
  const { terminal } = context
  await using connection = await connected(context)
  await showing(context, watch, async () => {
    const answer = await connection.client.control.explainLeader(call(context))
    return { json: leaderJson(answer), lines: leaderLines(answer, terminal.layout) }
  })
}

async function preferred(context: CommandContext, region: RegionId | undefined, isClear: boolean): Promise<void> {
  if ((region === undefined) !== isClear) {
    throw new MeridianError('INVALID_ARGUMENT', 'pass either a region or --clear')
  }
  await using connection = await connected(context)
  await connection.client.control.preferLeader(region, call(context))
  context.terminal.show(
    () => ({ preferred: region ?? null }),
    () => [
      region === undefined ? 'no preference: costs decide' : `${region} is preferred; see: meridian leader explain`,
    ],
  )
}

async function connected(context: CommandContext): Promise<Connection> {
  return connect(context, { need: 'nothing' })
}

function call({ options, signal }: CommandContext) {
  return { timeoutMs: options.timeoutMs, signal }
}
