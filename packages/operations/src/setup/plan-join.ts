// The steps of `meridian join`, which adds a machine, and often a database, to a cluster's topology: its list of regions,
// machines and databases. A node pool is the databases that serve the same tenants, one in each region. The fence is the
// triggers that refuse writes to tenants that a database does not own. A witness is a region that only votes. A successor is an
// empty machine that takes the name of a lost one. A site is a data center, which several regions can share.
import type { Topology } from '@meridian/deploy'
import type { PoolName, RegionId } from '@meridian/topology'
import type { MachineAddress } from './joiner.ts'
import { hasDatabase, neighboursOf, opensSecondSite } from './sites.ts'
import { stepIf } from './steps.ts'
import type { Step } from './steps.ts'
import { describeSuccession } from './successor.ts'

/** What `meridian join` has found on its machine and in the cluster. */
export interface JoinFacts {
  /** `replaces` is set if the machine is empty, and takes the name of a lost one. */
  readonly machine: MachineAddress & { readonly witness: boolean; readonly replaces?: true | undefined }
  /** The database that the machine brings. `name` is its address, without a password. */
  readonly database: { readonly region: RegionId; readonly pool: PoolName; readonly name: string } | undefined
  /** The topology of the cluster now, and with this machine and its database. */
  readonly topology: Topology
  readonly planned: Topology
  /** The single-use token from `meridian token` that admits this machine. Undefined if an earlier run has redeemed it. */
  readonly unusedToken: string | undefined
  /** Whether the processes of this machine run. */
  readonly isRunning: boolean
  /** Whether the new database may become a standby of the existing tenants. False with `--no-standby`. */
  readonly wantsStandby: boolean
  /** Describes how the processes are started on this machine. */
  readonly service: string
  /** The file of the user's contexts, which save a cluster's address and certificate for later commands. */
  readonly contexts: string
}

/** The code of the steps, from the package `cli`. A `Stop` is the reason why a person must act before the command goes on. */
export interface JoinActions<Stop> {
  readonly useToken: () => Promise<void>
  /** Renews the operator's certificate, with which commands on this machine call the cluster. */
  readonly renewOperator: () => Promise<void>
  readonly fenceDatabase: () => Promise<Stop | undefined>
  readonly enterTopology: () => Promise<void>
  readonly admitSuccessor: () => Promise<void>
  readonly startService: () => Promise<void>
  readonly settleSuccessor: () => Promise<void>
  readonly settleMembers: () => Promise<void>
  readonly awaitAgent: () => Promise<void>
  readonly becomeStandby: () => Promise<void>
  readonly shareSite: () => Promise<void>
  readonly awaitProxies: () => Promise<void>
  readonly writeContext: () => Promise<void>
}

/**
 * Returns the steps of `meridian join`, and runs none of them. A database enters the topology only once it has its fence,
 * because the agents of the other regions begin to use it at once.
 */
export function planJoin<Stop>(facts: JoinFacts, actions: JoinActions<Stop>): Step<Stop>[] {
  const { machine, database, topology, planned, isRunning } = facts
  const hasUnusedToken = facts.unusedToken !== undefined
  // A successor has two more steps. Its `admission` replaces the lost machine's etcd members before the processes start, and its
  // `recovery` waits afterwards until the region serves again.
  const succession = machine.replaces && describeSuccession(topology, machine)
  const hadVote = (region: RegionId): boolean => topology.regions.some(({ id, voter }) => id === region && voter)
  // The number of voters is kept odd, so a join can add no vote, or also give one to a region that has joined earlier.
  const newVoters = planned.regions.filter(({ id, voter }) => voter && !hadVote(id)).map(({ id }) => id)
  return [
    ...stepIf<Stop>(
      hasUnusedToken,
      `use the token, and get certificates${machine.witness ? '' : " and the node pools' secrets"}`,
      actions.useToken,
    ),
    // Running processes renew the certificates by themselves.
    ...stepIf<Stop>(
      !hasUnusedToken && !isRunning,
      "renew the operator's certificate, if it has expired",
      actions.renewOperator,
    ),
    ...stepIf<Stop>(
      database !== undefined && !hasDatabase(topology, database),
      `create ${database?.name} if it is missing, with the roles, schema and shared rows of ${database?.pool}; ` +
        'configure and test logical replication, and install the fence',
      actions.fenceDatabase,
    ),
    {
      description: `record this machine in the topology of the cluster ${topology.name}`,
      action: actions.enterTopology,
    },
    ...(succession ? [{ description: succession.admission, action: actions.admitSuccessor }] : []),
    { description: facts.service, action: actions.startService },
    ...(succession ? [{ description: succession.recovery, action: actions.settleSuccessor }] : []),
    {
      description:
        newVoters.length === 0
          ? 'wait until the cluster has admitted all regions and etcd members of the topology'
          : `give a vote in the global tier to ${newVoters.join(' and ')}`,
      action: actions.settleMembers,
    },
    ...databaseSteps(facts, actions),
    ...stepIf<Stop>(!machine.witness, "wait until this machine's proxies listen", actions.awaitProxies),
    ...stepIf<Stop>(!machine.witness, `write a context to ${facts.contexts}`, actions.writeContext),
  ]
}

/** Returns the steps that put the machine's database into service, once the processes run. */
function databaseSteps<Stop>({ database, planned, wantsStandby }: JoinFacts, actions: JoinActions<Stop>): Step<Stop>[] {
  if (database === undefined) return []
  const neighbours = neighboursOf(planned, database.region)
  return [
    // An agent is the Meridian process that manages one database.
    { description: `wait until an agent manages ${database.name}`, action: actions.awaitAgent },
    ...stepIf<Stop>(
      // Only the pool's first database at a second site becomes a standby by itself: until then, no copy survives the loss of
      // the first site. A residency rule limits the regions that may store a tenant.
      wantsStandby && opensSecondSite(planned, database),
      `copy all tenants without a standby to ${database.region}, unless their residency forbids it`,
      actions.becomeStandby,
    ),
    ...stepIf<Stop>(
      // The neighbours are the other regions at this site. A database needs the global rows, such as users, before it can own
      // tenants.
      neighbours.length > 0,
      `share the site of ${neighbours.join(', ')}, which gets no further vote, and copy the global rows to each database ` +
        'that lacks them and may hold them. No tenant moves, and no residency rule changes',
      actions.shareSite,
    ),
  ]
}
