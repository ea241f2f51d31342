// The actions of `meridian join`, which adds this machine to a cluster. `planJoin` in `@meridian/operations/setup` describes
// them, and decides which of them run, and in which order. The topology is the YAML file of regions, machines and databases,
// which the cluster publishes to all machines. A database's peers are the others of its node pool, which serve the same
// tenants. Its fence is the triggers that refuse writes to tenants that it does not own. A successor (`replaces`) is an empty
// machine that takes the name of a lost one. The service is `meridian region up`, which runs this machine's processes.
import type { MeridianClient } from '@meridian/client'
import { parseTopology, storeTopology } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { inspectFolder, isUsable, machineClient, nameOf, redeemToken, renewMachine } from '@meridian/deploy/certs'
import { changeTopology, readTopology, settleMembers } from '@meridian/operations'
import { hasDatabase } from '@meridian/operations/setup'
import type { JoinActions, JoinFacts } from '@meridian/operations/setup'
import { formatAddress } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { counted, MeridianError } from '@meridian/topology'
import type { PoolName, RangeDescriptor } from '@meridian/topology'
import { operationContext } from '../../change/operation-context.ts'
import { connect } from '../../connection/connection.ts'
import { FOLLOWED, STATE } from '../../paths.ts'
import { printable } from '../../print/printable.ts'
import { policySentence } from '../../print/ranges.ts'
import type { CommandContext } from '../../program/program.ts'
import type { Outcome } from '../postgres/adopt-steps.ts'
import { agentOf, until } from '../postgres/open-keyspace.ts'
import { settleBeside } from './beside.ts'
import { asOperatorAt, writeContext } from './cluster-context.ts'
import { foldersOf } from './folders.ts'
import { becomeStandby, fenceLikePeers, peersOf } from './further-database.ts'
import type { FurtherDatabase, FurtherDatabaseOptions } from './further-database.ts'
import { withJoiner } from './joiner.ts'
import { agentAddress, databasesIn, loginWarnings } from './pool.ts'
import { isServiceRunning, startService } from './service.ts'
import type { Service } from './service.ts'
import { grantSoon, misused, proxiesOf, untilProxiesListen } from './setup.ts'
import type { SetupOutcome } from './setup.ts'
import { admitSuccessor, settleSuccessor, withOwnAddress } from './successor.ts'
import { asStateOwner, OPERATOR_TLS, readMachine, TOPOLOGY_FILE, writeMachine } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'

/**
 * What `join` has found out before it changes anything. `JoinFacts` adds the cluster's present `topology`, the `planned` one
 * that includes this machine, and `unusedToken`: the token that admits this machine, unless an earlier run has redeemed it.
 */
export interface Joining extends JoinFacts {
  /** A witness only votes in the global tier. `site` is the data center, if the region shares it with another (`--beside`). */
  readonly machine: ThisMachine & { readonly witness: boolean; readonly site: string | undefined }
  readonly database: (FurtherDatabase & { readonly name: string }) | undefined
  /** The region servers through which the machine joins. */
  readonly servers: readonly string[]
}

interface JoinRun extends AsyncDisposable {
  readonly actions: JoinActions<Outcome>
  /** Reports the result, once all steps have succeeded. */
  readonly outcome: () => Promise<SetupOutcome>
}

export function joinRun(command: CommandContext, joining: Joining, options: FurtherDatabaseOptions): JoinRun {
  const { machine, database, unusedToken, servers } = joining
  const { region, host, address, token, witness, replaces } = machine
  const opened = new AsyncDisposableStack()
  const warnings: string[] = []
  // The steps call the cluster with this machine's administrator (operator) certificate, whatever cluster the user has selected.
  let context = asOperatorAt(command, servers)
  /** The planned topology, and from `enterTopology` on the published one. */
  let topology = joining.planned
  /** The other databases of the node pool, as they were when this one got its fence. */
  let checkedPeers: readonly string[] | undefined
  let service: Service | undefined
  let contextLines: string[] = []
  let client: MeridianClient | undefined

  /**
   * The steps after the service's start share one client. It follows the map, the cluster's routing information, so it keeps
   * working while the cluster's members change.
   */
  const following = async (): Promise<MeridianClient> =>
    (client ??= opened.use(await connect(context, { need: 'map', follow: true })).client)
  /** Waits until the agent, the process that manages this database, has registered with the cluster. */
  const untilServed = (agent: DatabaseAddress): Promise<void> =>
    until(
      context,
      `no agent serves ${formatAddress(agent)}`,
      async () => (await agentOf(await following(), agent)) !== undefined,
    )
  const ownDatabase = (): FurtherDatabase => database ?? misused('name the database with --database')

  const actions: JoinActions<Outcome> = {
    // Trades the single-use token for certificates and the databases' passwords. `STATE` is Meridian's data folder, and
    // `FOLLOWED` the folder in it for this machine's copy of the topology.
    async useToken() {
      const { secrets } = foldersOf(joining.topology)
      await asStateOwner(async () => {
        const redeemed = await redeemToken(STATE, unusedToken ?? '', { ...machine, secrets }, command.signal)
        // A machine that has joined before keeps its topology current by itself, and may have a later one.
        if (readMachine() === undefined) await storeTopology(FOLLOWED, redeemed.topology)
        await writeMachine({ region, host, address, token, replaces })
      })
      await renewOperator(command, joining)
    },
    renewOperator: () => renewOperator(command, joining),
    // Gives the database the roles, schema and fence of its peers. `need: 'nothing'` connects without loading the map.
    async fenceDatabase() {
      await using connection = await connect(context, { need: 'nothing' })
      const present = parseTopology(published((await readTopology(connection.client))?.text), TOPOLOGY_FILE)
      // An interrupted run may have published the database, and not yet stored that topology on this machine.
      if (hasDatabase(present, ownDatabase())) return undefined
      checkedPeers = peersOf(present, ownDatabase())
      return await fenceLikePeers(context, present, ownDatabase(), options)
    },
    async enterTopology() {
      const text = await publish(context, joining, checkedPeers)
      topology = parseTopology(text, TOPOLOGY_FILE)
      // A running service stores the topology, and renews the certificates of its processes (`renewMachine`), by itself.
      if (await isServiceRunning(machine)) return
      await asStateOwner(async () => {
        await storeTopology(FOLLOWED, text)
        await renewMachine(STATE, topology, machine, command.signal, (why) => command.terminal.progress(why))
      })
    },
    // The surviving etcd clusters replace the lost machine's members by this one's. `settleSuccessor` waits until those vote.
    admitSuccessor: () => admitSuccessor(context, topology, machine),
    async startService() {
      service = await startService(command, machine, options.main)
      // If the service dies, the later steps fail at once instead of waiting for it.
      context = { ...context, signal: AbortSignal.any([command.signal, service.ended]) }
    },
    async settleSuccessor() {
      await settleSuccessor(operationContext(context, await following()), topology, machine)
      // This drops `replaces` from the machine's file: the replacement is complete.
      await asStateOwner(() => writeMachine({ region, host, address, token }))
      for (const { pool, url } of databasesIn(topology).filter((each) => each.region === region))
        await untilServed(agentAddress(pool, url))
    },
    // Admits the topology's new regions to the cluster, and waits until their etcd members vote.
    settleMembers: async () => settleMembers(topology, operationContext(context, await following())),
    awaitAgent: () => untilServed(ownDatabase().agent),
    // Makes this region a standby of the tenants that have no copy outside their owner's site.
    becomeStandby: async () => becomeStandby(context, await following(), ownDatabase()),
    // For a region at the site of another: copies the global rows, such as users, so that its database can own tenants.
    async shareSite() {
      warnings.push(...(await settleBeside(context, await following(), topology, ownDatabase())))
    },
    awaitProxies: () => untilProxiesListen(context, topology, machine),
    // Saves the cluster's address and certificate for the user's later commands.
    async writeContext() {
      contextLines = await writeContext(options.contexts, topology, region)
    },
  }

  const outcome = async (): Promise<SetupOutcome> => {
    if (database !== undefined)
      warnings.push(...(await loginWarnings(database.pool, database.admin, database.agent.user)))
    for (const warning of warnings) command.terminal.note(`warning: ${warning}`)
    const proxies = proxiesOf(topology, machine)
    const voters = topology.regions.filter(({ voter }) => voter).map(({ id }) => id)
    const lines = [
      `${nameOf(machine)} has ${replaces ? "taken the lost machine's place" : 'joined'}. The global tier has ${counted(voters.length, 'voter')}: ${voters.join(', ')}.`,
      ...(voters.length < 3
        ? ['Until three sites have a region or a witness, no region can take over for another.']
        : []),
      ...proxies.map((proxy) => `The proxy of ${proxy.pool} is at ${proxy.address}.`),
      ...(replaces && !witness
        ? [`If another region has taken its tenants over, bring them back with: meridian region return ${region}`]
        : []),
      ...(database === undefined
        ? []
        : takeoverLines((await following()).router.map.global.ranges.list(), database.pool)),
      ...(service?.lines ?? []),
      ...contextLines,
    ]
    return {
      state: 'done',
      details: { proxies, voters, service: service?.json, warnings },
      lines: lines.map(printable),
    }
  }
  return { actions, outcome, [Symbol.asyncDispose]: () => opened.disposeAsync() }
}

/** Who takes over for a lost region, in each keyspace of the pool that has a standby. */
function takeoverLines(ranges: readonly RangeDescriptor[], pool: PoolName): string[] {
  const copied = ranges.filter((range) => range.pool === pool && range.standbys.length > 0)
  return [...Map.groupBy(copied, ({ keyspace }) => keyspace)].flatMap(([keyspace, own]) => [
    ...new Set(own.map((range) => `If a region of ${keyspace} is lost, ${policySentence(range)}.`)),
    ...(own.some(({ failover }) => failover === 'manual')
      ? [
          `For automatic takeovers that lose at most 30 s of writes: meridian range policy ${keyspace} --max-lag 30s`,
          `In synchronous mode they lose none: meridian range policy ${keyspace} --failover auto`,
        ]
      : []),
  ])
}

/**
 * Renews the certificate with which commands on this machine call the cluster. The one from a token lasts an hour, and `join`
 * may have waited for longer until someone restarted the database.
 */
async function renewOperator(
  { signal, terminal }: CommandContext,
  { machine, topology, planned }: Joining,
): Promise<void> {
  if ((await isServiceRunning(machine)) || isUsable(await inspectFolder(OPERATOR_TLS, Date.now()))) return
  // A witness runs no server, so the token has given it no certificate authority with which to renew the certificate.
  if (machine.witness && !topology.regions.some(({ id }) => id === machine.region)) {
    const advice = 'Make a new one with "meridian token --witness" on the first machine, and join with that'
    throw new MeridianError('FORBIDDEN', `the token has expired before this witness had joined. ${advice}`)
  }
  await asStateOwner(() => renewMachine(STATE, planned, machine, signal, (why) => terminal.progress(why)))
}

function published(text: string | undefined): string {
  if (text !== undefined) return text
  throw new MeridianError(
    'CONFIG_INVALID',
    'the cluster has not published its topology. Let "meridian init" finish first',
  )
}

/** Adds the machine and its database to the published topology, and grants the roles of its processes. @returns that topology */
async function publish(
  context: CommandContext,
  { machine, database }: Joining,
  checkedPeers: readonly string[] | undefined,
): Promise<string> {
  await using connection = await connect(context, { need: 'nothing' })
  const { client } = connection
  const withMachine = (now: string | undefined): string => {
    const text = published(now)
    if (database !== undefined) checkMayEnter(parseTopology(text, TOPOLOGY_FILE), database, checkedPeers)
    return withJoiner(machine.replaces ? withOwnAddress(text, machine) : text, machine, database)
  }
  // `movedMachine` lets a successor have another address than the lost machine.
  const text = await changeTopology(client, withMachine, { movedMachine: machine.replaces && nameOf(machine) })
  // These are Meridian's access roles. `router` lets a proxy ask which region owns a tenant, and `viewer` lets the commands on a
  // witness read the cluster's state.
  for (const { id } of proxiesOf(parseTopology(text, TOPOLOGY_FILE), machine))
    await grantSoon(context, client, id, 'router')
  if (machine.witness) await grantSoon(context, client, machineClient(machine), 'viewer')
  return text
}

/**
 * A database enters the topology only if it was checked with all its peers. Otherwise two of them may generate the same ids.
 * `checkedPeers` is undefined if this run has skipped that check, because the topology had the database at that time.
 */
function checkMayEnter(
  topology: Topology,
  database: FurtherDatabase,
  checkedPeers: readonly string[] | undefined,
): void {
  if (hasDatabase(topology, database)) return
  if (checkedPeers === undefined)
    misused(
      `the cluster no longer has the database of ${database.region}. Make a new token with "meridian token", and join with that`,
    )
  if (peersOf(topology, database).join() !== checkedPeers.join())
    throw new MeridianError('REGION_BUSY', 'another database has joined meanwhile. Run this command again')
}
