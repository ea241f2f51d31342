import type { Command } from 'commander'
import { Option } from 'commander'
import type { MeridianClient } from '@meridian/client'
import type { Operation } from '@meridian/protocol'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError, operationId, regionId } from '@meridian/topology'
import type { Generation, OperationId, RegionId } from '@meridian/topology'
import { changedOrPresent } from '../../change/already-true.ts'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { followTransfer, persistently } from '../../change/following.ts'
import { parseKeyPath } from '../../input/key-path.ts'
import type { KeyPath } from '../../input/key-path.ts'
import { expectOption, mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { operationJson, operationPage, operationSubject } from '../../print/operations.ts'
import { isFree, plannedJson, plannedLines, plannedOf } from '../../print/planned.ts'
import { rangeJson } from '../../print/ranges.ts'
import { transferJson, transferLine } from '../../print/transfer.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import type { TransferProgress } from '../../change/transfer-progress.ts'
import { callOptions } from '../../change/range-results.ts'

interface TransferOptions extends MutationOptions {
  readonly to: RegionId
  readonly dryRun?: boolean
  readonly wait: boolean
  readonly expectGeneration?: Generation
}

export function addRangeTransfer(group: Command): void {
  const command = group
    .command('transfer')
    .summary('Move a range to another region, with its data.')
    .description(
      'Moves a range and its data to another region. The data is copied, writes stop for a moment, and then the new ' +
        'region owns the range. No acknowledged write is lost. If you interrupt the command, the transfer goes on. Exits ' +
        'with 4 when the transfer was aborted, and a dry run with 6 when something prevents the transfer.',
    )
    .argument('<keyspace/key>', 'a key of the range', parseKeyPath)
    .addOption(new Option('--to <region>', 'the new owner region').argParser(regionId).makeOptionMandatory())
    .option('--dry-run', 'only show what would happen, what it would cost and what prevents it')
    .option('--no-wait', 'return as soon as the transfer has begun')
    .addOption(operationOption())
    .addOption(expectOption('the range'))
    .action(async (path: KeyPath, options: TransferOptions, self: Command) => {
      const context = contextOf(self)
      await using connection = await connect(context, { need: 'regions' })
      if (options.dryRun === true) await dryRun(context, connection.client, path, options.to)
      else await transfer(context, connection.client, path, options)
    })
  withExamples(
    command,
    'meridian range transfer cities/FR --to us-east --dry-run',
    'meridian range transfer cities/FR --to us-east --reason "upgrade of eu-west"',
  )
}

async function dryRun(
  context: CommandContext,
  { operations }: MeridianClient,
  { keyspace, key }: KeyPath,
  target: RegionId,
): Promise<void> {
  const plan = plannedOf(await operations.plan({ kind: 'range', keyspace, key, target }, callOptions(context)))
  context.terminal.show(
    () => ({ transfers: plan.map(plannedJson) }),
    () => plannedLines(plan, context.terminal.layout),
  )
  if (!plan.every(isFree)) context.exitWith(EXIT_CODES.findings)
}

async function transfer(
  context: CommandContext,
  client: MeridianClient,
  { keyspace, key }: KeyPath,
  options: TransferOptions,
): Promise<void> {
  const { terminal, clock } = context
  const beganMs = clock.nowMs()
  const { to: target, expectGeneration } = options
  const order = { keyspace, key, target, reason: context.options.reason }
  const lookup = () => persistently(context, () => client.control.lookup(keyspace, key, false, callOptions(context)))
  const outcome = await changedOrPresent(
    () =>
      mutate(context, options, (id) =>
        persistently(context, () =>
          client.operations.transfer(
            id,
            expectGeneration === undefined ? order : { ...order, expected: expectGeneration },
            callOptions(context),
          ),
        ),
      ),
    ['INVALID_ARGUMENT', 'RANGE_NOT_ACTIVE', 'RANGE_BUSY'],
    async () => {
      const range = await lookup()
      const isSettled = range.status === 'active' || range.status === 'vacant'
      const isExpected = (expectGeneration ?? range.generation) === range.generation
      return range.owner === target && isSettled && isExpected ? range : undefined
    },
  )
  if ('present' in outcome) {
    const { present } = outcome
    const tookMs = Math.round(clock.nowMs() - beganMs)
    return terminal.show(
      () => ({ operation: null, range: rangeJson(present), phases: [], frozenMsMax: null, tookMs, already: true }),
      () => [`nothing to do: ${target} owns range ${present.rangeId} already`],
    )
  }
  const begun = outcome.changed
  const operation = operationId(begun.result.operation)
  if (!options.wait) {
    terminal.show(
      () => ({ operation: operationJson(begun.result) }),
      () => operationPage(begun.result, context.now().getTime(), terminal.layout),
    )
    terminal.note(howToGoOn(operation))
    return
  }
  terminal.note(operationSubject(begun.result))
  let progress: TransferProgress
  try {
    progress = await followTransfer(context, client.operations, begun.result, beganMs)
  } catch (error) {
    terminal.note(`the transfer goes on; ${howToGoOn(operation)}`)
    throw error
  }
  if (progress.operation.phase !== 'done') throw aborted(progress.operation)
  const range = await lookup()
  const tookMs = clock.nowMs() - beganMs
  terminal.show(
    () => transferJson(progress, range, tookMs),
    () => [transferLine(progress, range, tookMs)],
  )
  terminal.note('clients pause longer than the freeze: until the new leaders serve, and their routes have arrived')
}

function aborted({ operation, phase, note }: Operation): MeridianError {
  return new MeridianError('TRANSFER_ENDED', `the transfer ended as ${phase}: ${note || 'no reason was recorded'}`, {
    details: { operation, phase },
  })
}

function howToGoOn(operation: OperationId): string {
  return `watch it: meridian ops show ${operation}; abort it: meridian ops abort ${operation}`
}
