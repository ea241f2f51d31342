import type { Command } from 'commander'
import { Option } from 'commander'
import { fromWireToken } from '@meridian/protocol'
import type { ShardRecord } from '@meridian/protocol'
import { formatKey, formatToken, keyOfBytes, keyspaceName, nodeId, parseShardId } from '@meridian/topology'
import type { KeyspaceName, NodeId, ShardId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { knownShard, missingKeyspace, shardsOf, shardTotal, unseenText, viewOf } from '../../ask/map-view.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { printable } from '../../print/printable.ts'
import { endJson } from '../../print/ranges.ts'
import { shardJson, shardLines } from './print.ts'
import { contextOf } from '../../program/program.ts'
import { silentRegions, silentText } from '../../ask/silent-regions.ts'
import { callOptions } from '../../change/range-results.ts'
import { rowsShown } from '../../print/table.ts'
import { addShardMove, addShardMoves } from './move.ts'
import { addShardMerge } from './merge.ts'
import { addShardSplit } from './split.ts'

/** Maximum rows on a terminal. */
const ROWS_MAX = 1000

export function addShard(program: Command): void {
  const group = program.command('shard').description('Show shards, cut them, and change their leaders and replicas.')
  withExamples(group, 'meridian shard list cities')

  const list = group
    .command('list')
    .description('List shards in key order, of one keyspace or of all.')
    .argument('[keyspace]', 'name of the keyspace', keyspaceName)
    .action(async (keyspace: KeyspaceName | undefined, _: object, self: Command) => {
      const context = contextOf(self)
      const { terminal } = context
      await using connection = await connect(context, { need: 'map' })
      const view = viewOf(connection.client.router.map, keyspace)
      const { pages, unseen, ranges } = view
      if (keyspace !== undefined && ranges.size === 0) {
        throw missingKeyspace(connection.client.router, keyspace)
      }
      const total = shardTotal(view)
      const shown = Math.min(total, rowsShown(terminal.layout, ROWS_MAX))
      const shards = shardsOf(pages.values()).take(shown)
      if (terminal.json) terminal.listDocument('shards', shards.map(shardJson), { rangesInTransition: unseen })
      else terminal.printAll(shardLines([...shards], terminal.layout))
      if (shown < total) terminal.note(`these are ${shown} of ${total} shards; use --json or a pipe to see all`)
      if (unseen.length > 0) terminal.note(unseenText(unseen))
      for (const region of await silentRegions(context, connection.client))
        if (pages.values().some((page) => page.region === region)) terminal.note(silentText(region))
    })
  withExamples(list, 'meridian shard list', 'meridian shard list cities --json')

  const handOver = group
    .command('hand-over')
    .description('Move the leader of a shard to another of its replicas.')
    .argument('<shard>', 'id of the shard', parseShardId)
    .addOption(new Option('--to <node>', 'the new leader; default: chosen by the controller').argParser(nodeId))
    .addOption(operationOption())
    .action(async (shard: ShardId, options: MutationOptions & { to?: NodeId }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const { control, router } = connection.client
      const known = knownShard(router.map, shard)
      const { operation, result } = await mutate(context, options, (id) =>
        control.handOver(id, shard, options.to, known.region, callOptions(context)),
      )
      const token = formatToken(fromWireToken(result.token))
      const already = result.leader === known.leader && token === formatToken(known.token)
      context.terminal.show(
        () => ({ operation, before: known.leader ?? null, shard: recordJson(result), ...(already && { already }) }),
        () => [
          already
            ? `nothing to do: ${known.leader} leads shard ${shard}, ${token}`
            : `shard ${shard} of ${known.region}: ${known.leader ?? 'nobody'} -> ${printable(result.leader) || 'nobody'}, ${token}`,
        ],
      )
    })
  addShardSplit(group)
  addShardMerge(group)
  addShardMove(group)
  addShardMoves(group)
  withExamples(handOver, 'meridian shard hand-over 12.0', 'meridian shard hand-over 12.0 --to us-east-2')
}

function recordJson(record: ShardRecord) {
  const { generation, epoch } = fromWireToken(record.token)
  return {
    shardId: record.shardId,
    rangeId: record.rangeId,
    keyspace: record.keyspace,
    start: formatKey(keyOfBytes(record.start)),
    end: endJson(keyOfBytes(record.end)),
    region: record.region,
    token: { generation, epoch },
    leader: record.leader === '' ? null : record.leader,
    address: record.leaderAddress === '' ? null : record.leaderAddress,
    replicas: record.replicas.map((replica) => replica.nodeId),
  }
}
