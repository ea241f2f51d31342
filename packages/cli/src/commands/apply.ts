import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES, ResidencyServiceDefinition } from '@meridian/protocol'
import { isMeridianError, keyBytes, MeridianError } from '@meridian/topology'
import type { OperationId } from '@meridian/topology'
import { withExamples } from '../command-help.ts'
import { connect } from '../connection.ts'
import { exported, planOf } from '../desired/plan.ts'
import type { Change } from '../desired/plan.ts'
import { followTransfer, persistently } from '../following.ts'
import { mutate } from '../mutation.ts'
import { printable } from '../printable.ts'
import { contextOf } from '../program.ts'
import type { CommandContext } from '../program.ts'
import { callOptions } from './range-results.ts'

interface Options {
  readonly file: string
  readonly dryRun?: boolean
  readonly failBack?: boolean
  readonly revoke?: boolean
}

export function addApply(program: Command): void {
  const apply = program
    .command('apply')
    .summary('Make the cluster as a file says.')
    .description(
      'Shows its plan and carries it out. Deletes nothing, and can be repeated. Exits with 6 if a difference stays.',
    )
    .requiredOption('-f, --file <file>', 'the desired state, in YAML')
    .option('--dry-run', 'only show the plan')
    .option('--fail-back', 'also move back ranges that a takeover or an evacuation moved')
    .option('--revoke', 'also take from those in the file the roles that it does not list')
    .action((options: Options, self: Command) => run(contextOf(self), options, false))
  withExamples(apply, 'meridian apply -f cluster.yaml --dry-run')
  const diff = program
    .command('diff')
    .summary('Compare the cluster with a file.')
    .description('Shows what apply would change. Exits with 6 if the cluster differs from the file.')
    .requiredOption('-f, --file <file>', 'the desired state, in YAML')
    .action((options: Options, self: Command) => run(contextOf(self), { ...options, dryRun: true }, true))
  withExamples(diff, 'meridian diff -f cluster.yaml')
  const exporting = program
    .command('export')
    .description('Print keyspaces, settings and roles as a file for apply.')
    .option('--schema', 'print the JSON Schema of the file instead')
    .action(async ({ schema }: { schema?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { desiredSchema, yamlText } = await import('@meridian/deploy/desired')
      if (schema === true) return context.terminal.document(desiredSchema())
      await using connection = await connect(context, { need: 'nothing' })
      const { exportedCluster } = await import('../desired/cluster-state.ts')
      const { ranges } = await connection.client.control.list(undefined, false, callOptions(context))
      const file = { ...exported(ranges), ...(await exportedCluster(context, connection.client)) }
      context.terminal.show(
        () => file,
        () => yamlText(file).trimEnd().split('\n'),
      )
    })
  withExamples(exporting, 'meridian export', 'meridian export --schema')
}

async function run(
  context: CommandContext,
  { file, dryRun = false, failBack, revoke = false }: Options,
  isDiff: boolean,
): Promise<void> {
  const { terminal } = context
  const [{ readConfig }, { parseDesired }, { accessActions, settingsActions }] = await Promise.all([
    import('@meridian/deploy'),
    import('@meridian/deploy/desired'),
    import('../desired/cluster-state.ts'),
  ])
  const text = await readConfig(file)
  const desired = parseDesired(text, file, () => [])
  await using connection = await connect(context, { need: 'map' })
  const { client } = connection
  const { ranges } = await client.control.list(undefined, false, callOptions(context))
  const regions = [...client.router.map.global.regions.keys()]
  const plan = planOf(desired, ranges, regions, failBack)
  const access = await accessActions(context, client, desired, { regions, revoke })
  const problems = [...plan.problems, ...access.problems]
  // Throws, with the line of each problem.
  if (problems.length > 0) parseDesired(text, file, () => problems)
  // Only a server can check settings, so they come first. Grants can end the rights of the caller, so they come last.
  const steps = [
    ...(await settingsActions(context, client, desired)),
    ...plan.steps.map(({ change, text: says }) => ({
      kind: change.kind,
      keyspace: change.keyspace,
      text: says,
      take: () => mutate(context, {}, (operation) => carryOut(context, client, operation, change)),
    })),
    ...access.actions,
  ]
  const held = [...plan.held, ...access.held]
  const lines = [...steps.map((step) => step.text), ...held.map((line) => `left alone: ${line}`)].map(printable)
  if (!dryRun) {
    for (const line of lines) terminal.note(line)
    for (const [at, step] of steps.entries()) {
      terminal.note(`step ${at + 1} of ${steps.length}: ${printable(step.text)}`)
      await step.take()
    }
  }
  terminal.show(
    () => ({
      dryRun,
      steps: steps.map(({ kind, keyspace, text: says }) => ({ kind, keyspace, text: says })),
      held,
    }),
    () =>
      lines.length === 0
        ? ['the cluster is as the file says']
        : dryRun
          ? lines
          : [`steps done: ${steps.length}; left alone: ${held.length}`],
  )
  if (held.length > 0 || (isDiff && steps.length > 0)) context.exitWith(EXIT_CODES.findings)
}

async function carryOut(
  context: CommandContext,
  { calls, control, operations }: MeridianClient,
  id: OperationId,
  change: Change,
): Promise<unknown> {
  const { keyspace } = change
  const call = callOptions(context)
  const send = <T>(request: () => Promise<T>): Promise<T> => persistently(context, request)
  switch (change.kind) {
    case 'create-keyspace':
      return send(() =>
        control.createKeyspace(id, keyspace, change.owner, change.standbys, { ...call, ...change.placement }),
      )
    case 'split':
      return send(() => control.split(id, keyspace, change.at, [], call)).catch(async (error: unknown) => {
        if (!isMeridianError(error, 'SPLIT_NOT_AT_SHARD_BOUND')) throw error
        for (const key of change.at) await send(() => control.splitShard(id, keyspace, key, false, call))
      })
    case 'assign':
      return send(() => control.assign(id, keyspace, change.assignments, [], call))
    case 'set-replication':
      return send(() => control.setReplication(id, keyspace, change.starts, change.policy, call))
    case 'set-residency': {
      const { key, regions } = change
      const request = {
        operation: id,
        keyspace,
        key: key === undefined ? undefined : Buffer.from(keyBytes(key)),
        validateOnly: false,
      }
      const server = () => calls.of(ResidencyServiceDefinition, call)
      return send(() =>
        regions ? server().setResidency({ ...request, regions: [...regions] }) : server().clearResidency(request),
      )
    }
    case 'set-policy':
      return send(() =>
        operations.setPolicy(id, { keyspace, key: change.start }, { ...change, maxLagMs: change.maxLagMs }, call),
      )
    case 'activate':
      return send(() =>
        control.open(
          id,
          keyspace,
          change.openings.map(({ start }) => ({ start, shardBounds: [] })),
          call,
        ),
      )
    case 'transfer': {
      const order = { keyspace, key: change.start, target: change.target, reason: context.options.reason }
      const begun = await send(() => operations.transfer(id, order, call))
      const { phase, note } = (await followTransfer(context, operations, begun, context.clock.nowMs())).operation
      if (phase !== 'done') throw new MeridianError('TRANSFER_ENDED', `the transfer ended as ${phase}: ${note}`)
      return undefined
    }
  }
}
