// Declares the subcommands of `meridian postgres`, with their options and help. Each imports its code only when it runs.
//
// In the help, a keyspace is the tenants of one database, such as `shop`, and its node pool is its databases in all regions. An
// agent is the process that manages one database. The home is the region that writes global rows, such as users. The tables file
// is the YAML file that gives each table a kind: tenant, global, local (each region has its own rows) or shared (the user fills
// it alike everywhere). REVIEW marks an uncertain guess in it.
//
// The fence is the triggers that refuse writes to tenants that a database does not own. To open a keyspace or a range lets its
// owner write it. A stream is logical replication between two databases, and a copy is the rows that it has brought. A
// restriction limits the regions that may store a tenant. The quarantine lists the transactions that a failover has lost. Exit
// code 6 means that the command has worked, and has found a problem.
import { Option } from 'commander'
import type { Command } from 'commander'
import { durationMs, keyspaceName, parseShardId } from '@meridian/topology'
import { withExamples } from '../../program/command-help.ts'
import { contextOf } from '../../program/program.ts'
import { wholeNumber } from '../../input/whole-number.ts'
import type { AdoptOptions } from './adopt.ts'
import type { ClaimsOptions } from './claims.ts'
import { duration, lockTimeout, statementTimeout } from './duration-options.ts'
import type { ForceOptions } from './force.ts'
import type { InspectOptions } from './inspect.ts'
import type { ReadChecksOptions } from './read-checks.ts'
import type { RecopyOptions, RejoinOptions } from './repair.ts'
import type { RolesOptions } from './roles.ts'
import type { SetupOptions } from './setup.ts'
import type { VerifyOptions } from './verify.ts'

const NO_STREAMS = [
  '--no-streams',
  'skip the test of logical replication; use this if the servers reach each other by other URLs',
] as const
const TABLES = ['--tables <file>', 'the tables file; default: the tables that are installed'] as const
const DRY_RUN = ['--dry-run', 'only print the SQL'] as const

/** @returns the command `postgres`, to which the package `server` adds the subcommands that run processes */
export function addPostgresCommands(program: Command): Command {
  const postgres = program
    .command('postgres')
    .summary('Put PostgreSQL databases behind Meridian.')
    .description(
      'Prepares the databases of a keyspace, and runs the processes beside them. docs/postgres/README.md has the steps.',
    )
  addAdoptCommands(postgres)
  addSetupCommands(postgres)
  addVerifyCommand(postgres)
  addRepairCommands(postgres)
  addReadChecksCommand(postgres)
  addClaimsCommand(postgres)
  addRolesCommand(postgres)
  addForceCommands(postgres)
  withExamples(postgres, 'meridian postgres check postgres://agent@db/shop --tables shop.yaml')
  return postgres
}

/** Declares a subcommand that connects directly to the databases that its arguments name. */
function onDatabases(postgres: Command, name: string, summary: string, description: string): Command {
  return postgres
    .command(name)
    .summary(summary)
    .description(description)
    .argument('<database...>', 'postgres://USER@HOST:PORT/DATABASE for each region, or the name of a node pool')
    .option('--config <file>', 'for a node pool: the meridian.yaml of one of its agents; default: one on this machine')
    .addOption(statementTimeout())
}

function addAdoptCommands(postgres: Command): void {
  const inspect = postgres
    .command('inspect')
    .summary('Write the tables file from the catalog.')
    .description(
      'Classifies each table as a tenant, global, local or shared table, with the reason in a comment. Without --tenant, it lists candidates for the tenant. It only ' +
        'reads. From pg_stat_statements, it ranks the statements that a move, a restriction or an outage would break. ' +
        'Exits with 6 if a table fits none of these kinds.',
    )
    .argument('<database>', 'postgres://USER@HOST:PORT/DATABASE')
    .option('--tenant <name>', 'the table that has a row for each tenant, or the tenant column')
    .option(
      '--keyspace <name>',
      'the name of the keyspace; default: derived from the name of the database',
      keyspaceName,
    )
    .option('--out <file>', 'write the tables file to this path instead of printing it')
    .option('--force', 'overwrite the file of --out if it exists')
    .option('--all', 'print every statement that would break, even if that takes more than a screen')
    .addOption(statementTimeout())
    .action(async (url: string, options: InspectOptions, self: Command) =>
      (await import('./inspect.ts')).runInspect(contextOf(self), url, options),
    )
  withExamples(inspect, 'meridian postgres inspect postgres://me@db/shop --tenant organizations --out shop.yaml')

  const adopt = onDatabases(
    postgres,
    'adopt',
    'Take a database from its tables file to an open keyspace.',
    'Shows its plan, and asks for confirmation. It creates the roles, the database and its schema in the other regions, runs the fixes of check, installs ' +
      "the fence, and opens the keyspace. Writes continue. The URLs name the agents' role. It restarts no server. If you must act first, " +
      'it exits with 6. Run it again after that, or after an interruption: it resumes where it stopped.',
  )
  adopt
    .requiredOption('--tables <file>', 'the tables file, as inspect writes it')
    .option(
      '--admin <role>',
      "the role that creates roles and databases, and grants privileges; default: the URL's role",
    )
    .option(
      '--admin-password-file <file>',
      'the password of that role on all servers; default: PGPASSWORD or ~/.pgpass',
    )
    .option(...NO_STREAMS)
    .option('--yes', 'do not ask, not even about the tables that are marked REVIEW')
    .option(
      '--standbys-ready',
      "confirm that the server's physical standbys have restarted with the settings that the plan prints",
    )
    .option('--dry-run', 'only show the plan')
    .option('--all', 'print every step, statement and finding, even if that takes more than a screen')
    .addOption(lockTimeout())
    .addOption(duration('--agent-timeout <duration>', 'how long it waits for the agents', '60s'))
    .action(async (named: string[], options: AdoptOptions, self: Command) =>
      (await import('./adopt.ts')).runAdopt(contextOf(self), named, options),
    )
  withExamples(
    adopt,
    'meridian postgres adopt postgres://agent@us/shop postgres://agent@eu/shop --tables shop.yaml --admin postgres',
  )
}

function addSetupCommands(postgres: Command): void {
  const running = (name: 'runCheck' | 'runInstall') => async (named: string[], options: SetupOptions, self: Command) =>
    (await import('./setup.ts'))[name](contextOf(self), named, options)

  const check = onDatabases(
    postgres,
    'check',
    'List problems, with the SQL that fixes them.',
    'Checks settings, privileges, tables and rows of the databases, compares them, and tests logical replication between them. Name all databases of the keyspace. It leaves ' +
      'nothing behind, but may read whole tables. The password comes from ?password_file=, PGPASSWORD or ~/.pgpass. Exits with 6 if it refuses something.',
  )
  check
    .option(...TABLES)
    .option(...NO_STREAMS)
    .option('--all', 'print every finding, even if that takes more than a screen')
    .option('--sql', 'print only the fixes, as a script for psql')
    .action(running('runCheck'))
  withExamples(check, 'meridian postgres check postgres://agent@db/shop --tables shop.yaml')

  const install = onDatabases(
    postgres,
    'install',
    'Install the fence on the tables of a file.',
    'Runs check, and then installs the fence: triggers that refuse writes to tenants that the database does not own. A database with rows is adopted, and keeps accepting writes. An empty one accepts writes once ' +
      'it owns a range. Run it again after you add a table or a partition. Exits with 6 if check refuses something.',
  )
  install
    .option(...TABLES)
    .option(...NO_STREAMS)
    .option('--adopt', 'if all databases are empty, let the first take writes at once')
    .addOption(
      new Option(
        '--claims <state>',
        'whether unique values are claimed in a keyspace without such a choice (default: on)',
      ).choices(['on', 'off']),
    )
    .option(...DRY_RUN)
    .addOption(lockTimeout())
    .action(running('runInstall'))
  withExamples(install, 'meridian postgres install shop --tables shop.yaml --dry-run')

  const uninstall = onDatabases(
    postgres,
    'uninstall',
    'Remove the objects of Meridian. Your rows stay.',
    'Removes triggers, streams, the schema meridian and the role that Meridian has created, and prints SQL that undoes its other ' +
      'changes. Name all databases, each with its administrator. It refuses while a database has streams, rows that it does not ' +
      'own, or lost transactions. No write fails. Stop the agents afterwards.',
  )
  uninstall
    .option('--force', 'uninstall even if streams, such rows or lost transactions remain')
    .option('--yes', 'do not ask')
    .option(...DRY_RUN)
    .addOption(lockTimeout())
    .action(async (named: string[], options: SetupOptions, self: Command) =>
      (await import('./uninstall.ts')).runUninstall(contextOf(self), named, options),
    )
  withExamples(uninstall, 'meridian postgres uninstall postgres://postgres@db.us/shop postgres://postgres@db.eu/shop')
}

function addVerifyCommand(postgres: Command): void {
  const verify = onDatabases(
    postgres,
    'verify',
    'Check that owners and standbys have the same rows.',
    'Compares checksums of each shard at its owner and its standbys, and names the rows that differ. Writes continue meanwhile. ' +
      'A standby has --timeout to catch up. Exits with 6 if a row differs, or if something could not be compared.',
  )
  verify
    .option(
      '--limit <n>',
      'rows to name for each table and standby',
      (text) => wholeNumber('--limit', text, 1, 10_000),
      10,
    )
    .action(async (named: string[], options: VerifyOptions, self: Command) =>
      (await import('./verify.ts')).runVerify(contextOf(self), named, options),
    )
  withExamples(verify, 'meridian postgres verify shop')
}

/**
 * A read across tenants also sees the replicated rows of other regions. Read checks make sure that those are recent and whole.
 */
function addReadChecksCommand(postgres: Command): void {
  const checks = onDatabases(
    postgres,
    'read-checks',
    'Show or switch the checks of statements that can reach a copy.',
    'With the checks on, proxies let a session read only a complete and current copy. They are on by default. ' +
      'With them off, proxies only count the statements that they would delay, reroute or refuse.',
  )
  checks
    .option('--on', 'switch them on')
    .option('--off', 'switch them off: sessions may then read old or missing rows')
    .action(async (named: string[], options: ReadChecksOptions, self: Command) =>
      (await import('./read-checks.ts')).runReadChecks(contextOf(self), named, options),
    )
  withExamples(checks, 'meridian postgres read-checks shop --on')
}

function addClaimsCommand(postgres: Command): void {
  const claims = onDatabases(
    postgres,
    'claims',
    'Show or switch the claims that keep values unique in all regions.',
    'A unique index without the tenant column sees only the rows of its own database. With claims, the home also records ' +
      'a hash of each value, and refuses a second writer. Name all databases of the keyspace.',
  )
  claims
    .option('--on', 'switch them on')
    .option('--off', 'switch them off: two regions may then accept the same value')
    .option('--exempt <index...>', 'do not claim the values of these indexes, such as random tokens')
    .option('--include <index...>', 'claim these indexes, although they are exempt or UUID primary keys')
    .action(async (named: string[], options: ClaimsOptions, self: Command) =>
      (await import('./claims.ts')).runClaims(contextOf(self), named, options),
    )
  withExamples(
    claims,
    'meridian postgres claims shop --on',
    'meridian postgres claims shop --exempt api_keys_token_key',
  )
}

function addRolesCommand(postgres: Command): void {
  const roles = onDatabases(
    postgres,
    'roles',
    'Compare roles and passwords with the home, or make them equal.',
    'Lists how the roles of each database differ from those of the home. With --admin, it makes the changes that the agents may not. ' +
      'A superuser also lets the agent follow later changes by itself. Exits with 6 if a difference remains.',
  )
  roles
    .option('--admin <url...>', 'the URL of an administrator, for each database that is to be changed')
    .option('--password <role>', 'give this role the password on stdin, in all databases and proxies')
    .option('--yes', 'do not ask')
    .option('--dry-run', 'only show the changes')
    .action(async (named: string[], options: RolesOptions, self: Command) =>
      (await import('./roles.ts')).runRoles(contextOf(self), named, options),
    )
  withExamples(
    roles,
    'meridian postgres roles shop',
    'meridian postgres roles shop --admin postgres://postgres@db.eu/shop',
  )
}

function addRepairCommands(postgres: Command): void {
  const rejoin = onDatabases(
    postgres,
    'rejoin',
    'Let a restored database take the place of the former one.',
    'Run it after a restore, when the former database is stopped for good. The agent then registers again. The ranges ' +
      'of the database stay closed until you transfer them to a standby with later writes, or accept the loss. With --all, each range continues ' +
      'with the newest rows that any backup has, and the command exits with 6 if a range has not opened in time. docs/postgres/restore.md has the steps.',
  )
  rejoin
    .option('--all', 'all databases of the keyspace were restored')
    .addOption(duration('--wait <duration>', 'with --all: how long it waits for the ranges to open', '10m'))
    .option('--accept-loss', 'open its ranges with the rows that it has; standbys keep their later rows')
    .option('--yes', 'do not ask')
    .option('--dry-run', 'only say what it would do')
    .action(async (named: string[], options: RejoinOptions, self: Command) =>
      (await import('./repair.ts')).runRejoin(contextOf(self), named, options),
    )
  withExamples(
    rejoin,
    'meridian postgres rejoin postgres://agent@db.eu-west/shop',
    'meridian postgres rejoin shop --all',
  )

  const recopy = onDatabases(
    postgres,
    'recopy',
    "Replace a standby's rows by those of the owner.",
    'Each standby copy that its agent has found to differ is deleted and copied again. If none differs, the tenants that are ' +
      'set aside (skipped after a row that could not be applied) are copied again. A copy cannot take over meanwhile. ' +
      'Rows that only the standby has are deleted for good, and do not go into the quarantine.',
  )
  recopy
    .option('--tenant <keyspace/tenant>', 'recopy the shard of this tenant on its standbys, whether they differ or not')
    .option('--all', 'recopy all standby copies in these databases')
    .option('--shard <id>', 'as --tenant, by the id of the shard', parseShardId)
    .option('--yes', 'do not ask')
    .option('--dry-run', 'only name the copies')
    .action(async (named: string[], options: RecopyOptions, self: Command) =>
      (await import('./repair.ts')).runRecopy(contextOf(self), named, options),
    )
  withExamples(recopy, 'meridian postgres recopy postgres://agent@db.eu-west/shop --tenant shop/42')
}

/** A database normally writes only under a lease, a time-limited right that its agent renews. These commands override that. */
function addForceCommands(postgres: Command): void {
  const url = "postgres://USER@HOST:PORT/DATABASE, with the agent's role"
  const open = postgres
    .command('force-open')
    .summary('Let a database write while Meridian is down.')
    .description(
      'Opens the ranges that the database owned last. You must make sure that no other region writes them. It needs --reason, and no ' +
        'cluster. Commits stop waiting for a synchronous standby. It ends by itself when the agent has a lease again.',
    )
    .argument('<database>', url)
    .argument('[others...]', 'other databases of the keyspace: what they have taken over stays closed')
    .option('--for <duration>', 'how long, from 1s to 24h', durationMs)
    .option('--dry-run', 'only say what it would open')
    .action(async (first: string, others: string[], options: ForceOptions, self: Command) =>
      (await import('./force.ts')).runForceOpen(contextOf(self), [first, ...others], options),
    )
  withExamples(open, 'meridian postgres force-open postgres://agent@db.us/shop --for 1h --reason "etcd is down"')

  const close = postgres
    .command('force-close')
    .summary('End a force-open early.')
    .description('The database then writes only under a lease of its agent.')
    .argument('<database>', url)
    .option('--dry-run', 'only say what it would end')
    .action(async (first: string, options: ForceOptions, self: Command) =>
      (await import('./force.ts')).runForceClose(contextOf(self), first, options),
    )
  withExamples(close, 'meridian postgres force-close postgres://agent@db.us/shop')
}
