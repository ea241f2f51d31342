import type { Command } from 'commander'
import { formatBound, isMeridianError } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { printable } from '../../print/printable.ts'
import { rangeJson } from '../../print/ranges.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

export function addShardSplit(group: Command): void {
  const command = group
    .command('split')
    .summary('Cut a shard in two at a key, while clients write.')
    .description(
      'Cuts the shard that holds the key in two there. Both parts keep its replicas and its leader. The range is split at ' +
        'the same key; `range merge` joins the two ranges again and keeps both shards.',
    )
    .argument('<keyspace/key>', 'first key of the right part', parseKeyPath)
    .option('--dry-run', 'only say which shard would be cut, and whether that is possible now')
    .addOption(operationOption())
    .action(
      async (
        { keyspace, key, integerKeys }: KeyPath,
        options: MutationOptions & { dryRun?: boolean },
        self: Command,
      ) => {
        const context = contextOf(self)
        await using connection = await connect(context, { need: 'regions' })
        const { control } = connection.client
        const { dryRun = false } = options
        const split = (id: OperationId) => control.splitShard(id, keyspace, key, dryRun, callOptions(context))
        const outcome = await mutate(context, options, split).catch((error: unknown) => {
          const startsThere = isMeridianError(error, 'INVALID_ARGUMENT') ? error.details['startsThere'] : undefined
          if (startsThere === undefined) throw error
          return startsThere
        })
        if (typeof outcome === 'string')
          return context.terminal.show(
            () => ({ dryRun, shardId: null, parts: [], ranges: [] }),
            () => [
              `nothing to split: shard ${printable(outcome)} starts at ${formatBound({ integerKeys }, key)} already`,
            ],
          )
        const { operation, result } = outcome
        const { ranges, revision, shardId, parts } = result
        const [left, right] = parts
        context.terminal.show(
          () => ({ operation, dryRun, shardId: shardId || null, parts, ranges: ranges.map(rangeJson), revision }),
          () => [
            dryRun
              ? `would cut shard ${shardId} at ${formatBound({ integerKeys }, key)}`
              : `shard ${shardId || 'before'} -> ${left} and ${right}, which starts at ${formatBound({ integerKeys }, key)}`,
          ],
        )
      },
    )
  withExamples(command, 'meridian shard split cities/FR', 'meridian shard split cities/FR --dry-run')
}
