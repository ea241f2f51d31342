import { randomBytes } from 'node:crypto'
import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES, OwnershipServiceDefinition, ResidencyServiceDefinition } from '@meridian/protocol'
import { counted, isMeridianError, keyBytes, maxLagOf, MeridianError, operationId } from '@meridian/topology'
import type { KeyspaceName, NodeRecord, OperationId, RangeDescriptor } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { confirm } from '../../input/confirm.ts'
import { connect } from '../../connection/connection.ts'
import type { Action } from './cluster-state.ts'
import { exported } from './exported.ts'
import { planOf } from './plan.ts'
import type { Change } from './plan.ts'
import { forecastTenants, ordersOf } from './tenant-forecast.ts'
import { unlistedIn } from './unlisted.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { followTransfer, persistently } from '../../change/following.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { untilDone } from '../ops/wait.ts'
import { callOptions } from '../../change/range-results.ts'
import { warnOfOneSite } from '../../change/site-warnings.ts'
import { FORCE, sendOrders } from '../tenant/place.ts'

const SETTLE_MS_MAX = 60_000
const AGAIN_AFTER_MS = 500
const MAKE_SMALLER =
  'Give each keyspace a file of its own, and do not use --prune. Or remove the entries that differ from the one before only in their start'

interface Options {
  readonly file: string
  readonly dryRun?: boolean
  readonly failBack?: boolean
  readonly revoke?: boolean
  readonly prune?: boolean
  readonly yes?: boolean
  readonly force?: boolean
}

export function addApply(program: Command): void {
  const apply = program
    .command('apply')
    .summary('Make the cluster as a file says.')
    .description(
      'Shows its plan and carries it out. Deletes nothing without --prune, and can be repeated. Exits with 6 if a difference stays.',
    )
    .requiredOption('-f, --file <file>', 'the desired state, in YAML')
    .option('--dry-run', 'only show the plan')
    .option('--fail-back', 'also move back ranges that a takeover or an evacuation moved')
    .option('--revoke', 'also take from those in the file the roles that it does not list')
    .option('--prune', 'also delete the keyspaces, roles and grants that the file does not name')
    .option('--force', FORCE)
    .option('--yes', 'do not ask before keyspaces are deleted')
    .action((options: Options, self: Command) => run(contextOf(self), options, false))
  withExamples(apply, 'meridian apply -f cluster.yaml --dry-run')
  const diff = program
    .command('diff')
    .summary('Compare the cluster with a file.')
    .description('Shows what apply would change. Exits with 6 if the cluster differs from the file.')
    .requiredOption('-f, --file <file>', 'the desired state, in YAML')
    .option('--prune', 'also count the keyspaces, roles and grants that the file does not name')
    .action((options: Options, self: Command) => run(contextOf(self), options, true))
  withExamples(diff, 'meridian diff -f cluster.yaml')
  const exporting = program
    .command('export')
    .description('Print keyspaces, settings and roles as a file for apply.')
    .option('--schema', 'print the JSON Schema of the file instead')
    .action(async ({ schema }: { schema?: boolean }, self: Command) => {
      const context = contextOf(self)
      const { desiredExcess, desiredSchema, yamlText } = await import('@meridian/deploy/desired')
      if (schema === true) return context.terminal.document(desiredSchema())
      await using connection = await connect(context, { need: 'nothing' })
      const { exportedCluster } = await import('./cluster-state.ts')
      const { ranges, nodes } = await withMapIfNeeded(context, await describedRanges(context, connection.client))
      const cluster = await exportedCluster(context, connection.client)
      let excess: string | undefined
      context.terminal.show(
        () => ({ ...exported(ranges, nodes, 'json'), ...cluster }),
        () => {
          const text = yamlText({ ...exported(ranges, nodes, 'yaml'), ...cluster })
          excess = desiredExcess(text)
          return text.trimEnd().split('\n')
        },
      )
      if (excess === undefined) return
      context.terminal.note(`the file has ${excess}, which apply does not read. ${MAKE_SMALLER}`)
      context.exitWith(EXIT_CODES.findings)
    })
  withExamples(exporting, 'meridian export', 'meridian export --schema')
}

async function run(context: CommandContext, options: Options, isDiff: boolean): Promise<void> {
  const { file, dryRun = isDiff, failBack, revoke = false, prune = false, yes = false } = options
  const { terminal } = context
  const [{ parseDesired, readDesired }, { accessActions, settingsActions }] = await Promise.all([
    import('@meridian/deploy/desired'),
    import('./cluster-state.ts'),
  ])
  const text = await readDesired(file)
  const desired = parseDesired(text, file)
  await using connection = await connect(context, { need: 'map' })
  const { client } = connection
  const { ranges, nodes } = withMap(client, await describedRanges(context, client))
  const regions = [...client.router.map.global.regions.keys()]
  const plan = planOf(desired, ranges, regions, { failBack, nodes })
  const access = await accessActions(context, client, desired, { regions, revoke, prune })
  const problems = [...plan.problems, ...access.problems]
  // Throws, with the line of each problem.
  if (problems.length > 0) parseDesired(text, file, problems)
  const placements = (desired.keyspaces ?? []).flatMap(({ name: keyspace, ranges: entries, tenants = [] }) =>
    [...entries, ...tenants].map(({ owner, standbys = [] }) => ({ keyspace, owner, standbys })),
  )
  warnOfOneSite(context, client, placements)
  const others = unlistedIn(desired, ranges)
  const deleted = prune ? others.keyspaces : []
  // Only a server can check settings, so they come first. Grants can end the rights of the caller, so they come last.
  const steps: Action[] = [
    ...(await settingsActions(context, client, desired)),
    ...plan.steps.map(({ change, text: says }) => ({
      kind: change.kind,
      keyspace: change.keyspace,
      text: says,
      take: () => carryOut(context, client, newOperation(), change, options.force),
    })),
    ...deleted.map((keyspace) => ({
      kind: 'delete-keyspace',
      keyspace,
      text: `${keyspace}: DELETE the keyspace`,
      take: () => deleteKeyspace(context, client, keyspace),
    })),
    ...access.actions,
  ]
  const held = [...plan.held, ...access.held]
  const unlisted = [
    ...(prune ? [] : others.keyspaces.map((keyspace) => `keyspace ${keyspace}; --prune deletes it`)),
    ...others.bounds,
    ...access.unlisted,
  ]
  const planned = steps.map((step) => printable(step.text))
  if (dryRun && !isDiff) for (const step of steps) await step.check?.()
  const changes = plan.steps.map(({ change }) => change)
  const forecasts = dryRun && !isDiff ? await forecastTenants(context, client, changes) : []
  const isPrevented = options.force !== true && forecasts.some(({ brokenStatements }) => brokenStatements.length > 0)
  if (!dryRun) {
    if (steps.length > 1) for (const line of ['plan:', ...planned.map((each) => `  ${each}`)]) terminal.note(line)
    await confirm(context, yes || deleted.length === 0, `All data of ${deleted.join(', ')} will be deleted.`, 'delete')
    for (const [at, step] of steps.entries()) {
      terminal.note(`step ${at + 1} of ${steps.length}: ${planned[at]}`)
      await step.take()
    }
  }
  terminal.show(
    () => ({
      dryRun,
      steps: steps.map(({ kind, keyspace, text: says }) => ({ kind, keyspace, text: says })),
      held,
      unlisted,
      ...(forecasts.length > 0 && { forecasts }),
    }),
    () => [
      ...(dryRun || steps.length === 0 ? planned : [`${counted(steps.length, 'step')} done`]),
      ...(steps.length + held.length === 0 ? ['the cluster is as the file says'] : []),
      ...(isPrevented ? ['prevented: statements would be refused afterwards. Proceed anyway with --force'] : []),
      ...held.map((line) => printable(`left alone: ${line}`)),
      ...unlisted.map((line) => printable(`not in the file: ${line}`)),
    ],
  )
  if (dryRun && !isDiff) terminal.note(DRY_RUN_NOTE)
  if (held.length > 0 || isPrevented || (isDiff && steps.length > 0)) context.exitWith(EXIT_CODES.findings)
}

/** Only tenants need the map. */
async function withMapIfNeeded(
  context: CommandContext,
  listed: RangeDescriptor[],
): Promise<ReturnType<typeof withMap>> {
  if (listed.every(({ pool }) => pool === undefined)) return { ranges: listed, nodes: [] }
  await using connection = await connect(context, { need: 'map' })
  return withMap(connection.client, listed)
}

/** Adds what only the map has. */
function withMap(
  { router: { map } }: MeridianClient,
  listed: readonly RangeDescriptor[],
): { ranges: RangeDescriptor[]; nodes: NodeRecord[] } {
  const { ranges, regions } = map.global
  return {
    ranges: listed.map((range) => {
      const cutFor = ranges.get(range.keyspace, range.start)?.cutFor
      return { ...withReturnTo(range, ranges.find(range.keyspace, range.start)), ...(cutFor && { cutFor }) }
    }),
    nodes: [...regions.keys()].flatMap((region) => [...map.region(region).nodes.values()]),
  }
}

/** A listing lacks `returnTo`, and the map has it. If the map is behind, a move that it has not seen may be a takeover. */
function withReturnTo(listed: RangeDescriptor, mapped: RangeDescriptor | undefined): RangeDescriptor {
  const returnTo = mapped?.returnTo ?? (mapped?.owner === listed.owner ? undefined : mapped?.owner)
  return returnTo === undefined ? listed : { ...listed, returnTo }
}

/** Nobody needs to know it: `apply` is repeated from the state, not by an id. */
const newOperation = (): OperationId => operationId(`apply-${randomBytes(8).toString('hex')}`)

/** All ranges, except those that a drill makes for itself. */
async function describedRanges(context: CommandContext, { control }: MeridianClient): Promise<RangeDescriptor[]> {
  const { ranges } = await control.list(undefined, false, callOptions(context))
  return ranges.filter(({ keyspace }) => !/^drill-[0-9a-f]{8}$/.test(keyspace))
}

async function deleteKeyspace(
  context: CommandContext,
  { calls, operations }: MeridianClient,
  keyspace: KeyspaceName,
): Promise<void> {
  const request = {
    operation: newOperation(),
    keyspace,
    reason: context.options.reason,
    requester: requester(),
    dryRun: false,
  }
  const { job } = await persistently(context, () =>
    calls.of(OwnershipServiceDefinition, callOptions(context)).deleteKeyspace(request),
  )
  if (job?.ended === false) await untilDone(context, operations, operationId(job.operation))
}

/** The step before may have left a shard whose leader does not serve yet. */
async function onceSettled<T>({ clock, signal }: CommandContext, request: () => Promise<T>): Promise<T> {
  for (const untilMs = clock.nowMs() + SETTLE_MS_MAX; ; await clock.sleep(AGAIN_AFTER_MS, signal)) {
    try {
      return await request()
    } catch (error) {
      if (!isMeridianError(error, 'NOT_SERVING') || clock.nowMs() > untilMs) throw error
    }
  }
}

async function carryOut(
  context: CommandContext,
  { calls, control, operations }: MeridianClient,
  id: OperationId,
  change: Change,
  force: boolean | undefined,
): Promise<unknown> {
  const { keyspace } = change
  const call = callOptions(context)
  const send = <T>(request: () => Promise<T>): Promise<T> => persistently(context, () => onceSettled(context, request))
  switch (change.kind) {
    case 'create-keyspace': {
      const { pool, keyspaceResidency: residency } = change.placement ?? {}
      const how = { ...call, ...(pool && { pool }), ...(residency && { residency }) }
      return send(() => control.createKeyspace(id, keyspace, change.owner, change.standbys, how))
    }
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
    case 'set-policy': {
      const policy = { ...change, maxLagMs: maxLagOf(change) }
      return send(() => operations.setPolicy(id, { keyspace, key: change.start }, policy, call))
    }
    case 'activate':
      return send(() =>
        control.open(
          id,
          keyspace,
          change.openings.map(({ start }) => ({ start, shardBounds: [] })),
          call,
        ),
      )
    case 'place-tenants': {
      const orders = ordersOf(change)
      const { operation } = await sendOrders(context, { calls }, keyspace, { tenants: orders, force }, id)
      return operation && untilDone(context, operations, id)
    }
    case 'transfer': {
      const order = { keyspace, key: change.start, target: change.target, reason: context.options.reason }
      const begun = await send(() => operations.transfer(id, order, call))
      const { phase, note } = (await followTransfer(context, operations, begun, context.clock.nowMs())).operation
      if (phase !== 'done') throw new MeridianError('TRANSFER_ENDED', `the transfer ended as ${phase}: ${note}`)
      return undefined
    }
  }
}
