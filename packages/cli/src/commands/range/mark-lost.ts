import type { Command } from 'commander'
import { formatBounds, operationId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions, showMutated, showRange } from '../../change/range-results.ts'

interface MarkLostOptions extends MutationOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
}

export function addRangeMarkLost(group: Command): void {
  const command = group
    .command('mark-lost')
    .summary('Give up the data of a range whose region lost its store.')
    .description(
      'When the store of a region loses its data, ranges without a standby are not opened again, because they would be ' +
        'empty. This command gives up the data of one such range. The range becomes vacant under a new id; then assign or ' +
        'open it. First check whether a standby region has the data: meridian region failover.',
    )
    .argument('<keyspace/key>', 'a key of the range', parseKeyPath)
    .option('--dry-run', 'only check that the range is lost, and show it')
    .option('--yes', 'do not ask to type the name of the keyspace')
    .addOption(operationOption())
    .action(async ({ keyspace, key }: KeyPath, options: MarkLostOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { control } = connection.client
      const checked = await control.markLost(
        options.operation ?? operationId('dry-run'),
        keyspace,
        key,
        true,
        callOptions(context),
      )
      const [range] = checked.ranges
      if (range === undefined) return
      if (options.dryRun === true) {
        showRange(context, range)
        return
      }
      const question = `All data of range ${range.rangeId} ${formatBounds(range)} of ${keyspace} will be given up.`
      await confirm(context, options.yes ?? false, question, keyspace)
      const done = await mutate(context, options, (id) =>
        control.markLost(id, keyspace, key, false, callOptions(context)),
      )
      showMutated(context, done)
    })
  withExamples(command, 'meridian range mark-lost cities/FR --dry-run', 'meridian range mark-lost cities/FR --yes')
}
