import type { Command } from 'commander'
import { formatBound } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { contextOf } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

export function addShardMerge(group: Command): void {
  const command = group
    .command('merge')
    .summary('Merge two small neighbouring shards, while clients write.')
    .description(
      'Merges the two shards that meet at the key into one, in a range of its own. Their requests wait meanwhile. Each may ' +
        'have up to 8 MiB, and all their replicas must be up, in standby regions too. It is safe to repeat the command. ' +
        'Shards of PostgreSQL may have any size, because nothing is copied; their ranges become one.',
    )
    .argument('<keyspace/key>', 'the bound that vanishes: first key of the right shard', parseKeyPath)
    .option('--dry-run', 'only say which shards would be merged, and whether that is possible now')
    .action(
      async ({ keyspace, key, integerKeys }: KeyPath, { dryRun = false }: { dryRun?: boolean }, self: Command) => {
        const context = contextOf(self)
        await using connection = await connect(context, { need: 'regions' })
        const { parts, shardId } = await connection.client.control.mergeShards(
          keyspace,
          key,
          dryRun,
          callOptions(context),
        )
        const both = `shards ${parts.join(' and ')}`
        const change = dryRun ? `would merge ${both}` : `${both} -> ${shardId}`
        context.terminal.show(
          () => ({ dryRun, parts, shardId }),
          () => [
            parts.length > 0
              ? change
              : `nothing to merge: ${formatBound({ integerKeys }, key)} lies inside shard ${shardId}`,
          ],
        )
      },
    )
  withExamples(command, 'meridian shard merge cities/FR', 'meridian shard merge cities/FR --dry-run')
}
