import type { Command } from 'commander'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { regionLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'
import { callOptions } from '../../change/range-results.ts'
import { addRegionEvacuate, addRegionReturn } from './evacuate.ts'
import { addRegionFailover } from './failover.ts'
import { addRegionRemove } from './remove.ts'
import { addRegionRestart } from './restart.ts'
import { addRegionWhatIf } from './what-if.ts'

/** Other packages may add commands below it. */
export function addRegion(program: Command): void {
  const group = program
    .command('region')
    .summary('Show, evacuate, fail over or remove whole regions.')
    .description(
      'Shows the health of regions, moves all ranges out of one and back, takes over a lost one, or removes one for good.',
    )
  withExamples(group, 'meridian region list', 'meridian region evacuate us-east --dry-run')
  addList(group)
  addRegionEvacuate(group)
  addRegionReturn(group)
  addRegionFailover(group)
  addRegionWhatIf(group)
  addRegionRemove(group)
  addRegionRestart(group)
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('Show the health of every region.')
    .description(
      'Shows every region as seen by the server that answers: lease, time since the last contact, ranges owned and ' +
        'copied, how long writes go on without the global tier, and what works and what does not.',
    )
    .option('--watch', WATCH_HELP)
    .action(async (options: { watch?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      await showing(context, options.watch ?? false, async () => {
        const regions = await connection.client.operations.regions(undefined, callOptions(context))
        return {
          json: { regions },
          lines: regionLines(regions, context.terminal.layout),
        }
      })
    })
  withExamples(command, 'meridian region list', 'meridian region list --region eu-west --watch')
}
