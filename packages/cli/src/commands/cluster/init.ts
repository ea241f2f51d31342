// `meridian init` founds a cluster on this machine, and puts a running database behind Meridian ("adopts" it). It examines the
// machine and the database, shows the steps that `planInit` returns, and runs them. Run again, it continues, adopts a further
// database, or changes the machine's address. The topology is the YAML file of the cluster's regions, machines and databases. A
// node pool is the databases that serve the same tenants, one in each region.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { firstTopology, parseTopology, readConfig, withDatabase } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { machinesIn } from '@meridian/deploy/certs'
import { planInit, runSteps } from '@meridian/operations/setup'
import { formatAddress } from '@meridian/postgres'
import { DRY_RUN_NOTE } from '../../change/dry-run.ts'
import { confirm } from '../../input/confirm.ts'
import { CERTS } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { confirmReviews, refusal } from '../postgres/adopt-steps.ts'
import { typedAddress } from '../postgres/databases.ts'
import { planLines } from '../postgres/plan-lines.ts'
import { checkServerPrograms } from '../region/server-programs.ts'
import { planFirstDatabase } from './first-database.ts'
import type { FirstDatabase, FirstDatabaseOptions } from './first-database.ts'
import { storedTopology } from './folders.ts'
import { initRun } from './init-actions.ts'
import { listenAddress, ownAddress } from './own-address.ts'
import { checkShareable, databasesIn, usersFile } from './pool.ts'
import { describeService, isServiceRunning } from './service.ts'
import { lockSetup, misused, showOutcome, stepLines } from './setup.ts'
import type { SetupOutcome } from './setup.ts'
import { withOwnAddress } from './successor.ts'
import { readMachine, TOPOLOGY_FILE } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'

export interface InitOptions extends FirstDatabaseOptions {
  readonly name: string
  readonly basePort?: number
}

/** The key of the cluster's certificate authority. Only the machine that has founded the cluster has it. */
const ROOT_KEY = join(CERTS, 'root.key')

export const runInit = (context: CommandContext, url: string, options: InitOptions): Promise<void> =>
  showOutcome(context, options, () => init(context, url, options))

async function init(context: CommandContext, url: string, options: InitOptions): Promise<SetupOutcome> {
  const { terminal } = context
  const admin = typedAddress(context, url)
  const before = readMachine()
  const machine = await machineFor(context, before, admin.hosts[0]?.host ?? '', options)
  // A new address restarts the service (`meridian region up`), which runs all of Meridian's processes on this machine.
  const moves = before !== undefined && before.address !== machine.address
  await checkServerPrograms({ witness: false })
  // Other regions and this machine's processes will use the host and the TLS files of this URL too.
  await checkShareable(admin, machine.address)
  terminal.progress('checking the database')
  const database = await planFirstDatabase(context, url, admin, options)
  // The keyspace is the name of the database's tenants, such as `shop`. `plan` lists the changes to the database, and is
  // undefined if an earlier run has adopted it.
  const { keyspace, pool, plan } = database
  const text =
    before === undefined
      ? founding(machine, database, options)
      : withOwnAddress(await readConfig(TOPOLOGY_FILE), machine)
  checkPool(parseTopology(text, TOPOLOGY_FILE), machine, database)
  const planned = parseTopology(withDatabase(text, machine.region, { pool, url: database.url }), TOPOLOGY_FILE)
  const isRunning = await isServiceRunning(machine)
  const run = initRun(context, { before, machine, admin, database, text, planned }, options)
  const steps = planInit(
    {
      cluster: planned.name,
      keyspace,
      unadopted: plan && formatAddress(admin),
      address: machine.address,
      storedAddress: before?.address,
      isRunning,
      service: await describeService(machine, {
        main: options.main,
        topology: planned,
        isRunning: isRunning && !moves,
      }),
      files: { rootKey: ROOT_KEY, users: usersFile(pool), contexts: options.contexts },
    },
    run.actions,
  )
  const facts = { ...machine, keyspace, pool, steps: steps.map(({ description }) => description), plan: plan ?? null }
  // Obstacles are the problems of the database that `init` cannot fix by itself.
  if (plan !== undefined && plan.obstacles.length > 0)
    return { ...refusal(context, plan.obstacles, 'Nothing was changed.', options.all === true), details: facts }
  if (!terminal.json) {
    if (plan !== undefined) terminal.printAll(planLines(terminal.layout, plan, options.all === true).filter(Boolean))
    terminal.printAll([
      ...stepLines(`this machine, ${machine.region}/${machine.host} at ${machine.address}`, facts.steps),
      '',
    ])
  }
  if (options.dryRun === true) return { state: 'planned', lines: [DRY_RUN_NOTE], details: facts }
  if (plan !== undefined) {
    // Reviews are uncertain guesses about a table's kind, such as whether its rows belong to tenants or are global.
    if (plan.reviews.length > 0 && options.tables === undefined)
      terminal.note(
        'To correct a guess: meridian postgres inspect URL --tenant TABLE --out FILE, and then --tables FILE',
      )
    await confirmReviews(context, plan, options.yes === true)
  }
  await confirm(context, options.yes === true, 'This changes the database and this machine. Writes continue.', 'init')

  // The lock keeps out another `init` or `join`. `runSteps` returns an outcome only if a step has stopped for the user to act.
  await using _ = await lockSetup()
  const outcome: SetupOutcome = (await runSteps(steps)) ?? (await run.outcome())
  return { ...outcome, details: { ...facts, ...outcome.details } }
}

/** This machine's region, name and address, from the options and from what an earlier run has stored (`before`). */
async function machineFor(
  { options: { region } }: CommandContext,
  before: ThisMachine | undefined,
  databaseHost: string,
  { address }: InitOptions,
): Promise<ThisMachine> {
  if (before === undefined) {
    if (region === undefined) misused('name the region of this database with --region, such as --region us-east')
    return { region, host: 'h1', address: address ?? (await ownAddress(databaseHost)) }
  }
  if (!existsSync(ROOT_KEY))
    misused(`this machine has joined a cluster. Adopt a further database on the machine that has ${ROOT_KEY}`)
  // `replaces` is set while this machine is taking the place of a lost one.
  if (before.replaces === true)
    misused('the restore of this machine has not finished. Run "meridian machine restore" again')
  if ((region ?? before.region) !== before.region)
    misused(`this machine is in ${before.region} already, and that cannot change`)
  const topology = storedTopology()
  if ((address ?? before.address) !== before.address && topology !== undefined && machinesIn(topology).length > 1)
    misused(`other machines know this one at ${before.address}. See docs/operating/regions.md#change-an-address`)
  return { region: before.region, host: before.host, address: address ?? before.address }
}

/** The topology of a new cluster. */
export function founding(
  { region, host, address }: ThisMachine,
  { pool, url }: Pick<FirstDatabase, 'pool' | 'url'>,
  { name, basePort }: Pick<InitOptions, 'name' | 'basePort'>,
): string {
  return firstTopology({
    name,
    region,
    host: { name: host ?? 'h1', address, listen: listenAddress(address) },
    database: { pool, url },
    settings: {
      ...(basePort !== undefined && { basePort }),
      // Both paths are relative to the topology file. `{process}` stands for the name of each process.
      tls: { folder: '../tls/{process}' },
      secrets: '../postgres',
      // Two processes share the port of each proxy, which works only on Linux.
      ...(process.platform === 'linux' && { proxyProcesses: 2 }),
    },
  })
}

/** Refuses a node pool that has other databases. `init` adopts a database with its own rows, which cannot be a copy of theirs. */
function checkPool(topology: Topology, { region }: ThisMachine, { pool, url }: FirstDatabase): void {
  const members = databasesIn(topology).filter((each) => each.pool === pool)
  if (
    members.length === 0 ||
    members.some((each) => each.region === region && each.url.split('?')[0] === url.split('?')[0])
  )
    return
  misused(`the node pool ${pool} has ${members[0]?.url} already. For another database, name a new pool with --pool`)
}
