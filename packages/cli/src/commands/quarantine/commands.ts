import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import type { MeridianClient } from '@meridian/client'
import type { QuarantinedEntry } from '@meridian/protocol'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, MeridianError, parseShardId, regionId } from '@meridian/topology'
import type { RegionId, ShardId } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { connectAnywhere } from '../../connection/connection.ts'
import { confirm } from '../../input/confirm.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { parseTenantPath } from '../tenant/tenant-path.ts'
import type { TenantPath } from '../tenant/tenant-path.ts'
import { dropLost, LAST_COPY } from './drop-lost.ts'
import type { DropOptions } from './drop-lost.ts'
import { findLost } from './find-lost.ts'
import type { OutageOptions } from './find-lost.ts'
import { listLost } from './list-lost.ts'
import { transactionScript } from './print-lost.ts'
import { keptJson, keptLines, mergeKept, owedLines, quarantineJson, quarantineLines, transactionsOf } from './print.ts'
import type { QuarantinedShard } from './print.ts'
import { addressOf, keyspacesWith, nodeCall, pageCall, quarantineIn, regionsOf } from './view.ts'

const LIMIT_DEFAULT = 100
const LIMIT_MAX = 100_000

interface ListOptions extends OutageOptions {
  readonly shard?: ShardId
  readonly owner?: RegionId
  readonly limit: number
  readonly sql?: boolean
}

export function addQuarantine(program: Command): void {
  const group = program
    .command('quarantine')
    .summary('Show the transactions that a failover has lost.')
    .description(
      'Shows the writes that the lost region had committed and the new owner lacks. They are kept until you drop them. Check ' +
        'whether some of them must be written again.',
    )
  withExamples(group, 'meridian quarantine list', 'meridian quarantine list shop/42')
  addList(group)
  addDrop(group)
}

const withOutage = (command: Command): Command =>
  command
    .option('--outage <region>', 'only what the newest outage of this region has lost', regionId)
    .option('--term <n>', 'with --outage: an earlier one, from `outage list`', (text) =>
      wholeNumber('--term', text, 1, 2 ** 32 - 1),
    )

function addList(group: Command): void {
  const command = group
    .command('list')
    .summary('List the lost transactions of a tenant, an outage or a keyspace.')
    .description(
      'Lists the lost transactions of tenants, an outage or a keyspace on PostgreSQL, each whole, in the order of their commits. ' +
        'Without any of these, it counts the entries of each node and shard. Covers all regions, or the one of --region. Exits ' +
        'with 6 while the list is not complete: a node gives no answer, or has not compared its logs with those of the new owner yet.',
    )
    .argument('[keyspace/tenant...]', 'a keyspace, or tenants of one')
  withOutage(command)
    .option('--sql', 'print the transactions as SQL; review it before you run it')
    .option('--owner <region>', 'only those of tenants that this region owns now: a script for its database', regionId)
    .addOption(new Option('--shard <id>', 'list the entries of this shard instead').argParser(parseShardId))
    .addOption(
      new Option('--limit <n>', 'the maximum number to list; with --sql, the default is all')
        .default(LIMIT_DEFAULT)
        .argParser(limit),
    )
    .action(async (named: string[], options: ListOptions, self: Command) => {
      const context = contextOf(self)
      const { sql = false, shard, owner } = options
      const paths = named.map(parseTenantPath)
      const isChoice = chooses(paths, options, shard)
      if (!isChoice && (owner !== undefined || (sql && shard === undefined)))
        refuse(`${owner === undefined ? '--sql' : '--owner'} needs a tenant such as shop/42, a keyspace or --outage`)
      // A script is to have everything.
      const isAll = sql && self.getOptionValueSource('limit') === 'default'
      await using connection = await connectAnywhere(context, { need: 'map' })
      const { client } = connection
      noteRegion(context)
      if (!isChoice) return await listEntries(context, client, shard, sql, isAll ? Infinity : options.limit)
      const found = await findLost(context, client, paths, options)
      listLost(context, client, found, { sql, owner, limit: isAll ? Infinity : options.limit })
    })
  withExamples(
    command,
    'meridian quarantine list shop/42',
    'meridian quarantine list --outage us-east --sql',
    'meridian quarantine list shop --json',
  )
}

async function listEntries(
  context: CommandContext,
  client: MeridianClient,
  shard: ShardId | undefined,
  sql: boolean,
  count: number,
): Promise<void> {
  const { terminal } = context
  const { shards, silent, pending, complete } = await quarantineIn(context, client, regionsOf(context, client))
  if (shard === undefined) {
    terminal.show(
      () => ({ ...quarantineJson(shards, silent), pending, complete }),
      () => quarantineLines(shards, silent, terminal.layout, pending),
    )
    for (const keyspace of keyspacesWith(client, shards))
      terminal.note(`to see the transactions: meridian quarantine list ${keyspace}`)
  } else {
    const keepers = shards.filter(({ shardId }) => shardId === shard)
    const { entries, more } = await entriesOf(context, client, shard, keepers, count)
    const transactions = transactionsOf(entries)
    if (sql && transactions.length < entries.length)
      refuse(`shard ${shard} has keys and values, not SQL: leave out --sql`)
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
  terminal.note(
    'the list is not complete; start the databases and agents or nodes that are down, and run this command again',
  )
  context.exitWith(EXIT_CODES.findings)
}

function addDrop(group: Command): void {
  const command = group
    .command('drop')
    .summary('Delete the lost transactions of a tenant, an outage or a keyspace.')
    .description(
      'Deletes the lost transactions of tenants, an outage or a keyspace on PostgreSQL, or the entries of one shard. Covers all ' +
        'regions, or the one of --region. The quarantine has the last copy of these writes, so this cannot be undone. A transaction that also changed a tenant that you have not ' +
        'named is kept. Exits with 6 if some are left, or may be.',
    )
    .argument('[keyspace/tenant...]', 'a keyspace, or tenants of one; or the id of a shard')
  withOutage(command)
    .option(
      '--unlisted',
      'only the entries "unlisted" and the rows kept for them, as after a restore; listed transactions stay',
    )
    .option('--yes', 'do not ask')
    .option('--dry-run', 'only show what would be deleted')
    .action(async (named: string[], options: OutageOptions & DropOptions, self: Command) => {
      const context = contextOf(self)
      // The name of a keyspace begins with a letter.
      const [first = '', ...rest] = named
      const shard = /^\d/.test(first) ? parseShardId(first) : undefined
      const paths = (shard === undefined ? named : rest).map(parseTenantPath)
      if (options.unlisted && shard !== undefined) refuse('--unlisted needs a keyspace, a tenant or --outage')
      // A script whose variable is empty must not drop what all tenants have lost.
      if (paths.some(({ keyspace }) => named.includes(`${keyspace}/`)))
        refuse('a tenant is missing after "/"; for a whole keyspace, leave out the "/"')
      if (!chooses(paths, options, shard) && shard === undefined)
        refuse('name what to drop: a tenant such as shop/42, a keyspace or --outage')
      await using connection = await connectAnywhere(context, { need: 'map' })
      const { client } = connection
      noteRegion(context)
      if (shard !== undefined) await dropShard(context, client, shard, options)
      else await dropLost(context, client, await findLost(context, client, paths, options), options)
    })
  withExamples(
    command,
    'meridian quarantine drop shop/42',
    'meridian quarantine drop --outage us-east --dry-run',
    'meridian quarantine drop shop --unlisted',
    'meridian quarantine drop shop --yes',
  )
}

async function dropShard(
  context: CommandContext,
  client: MeridianClient,
  shard: ShardId,
  { yes = false, dryRun = false }: DropOptions,
): Promise<void> {
  const { shards, silent, pending } = await quarantineIn(context, client, regionsOf(context, client))
  const keepers = shards.filter(({ shardId }) => shardId === shard)
  const kept = keepers.reduce((sum, { entries }) => sum + entries, 0n)
  const amount = (entries: bigint): string =>
    `${counted(entries, 'entry', 'entries')} on ${counted(keepers.length, 'node')}`
  if (keepers.length > 0 && !dryRun) await confirm(context, yes, `${amount(kept)} will be deleted. ${LAST_COPY}`, shard)
  const owed = pending.filter(({ shardId }) => shardId === null || shardId === shard)
  let dropped = dryRun ? kept : 0n
  for (const { region, node } of dryRun ? [] : keepers)
    dropped += await client.nodes.dropQuarantine(addressOf(client, region, node), shard, nodeCall(context))
  context.terminal.show(
    () => ({ shardId: shard, dryRun, dropped, nodes: keepers.map(({ node }) => node), silent, pending: owed }),
    () => [`${amount(dropped)} ${dryRun ? 'would be deleted' : 'deleted'}`],
  )
  if (dryRun) context.terminal.note(DRY_RUN_NOTE)
  if (silent.length + owed.length === 0) return
  for (const line of owedLines(silent, owed)) context.terminal.note(line)
  context.terminal.note(
    'entries may be left there; start the databases and agents or nodes that are down, and list them again',
  )
  context.exitWith(EXIT_CODES.findings)
}

function refuse(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

/** Whether tenants, a keyspace or an outage are named. */
function chooses(paths: readonly TenantPath[], { outage, term }: OutageOptions, shard: ShardId | undefined): boolean {
  if (term !== undefined && outage === undefined) refuse('--term needs --outage')
  const isChoice = paths.length > 0 || outage !== undefined
  if (isChoice && shard !== undefined) refuse('name either a shard, or tenants, a keyspace or an outage')
  return isChoice
}

/** In an outage, people add --region to reach a server at all. */
function noteRegion({ options: { region }, terminal }: CommandContext): void {
  if (region !== undefined)
    terminal.note(`only ${region} is asked. A region keeps what it has lost itself: for all, leave out --region`)
}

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
      for await (const entry of client.nodes.quarantine(address, shard, pageCall(context))) {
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

function limit(text: string): number {
  const value = Number(text)
  if (/^[0-9]{1,6}$/.test(text) && value >= 1 && value <= LIMIT_MAX) return value
  throw new InvalidArgumentError(`Write a whole number from 1 to ${LIMIT_MAX}.`)
}
