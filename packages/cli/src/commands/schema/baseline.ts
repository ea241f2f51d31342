// `meridian schema baseline` records the tables that the databases of a keyspace have now as a schema version, without running
// any SQL of a migration. A keyspace is one application's tenants, such as `shop`, with a database in each region. The command
// refuses if those databases differ. With a folder and `--at`, the migration files up to that one count as applied, so `schema
// apply` continues after them.
import { baselineOf, definitionOf, filesUpTo, readSchema } from '@meridian/postgres/migrations'
import type { Schema } from '@meridian/postgres/migrations'
import { EXIT_CODES } from '@meridian/protocol'
import { counted, MeridianError, versionText } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { connect } from '../../connection/connection.ts'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import type { MutationOptions } from '../../change/mutation.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import { policyOf } from '../rollout/options.ts'
import { poolOf, withDatabases } from '../postgres/databases.ts'
import type { DatabaseOptions } from '../postgres/databases.ts'
import { migrationsIn } from './apply.ts'
import { differenceLines, differences, problemLines } from './lines.ts'
import { readPresent, rollOut } from './rollout.ts'

export interface BaselineOptions extends DatabaseOptions, MutationOptions {
  readonly at?: string
  readonly database?: readonly string[]
  readonly dryRun?: boolean
}

export async function runBaseline(
  context: CommandContext,
  keyspace: KeyspaceName,
  path: string | undefined,
  options: BaselineOptions,
): Promise<void> {
  const { terminal } = context
  const { at, dryRun = false } = options
  if ((path === undefined) !== (at === undefined)) {
    const message =
      'name a folder and, with --at, its last migration that the databases have. If they have none, leave out both'
    throw new MeridianError('INVALID_ARGUMENT', message)
  }
  const folder = path === undefined ? undefined : migrationsIn(path)
  // A problem of the severity `refused` in the migration files prevents the baseline.
  const problems = folder?.problems.filter(({ severity }) => severity === 'refused') ?? []
  const named = folder === undefined || at === undefined || problems.length > 0 ? undefined : filesUpTo(folder, at)

  // Without `--database`, the map (the cluster's routing information) must name the keyspace's pool: its set of databases.
  await using connection = await connect(context, { need: options.database === undefined ? 'map' : 'nothing' })
  // The keyspace's active schema version, as the cluster has it. Its `state.files` are the migration files applied so far.
  const present = await readPresent(context, connection.client, keyspace)
  const found = await readAll(context, keyspace, options.database ?? [poolOf(connection.client, keyspace)], options)
  const [first] = found
  if (first === undefined) throw new MeridianError('INVALID_ARGUMENT', 'name at least one database')
  const tablesOf = (schema: Schema) => schema.tables().map(definitionOf).toArray()
  const tables = tablesOf(first.schema)
  const databases = found.map(({ database, schema }) => ({
    database,
    // `baselineOf` builds a version without steps. Its field `baseline` is a hash of the table definitions.
    digest: baselineOf(schema, []).baseline,
    differences: differences(tables, tablesOf(schema)),
  }))
  const ok = problems.length === 0 && databases.every((each) => each.differences.length === 0)

  const { state } = present
  // Without a folder, the files that counted as applied before still do.
  const version = baselineOf(first.schema, named ?? state.files)
  // A rollout distributes the version to all regions. Nothing is applied, so it need not wait (soak) between regions.
  // `checkOnly: false` makes the version active instead of only validating it, and `wait` awaits the rollout's end.
  const start = { ...options, policy: policyOf({ soak: '0' }), checkOnly: false, wait: true }
  const rollout =
    ok && !dryRun ? await rollOut(context, present, [{ version, schema: first.schema }], start) : undefined
  const what = `${counted(tables.length, 'table')}, equal in ${counted(found.length, 'database')}; ${counted(version.files.length, 'file')} taken as applied`
  terminal.show(
    () => ({ keyspace, ok, dryRun, problems, databases, files: version.files, version: rollout?.active ?? null }),
    () => [
      ...problemLines(path ?? '', problems),
      ...databases.flatMap(({ database, differences: own }) =>
        own.length === 0
          ? []
          : [printable(`${database} (+) differs from ${first.database} (-)`), ...differenceLines(own), ''],
      ),
      printable(
        ok
          ? `${keyspace}${rollout?.active === undefined ? '' : ` has ${versionText(rollout.active)}`}: ${what}`
          : 'No baseline was made. Correct the above, and run it again.',
      ),
    ],
  )
  if (!ok) context.exitWith(EXIT_CODES.findings)
  else if (dryRun) terminal.note(DRY_RUN_NOTE)
}

function readAll(
  context: CommandContext,
  keyspace: KeyspaceName,
  named: readonly string[],
  options: DatabaseOptions,
): Promise<{ database: string; schema: Schema }[]> {
  return withDatabases(context, named, options, async (databases) => {
    const found = []
    for (const [database, db] of databases) {
      context.terminal.progress(`reading ${database}`)
      const read = await readSchema(db)
      if (read.keyspace !== keyspace)
        throw new MeridianError('INVALID_ARGUMENT', `${database} serves the keyspace ${read.keyspace}, not ${keyspace}`)
      found.push({ database, schema: read.schema })
    }
    return found
  })
}
