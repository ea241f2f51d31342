import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import { EXIT_CODES, JobServiceDefinition } from '@meridian/protocol'
import { counted, MeridianError, operationId, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { operationContext } from '../../change/operation-context.ts'
import { operationJson } from '../../print/operations.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { untilDone } from '../ops/wait.ts'
import { callOptions } from '../../change/range-results.ts'

interface RestartOptions extends MutationOptions {
  readonly job?: boolean
  readonly wait: boolean
  readonly dryRun?: boolean
  readonly before?: Date
}

export function addRegionRestart(group: Command): void {
  const command = group
    .command('restart')
    .summary('Restart the nodes and servers of a region, one by one.')
    .description(
      'Restarts the data nodes and region servers of a region while it serves. Each process first hands over what it ' +
        'leads, then ends; what runs it (region up, systemd, Compose or Kubernetes) starts it again. The next one ' +
        'follows when all processes serve and all replicas are in sync. etcd and NATS are not restarted. If you ' +
        'interrupt the command, it says how to go on. With --job, the servers do it, and it goes on without the command.',
    )
    .argument('<region>', 'the region', regionId)
    .option('--dry-run', 'only show what would be restarted, and in which order; exits with 6 if it would have to wait')
    .addOption(
      new Option('--before <time>', 'only processes that started before this time, as 2026-12-23T12:00:00Z').argParser(
        time,
      ),
    )
    .option('--job', 'let the servers do it; see it with "meridian ops"')
    .option('--no-wait', 'with --job: return when it has begun')
    .addOption(operationOption())
    .action(async (region: RegionId, options: RestartOptions, self: Command) => {
      const context = contextOf(self)
      if (options.job === true) return restartByJob(context, region, options)
      if (!options.wait || options.operation !== undefined)
        throw new MeridianError('INVALID_ARGUMENT', '--no-wait and --operation need --job')
      const { restartRegion } = await import('@meridian/operations')
      await using connection = await connect(context, { need: 'map' })
      const { before = context.now(), dryRun = false } = options
      const result = await restartRegion({ region, before, dryRun }, operationContext(context, connection.client))
      const { restarted, lacks = [] } = result
      context.terminal.show(
        () => ({ region, before: before.toISOString(), ...result }),
        () =>
          dryRun
            ? planLines(
                restarted.map(({ id }) => id),
                lacks,
              )
            : [`${counted(restarted.length, 'process', 'processes')} of ${region} restarted`],
      )
      if (dryRun && lacks.length > 0) context.exitWith(EXIT_CODES.findings)
    })
  withExamples(
    command,
    'meridian region restart us-east --dry-run',
    'meridian region restart us-east',
    'meridian region restart us-east --job --no-wait',
  )
}

const planLines = (due: readonly string[], lacks: readonly string[]): string[] =>
  [...due.map((id, at) => `${at + 1}. ${id}`), ...lacks.map((lack) => `first: ${lack}`)].map(printable)

async function restartByJob(context: CommandContext, region: RegionId, options: RestartOptions): Promise<void> {
  const { terminal } = context
  const { dryRun = false } = options
  // Its servers are away for a moment each.
  await using connection = await connect(context, { need: 'nothing', awayFrom: region })
  const { calls, operations } = connection.client
  const before = options.before?.toISOString() ?? ''
  const request = { region, before, validateOnly: dryRun, reason: context.options.reason, requester: requester() }
  const ask = (operation: string) =>
    persistently(context, () =>
      calls.of(JobServiceDefinition, callOptions(context)).restartRegion({ ...request, operation }),
    )
  const { operation: begun, ...plan } = dryRun ? await ask('') : (await mutate(context, options, ask)).result
  for (const warning of plan.warnings) terminal.note(`warning: ${printable(warning)}`)
  const job = begun && options.wait ? await untilDone(context, operations, operationId(begun.operation)) : begun
  terminal.show(
    () => ({ region, dryRun, ...plan, job: job ? operationJson(job) : null }),
    () =>
      job === undefined
        ? planLines(plan.processes, plan.lacks)
        : [printable(job.ended ? job.note : `begun: meridian ops wait ${job.operation}`)],
  )
  if (dryRun && plan.lacks.length > 0) context.exitWith(EXIT_CODES.findings)
}

function time(text: string): Date {
  const date = new Date(text)
  if (Number.isNaN(date.getTime())) throw new InvalidArgumentError('write a time as 2026-12-23T12:00:00Z')
  return date
}
