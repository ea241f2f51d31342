import { Option } from 'commander'
import type { Command } from 'commander'
import type { MeridianClient } from '@meridian/client'
import { EXIT_CODES, TenantServiceDefinition } from '@meridian/protocol'
import type { PlaceTenantsRequest, PlaceTenantsResponse, TenantOrder } from '@meridian/protocol'
import { counted, formatMs, MeridianError, operationId, regionId, TENANT_ORDERS_MAX } from '@meridian/topology'
import type { KeyspaceName, OperationId, RegionId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { persistently } from '../../change/following.ts'
import { mutate, operationOption } from '../../change/mutation.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { operationJson } from '../../print/operations.ts'
import { changeLines } from './print.ts'
import { printable } from '../../print/printable.ts'
import { contextOf } from '../../program/program.ts'
import type { CommandContext } from '../../program/program.ts'
import { requester } from '../../change/requester.ts'
import { regionList } from '../range/standby-options.ts'
import { untilDone } from '../ops/wait.ts'
import { callOptions } from '../../change/range-results.ts'
import type { Move } from './moves-file.ts'
import { parseTenantPath, tenantIn } from './tenant-path.ts'
import type { TenantPath } from './tenant-path.ts'

export interface PlaceOptions extends MutationOptions {
  readonly standbys?: readonly RegionId[]
  readonly dryRun?: boolean
  readonly force?: boolean
  readonly wait: boolean
}

export const AS_A_JOB =
  'The servers continue if you interrupt the command; meridian ops abort stops them. Exits with 4 unless all is done, and a dry run ' +
  `with ${EXIT_CODES.findings} if something prevents it.`

export const FORCE = 'place tenants although statements that the proxies have seen would be refused afterwards'

const placing = (command: Command): Command =>
  asJob(
    command.option(
      '--standbys <region,...>',
      'the standbys afterwards, or "none"; default: as many as before',
      regionList,
    ),
  )

export const asJob = (command: Command): Command =>
  command
    .option('--dry-run', 'only check, and show what would change')
    .option('--force', FORCE)
    .option('--no-wait', 'return as soon as the job has begun')
    .addOption(operationOption())

/** Regions as `TenantOrder` has them. */
export const orderedList = (regions: readonly string[] | undefined): string[] =>
  regions?.length === 0 ? ['none'] : [...(regions ?? [])]

function misused(message: string): never {
  throw new MeridianError('INVALID_ARGUMENT', message)
}

export function addTenantMove(group: Command): void {
  const command = group
    .command('move')
    .summary('Move one tenant, or all of a file, to other regions.')
    .description(
      `Copies the rows, compares them, and switches the owner. Writes pause for a moment, and none is lost. ${AS_A_JOB}`,
    )
    .argument('<keyspace[/tenant]>', 'the tenant; with --from-file, the keyspace', parseTenantPath)
    .option('--to <region>', 'the new owner; for a file, that of the lines without a region', regionId)
    .option('--from-file <file>', `CSV with the columns tenant and region; at most ${TENANT_ORDERS_MAX} tenants`)
  placing(command).action(
    async (path: TenantPath, options: PlaceOptions & { to?: RegionId; fromFile?: string }, self: Command) => {
      const { to, fromFile } = options
      if (fromFile !== undefined && path.tenant !== undefined)
        misused(`with --from-file, name only the keyspace: ${path.keyspace}`)
      const context = contextOf(self)
      const ordersOf = (moves: readonly Move[]): TenantOrder[] =>
        moves.map((move) => ({ ...move, standbys: orderedList(options.standbys), residency: [] }))
      if (fromFile === undefined) {
        const move = { tenant: tenantIn(path), owner: to ?? misused('name the new owner: --to REGION'), line: 0 }
        return place(context, path.keyspace, ordersOf([move]), options)
      }
      const { readMoves } = await import('./moves-file.ts')
      return place(context, path.keyspace, ordersOf(await readMoves(fromFile, to)), options)
    },
  )
  withExamples(
    command,
    'meridian tenant move shop/42 --to eu-west',
    'meridian tenant move shop --from-file eu.csv --dry-run',
  )
}

export function addTenantRestrict(group: Command): void {
  const command = group
    .command('restrict')
    .summary('Keep a tenant in certain regions.')
    .description(
      `Moves the tenant and its standbys into these regions, sets its residency rule, and waits until no other region has its rows. ${AS_A_JOB}`,
    )
    .argument('<keyspace/tenant>', 'the tenant', parseTenantPath)
    .option('--to <region,...>', 'the allowed regions; the first becomes the owner if the tenant must move', regionList)
    .addOption(
      new Option('--lift', 'remove its residency rule, and give it as many standbys as its neighbours have').conflicts(
        'to',
      ),
    )
  placing(command).action(
    (path: TenantPath, options: PlaceOptions & { to?: readonly RegionId[]; lift?: boolean }, self: Command) => {
      const { to = [], lift = false } = options
      if (to.length === 0 && !lift) misused('name the allowed regions with --to, or remove the rule with --lift')
      const order = {
        tenant: tenantIn(path),
        owner: '',
        standbys: orderedList(options.standbys),
        residency: orderedList(to),
        line: 0,
      }
      return place(contextOf(self), path.keyspace, [order], options)
    },
  )
  withExamples(
    command,
    'meridian tenant restrict shop/42 --to eu-west,eu-central',
    'meridian tenant restrict shop/42 --lift',
  )
}

/** Begins the job. Without an operation id, it only checks. */
export function sendOrders(
  context: CommandContext,
  { calls }: Pick<MeridianClient, 'calls'>,
  keyspace: KeyspaceName,
  { tenants, force }: Pick<PlaceTenantsRequest, 'tenants' | 'force'>,
  id?: OperationId,
): Promise<PlaceTenantsResponse> {
  const request = {
    operation: id ?? '',
    validateOnly: id === undefined,
    keyspace,
    tenants,
    force,
    reason: context.options.reason,
    requester: requester(),
  }
  return persistently(context, () => calls.of(TenantServiceDefinition, callOptions(context)).placeTenants(request))
}

function place(
  context: CommandContext,
  keyspace: KeyspaceName,
  orders: TenantOrder[],
  options: PlaceOptions,
): Promise<void> {
  const all = counted(orders.length, 'tenant')
  return runPlacement(context, options, {
    send: (client, id) => sendOrders(context, client, keyspace, { tenants: orders, force: options.force }, id),
    changes: (plan) => changeLines(plan, options.dryRun ?? false, context.terminal.layout),
    verdict: (changed) =>
      changed === 0 ? `nothing to do: ${all} in place already` : `${changed} of ${all} would change`,
  })
}

interface Placing {
  /** Without an operation id, it only checks. */
  readonly send: (client: MeridianClient, id?: OperationId) => Promise<PlaceTenantsResponse>
  readonly changes: (plan: Omit<PlaceTenantsResponse, 'operation'>) => string[]
  /** The last line, if no job begins. */
  readonly verdict: (changed: number) => string
}

/** Begins the job, waits for it, and prints what it has changed. */
export async function runPlacement(context: CommandContext, options: PlaceOptions, words: Placing): Promise<void> {
  const { terminal, clock } = context
  const { dryRun = false, wait } = options
  await using connection = await connect(context, { need: 'nothing' })
  const { client } = connection
  const beganMs = clock.nowMs()
  const send = (id?: OperationId) => words.send(client, id)
  const { operation: begun, ...plan } = dryRun ? await send() : (await mutate(context, options, send)).result
  for (const warning of plan.warnings) terminal.note(printable(warning))
  client.stopFollowingMap()
  const job = begun && wait ? await untilDone(context, client.operations, operationId(begun.operation)) : begun
  const tookMs = Math.round(clock.nowMs() - beganMs)
  const outcome = (): string => {
    if (job?.ended === false)
      return `begun; wait: meridian ops wait ${job.operation}; stop: meridian ops abort ${job.operation}`
    if (job !== undefined) return `${job.phase} in ${formatMs(tookMs)}: ${job.note}`
    return words.verdict(plan.changed)
  }
  terminal.show(
    () => ({
      operation: job === undefined ? null : operationJson(job),
      dryRun,
      ...plan,
      countedSinceWallMs: plan.countedSinceWallMs ?? null,
      globalReferences: plan.globalReferences ?? null,
      directory: plan.directory ?? null,
      tookMs,
    }),
    () => [
      ...words.changes(plan),
      ...[...plan.obstacles.map((text) => `prevented: ${text}`), outcome()].map(printable),
    ],
  )
  if (dryRun) terminal.note(DRY_RUN_NOTE)
  if (plan.obstacles.length > 0) context.exitWith(EXIT_CODES.findings)
}
