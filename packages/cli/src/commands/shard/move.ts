import type { Command } from 'commander'
import { Option } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import { PreviewServiceDefinition } from '@meridian/protocol'
import type { ReplicaMove } from '@meridian/protocol'
import { MeridianError, nodeId, operationId, parseShardId } from '@meridian/topology'
import type { OperationId, ShardId } from '@meridian/topology'
import { changedOrPresent } from '../../change/already-true.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { knownShard } from '../../ask/map-view.ts'
import type { ShardView } from '../../ask/map-view.ts'
import { isMoved } from './move-check.ts'
import type { MoveOrder } from './move-check.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { moveJson, moveLines } from './print-moves.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { showing, WATCH_HELP } from '../../ask/watching.ts'
import { callOptions } from '../../change/range-results.ts'

/** Pause between two checks of a replica move, ms. */
const LOOK_EVERY_MS = 250

interface MoveOptions extends MutationOptions, MoveOrder {
  readonly dryRun?: boolean
  readonly wait: boolean
}

export function addShardMove(group: Command): void {
  const command = group
    .command('move')
    .summary('Move a replica of a shard to another node of its region.')
    .description(
      'Moves one replica of a shard to another node of its region. The new replica is filled first, then replaces the ' +
        'old one. If you interrupt the command, the move goes on. Exits with 4 when the move was aborted.',
    )
    .argument('<shard>', 'id of the shard', parseShardId)
    .addOption(new Option('--from <node>', 'node that loses the replica').argParser(nodeId).makeOptionMandatory())
    .addOption(
      new Option('--to <node>', 'node that gets the replica; default: chosen by the controller').argParser(nodeId),
    )
    .option('--dry-run', 'only show where the replica would go, and whether that is possible now')
    .option('--no-wait', 'return as soon as the move has begun')
    .addOption(operationOption())
    .action(async (shard: ShardId, options: MoveOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'map' })
      const { client } = connection
      const known = knownShard(client.router.map, shard)
      if (options.dryRun === true) await dryRun(context, client, known, options)
      else await move(context, client, known, options)
    })
  withExamples(command, 'meridian shard move 12.0 --from us-east-n1 --to us-east-n4')
}

async function dryRun(
  context: CommandContext,
  { calls, router: { map } }: MeridianClient,
  shard: ShardView,
  options: MoveOptions,
): Promise<void> {
  if (isMoved(map, shard, options)) return showMoved(context, shard, options)
  const { shardId } = shard
  const { from, to = '' } = options
  const { to: target } = await calls
    .of(PreviewServiceDefinition, callOptions(context), shard.region)
    .previewMove({ shardId, from, to })
  context.terminal.show(
    () => ({ dryRun: true, shardId, from, targets: [target], handsOver: shard.leader === from }),
    () => [
      `the replica of shard ${shardId} would move from ${from} to ${target}`,
      ...(shard.leader === from ? [`${from} leads the shard, and would hand it over first`] : []),
      DRY_RUN_NOTE,
    ],
  )
}

function showMoved({ terminal }: CommandContext, { shardId, replicas }: ShardView, options: MoveOptions): void {
  terminal.show(
    () => ({ move: null, already: true, dryRun: options.dryRun ?? false }),
    () => [`nothing to do: shard ${shardId} has no replica on ${options.from}; it is on ${replicas.join(', ')}`],
  )
}

async function move(
  context: CommandContext,
  { operations, router }: MeridianClient,
  shard: ShardView,
  options: MoveOptions,
): Promise<void> {
  const { terminal, clock, signal } = context
  const { region } = shard
  const order = { shard: shard.shardId, from: options.from, to: options.to }
  const outcome = await changedOrPresent(
    () =>
      mutate(context, options, (id) =>
        persistently(context, () => operations.moveReplica(id, order, region, callOptions(context))),
      ),
    ['INVALID_ARGUMENT'],
    () => (isMoved(router.map, shard, options) ? shard : undefined),
  )
  if ('present' in outcome) return showMoved(context, shard, options)
  const { operation, result } = outcome.changed
  let seen = result
  const look = async (): Promise<ReplicaMove> => {
    const moves = await persistently(context, () => operations.moves(region, callOptions(context)))
    return moves.find((each) => each.operation === operation) ?? lost(operation)
  }
  const onWait = ({ phase, note }: ReplicaMove): void => terminal.progress(`${phase}${note === '' ? '' : `: ${note}`}`)
  try {
    if (options.wait)
      seen = await pollUntil(look, hasEnded, { clock, signal, everyMs: LOOK_EVERY_MS, first: seen, onWait })
  } catch (error) {
    terminal.note(
      `the move goes on; watch it: meridian shard moves --region ${region}; abort it: meridian ops abort ${operation}`,
    )
    throw error
  }
  if (seen.phase === 'aborted') {
    throw new MeridianError('TRANSFER_ENDED', `the move was aborted: ${seen.note || 'no reason was recorded'}`, {
      details: { operation },
    })
  }
  showMove(context, seen)
}

export function addShardMoves(group: Command): void {
  const command = group
    .command('moves')
    .summary('List replica moves.')
    .description('Lists running and recent replica moves in the region of --region. To abort one: meridian ops abort')
    .option('--watch', WATCH_HELP)
    .addOption(new Option('--abort <operation>').argParser(operationId).hideHelp())
    .action(async (options: { watch?: boolean; abort?: OperationId }, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'nothing' })
      const { operations } = connection.client
      const { abort } = options
      if (abort !== undefined) {
        showMove(
          context,
          await persistently(context, () => operations.abortMove(abort, undefined, callOptions(context))),
        )
        return
      }
      await showing(context, options.watch ?? false, async () => {
        const moves = await operations.moves(undefined, callOptions(context))
        return {
          json: { moves: moves.map(moveJson) },
          lines: moveLines(moves, context.now().getTime(), context.terminal.layout),
        }
      })
    })
  withExamples(command, 'meridian shard moves --region us-east')
}

export function showMove(context: CommandContext, move: ReplicaMove): void {
  context.terminal.show(
    () => ({ move: moveJson(move) }),
    () => moveLines([move], context.now().getTime(), context.terminal.layout),
  )
}

const hasEnded = ({ phase }: ReplicaMove): boolean => phase === 'done' || phase === 'aborted'

function lost(operation: OperationId): never {
  throw new MeridianError('OPERATION_UNKNOWN', `the region no longer has a record of move ${operation}`)
}
