// `meridian schema kind shop memberships --to directory` gives tables another kind in the databases of all regions. It is a
// migration like those of `schema run`: one transaction during a pause of all writes, which then becomes a schema version.
import { formatTable, viaColumns } from '@meridian/postgres'
import type { QualifiedName } from '@meridian/postgres'
import { changeKinds, forgetStatistics, MigrationLogin, planKinds } from '@meridian/postgres/migrations'
import type { KindPlan, KindRequest } from '@meridian/postgres/migrations'
import { EXIT_CODES } from '@meridian/protocol'
import { formatMs, messageOf, tableNameOf, versionText } from '@meridian/topology'
import type { KeyspaceName, Version } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { connect } from '../../connection/connection.ts'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { explained, findKeyspaceDatabases, poolOf } from '../postgres/databases.ts'
import { lateLine } from './run.ts'
import type { RunOptions } from './run.ts'
import { RunVersion } from './run-version.ts'

export interface KindOptions
  extends
    Pick<KindRequest, 'to' | 'column' | 'via'>,
    Pick<RunOptions, 'database' | 'config' | 'pause' | 'dryRun' | 'yes'> {}

/** Runs the command. A database can fail at any of its steps, which is an error for the user and no fault of this program. */
export const runKind: typeof runSteps = (...given) =>
  runSteps(...given).catch((error: unknown) => Promise.reject(explained(error)))

async function runSteps(
  context: CommandContext,
  keyspace: KeyspaceName,
  tables: readonly string[],
  options: KindOptions,
): Promise<void> {
  const { terminal, clock } = context
  await using connection = await connect(context, { need: 'map' })
  const { client } = connection
  const isRestricted = client.router.map.global.ranges.list(keyspace).some(({ residency }) => residency !== undefined)
  const { to, column, via } = options
  const request = { tables: tables.map(tableNameOf), to, column, via, isRestricted }
  const version = await RunVersion.open(context, client, keyspace)
  const found = await findKeyspaceDatabases(context, keyspace, options, {
    pool: poolOf(client, keyspace),
    region: connection.place.region,
  })
  using login = await MigrationLogin.open({
    keyspace,
    addresses: found.map(({ address }) => address),
    chosenKinds: {},
    pauseMs: options.pause,
    clock,
    note: (text) => terminal.note(text),
    beforeChanges: (hold, before) => version.begin(hold, before),
  })
  const { databases } = login
  let plan = await planKinds(databases, request)
  const head = {
    keyspace,
    dryRun: options.dryRun === true,
    databases: databases.members.map(({ node }) => node),
    pauseMsMax: databases.pauseMs,
  }
  const hasChanges = plan.changes.length > 0
  const pause = `This pauses all writes to ${keyspace} for up to ${formatMs(databases.pauseMs)}.`
  if (options.dryRun) {
    terminal.show(
      () => ({ ...head, ...planJson(plan) }),
      () => [...planLines(plan), ...(hasChanges ? [pause] : [])].map(printable),
    )
    return terminal.note(DRY_RUN_NOTE)
  }
  for (const line of planLines(plan)) terminal.note(line)
  // Ask only at a terminal. A deployment script cannot answer, so running this command counts as its consent.
  if (hasChanges && context.stdin.isTTY === true && terminal.interactive)
    await confirm(context, options.yes === true, pause, keyspace)
  if (hasChanges) plan = await changeKinds(login, request)
  await login.release()

  // These two steps also finish the work of an earlier command that was interrupted after its commit.
  let made: Version | undefined
  let stale: string[] = []
  let trouble: string | undefined
  try {
    made = await version.end(login, `kind ${options.to}`)
    if (options.to === 'tenant') stale = await forgetStatistics(databases, [...request.tables, ...plan.divided])
  } catch (error) {
    trouble = messageOf(error)
  }
  const { pauseMs: pausedMs, late } = login.pauses.at(0) ?? { pauseMs: 0, late: [] }
  terminal.show(
    () => ({
      ...head,
      ...planJson({ ...plan, warnings: [...plan.warnings, ...stale] }),
      ok: trouble === undefined,
      error: trouble ?? null,
      version: made ?? null,
      pausedMs,
      late,
    }),
    () =>
      [
        plan.changes.length === 0
          ? 'Writes were not paused.'
          : `Changed ${namesOf(plan.changes)}. Writes were paused for ${formatMs(pausedMs)}. Make the same change in your tables file.`,
        ...late.map(lateLine),
        ...stale.map((text) => `Warning: ${text}`),
        ...(made === undefined ? [] : [`${keyspace} has ${versionText(made)} now`]),
        ...(trouble === undefined ? [] : [`The change is not finished: ${trouble}. Run this command again.`]),
      ].map(printable),
  )
  if (trouble !== undefined) context.exitWith(EXIT_CODES.findings)
}

const namesOf = (tables: readonly QualifiedName[]): string => tables.map(formatTable).join(', ')

function planJson({ changes, gathered, divided, partial, warnings }: KindPlan): object {
  const nodes = partial.map(({ node }) => node)
  return {
    tables: changes,
    copiedTo: gathered.length > 0 ? nodes : [],
    deletedFrom: divided.length > 0 ? nodes : [],
    warnings,
  }
}

function planLines({ changes, gathered, divided, partial, warnings }: KindPlan): string[] {
  if (changes.length === 0) return ['The tables have that kind already.']
  const kindText = (kind: KindPlan['changes'][number]['to']): string =>
    kind.kind +
    (kind.via === undefined ? (kind.column ? ` by ${kind.column}` : '') : ` via ${viaColumns(kind).join(' or ')}`)
  const nodes = partial.map(({ node }) => node).join(', ')
  return [
    ...changes.map((table) => `${formatTable(table)}: ${kindText(table.from)} -> ${kindText(table.to)}`),
    ...gathered.map(
      (table) =>
        `Every region stores ${formatTable(table)} from then on, also for restricted tenants: ${table.columns.map(({ name }) => name).join(', ')}`,
    ),
    ...(partial.length > 0 && divided.length > 0
      ? [`Rows of ${namesOf(divided)} are deleted from databases that do not hold their tenants: ${nodes}`]
      : []),
    ...warnings.map((text) => `Warning: ${text}`),
  ]
}
