import { randomBytes } from 'node:crypto'
import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import type { EvacuationOrder, MeridianClient, PlanQuery } from '@meridian/client'
import { pollUntil } from '@meridian/loop'
import type { GetEvacuationResponse, Operation } from '@meridian/protocol'
import { EXIT_CODES } from '@meridian/protocol'
import { MeridianError, operationId, regionId } from '@meridian/topology'
import type { OperationId, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect, connectAt } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { placeFor } from '../../connection/place.ts'
import { reachablePlaces } from '../../connection/reachable-places.ts'
import { copyToSuccessor } from './copy-to-successor.ts'
import { evacuationJson, evacuationLines, progressText } from './print-evacuation.ts'
import { operationJson, operationPage } from '../../print/operations.ts'
import { isFree, plannedJson, plannedLines, plannedOf } from '../../print/planned.ts'
import { contextOf } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

const CONCURRENCY_DEFAULT = 4
const CONCURRENCY_MAX = 64
/** Pause between two looks at how far it is, ms. */
const LOOK_EVERY_MS = 250

interface EvacuationOptions {
  readonly dryRun?: boolean
  readonly concurrency: number
  readonly wait: boolean
}

const concurrencyOption = (): Option =>
  new Option('--concurrency <n>', 'number of transfers at the same time')
    .default(CONCURRENCY_DEFAULT)
    .argParser(concurrency)

const GOES_ON =
  'The operation continues if you interrupt the command; run the same command to follow it again. Exits with 6 when ranges are left; each is ' +
  'listed with the reason.'

export function addRegionEvacuate(group: Command): void {
  const command = group
    .command('evacuate')
    .summary('Transfer every range of a region to other regions.')
    .description(
      'Drains the region, so that it gets no new ranges. Then transfers each of its ranges to the first standby region ' +
        `that can take it, the busiest first. No acknowledged write is lost. ${GOES_ON}`,
    )
    .argument('<region>', 'the region to empty', regionId)
    .addOption(new Option('--to <region>', 'send all ranges to this region').argParser(regionId))
    .option(
      '--with-standbys',
      'before a removal: first copy all that it owns or follows to the region of --to, and wait for that',
    )
    .option('--dry-run', 'only show where each range would go, what it would cost and what prevents it')
    .addOption(concurrencyOption())
    .option('--no-wait', 'return as soon as the evacuation has begun')
    .action(
      async (
        region: RegionId,
        options: EvacuationOptions & { to?: RegionId; withStandbys?: boolean },
        self: Command,
      ) => {
        const context = contextOf(self)
        const { to: target } = options
        const copies =
          options.withStandbys === true ? await copyToSuccessor(context, region, target, options.dryRun === true) : {}
        if (options.dryRun === true) return dryRun(context, { kind: 'evacuate', region, target }, copies)
        const order = { region, verb: 'evacuate', target } as const
        await evacuate(
          context,
          order,
          options,
          `${region} is drained and gets no new ranges until: meridian region return ${region}`,
          copies,
        )
      },
    )
  withExamples(
    command,
    'meridian region evacuate us-east --dry-run',
    'meridian region evacuate us-east --to us-east-2 --with-standbys',
    'meridian region evacuate us-east --concurrency 8 --reason "new kernel"',
  )
}

export function addRegionReturn(group: Command): void {
  const command = group
    .command('return')
    .summary('End a drain and move the ranges back.')
    .description(
      `Ends the drain of a region and transfers back the ranges that it lost by evacuation or takeover. ${GOES_ON}`,
    )
    .argument('<region>', 'the region that gets its ranges back', regionId)
    .option('--dry-run', 'only show which ranges would come back, what it would cost and what prevents it')
    .addOption(concurrencyOption())
    .option('--no-wait', 'return as soon as the return has begun')
    .action(async (region: RegionId, options: EvacuationOptions, self: Command) => {
      const context = contextOf(self)
      if (options.dryRun === true) return dryRun(context, { kind: 'return', region })
      const order = { region, verb: 'return', target: undefined } as const
      await evacuate(context, order, options, `${region} may own ranges again`)
    })
  withExamples(command, 'meridian region return us-east --dry-run', 'meridian region return us-east')
}

async function dryRun(
  context: CommandContext,
  query: Exclude<PlanQuery, { kind: 'range' }>,
  moreJson: object = {},
): Promise<void> {
  await using connection = await connect(context, { need: 'nothing', awayFrom: query.region })
  const { client } = connection
  const plan = plannedOf(await persistently(context, () => client.operations.plan(query, callOptions(context))))
  context.terminal.show(
    () => ({ transfers: plan.map(plannedJson), ...moreJson }),
    () => plannedLines(plan, context.terminal.layout),
  )
  if (!plan.every(isFree)) context.exitWith(EXIT_CODES.findings)
}

/** @param begunNote printed once the evacuation has begun */
async function evacuate(
  context: CommandContext,
  order: Pick<EvacuationOrder, 'region' | 'verb' | 'target'>,
  { concurrency: atOnce, wait }: EvacuationOptions,
  begunNote: string,
  moreJson: object = {},
): Promise<void> {
  const { terminal, clock } = context
  const beganMs = clock.nowMs()
  const request = { ...order, concurrency: atOnce, reason: context.options.reason, requester: requester() }
  await using begun = await begin(context, request)
  terminal.note(begunNote)
  if (!wait) {
    const { first } = begun
    terminal.show(
      () => ({ operation: operationJson(first), ...moreJson }),
      () => operationPage(first, context.now().getTime(), terminal.layout),
    )
    terminal.note(howToGoOn(begun))
    return
  }
  const ended = await toTheEnd(context, begun)
  const tookMs = clock.nowMs() - beganMs
  terminal.show(
    () => ({ ...evacuationJson(order.region, ended, tookMs), ...moreJson }),
    () => evacuationLines(ended, tookMs, terminal.layout),
  )
  if ((ended.operation?.left ?? 0) > 0) context.exitWith(EXIT_CODES.findings)
}

/**
 * Moves all ranges out of a region or back, as part of another command.
 *
 * @param mark stands in the id of the operation, so that it can be found again
 * @returns how many ranges stay where they are
 */
export async function moveRanges(
  context: CommandContext,
  order: Pick<EvacuationOrder, 'region' | 'verb' | 'reason'>,
  mark: string,
): Promise<number> {
  const request = { ...order, target: undefined, concurrency: CONCURRENCY_DEFAULT, requester: requester() }
  await using begun = await begin(context, request, mark)
  return (await toTheEnd(context, begun)).operation?.left ?? 0
}

/** @throws MeridianError TRANSFER_ENDED when somebody aborts it */
async function toTheEnd(context: CommandContext, begun: Begun): Promise<GetEvacuationResponse> {
  const { connection, first } = begun
  let ended: GetEvacuationResponse
  try {
    ended = await follow(context, connection.client, operationId(first.operation), context.clock.nowMs())
  } catch (error) {
    context.terminal.note(`it goes on; ${howToGoOn(begun)}`)
    throw error
  }
  if (ended.operation?.phase === 'aborted') throw aborted(ended.operation)
  return ended
}

function howToGoOn({ connection, first, isElsewhere }: Begun): string {
  const elsewhere = isElsewhere ? ` --region ${connection.place.label}` : ''
  return (
    `watch it: meridian ops show ${first.operation} --watch${elsewhere}; ` +
    `abort it: meridian ops abort ${first.operation}${elsewhere}`
  )
}

interface Begun extends AsyncDisposable {
  readonly connection: Connection
  readonly first: Operation
  /** True if other commands connect to another place by default. */
  readonly isElsewhere: boolean
}

async function begin(context: CommandContext, request: EvacuationOrder, mark = ''): Promise<Begun> {
  const { terminal, options } = context
  const asked = operationId(`${request.verb}:${request.region}:${mark}${randomBytes(4).toString('hex')}`)
  terminal.note(`operation ${asked}`)
  const places = await reachablePlaces(context)
  const place = placeFor(places, options, request.region)
  await using stack = new AsyncDisposableStack()
  const connection = stack.use(await connectAt(context, place, { need: 'nothing' }))
  const { operations } = connection.client
  const first = await persistently(context, () => operations.beginEvacuation(asked, request, callOptions(context)))
  if (first.operation !== asked) terminal.note(`joined operation ${first.operation}, which was running already`)
  const owned = stack.move()
  return { connection, first, isElsewhere: place !== places[0], [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

/** Prints a line for each range that has moved, until the evacuation ends. */
async function follow(
  context: CommandContext,
  { operations }: MeridianClient,
  operation: OperationId,
  beganMs: number,
): Promise<GetEvacuationResponse> {
  const { terminal, clock, signal } = context
  const look = (movedKnown: number) =>
    persistently(context, () => operations.evacuation(operation, movedKnown, callOptions(context)))
  let known = 0
  const news = async (): Promise<GetEvacuationResponse> => {
    const seen = await look(known)
    for (const { rangeId, keyspace, source, target } of seen.moved) {
      terminal.note(`range ${rangeId} of ${keyspace}: ${source} -> ${target}`)
    }
    known += seen.moved.length
    return seen
  }
  await pollUntil(news, (seen) => seen.operation?.ended === true, {
    clock,
    signal,
    everyMs: LOOK_EVERY_MS,
    onWait: (seen) => terminal.progress(progressText(seen, clock.nowMs() - beganMs)),
  })
  return look(0)
}

const aborted = ({ operation, note }: Operation): MeridianError =>
  new MeridianError('TRANSFER_ENDED', `${operation} was aborted: ${note || 'no reason was recorded'}`)

function concurrency(text: string): number {
  const value = Number(text)
  if (/^[0-9]{1,3}$/.test(text) && value >= 1 && value <= CONCURRENCY_MAX) return value
  throw new InvalidArgumentError(`Write a whole number from 1 to ${CONCURRENCY_MAX}.`)
}
