import type { Command } from 'commander'
import type { ReplicaMove } from '@meridian/protocol'
import { isMeridianError, MeridianError, operationId, regionId } from '@meridian/topology'
import type { ErrorCode, OperationId } from '@meridian/topology'
import { regionsToAsk } from '../../ask/asked-regions.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { operationJson, operationPage } from '../../print/operations.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'
import { rebalance } from '../shard/rebalance.ts'
import { showMove } from '../shard/move.ts'

/** Balancing has no operation id. This and the region stand for one. */
const REBALANCE = 'rebalance:'
/** Then it may be an operation of a region, which can be aborted without the global tier. */
const NOT_FOUND: readonly ErrorCode[] = ['OPERATION_UNKNOWN', 'UNAVAILABLE', 'OUTCOME_UNKNOWN']

export function addOpsAbort(group: Command): void {
  const command = group
    .command('abort')
    .summary('Abort a transfer, an evacuation, a replica move, a rebalancing or a job.')
    .description(
      'Aborts a transfer before its commit. The range stays in its region and accepts writes again. Of an evacuation or a ' +
        'return, transfers that have begun go on, and no further one begins. Of a replica move, the new copy is deleted later. ' +
        'rebalance:REGION pauses the balancing of a region, and takes back the copies that run. Of a drill, the faults end and the ranges go back. Of a restart, no further process ends. A backup stays incomplete. A rollout is taken back before its gate, and stops after it. The deletion of a keyspace cannot be aborted. The command can be repeated ' +
        'safely. Exits with 4 when it is too late to abort.',
    )
    .argument('<operation>', 'its id, or rebalance:REGION', operationId)
    .action(async (operation: OperationId, _: unknown, self: Command) => {
      const context = contextOf(self)
      try {
        await abortInJournal(context, operation)
      } catch (error) {
        if (context.signal.aborted || !isMeridianError(error) || !NOT_FOUND.includes(error.code)) throw error
        if (operation.startsWith(REBALANCE))
          return rebalance(context, regionId(operation.slice(REBALANCE.length)), 'abort', false)
        const move = await abortMove(context, operation, error)
        if (move.phase === 'done') throw new MeridianError('TRANSFER_ENDED', tooLate(move), { details: { operation } })
        showMove(context, move)
      }
    })
  withExamples(
    command,
    'meridian ops abort cli-0d1f --reason "eu-west is needed"',
    'meridian ops abort rebalance:us-east',
  )
}

const tooLate = ({ operation, shardId, to }: ReplicaMove): string =>
  `move ${operation} is done: shard ${shardId} is on ${to}; to move it back: meridian shard move`

async function abortInJournal(context: CommandContext, operation: OperationId): Promise<void> {
  const { terminal } = context
  await using connection = await connect(context, { need: 'nothing' })
  const found = await connection.client.operations.abort(operation, context.options.reason, callOptions(context))
  terminal.show(
    () => ({ operation: operationJson(found) }),
    () => operationPage(found, context.now().getTime(), terminal.layout),
  )
}

/** Only its region has the record of a replica move. @param unknown thrown if none has it */
async function abortMove(
  context: CommandContext,
  operation: OperationId,
  unknown: MeridianError,
): Promise<ReplicaMove> {
  await using connections = new AsyncDisposableStack()
  const regions = await (await regionsToAsk(context, connections))()
  const silent: string[] = []
  const knows = await Promise.all(
    regions.map(async (region) => {
      try {
        const moves = await region.ask(({ operations }, from, call) => operations.moves(from, call))
        return moves.some((move) => move.operation === operation)
      } catch (error) {
        context.signal.throwIfAborted()
        if (!isMeridianError(error)) throw error
        silent.push(region.region)
        return false
      }
    }),
  )
  const home = regions.find((_, at) => knows[at])
  if (home !== undefined) {
    return await persistently(context, () =>
      home.ask(({ operations }, from) => operations.abortMove(operation, from, callOptions(context))),
    )
  }
  if (silent.length === 0) throw unknown
  const message = `${unknown.message}; the replica moves of ${silent.toSorted().join(', ')} could not be read`
  throw new MeridianError(unknown.code, message, { details: unknown.details, cause: unknown })
}
