import type { Command } from 'commander'
import { EXIT_CODES } from '@meridian/protocol'
import { regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { followsPolicy, regionLossJson, regionLossLines } from './print-loss.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

export function addRegionWhatIf(group: Command): void {
  const command = group
    .command('what-if')
    .summary('Show what would happen if a region was lost now.')
    .description(
      'Shows which ranges would take no writes and for how long, which region would take over each of them, how many ' +
        'writes its copy lacks, and whether the global tier would keep its quorum. It applies the rules of the automatic takeover, ' +
        'and changes nothing. Exits with 6 when a range would not be taken over as its policy says, or by a copy that has stopped or gives no answer.',
    )
    .argument('<region>', 'the region that would be lost', regionId)
    .action(async (region: RegionId, _: unknown, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions', awayFrom: region })
      const loss = await connection.client.operations.predictLoss(region, callOptions(context))
      context.terminal.show(
        () => regionLossJson(region, loss),
        () => regionLossLines(region, loss, context.terminal.layout),
      )
      if (!loss.ranges.every((range) => followsPolicy(range) && range.trouble === undefined))
        context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian region what-if us-east')
}
