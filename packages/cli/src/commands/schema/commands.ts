import { Option } from 'commander'
import type { Command } from 'commander'
import { durationMs, keyspaceName, MeridianError, quoted } from '@meridian/topology'
import type { KeyspaceName } from '@meridian/topology'
import { repeated } from '../../input/repeated.ts'
import { withExamples } from '../../program/command-help.ts'
import { operationOption } from '../../change/mutation.ts'
import { contextOf, programOf } from '../../program/program.ts'
import { addPolicyOptions } from '../rollout/options.ts'
import type { ApplyOptions, PlanOptions } from './apply.ts'
import type { BaselineOptions } from './baseline.ts'
import type { KindOptions } from './kind.ts'
import type { RunOptions } from './run.ts'

// The commands load their code when they run: those that plan need PostgreSQL's parser.

const FOLDER = 'the migrations: plain SQL, Flyway, golang-migrate, dbmate or Prisma'
const VERSION = 'a label, such as 1.10, or @ and a number'

export function addSchemaCommands(program: Command): void {
  const schema = program
    .command('schema')
    .summary('Change the tables of a keyspace in all its databases.')
    .description(
      'Runs your migration tool in all PostgreSQL databases of a keyspace, or rolls a folder of migrations out, and shows the tables of each version. ' +
        '"rollout" pauses, retries and rolls back. docs/postgres/schema.md has the steps.',
    )
  withExamples(schema, 'meridian schema run shop -- ./manage.py migrate', 'meridian schema apply shop migrations')
  addRun(schema)
  addKind(schema)
  addChanges(schema)
  addReads(schema)
}

const ofKeyspace = (schema: Command, name: string, summary: string, description: string): Command =>
  schema.command(name).summary(summary).description(description).argument('<keyspace>', 'its name', keyspaceName)

const withFolder = (command: Command): Command =>
  command
    .argument('<folder>', FOLDER)
    .option('--to <label>', 'the last migration to take; default: the last of the folder')
    .option('--placeholder <name=value>', "a value for Flyway's ${name} (repeat)", placeholder)

function placeholder(text: string, before: ReadonlyMap<string, string> = new Map()): ReadonlyMap<string, string> {
  const [, name, value = ''] = /^([\w.:-]+)=(.*)$/.exec(text) ?? []
  if (name !== undefined) return new Map([...before, [name, value]])
  throw new MeridianError('INVALID_ARGUMENT', `${quoted(text)} is no placeholder: write NAME=VALUE on one line`)
}

const withDatabases = (command: Command): Command =>
  command
    .option(
      '--database <url>',
      'the database of each region (repeat); default: the URLs that an agent on this machine uses',
      repeated,
    )
    .option('--config <file>', 'the meridian.yaml of one of the agents')

function addRun(schema: Command): void {
  const run = ofKeyspace(
    schema,
    'run',
    "Run the application's own migration tool.",
    'Runs the command with DATABASE_URL and the PG variables set to a login that runs each transaction in all databases. ' +
      'Each transaction that changes something pauses all writes. On a terminal it asks first. Exits as the command does, ' +
      'and with 6 if the changes could not be recorded as a version.',
  ).argument('<command...>', 'after --: the program and its arguments')
  withDatabases(run)
    .option('--pause <duration>', 'the longest pause; default: meridian.pause_ms of the database, or 10s', durationMs)
    .option('--rows', 'for a repeatable backfill: each change of rows commits by itself at its owner, without a pause')
    .option('--tables <file>', 'a tables file that gives the kinds of new tables')
    .option('--global <table>', 'make this new table global (repeat)', repeated)
    .option('--local <table>', 'make this new table local (repeat)', repeated)
    .option('--shared <table>', 'make this new table shared (repeat)', repeated)
    .option('--dry-run', 'only check that the databases are ready')
    .option('--yes', 'do not ask')
    .action(async (keyspace: KeyspaceName, command: [string, ...string[]], options: RunOptions, self: Command) =>
      (await import('./run.ts')).runMigrationTool(contextOf(self), programOf(self), keyspace, command, options),
    )
  withExamples(
    run,
    'meridian schema run shop -- ./manage.py migrate',
    'meridian schema run shop --local jobs -- npx prisma migrate deploy',
  )
}

function addKind(schema: Command): void {
  const kind = ofKeyspace(
    schema,
    'kind',
    'Make tables tenant, directory or global tables.',
    'Changes the kind of replicated tables, or the parents of a child table, in all databases at once. It pauses all writes, and ' +
      'copies or deletes rows where the new kind needs that. On a terminal it asks first. If it is interrupted, run it again.',
  ).argument('<tables...>', 'each as NAME or SCHEMA.NAME')
  kind
    .addOption(
      new Option('--to <kind>', 'the new kind').choices(['tenant', 'directory', 'global']).makeOptionMandatory(),
    )
    .option('--column <name>', 'the tenant column; default: the present one, or else the usual one')
    .option('--via <column>', 'the foreign key to a parent (repeat); default: the present ones', repeated)
  withDatabases(kind)
    .option('--pause <duration>', 'the longest pause; default: meridian.pause_ms of the database, or 10s', durationMs)
    .option('--dry-run', 'only check, and show what would change')
    .option('--yes', 'do not ask')
    .action(async (keyspace: KeyspaceName, tables: string[], options: KindOptions, self: Command) =>
      (await import('./kind.ts')).runKind(contextOf(self), keyspace, tables, options),
    )
  withExamples(
    kind,
    'meridian schema kind shop memberships domains --to directory',
    'meridian schema kind shop addresses --to tenant --via cart_id --via bill_id',
  )
}

function addChanges(schema: Command): void {
  const baseline = ofKeyspace(
    schema,
    'baseline',
    'Record the current tables as the first version.',
    'Reads the tables of all databases, and compares them. If they are equal, they become a version; no SQL runs. Run it once ' +
      'before the first "apply", and again after a change by hand. Exits with 6 if the databases differ.',
  )
    .argument('[folder]', FOLDER)
    .option('--at <label>', 'the last migration of the folder that the databases have applied')
  withDatabases(baseline)
    .addOption(
      new Option('--statement-timeout <duration>', 'how long one statement may run')
        .argParser(durationMs)
        .default(60_000, '60s'),
    )
    .option('--dry-run', 'only compare the databases')
    .addOption(operationOption())
    .action(async (keyspace: KeyspaceName, folder: string | undefined, options: BaselineOptions, self: Command) =>
      (await import('./baseline.ts')).runBaseline(contextOf(self), keyspace, folder, options),
    )
  withExamples(baseline, 'meridian schema baseline shop', 'meridian schema baseline shop migrations --at 1.9')

  const plan = ofKeyspace(
    schema,
    'plan',
    'Say what the new migrations would do.',
    'Shows for each statement when it runs, what it locks, and whether it needs a freeze (a pause of all writes). It changes nothing, and asks no ' +
      'database. Exits with 6 if it refuses something.',
  )
  withFolder(plan).action(async (keyspace: KeyspaceName, folder: string, options: PlanOptions, self: Command) =>
    (await import('./apply.ts')).runPlan(contextOf(self), keyspace, folder, options),
  )
  withExamples(plan, 'meridian schema plan shop migrations')

  const apply = ofKeyspace(
    schema,
    'apply',
    'Roll out the new migrations.',
    'Plans, begins the rollout, and follows it. Each migration has its own waves and its own gate, the commit that makes it active. It asks first if data is deleted or ' +
      'writes are frozen. Exits with 6 if the plan refuses something, and with 4 if the rollout halts. After Ctrl-C, the rollout continues on the servers.',
  )
  addPolicyOptions(withFolder(apply))
    .option('--dry-run', 'only show the plan')
    .addOption(new Option('--check', 'only let each database check the next migration').conflicts('dryRun'))
    .option('--yes', 'do not ask')
    .addOption(operationOption())
    .action(async (keyspace: KeyspaceName, folder: string, options: ApplyOptions, self: Command) =>
      (await import('./apply.ts')).runApply(contextOf(self), keyspace, folder, options),
    )
  withExamples(apply, 'meridian schema apply shop migrations', 'meridian schema apply shop migrations --to 3 --soak 5m')
}

function addReads(schema: Command): void {
  const reads = () => import('./read.ts')

  const status = ofKeyspace(
    schema,
    'status',
    'Show the active version, and what each database has.',
    'Shows the last rollout by region and database, or by range. Exits with 6 if it has halted, a database has failed, or a region ' +
      'does not answer.',
  )
    .option('--ranges', 'list the ranges')
    .action(async (keyspace: KeyspaceName, options: { ranges?: boolean }, self: Command) =>
      (await reads()).runStatus(contextOf(self), keyspace, options),
    )
  withExamples(status, 'meridian schema status shop')

  const history = ofKeyspace(
    schema,
    'history',
    'List the versions.',
    'Lists the versions that were applied, and those of a running rollout. "ops list --all" also has the rollouts that failed.',
  ).action(async (keyspace: KeyspaceName, _: unknown, self: Command) =>
    (await reads()).runHistory(contextOf(self), keyspace),
  )
  withExamples(history, 'meridian schema history shop')

  const show = ofKeyspace(
    schema,
    'show',
    'Print the tables of a version as SQL.',
    'Prints the definition of one table, or of all. Exits with 3 if there is no such version or table.',
  )
    .argument('[table]', 'NAME or SCHEMA.NAME, without quotes')
    .option('--at <version>', `${VERSION}; default: the active version`)
    .action(async (keyspace: KeyspaceName, table: string | undefined, { at }: { at?: string }, self: Command) =>
      (await reads()).runShow(contextOf(self), keyspace, table, at),
    )
  withExamples(show, 'meridian schema show shop', 'meridian schema show shop accounts --at 1.9')

  const diff = ofKeyspace(
    schema,
    'diff',
    'Show how the tables of two versions differ.',
    'Prints the lines of the definitions that differ. Without versions, it shows what the active one changed.',
  )
    .argument('[from]', `${VERSION}; default: the one before`)
    .argument('[to]', 'default: the active version')
    .action(
      async (keyspace: KeyspaceName, from: string | undefined, to: string | undefined, _: unknown, self: Command) =>
        (await reads()).runDiff(contextOf(self), keyspace, from, to),
    )
  withExamples(diff, 'meridian schema diff shop', 'meridian schema diff shop 1.9 1.10')

  const wait = ofKeyspace(
    schema,
    'wait',
    'Wait until a version is applied.',
    'Waits until the version has passed the gate, and its last steps have run. It need not exist yet. Exits with 4 after --timeout.',
  )
    .argument('<version>', VERSION)
    .action(async (keyspace: KeyspaceName, version: string, _: unknown, self: Command) =>
      (await reads()).runWait(contextOf(self), keyspace, version),
    )
  withExamples(wait, 'meridian schema wait shop 1.10 --timeout 10m')
}
