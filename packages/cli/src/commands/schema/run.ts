// `meridian schema run shop -- prisma migrate deploy` runs the user's own migration tool against the databases of all regions.
// The tool connects to a local listener that looks like one PostgreSQL. Behind it, a `MigrationLogin` has sessions in every
// database, and commits each transaction in all of them while the application's writes pause. Afterwards, `RunVersion` records
// the new tables as a schema version in the control plane.
import { basename } from 'node:path'
import { formatTable, rowConstraintWarnings, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress, QualifiedName } from '@meridian/postgres'
import { MigrationListener } from '@meridian/postgres-proxy/migration'
import { MigrationLogin } from '@meridian/postgres/migrations'
import type { Decision, ChosenKinds } from '@meridian/postgres/migrations'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, formatMs, MeridianError, messageOf, tableNameOf, versionText } from '@meridian/topology'
import type { KeyspaceName, Version } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { connect } from '../../connection/connection.ts'
import { confirm } from '../../input/confirm.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext, Program } from '../../program/program.ts'
import { explained, findKeyspaceDatabases, loadTables, poolOf } from '../postgres/databases.ts'
import { globalTablesGuard } from './global-guard.ts'
import { RunVersion } from './run-version.ts'
import { environmentOf, runTool } from './tool.ts'

const CONNECT_STATEMENT_MS = 10_000

export interface RunOptions {
  readonly database?: readonly string[]
  readonly config?: string
  readonly tables?: string
  readonly global?: readonly string[]
  readonly local?: readonly string[]
  readonly shared?: readonly string[]
  /** The longest time for which one transaction may pause the application's writes, ms. */
  readonly pause?: number
  /** `--rows`, for a backfill: each statement that changes rows commits by itself where those rows are owned, without a pause. */
  readonly rows?: boolean
  readonly dryRun?: boolean
  readonly yes?: boolean
}

/** Runs the command. A database can fail at any of its steps, which is an error for the user and no fault of this program. */
export const runMigrationTool: typeof runSteps = (...given) =>
  runSteps(...given).catch((error: unknown) => Promise.reject(explained(error)))

async function runSteps(
  context: CommandContext,
  program: Pick<Program, 'sinks'>,
  keyspace: KeyspaceName,
  command: readonly [string, ...string[]],
  options: RunOptions,
): Promise<void> {
  const { terminal, clock } = context
  const chosenKinds = await chosenKindsOf(keyspace, options)
  // A keyspace, such as `shop`, is one application's tenants, and its pool is its databases in all regions. Without
  // `--database`, the map (the cluster's routing information) must name that pool.
  await using connection = await connect(context, { need: options.database === undefined ? 'map' : 'nothing' })
  const version = await RunVersion.open(context, connection.client, keyspace)
  const found = await findKeyspaceDatabases(context, keyspace, options, {
    pool: options.database === undefined ? poolOf(connection.client, keyspace) : undefined,
    region: connection.place.region,
  })
  const addresses = found.map(({ address }) => address)
  using login = await MigrationLogin.open({
    keyspace,
    addresses,
    chosenKinds,
    beforeGlobal: await globalTablesGuard(context, connection.client, keyspace, chosenKinds),
    pauseMs: options.pause,
    rows: options.rows,
    clock,
    note: (text) => terminal.note(text),
    // Runs before the tool's first change, and keeps tenant moves and other migrations away until `login.release()`. `hold`
    // takes the advisory lock for that, and `before` is the unchanged schema.
    beforeChanges: (hold, before) => version.begin(hold, before),
  })
  // The members are the databases, each named by its agent (`node`), the process that manages it. The tool gets the answers of
  // one member, the lead. `isWhole` means that every database has every tenant, and `isLeadWhole` that at least the lead does.
  // `defaults` are the settings with which the tool's session begins.
  const { members, pauseMs, defaults, isWhole, isLeadWhole } = login.databases
  const databases = members.map(({ node }) => node)
  const warning =
    (options.rows
      ? 'Each statement that changes rows of tenant or global tables commits by itself at their owners. Any other change runs'
      : 'Each transaction that changes something runs') +
    ` in ${databases.join(', ')}, ` +
    `and pauses all writes to ${keyspace} for up to ${formatMs(pauseMs)}.` +
    (isWhole || options.rows
      ? ''
      : ` Not every database holds every tenant, so a migration that reads rows of tenants ${isLeadWhole ? 'needs --rows' : 'is refused'}.`)
  const head = { keyspace, dryRun: options.dryRun === true, databases, role: defaults.role, pauseMsMax: pauseMs }
  if (options.dryRun) {
    await login.databases.awaitReady()
    terminal.show(
      () => head,
      () => [printable(`${warning} Statements run as ${defaults.role}. All databases are ready.`)],
    )
    return terminal.note(DRY_RUN_NOTE)
  }
  // Ask only at a terminal. A deployment script cannot answer, so running this command counts as its consent.
  if (!options.yes && context.stdin.isTTY === true && terminal.interactive)
    await confirm(context, false, warning, keyspace)
  else terminal.note(warning)

  let exitCode: number
  {
    await using listener = await MigrationListener.start(login)
    const { host, port, password } = listener
    const environment = environmentOf({ host, port, password, user: defaults.role, database: keyspace })
    exitCode = await runTool(context, program.sinks, command, environment)
  }
  // Waits for the tool's last transaction, and releases the advisory lock. `version.end` could not finish while that is held.
  await login.release()
  let made: Version | undefined
  let trouble: string | undefined
  try {
    made = await version.end(login, basename(command[0]))
  } catch (error) {
    trouble = messageOf(error)
  }
  // `pauses` has an entry for each transaction that has paused writes. `decisions` has the kind that each new table got, and
  // why.
  const { pauses, decisions } = login
  const warnings = pauses.length === 0 ? [] : await constraintWarnings(addresses)
  const pausedMs = pauses.reduce((sum, each) => sum + each.pauseMs, 0)
  const longestPauseMs = pauses.reduce((most, each) => Math.max(most, each.pauseMs), 0)
  // The databases that have missed a commit. Their agents repeat the transaction there.
  const late = [...new Set(pauses.flatMap((each) => each.late))]
  // Report it here if a transaction has exceeded the pause limit, because many drivers hide the error of a closed connection.
  const expiry = pauses.findLast((each) => each.expiry !== undefined)?.expiry
  terminal.show(
    () => ({
      ...head,
      ok: exitCode === 0 && trouble === undefined,
      exitCode,
      version: made ?? null,
      versionError: trouble ?? null,
      pausedMs,
      longestPauseMs,
      pauses: pauses.map(({ outcome, pauseMs: ms }) => ({ outcome, ms })),
      late,
      // `backfill` exists only with `--rows`. `kept` counts its committed statements, which a rollback by the tool does not
      // undo.
      rowStatements: login.backfill?.kept ?? 0,
      pauseLimitError: expiry ?? null,
      tables: decisions,
      warnings,
    }),
    () =>
      [
        ...decisions.map(decisionLine),
        ...(login.backfill === undefined
          ? []
          : [`${counted(login.backfill.kept, 'statement')} changed rows without a pause.`]),
        pauses.length === 0
          ? 'Writes were not paused.'
          : `Writes were paused ${counted(pauses.length, 'time')}, for ${formatMs(pausedMs)} in all, and ${formatMs(longestPauseMs)} at most.`,
        ...(expiry === undefined
          ? []
          : [`The limit of the pause has ended a transaction and the tool's connection: ${expiry}.`]),
        ...late.map(lateLine),
        ...warnings.map((text) => `Warning: ${text}`),
        ...(made === undefined ? [] : [`${keyspace} has ${versionText(made)} now`]),
        ...(trouble === undefined
          ? []
          : [`No version was made: ${trouble}. If the tool has committed a change, run this command again.`]),
      ].map(printable),
  )
  context.signal.throwIfAborted()
  // Pass the tool's exit code on, unless the tool has succeeded and no version could be recorded.
  context.exitWith(exitCode === 0 && trouble !== undefined ? EXIT_CODES.findings : exitCode)
}

/** Reports constraints that stored rows can violate. The migration has run in every database, so one of them answers for all. */
async function constraintWarnings([address]: readonly DatabaseAddress[]): Promise<string[]> {
  if (address === undefined) return []
  return withDatabase(address, rowConstraintWarnings, { statementTimeoutMs: CONNECT_STATEMENT_MS }).catch(
    (error: unknown) => [`the constraints could not be checked: ${messageOf(error)}. See meridian status`],
  )
}

export const lateLine = (node: string): string =>
  `${node} has not confirmed a commit. It refuses writes until its agent has completed that transaction there.`

const decisionLine = ({ kind, why, ...table }: Decision): string => `${formatTable(table)} is a ${kind} table: ${why}`

/**
 * The kinds that the user has chosen for tables, by options or in the YAML file of `--tables`. A table belongs to tenants
 * (`tables`), or is global (one region writes it for all), local (each region has its own) or shared (filled alike everywhere).
 */
async function chosenKindsOf(keyspace: KeyspaceName, options: RunOptions): Promise<ChosenKinds> {
  const file = await loadTables(options.tables)
  if (file !== undefined && file.keyspace !== keyspace)
    throw new MeridianError(
      'INVALID_ARGUMENT',
      `${options.tables} is for the keyspace ${file.keyspace}, not ${keyspace}`,
    )
  const kind = (name: 'global' | 'local' | 'shared'): QualifiedName[] => [
    ...(options[name] ?? []).map(tableNameOf),
    ...(file?.[name] ?? []),
  ]
  const { tables = [], directory = [] } = file ?? {}
  return { tables, directory, global: kind('global'), local: kind('local'), shared: kind('shared') }
}
