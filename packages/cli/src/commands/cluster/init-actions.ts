// The actions of `meridian init`, which founds a cluster on this machine with one database. `planInit` in
// `@meridian/operations/setup` decides which of them run, and in which order. The topology is the YAML file of the cluster's
// regions, machines and databases. The service is `meridian region up`, which runs this machine's processes. To open a keyspace
// (the tenants of the database) makes this region their owner.
import { parseTopology, storeTopology, withDatabase } from '@meridian/deploy'
import type { Topology } from '@meridian/deploy'
import { foundCluster, nameOf, renewMachine } from '@meridian/deploy/certs'
import { changeTopology } from '@meridian/operations'
import type { InitActions } from '@meridian/operations/setup'
import type { DatabaseAddress } from '@meridian/postgres'
import { connect } from '../../connection/connection.ts'
import { CERTS, FOLLOWED, STATE } from '../../paths.ts'
import { printable } from '../../print/printable.ts'
import type { CommandContext } from '../../program/program.ts'
import type { Outcome } from '../postgres/adopt-steps.ts'
import { agentOf, awaitsKeyspace, openKeyspace, until } from '../postgres/open-keyspace.ts'
import { asOperator, writeContext } from './cluster-context.ts'
import type { FirstDatabase } from './first-database.ts'
import { loginWarnings, writeLogins } from './pool.ts'
import { isServiceRunning, startService } from './service.ts'
import type { Service } from './service.ts'
import { grantSoon, proxiesOf, untilProxiesListen } from './setup.ts'
import type { SetupOptions, SetupOutcome } from './setup.ts'
import { stopService } from './stop-service.ts'
import { withOwnAddress } from './successor.ts'
import { asStateOwner, TOPOLOGY_FILE, writeMachine } from './this-machine.ts'
import type { ThisMachine } from './this-machine.ts'
import { invite } from './token.ts'
import type { Invitation } from './token.ts'

/** What `init` has found out and planned before it changes anything. */
interface Founding {
  /** What an earlier run has stored about this machine. */
  readonly before: ThisMachine | undefined
  readonly machine: ThisMachine
  /** The administrator of the database. */
  readonly admin: DatabaseAddress
  readonly database: FirstDatabase
  /** The text of the topology with which this machine starts. */
  readonly text: string
  /** That topology with the database. */
  readonly planned: Topology
}

/** Returns the actions of one run, and a function that reports the result once they have all succeeded. */
export function initRun(
  command: CommandContext,
  { before, machine, admin, database, text, planned }: Founding,
  options: SetupOptions,
): { readonly actions: InitActions<Outcome>; readonly outcome: () => Promise<SetupOutcome> } {
  const { keyspace, pool, url, agent } = database
  // The steps call this cluster with this machine's administrator certificate, whatever cluster the user has selected.
  let context = asOperator(command, planned, machine.region)
  let topology = planned
  let service: Service | undefined
  // What `writeContext` reports. It saves the cluster's address and certificate for the user's later commands.
  let contextLines: string[] = []
  let invitations: Invitation[] = []

  const actions: InitActions<Outcome> = {
    adoptDatabase: database.adopt,
    // Copies the SCRAM secrets of the application's roles to the file by which the proxy authenticates clients.
    writeLogins: () => writeLogins(pool, admin, agent.user),
    stopService: () => stopService(command, machine),
    async writeMachineFiles() {
      // A running service keeps these files current by itself. An earlier, killed `init` may have started one since the plan.
      if (await isServiceRunning(machine)) return
      await asStateOwner(async () => {
        // `STATE` is Meridian's data folder, and `FOLLOWED` the folder in it for this machine's copy of the topology.
        // `foundCluster` creates the certificate authorities, and `renewMachine` issues the certificates of the processes.
        const stored = await storeTopology(FOLLOWED, text)
        if (before === undefined) await foundCluster(STATE, stored)
        await writeMachine({ ...before, ...machine })
        await renewMachine(STATE, stored, machine, command.signal)
      })
    },
    async startService() {
      service = await startService(command, machine, options.main)
      // If the service dies, the later steps fail at once instead of waiting for it.
      context = { ...context, signal: AbortSignal.any([command.signal, service.ended]) }
    },
    // Stores the topology in the cluster, from which all machines get it. `until` retries while the new servers start.
    publishTopology: () =>
      until(context, 'the topology is not published', async () => {
        // `need` says what routing information the client loads first. The `map` tells which region owns each tenant.
        await using connection = await connect(context, { need: 'nothing' })
        const published = await changeTopology(
          connection.client,
          // `now` is the published text, which a new cluster lacks. `movedMachine` lets this machine's address change.
          (now = text) => withDatabase(withOwnAddress(now, machine), machine.region, { pool, url }),
          { movedMachine: nameOf(machine) },
        )
        topology = parseTopology(published, TOPOLOGY_FILE)
        return true
      }),
    async openKeyspace() {
      await using connection = await connect(context, { need: 'map', follow: true })
      const { client } = connection
      // A proxy needs the access role `router` to ask the servers which region owns a tenant.
      for (const proxy of proxiesOf(topology, machine)) await grantSoon(context, client, proxy.id, 'router')
      // Wait until the agent, the process that manages the database, has registered with the cluster.
      await until(context, `no agent serves ${keyspace}`, async () => (await agentOf(client, agent)) !== undefined)
      const opening = { keyspace, pool, owner: machine.region, database: agent, standbys: [], proxies: [] }
      // A repeated `init` finds the keyspace open already.
      if (await awaitsKeyspace(agent)) await openKeyspace(context, client, opening)
      await untilProxiesListen(context, topology, machine)
    },
    async inviteMachines() {
      invitations = await invitationsTo(topology, machine)
      contextLines = await writeContext(options.contexts, topology, machine.region)
    },
  }

  const outcome = async (): Promise<SetupOutcome> => {
    const warnings = await loginWarnings(pool, admin, agent.user)
    for (const warning of warnings) command.terminal.note(`warning: ${warning}`)
    // A pool is the databases, one in each region, that serve the same tenants. Each pool has its own proxy.
    const proxy = proxiesOf(topology, machine).find((each) => each.pool === pool)?.address
    const lines = [
      `${keyspace} is open in ${machine.region}. Point the application at the proxy, ${proxy}.`,
      ...(service?.lines ?? []),
      ...contextLines,
      `Keep a copy of ${CERTS} in a safe place: "meridian machine restore" needs it if this machine is lost.`,
      invitations.length === 0
        ? 'To let another machine join: meridian token'
        : 'Within an hour, run each of these on a machine in another region:',
      ...invitations.map((invitation) => `  ${invitation.command}`),
    ]
    return {
      state: 'done',
      details: { proxy, service: service?.json, warnings, invitations },
      lines: lines.map(printable),
    }
  }
  return { actions, outcome }
}

/**
 * Makes a token for `meridian join` for each machine that the cluster lacks to survive the loss of a region. That takes two
 * regions with data, and three votes. A witness only votes.
 */
async function invitationsTo(topology: Topology, machine: ThisMachine): Promise<Invitation[]> {
  const { regions } = topology
  const invitations: Invitation[] = []
  if (regions.filter(({ witness }) => !witness).length < 2)
    invitations.push(await invite(topology, machine, { kind: 'region' }))
  if (regions.length + invitations.length < 3) invitations.push(await invite(topology, machine, { kind: 'witness' }))
  return invitations
}
