import { Option } from 'commander'
import type { Command } from 'commander'
import { EXIT_CODES, TakeoverServiceDefinition } from '@meridian/protocol'
import { durationMs, MeridianError } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import type { Connection } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { pauseJson, pauseLines } from './print-pause.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { callOptions } from '../../change/range-results.ts'

interface PauseOptions extends MutationOptions {
  readonly for?: number
  readonly until?: string
  readonly dryRun?: boolean
}

const EXAMPLE = 'meridian takeovers pause --for 2h --reason "network maintenance"'

const service = (context: CommandContext, { client }: Connection) =>
  client.calls.of(TakeoverServiceDefinition, callOptions(context))

export function addTakeovers(program: Command): void {
  const group = program
    .command('takeovers')
    .summary('Pause and resume automatic takeovers of regions.')
    .description(
      'One switch for the whole cluster. During a pause, the ranges of a lost region stay with it and take no writes. ' +
        'Nodes inside a region still fail over, transfers go on, and `region failover` still works.',
    )
  withExamples(group, EXAMPLE, 'meridian takeovers status', 'meridian takeovers resume')
  const pausing = group
    .command('pause')
    .summary('Pause automatic takeovers, for at most 24h.')
    .description(
      'Pauses automatic takeovers until the given end, which is at most 24h away. Needs --reason. The pause ends by ' +
        'itself. A second pause replaces the first.',
    )
    .addOption(new Option('--for <duration>', 'how long, such as 30m or 2h').argParser(durationMs).conflicts('until'))
    .option('--until <time>', 'the end, with its time zone, such as 2027-03-01T18:00:00Z')
    .option('--dry-run', 'check the pause, and change nothing')
    .addOption(operationOption())
    .action((options: PauseOptions, self: Command) => pause(contextOf(self), options))
  withExamples(pausing, EXAMPLE, 'meridian takeovers pause --until 2027-03-01T19:00+01:00 --reason firewall')
  const resuming = group
    .command('resume')
    .summary('End the pause early.')
    .description('Ends the pause early. A region that is silent is then taken over at once.')
    .option('--dry-run', 'show the pause that would end, and change nothing')
    .action(({ dryRun = false }: { dryRun?: boolean }, self: Command) => resume(contextOf(self), dryRun))
  withExamples(resuming, 'meridian takeovers resume')
  const showing = group
    .command('status')
    .summary('Show whether takeovers are paused.')
    .description('Shows whether automatic takeovers are paused, why, and until when. Exits with 6 if they are.')
    .action((_: unknown, self: Command) => status(contextOf(self)))
  withExamples(showing, 'meridian takeovers status')
}

async function pause(context: CommandContext, options: PauseOptions): Promise<void> {
  const { for: forMs, until, dryRun = false } = options
  const { terminal } = context
  const { reason } = context.options
  if (reason.trim() === '' || (forMs ?? until) === undefined)
    throw new MeridianError('INVALID_ARGUMENT', `a pause needs --reason, and --for or --until. Example: ${EXAMPLE}`)
  await using connection = await connect(context, { need: 'nothing' })
  const send = (operation: string) =>
    service(context, connection).pauseTakeovers({ reason, forMs, until, operation, validateOnly: dryRun })
  const { operation, result } = dryRun
    ? { operation: null, result: await send('') }
    : await mutate(context, options, send)
  terminal.show(
    () => ({ operation, pause: pauseJson(result.pause), replaced: pauseJson(result.replaced), dryRun }),
    () => (result.pause === undefined ? [] : pauseLines(result.pause, terminal.layout)),
  )
  if (result.replaced !== undefined) terminal.note(`this replaces a pause until ${result.replaced.until}`)
  if (dryRun) terminal.note(DRY_RUN_NOTE)
}

async function resume(context: CommandContext, dryRun: boolean): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  const { ended } = await service(context, connection).resumeTakeovers({ validateOnly: dryRun })
  const done = dryRun ? 'automatic takeovers would be on again' : 'automatic takeovers are on again'
  context.terminal.show(
    () => ({ ended: pauseJson(ended), dryRun }),
    () => [ended === undefined ? 'nothing to do: automatic takeovers are not paused' : done],
  )
  if (dryRun) context.terminal.note(DRY_RUN_NOTE)
}

async function status(context: CommandContext): Promise<void> {
  await using connection = await connect(context, { need: 'nothing' })
  const { pause: present } = await service(context, connection).getTakeovers({})
  context.terminal.show(
    () => ({ pause: pauseJson(present) }),
    () => (present === undefined ? ['automatic takeovers are on'] : pauseLines(present, context.terminal.layout)),
  )
  if (present !== undefined) context.exitWith(EXIT_CODES.findings)
}
