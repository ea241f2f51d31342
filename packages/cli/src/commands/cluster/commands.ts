import { poolName, regionId } from '@meridian/topology'
import { Option } from 'commander'
import type { Command } from 'commander'
import { wholeNumber } from '../../input/whole-number.ts'
import { withExamples } from '../../program/command-help.ts'
import { contextsPath } from '../../program/global-options.ts'
import { localContextOf, programOf } from '../../program/program.ts'
import { addMachineGroup } from '../machine/commands.ts'
import { duration, lockTimeout, statementTimeout } from '../postgres/duration-options.ts'
import type { InitOptions } from './init.ts'
import type { JoinOptions } from './join.ts'
import type { TokenOptions } from './token.ts'

const HOW =
  'It shows its plan, and asks for confirmation. It installs a systemd unit, or else starts "meridian region up" in the background. If it needs ' +
  'you to act, for example to restart PostgreSQL, it exits with 6. Run it again after that, or after an interruption: it resumes where it stopped.'

/** Adds `init`, `join`, `token` and `machine`. @param main the program that runs the processes */
export function addClusterCommands(program: Command, main: string): void {
  const places = (self: Command) => ({ main, contexts: contextsPath(programOf(self).env) })

  const init = program
    .command('init')
    .summary('Put a database behind a new cluster on this machine.')
    .description(
      'Adopts a running database in the region of --region, makes the certificates, starts the processes, and prints how other ' +
        `machines join. Writes continue. To adopt a further database, run it again with that URL. Until another machine has joined, a new --address changes this machine's. ${HOW}`,
    )
    .argument('<database>', 'postgres://ADMIN@HOST:PORT/DATABASE; PG variables, ~/.pgpass and services work as in psql')
    .option('--tenant <name>', 'the table that has a row for each tenant, or the tenant column')
    .addOption(new Option('--tables <file>', 'a tables file, instead of the guess from --tenant').conflicts('tenant'))
    .option('--pool <name>', 'the node pool; default: the first 8 letters of the keyspace', poolName)
    .option('--role <name>', 'the role to create for the agents; default: meridian_POOL')
    .addOption(new Option('--name <id>', 'the name of the cluster').argParser(regionId).default('meridian'))
    .option('--base-port <port>', 'the first port of the cluster; default: 24000', (text) =>
      wholeNumber('--base-port', text, 1, 65_535),
    )
  settingUp(init).action(async (url: string, options: InitOptions, self: Command) =>
    (await import('./init.ts')).runInit(localContextOf(self), url, { ...options, ...places(self) }),
  )
  withExamples(init, 'meridian init postgres://postgres@db.us/shop --region us-east --tenant organizations')

  const join = program
    .command('join')
    .summary('Add this machine to a cluster.')
    .description(
      'Makes this machine a new region with a database, a witness, or a further host of the region of --region. A new database ' +
        `gets the roles, the schema and the fence of the others. No other machine restarts. ${HOW}`,
    )
    .addOption(new Option('--token <token>', 'from "meridian init" or "meridian token"').env('MERIDIAN_TOKEN'))
    .option('--database <url>', "the region's database, with an administrator as in init. Only its server must exist")
    .addOption(new Option('--witness', 'only vote in the global tier, and hold no data').conflicts('database'))
    .addOption(
      new Option('--beside <region>', 'add a database server at the site of this region, without a further vote')
        .argParser(regionId)
        .conflicts('witness'),
    )
    .option('--pool <name>', 'the node pool of the database, if the cluster has several', poolName)
    .option(
      '--source <url>',
      "copy the schema as this administrator of another region's database; default: as the agent",
    )
    .option('--no-standby', 'do not make the first database at a second site the standby of all tenants')
  settingUp(join).action(async (options: JoinOptions, self: Command) =>
    (await import('./join.ts')).runJoin(localContextOf(self), { ...options, ...places(self) }),
  )
  withExamples(
    join,
    'meridian join --token T --region eu-west --database postgres://postgres@db.eu/shop',
    'meridian join --token T --region us-east-2 --beside us-east --database postgres://postgres@db2.us/shop',
    'meridian join --token T --region us-west --witness',
  )

  const token = program
    .command('token')
    .summary('Let one more machine join the cluster.')
    .description(
      'Prints the command with which a machine joins, by default as a new region. Its token works once. Run it on the machine ' +
        'that has the root key, where init has run.',
    )
    .addOption(new Option('--witness', 'for a witness').conflicts(['hostOf', 'machine']))
    .addOption(
      new Option('--host-of <region>', 'for a further host of this region').argParser(regionId).conflicts('machine'),
    )
    .option(
      '--machine <region[/host]>',
      "for a machine of the topology: it gets new certificates and new pools' secrets, or an empty machine replaces it",
    )
    .addOption(duration('--life <duration>', 'how long the token works', '1h'))
    .action(async (options: TokenOptions, self: Command) =>
      (await import('./token.ts')).runToken(localContextOf(self), options),
    )
  withExamples(token, 'meridian token', 'meridian token --host-of us-east')

  addMachineGroup(program, main)
}

const settingUp = (command: Command): Command =>
  command
    .option('--address <host>', 'how other machines reach this one; default: found from its routes')
    .option('--yes', 'do not ask')
    .option(
      '--standbys-ready',
      "confirm that the server's physical standbys have restarted with the settings that the plan prints",
    )
    .option('--dry-run', 'only show the plan')
    .option('--all', 'print every step and finding, even if that takes more than a screen')
    .addOption(statementTimeout())
    .addOption(lockTimeout())
