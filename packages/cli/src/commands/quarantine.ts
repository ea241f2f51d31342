import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import type { MeridianClient } from '@meridian/client'
import type { QuarantinedEntry } from '@meridian/protocol'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, MeridianError, parseShardId } from '@meridian/topology'
import type { NodeId, RegionId, ShardId } from '@meridian/topology'
import { withExamples } from '../command-help.ts'
import { confirm } from '../confirm.ts'
import { connect } from '../connection.ts'
import { transactionScript } from '../print/lost-transactions.ts'
import {
  keptJson,
  keptLines,
  mergeKept,
  owedLines,
  quarantineJson,
  quarantineLines,
  transactionsOf,
} from '../print/quarantine.ts'
import type { QuarantinedShard } from '../print/quarantine.ts'
import { contextOf } from '../program.ts'
import type { CommandContext } from '../program.ts'
import { nodeCall, quarantineIn } from '../quarantine-view.ts'

const LIMIT_DEFAULT = 100
const LIMIT_MAX = 100_000

export function addQuarantine(program: Command): void {
  const group = program
    .command('quarantine')
    .summary('Show the transactions that a failover has lost.')
    .description(
      'Shows the writes that the lost region had committed and the new owner lacks. They are kept until you drop them. Check ' +
        'whether some of them must be written again.',
    )
  withExamples(group, 'meridian quarantine list', 'meridian quarantine list --shard 12.0')
  addList(group)
  addDrop(group)
}

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('Count the entries per node, or list those of one shard.')
    .description(
      'Shows how many entries each node keeps of each shard. With --shard it lists the entries. Covers all regions, or ' +
        'the one of --region. Exits with 6 while the list is not complete: a node gives no answer, or has not compared its logs ' +
        'with those of the new owner yet.',
    )
    .addOption(new Option('--shard <id>', 'list the entries of this shard').argParser(parseShardId))
    .addOption(new Option('--limit <n>', 'maximum number of entries').default(LIMIT_DEFAULT).argParser(limit))
    .option('--sql', 'with --shard: print the lost transactions of a database as SQL; review it before you run it')
    .action(async (options: { shard?: ShardId; limit: number; sql?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { sql = false } = options
      if (sql && options.shard === undefined)
        throw new MeridianError('INVALID_ARGUMENT', '--sql needs --shard; meridian quarantine list names the shards')
      await using connection = await connect(context, { need: 'map' })
      const { client } = connection
      const { terminal } = context
      const { shards, silent, pending, complete } = await quarantineIn(context, client, regionsOf(context, client))
      if (options.shard === undefined) {
        terminal.show(
          () => ({ ...quarantineJson(shards, silent), pending, complete }),
          () => quarantineLines(shards, silent, terminal.layout, pending),
        )
      } else {
        const { shard } = options
        const keepers = shards.filter(({ shardId }) => shardId === shard)
        // A script is to have everything.
        const count = sql && self.getOptionValueSource('limit') === 'default' ? LIMIT_MAX : options.limit
        const { entries, more } = await entriesOf(context, client, shard, keepers, count)
        const transactions = transactionsOf(entries)
        if (sql && transactions.length < entries.length)
          throw new MeridianError('INVALID_ARGUMENT', `shard ${shard} has keys and values, not SQL: leave out --sql`)
        terminal.show(
          () => ({ ...keptJson(shard, entries, more), silent, pending, complete }),
          () => (sql ? transactionScript(transactions, more) : keptLines(entries, more, terminal.layout, complete)),
        )
        if (sql && more) {
          terminal.note(`the script is not complete: the shard has more than ${counted(count, 'entry', 'entries')}`)
          context.exitWith(EXIT_CODES.findings)
        }
        if (sql && transactions.some((each) => each.sql === '')) {
          terminal.note('the script is not complete: its comments name the transactions that it lacks')
          context.exitWith(EXIT_CODES.findings)
        }
        for (const line of owedLines(silent, pending)) terminal.note(line)
      }
      if (complete) return
      terminal.note('the list is not complete; start what is down, and ask again')
      context.exitWith(EXIT_CODES.findings)
    })
  withExamples(
    command,
    'meridian quarantine list --region us-east',
    'meridian quarantine list --shard 12.0 --json',
    'meridian quarantine list --shard 12.0 --sql',
  )
}

function addDrop(group: Command): void {
  const command = group
    .command('drop')
    .summary('Delete the quarantined entries of a shard.')
    .description(
      'Deletes the quarantined entries of a shard in all regions, or in the one of --region. This cannot be undone.',
    )
    .argument('<shard>', 'id of the shard', parseShardId)
    .option('--yes', 'do not ask to type the id of the shard')
    .action(async (shard: ShardId, options: { yes?: boolean }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const { client } = connection
      const { shards, silent, pending } = await quarantineIn(context, client, regionsOf(context, client))
      const keepers = shards.filter(({ shardId }) => shardId === shard)
      const kept = keepers.reduce((sum, { entries }) => sum + entries, 0n)
      if (keepers.length > 0) {
        await confirm(
          context,
          options.yes ?? false,
          `${counted(kept, 'entry', 'entries')} on ${counted(keepers.length, 'node')} will be deleted.`,
          shard,
        )
      }
      const owed = pending.filter(({ shardId }) => shardId === null || shardId === shard)
      let dropped = 0n
      for (const { region, node } of keepers) {
        const address = addressOf(client, region, node)
        if (address !== undefined) dropped += await client.nodes.dropQuarantine(address, shard, nodeCall(context))
      }
      context.terminal.show(
        () => ({ shardId: shard, dropped, nodes: keepers.map(({ node }) => node), silent, pending: owed }),
        () => [`${counted(dropped, 'entry', 'entries')} on ${counted(keepers.length, 'node')} deleted`],
      )
      if (silent.length + owed.length === 0) return
      for (const line of owedLines(silent, owed)) context.terminal.note(line)
      context.terminal.note('entries may be left there; start what is down, and list them again')
      context.exitWith(EXIT_CODES.findings)
    })
  withExamples(command, 'meridian quarantine drop 12.0', 'meridian quarantine drop 12.0 --yes')
}

const regionsOf = ({ options }: CommandContext, { router }: MeridianClient): readonly RegionId[] =>
  options.region === undefined ? [...router.map.global.regions.keys()] : [options.region]

async function entriesOf(
  context: CommandContext,
  client: MeridianClient,
  shard: ShardId,
  keepers: readonly QuarantinedShard[],
  count: number,
) {
  const kept = await Promise.all(
    keepers.map(async ({ region, node }) => {
      const entries: QuarantinedEntry[] = []
      const address = addressOf(client, region, node)
      if (address === undefined) return { node, entries }
      for await (const entry of client.nodes.quarantine(address, shard, nodeCall(context))) {
        entries.push(entry)
        // Asks for one entry more than is shown, to learn whether there are more.
        if (entries.length > count) break
      }
      return { node, entries }
    }),
  )
  const merged = mergeKept(kept)
  return { entries: merged.slice(0, count), more: merged.length > count }
}

function addressOf({ router }: MeridianClient, region: RegionId, node: NodeId): string | undefined {
  return router.map.region(region).nodes.get(node)?.address
}

function limit(text: string): number {
  const value = Number(text)
  if (/^[0-9]{1,6}$/.test(text) && value >= 1 && value <= LIMIT_MAX) return value
  throw new InvalidArgumentError(`Write a whole number from 1 to ${LIMIT_MAX}.`)
}
