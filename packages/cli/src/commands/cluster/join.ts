// `meridian join` adds this machine to a cluster: as a new region, as a witness that only votes, as a further host of a region,
// or as the successor of a lost machine, whose name it takes (`replaces`). A single-use token from `meridian token` admits it.
// The command examines the machine and the cluster, shows the steps that `planJoin` returns, and runs them. Run again, it
// continues. The topology is the YAML file of the cluster's regions, machines and databases.
import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { parseTopology, poolSizeComplaints, readConfig, splitHostPort } from '@meridian/deploy'
import { lookAtCluster, machinesIn, nameOf } from '@meridian/deploy/certs'
import { hasLostMajority, joinerOf, planJoin, runSteps, siteBeside } from '@meridian/operations/setup'
import { formatAddress } from '@meridian/postgres'
import type { RegionId } from '@meridian/topology'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { confirm } from '../../input/confirm.ts'
import { regionData, STATE } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { checkServerPrograms } from '../region/server-programs.ts'
import { serversIn } from './cluster-context.ts'
import { checkWritable, foldersOf } from './folders.ts'
import { checkAdministrator, furtherDatabase } from './further-database.ts'
import type { FurtherDatabaseOptions } from './further-database.ts'
import { joinRun } from './join-actions.ts'
import type { Joining } from './join-actions.ts'
import { withJoiner } from './joiner.ts'
import { ownAddress } from './own-address.ts'
import { checkShareable } from './pool.ts'
import { describeService, isServiceRunning } from './service.ts'
import { lockSetup, misused, showOutcome, stepLines } from './setup.ts'
import type { SetupOutcome } from './setup.ts'
import { checkLost, successorAddress, survivingServers, withOwnAddress } from './successor.ts'
import { readMachine, TOPOLOGY_FILE } from './this-machine.ts'

export interface JoinOptions extends FurtherDatabaseOptions {
  readonly token?: string
  readonly database?: string
  readonly witness?: boolean
  /** The new region shares the site (data center) of this one. */
  readonly beside?: RegionId
  /** False with `--no-standby`: the new database then does not become a standby of the existing tenants. */
  readonly standby: boolean
}

export const runJoin = (context: CommandContext, options: JoinOptions): Promise<void> =>
  showOutcome(context, options, () => join(context, options))

async function join(context: CommandContext, options: JoinOptions): Promise<SetupOutcome> {
  const { terminal } = context
  const joining = await examine(context, options)
  const { machine, database, topology } = joining
  const { region, host, address, witness, site } = machine
  await using run = joinRun(context, joining, options)
  const steps = planJoin(joining, run.actions)
  const descriptions = steps.map(({ description }) => description)
  const facts = {
    cluster: topology.name,
    region,
    host,
    address,
    witness,
    site,
    pool: database?.pool,
    steps: descriptions,
  }
  if (!terminal.json)
    terminal.printAll([...stepLines(`this machine, ${nameOf(machine)} at ${address}`, descriptions), ''])
  if (options.dryRun === true) return { state: 'planned', lines: [DRY_RUN_NOTE], details: facts }
  await confirm(
    context,
    options.yes === true,
    `This changes the cluster and this machine.${machine.replaces ? '' : ' Writes continue.'}`,
    'join',
  )

  // The lock keeps out another `init` or `join`. `runSteps` returns an outcome only if a step has stopped for the user to act.
  await using _ = await lockSetup()
  const outcome: SetupOutcome = (await runSteps(steps)) ?? (await run.outcome())
  return { ...outcome, details: { ...facts, ...outcome.details } }
}

/** The end of `machine restore`: runs `join` without options. The caller has shown a plan, and holds the lock of `lockSetup`. */
export async function finishJoin(
  context: CommandContext,
  { main, contexts }: Pick<JoinOptions, 'main' | 'contexts'>,
): Promise<SetupOutcome> {
  // `main` is the path of this program, and `contexts` the file that saves the cluster's address for the user's later commands.
  // The time limits apply only to a database that joins, and none does here.
  const options = { main, contexts, standby: false, statementTimeout: 0, lockTimeout: 0 }
  const joining = await examine(context, options)
  await using run = joinRun(context, joining, options)
  return (await runSteps(planJoin(joining, run.actions))) ?? (await run.outcome())
}

/** Examines the machine, the cluster and the database. Changes nothing, and does not use up the token. */
async function examine(context: CommandContext, options: JoinOptions): Promise<Joining> {
  // What an earlier `init` or `join` has stored about this machine, if one has run.
  const before = readMachine()
  // The machine stores the hash of the token that it has used, so the same command line can be repeated.
  const digest = options.token === undefined ? before?.token : createHash('sha256').update(options.token).digest('hex')
  const unused = digest === before?.token ? undefined : options.token
  if (unused === undefined && before === undefined)
    misused('pass a token with --token. Make one with "meridian token" on the first machine')
  // A new token lets this machine fetch the topology, and the token's `grant`: what its holder may become.
  const seen = unused === undefined ? undefined : await lookAtCluster(unused, context.signal, STATE)
  const text = seen?.topology ?? (await readConfig(TOPOLOGY_FILE))
  const topology = parseTopology(text, TOPOLOGY_FILE)
  // The region and the name that this machine gets, and whether it is a witness.
  const joiner = joinerOf(topology, { ...options, region: context.options.region }, before, seen?.grant)
  const site = siteBeside(topology, joiner.region, options.beside)
  // A token of the kind `machine` names a machine that the topology has. Without that machine's data folder, this one is its
  // successor.
  const isNamed = before === undefined && seen?.grant.kind === 'machine'
  const replaces = before?.replaces === true || (isNamed && !existsSync(regionData(joiner.region, joiner.host)))
  // Only `machine restore` can replace a cluster's only machine, because no other is left to admit the successor.
  if (replaces && machinesIn(topology).length === 1)
    misused('run "meridian machine restore" again: it has not finished')
  if (replaces && hasLostMajority(topology, joiner))
    misused(
      'the global tier has lost its majority with that machine. See docs/operating/backup.md#most-voters-of-the-global-tier',
    )
  // Refuse if the machine that is to be replaced still answers.
  if (replaces && isNamed) await checkLost(topology, joiner)
  const servers = replaces ? survivingServers(topology, joiner) : serversIn(topology, joiner.region)
  // By default, a successor keeps the lost machine's address if it can. Otherwise the address is the one that reaches `peer`.
  const peer = splitHostPort(servers[0] ?? '').host
  const address = joiner.address ?? (await (isNamed ? successorAddress(topology, joiner, peer) : ownAddress(peer)))
  const machine = { ...joiner, address, site, token: digest, ...(replaces && { replaces }) }
  await checkServerPrograms(machine)
  const { region } = machine
  const database =
    options.database === undefined ? undefined : furtherDatabase(topology, region, options.database, options.pool)
  if (database !== undefined) {
    // Other regions and this machine's processes will use the host and the TLS files of the administrator's URL too.
    await checkShareable(database.admin, address)
    await checkAdministrator(database, context)
  }
  const { tls, secrets } = foldersOf(topology)
  for (const folder of machine.witness ? [tls] : [tls, secrets]) await checkWritable(folder)
  const grown = withJoiner(replaces ? withOwnAddress(text, machine) : text, machine, database)
  const planned = parseTopology(grown, TOPOLOGY_FILE)
  // A node pool, the databases that serve the same tenants in all regions, has a maximum size.
  for (const complaint of poolSizeComplaints(planned, topology)) misused(complaint)
  const isRunning = await isServiceRunning(machine)
  return {
    machine,
    database: database && { ...database, name: formatAddress(database.admin) },
    topology,
    planned,
    unusedToken: unused,
    servers,
    isRunning,
    wantsStandby: options.standby,
    service: await describeService(machine, { main: options.main, topology: planned, isRunning }),
    contexts: options.contexts,
  }
}
