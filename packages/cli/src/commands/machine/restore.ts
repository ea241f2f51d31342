// `meridian machine restore` rebuilds the machine that ran `init`, from a copy of its certs folder. With `--from`, a surviving
// machine hands over the topology (the list of regions, machines and databases) and the passwords. A "lone" machine had no
// others, so its topology is rebuilt from the databases that `--database` names.
// The first part writes the files, and ends with `machine.json`. A repeated run skips it if that file exists. The second part
// starts the machine: in the place of the lost one, or as a new cluster of one.
import { join } from 'node:path'
import { parseTopology, readConfig, regionOf, replaceFile, storeTopology } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import {
  fetchHandover,
  machinesIn,
  nameOf,
  readMachineBackup,
  renewMachine,
  restoreCerts,
} from '@meridian/deploy/certs'
import type { MachineBackup } from '@meridian/deploy/certs'
import { describeSuccession, hasLostMajority } from '@meridian/operations/setup'
import { withDatabase } from '@meridian/postgres'
import { installedTables } from '@meridian/postgres/adopt'
import { regionId } from '@meridian/topology'
import { CERTS, FOLLOWED, STATE } from '../../paths.ts'
import type { CommandContext } from '../../program/program.ts'
import { finishJoin } from '../cluster/join.ts'
import { ownAddress } from '../cluster/own-address.ts'
import { agentAddress, checkShareable } from '../cluster/pool.ts'
import { describeService, isServiceRunning } from '../cluster/service.ts'
import { misused } from '../cluster/setup.ts'
import type { SetupOptions, SetupOutcome } from '../cluster/setup.ts'
import { checkLost, successorAddress, withOwnAddress } from '../cluster/successor.ts'
import { asStateOwner, readMachine, TOPOLOGY_FILE, writeMachine } from '../cluster/this-machine.ts'
import type { ThisMachine } from '../cluster/this-machine.ts'
import { typedAddress } from '../postgres/databases.ts'
import { checkServerPrograms } from '../region/server-programs.ts'
import { checkLone, readLoneDatabase, renewPassword } from './lone-database.ts'
import type { LoneDatabase } from './lone-database.ts'
import { loneTopology, refoundAlone } from './lone-machine.ts'
import { runPlan } from './plan.ts'
import type { MachinePlan, PlanOptions } from './plan.ts'

export interface RestoreOptions extends PlanOptions, Pick<SetupOptions, 'address' | 'main' | 'contexts'> {
  readonly from?: string
  readonly database?: readonly string[]
  readonly basePort: number
}

/** The machine to restore, and the topology in which it was lost. */
interface Found {
  readonly machine: ThisMachine
  readonly text: string
  /** What the machine of `--from` has sent: the topology, the enrolled machines, and the passwords (`secrets`). */
  readonly handover?: Awaited<ReturnType<typeof fetchHandover>> | undefined
}

const NEW_CONTROL_PLANE =
  'begin a new control plane, without the former access roles, settings, residency rules and schema history'
const WITHOUT_MAJORITY = [
  'The files of this machine are restored, but nothing was started: the global tier has lost its majority with the machine.',
  'Recover the global tier as docs/operating/regions.md#before-the-witness-has-joined says.',
]

export const runRestore = (context: CommandContext, folder: string, options: RestoreOptions): Promise<void> =>
  runPlan(context, options, 'restore', () => planRestore(context, folder, options))

async function planRestore(context: CommandContext, folder: string, options: RestoreOptions): Promise<MachinePlan> {
  const before = readMachine()
  // `before` is the content of `machine.json`. Its `replaces` is set while a restore is unfinished.
  if (before !== undefined && before.replaces !== true)
    misused(`this machine is ${nameOf(before)} already. To start its processes, run "meridian join" without options`)
  if (before !== undefined && (options.address ?? before.address) !== before.address)
    misused(`the restore began at ${before.address}. For another address, first run "meridian machine reset"`)
  const backup = await readMachineBackup(folder, STATE)
  // The backup's roster lists the cluster's machines. `first` is the one that ran `init`, such as `us-east/h1`.
  const [region = '', host] = backup.roster.first.split('/')
  const lost = { region: regionId(region), host }
  const databases = await Promise.all(
    (options.database ?? []).map((url) => readLoneDatabase(typedAddress(context, url), lost.region)),
  )
  const { machine, text, handover }: Found =
    before === undefined
      ? await findCluster(context, backup, lost, databases, options)
      : { machine: before, text: await readConfig(TOPOLOGY_FILE) }
  await checkServerPrograms({ witness: false })
  const topology = parseTopology(text, TOPOLOGY_FILE)
  const isAlone = machinesIn(topology).length === 1
  // Without a majority, the global tier cannot admit this machine. The command then only restores the files.
  const staysDown = !isAlone && hasLostMajority(topology, machine)
  if (isAlone || handover !== undefined) checkPasswords(topology, { machine, text, handover }, databases)
  if (staysDown && withOwnAddress(text, machine) !== text)
    misused("the global tier has no majority that could accept a new address. Give this machine the lost one's")

  const writeFiles = async (): Promise<void> => {
    await asStateOwner(async () => {
      // `STATE` is Meridian's data folder, and `FOLLOWED` the folder in it for this machine's copy of the topology.
      // `renewMachine` issues new certificates for this machine's processes.
      const stored = await storeTopology(FOLLOWED, withOwnAddress(text, machine))
      await restoreCerts(STATE, backup, handover, stored)
      await renewMachine(STATE, stored, machine, context.signal)
    })
    // The password of Meridian's own role in these databases was lost with the machine.
    for (const database of databases) await renewPassword(database)
    // `replaces` marks the restore as unfinished, until `finishJoin` has put this machine in the lost one's place.
    await asStateOwner(() => writeMachine({ ...machine, ...(!staysDown && { replaces: true }) }))
  }
  const carryOut = async (): Promise<SetupOutcome> => {
    if (before === undefined) await writeFiles()
    if (staysDown) return { state: 'refused', lines: WITHOUT_MAJORITY }
    // A lone machine's etcd data is gone, so it starts a new control plane, and waits until its databases take writes under it.
    if (isAlone) await refoundAlone(context, machine, databases, options.main)
    const outcome = await finishJoin(context, options)
    await keepTables(topology, machine)
    return outcome
  }
  const files = [
    `restore the keys of the cluster ${topology.name} to ${CERTS}`,
    ...(handover === undefined ? [] : [`take the topology, the machines and the passwords from ${options.from}`]),
    ...databases.map(({ agent }) => `give the role ${agent.user} a new password`),
  ]
  const start = async (): Promise<string[]> => {
    if (staysDown) return ['start nothing, because the global tier has lost its majority']
    const isRunning = await isServiceRunning(machine)
    const service = await describeService(machine, { main: options.main, topology, isRunning })
    if (isAlone) return [service, NEW_CONTROL_PLANE]
    // These two lines describe the replacement of the lost etcd members, and the wait until the region serves again.
    const { admission, recovery } = describeSuccession(topology, machine)
    return [admission, service, recovery]
  }
  const steps = [...(before === undefined ? files : []), ...(await start())]
  return { machine: nameOf(machine), address: machine.address, steps, carryOut }
}

/** Gets the topology and this machine's address: from the machine that `--from` names, or else from the databases. */
async function findCluster(
  context: CommandContext,
  backup: MachineBackup,
  lost: Pick<ThisMachine, 'region' | 'host'>,
  databases: readonly LoneDatabase[],
  { from, address, basePort }: RestoreOptions,
): Promise<Found> {
  // Refuse a database that another control plane may still manage: two regions could then write the same tenant.
  for (const database of databases) await checkLone(context, database)
  if (from !== undefined) {
    const handover = await fetchHandover(backup, from, basePort, context.signal)
    const topology = parseTopology(handover.topology, TOPOLOGY_FILE)
    // Refuse if the lost machine still answers. Without `--address`, this one takes over its address if it can.
    await checkLost(topology, lost)
    const machine = { ...lost, address: address ?? (await successorAddress(topology, lost, from)) }
    return { machine, text: handover.topology, handover }
  }
  const [first, ...further] = databases
  if (first === undefined)
    misused('name another machine of the cluster with --from. If there is none, name each database with --database')
  const machine = { ...lost, address: address ?? (await ownAddress(first.admin.hosts[0]?.host ?? '')) }
  // The hosts and TLS files of these URLs go into the topology, so Meridian's processes must be able to use them.
  for (const { admin } of databases) await checkShareable(admin, machine.address)
  return { machine, text: loneTopology(machine, first, further, { name: backup.cluster, basePort }) }
}

/** The password of each of the region's databases comes from the other machine, or is replaced, but never both. */
function checkPasswords(topology: Topology, { machine, handover }: Found, databases: readonly LoneDatabase[]): void {
  // Meridian keeps one password for each pool (the databases that serve the same tenants), unless the URL names the user's file.
  const lacking = (regionOf(topology, machine.region).postgres ?? []).filter(
    ({ pool, url }) =>
      !url.includes('password_file=') && handover?.secrets.some(({ path }) => path === `${pool}/password`) !== true,
  )
  const unnamed = lacking.find(({ pool }) => !databases.some((each) => each.pool === pool))
  if (unnamed !== undefined)
    misused(
      `the password of ${unnamed.url} is missing. Name a machine that has it with --from, or an administrator with --database`,
    )
  const needless = databases.find(({ pool }) => !lacking.some((each) => each.pool === pool))
  if (needless !== undefined) misused(`${needless.url} needs no new password. Leave out its --database`)
}

/** Writes the tables files (which tables belong to tenants) again. By them, a repeated `init` knows this machine's databases. */
async function keepTables(topology: Topology, { region }: ThisMachine): Promise<void> {
  for (const { pool, url } of regionOf(topology, region).postgres ?? []) {
    const tables = await withDatabase(agentAddress(pool, url), installedTables)
    // JSON is valid YAML. The file must name a default tenant column, although each table here names its own.
    const text = JSON.stringify({ column: tables.tables[0]?.column, ...tables }, undefined, 2)
    await asStateOwner(() => replaceFile(join(STATE, 'tables', `${tables.keyspace}.yaml`), `${text}\n`))
  }
}
