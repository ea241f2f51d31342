import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { NodeOperationServiceDefinition } from '@meridian/protocol'
import type { Decision, ExplainRequest } from '@meridian/protocol'
import { changesText, nodeId, parseShardId, timeOf } from '@meridian/topology'
import type { NodeId, RegionId, ShardId } from '@meridian/topology'
import type { AuditFilter } from './entries.ts'
import { readRecords, SINCE, sinceMs } from './logs.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { knownShard, missingKeyspace } from '../../ask/map-view.ts'
import { whoText } from './print.ts'
import { explanationJson, explanationLines } from './print-explanation.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { regionOfNode } from '../node/commands.ts'
import { callOptions } from '../../change/range-results.ts'

interface Options {
  readonly since?: number
}

const OLDER = 'add what the audit log says of this time, such as 30d'

export function addExplain(program: Command): void {
  const group = program
    .command('explain')
    .summary('Say why a shard, a range or a node is as it is.')
    .description(
      'Says where a shard, a range or a node is and why, what was decided about it lately, and what holds further changes back. ' +
        'The last 1,000 replica moves are remembered, other decisions until the region has another controller. The audit log ' +
        'has all changes: --since adds them.',
    )
  withExamples(group, 'meridian explain shard 12.0', 'meridian explain node us-east-n1')
  const shard = group
    .command('shard')
    .description('Explain the leader, the replicas and the zones of a shard.')
    .argument('<shard>', 'id of the shard', parseShardId)
    .option(SINCE, OLDER, sinceMs)
    .action(async (id: ShardId, { since }: Options, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const known = knownShard(connection.client.router.map, id)
      const older = await changesSince(context, connection, since, { range: known.rangeId })
      await explain(context, connection.client, known.region, { shardId: id }, older)
    })
  withExamples(shard, 'meridian explain shard 12.0', 'meridian explain shard 12.0 --since 30d')
  const range = group
    .command('range')
    .description('Explain the load of a range, and when it is split, merged or transferred.')
    .argument('<keyspace/key>', 'a key of the range', parseKeyPath)
    .option(SINCE, OLDER, sinceMs)
    .action(async ({ keyspace, key }: KeyPath, { since }: Options, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const known = connection.client.router.map.global.ranges.find(keyspace, key)
      if (known === undefined) throw missingKeyspace(connection.client.router, keyspace)
      const older = await changesSince(context, connection, since, { range: known.rangeId })
      // The region that decided a transfer is not the one that is asked now.
      const transfers = (await connection.client.operations.list(true, callOptions(context)))
        .filter(({ kind, rangeId }) => kind === 'transfer' && rangeId === known.rangeId)
        .map(({ startedWallMs: wallMs, source, target, phase, reason }) => ({
          wallMs,
          what: `transfer: ${source} -> ${target} (${phase})`,
          why: reason || 'somebody asked for it',
        }))
      await explain(context, connection.client, known.owner, { rangeId: known.rangeId }, [...older, ...transfers])
    })
  withExamples(range, 'meridian explain range cities/FR', 'meridian explain range cities/FR --since 30d')
  const node = group
    .command('node')
    .description('Explain the state and the load of a data node.')
    .argument('<node>', 'the node', nodeId)
    .option(SINCE, OLDER, sinceMs)
    .action(async (id: NodeId, { since }: Options, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const { client } = connection
      const older = await changesSince(context, connection, since, { node: id })
      await explain(context, client, regionOfNode(context, client, id), { nodeId: id }, older)
    })
  withExamples(node, 'meridian explain node us-east-n1')
}

/** What the audit log says of a range or a node. */
async function changesSince(
  context: CommandContext,
  connection: Connection,
  since: number | undefined,
  about: Pick<AuditFilter, 'range' | 'node'>,
): Promise<readonly Decision[]> {
  if (since === undefined) return []
  const fromMs = context.now().getTime() - since
  const { entries } = await readRecords(context, connection, fromMs)
  return entries.chosen({ ...about, sinceMs: fromMs }).map(({ record }) => ({
    wallMs: BigInt(timeOf(record)),
    what: `${whoText(record)}: ${changesText(record.changes)}`,
    why: record.why ?? record.call ?? '',
  }))
}

async function explain(
  context: CommandContext,
  client: MeridianClient,
  region: RegionId | undefined,
  subject: Partial<ExplainRequest>,
  changes: readonly Decision[],
): Promise<void> {
  const { findings, decisions: remembered } = await client.calls
    .of(NodeOperationServiceDefinition, callOptions(context), region)
    .explain({ shardId: '', nodeId: '', rangeId: 0, ...subject })
  const decisions = [...changes, ...remembered].toSorted((a, b) => Number(a.wallMs - b.wallMs))
  const answer = { findings, decisions }
  context.terminal.show(
    () => explanationJson(answer),
    () => explanationLines(answer, context.now().getTime(), context.terminal.layout),
  )
}
