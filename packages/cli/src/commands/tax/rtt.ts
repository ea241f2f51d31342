import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { rttLines } from './print-rtt.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'

export function addRtt(program: Command): void {
  const command = program
    .command('rtt')
    .summary('Show the measured round trips between regions.')
    .description(
      'Shows round trips between region servers. Each server probes the others every two seconds and also estimates the ' +
        'one-way delay from the clocks. One server answers for all: the servers exchange their measurements.',
    )
    .option('--watch', WATCH_HELP)
    .action(async (options: { watch?: boolean }, self: Command) => rtt(contextOf(self), options.watch ?? false))
  withExamples(command, 'meridian rtt', 'meridian rtt --region eu-west --watch')
}

async function rtt(context: CommandContext, watch: boolean): Promise<void> {
  const { options, signal, terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  await showing(context, watch, async () => {
    const rtts = await connection.client.control.rtts(undefined, { timeoutMs: options.timeoutMs, signal })
    return { json: { rtts }, lines: rttLines(rtts, terminal.layout) }
  })
}
