// The steps of `meridian init`, which founds a cluster on this machine, and puts a running database behind Meridian. The
// database gets its fence: triggers that refuse writes to tenants that it does not own. Its keyspace (its tenants, under a name
// such as `shop`) is open once this region owns it. The topology lists the cluster's regions, machines and databases, and a
// context saves the cluster's address and certificate for later commands.
import { stepIf } from './steps.ts'
import type { Step } from './steps.ts'

/** What `meridian init` has found on its machine and in its database. */
export interface InitFacts {
  /** The name of the cluster. */
  readonly cluster: string
  readonly keyspace: string
  /** The address of the database, if it does not have its fence and an open keyspace yet. */
  readonly unadopted: string | undefined
  /** The address of this machine. */
  readonly address: string
  /** The address that an earlier run has stored. Undefined in the first run. */
  readonly storedAddress: string | undefined
  /** Whether the processes of this machine run. */
  readonly isRunning: boolean
  /** Describes how the processes are started on this machine. */
  readonly service: string
  /** Paths for the descriptions: the key of the cluster's certificate authority, the proxy's logins, and the user's contexts. */
  readonly files: Readonly<Record<'rootKey' | 'users' | 'contexts', string>>
}

/**
 * The code of the steps, which the command supplies. The service is `meridian region up`, which runs this machine's processes,
 * including the agent that manages the database. A `Stop` is the reason why a person must act before the command goes on.
 */
export interface InitActions<Stop> {
  readonly adoptDatabase: () => Promise<Stop | undefined>
  readonly writeLogins: () => Promise<void>
  readonly stopService: () => Promise<void>
  readonly writeMachineFiles: () => Promise<void>
  readonly startService: () => Promise<void>
  readonly publishTopology: () => Promise<void>
  readonly openKeyspace: () => Promise<void>
  /** Saves the context, and makes the single-use tokens with which further machines run `meridian join`. */
  readonly inviteMachines: () => Promise<void>
}

/**
 * Returns the steps of `meridian init`, and runs none of them. The database comes first, because it may need a restart, and
 * nothing should run on the machine until it has its fence.
 */
export function planInit<Stop>(facts: InitFacts, actions: InitActions<Stop>): Step<Stop>[] {
  const { cluster, keyspace, unadopted, address, storedAddress, isRunning, files } = facts
  const isNew = storedAddress === undefined
  const changesAddress = !isNew && storedAddress !== address
  return [
    ...stepIf<Stop>(unadopted !== undefined, `make these changes in ${unadopted}`, actions.adoptDatabase),
    {
      description: `let the application's roles into the proxy, and keep them equal in all regions: their SCRAM secrets go to ${files.users}`,
      action: actions.writeLogins,
    },
    ...stepIf<Stop>(
      changesAddress,
      `give up the address ${storedAddress}, and restart the processes, which ends the proxy's sessions`,
      actions.stopService,
    ),
    // Running processes store the topology and renew their certificates by themselves.
    ...stepIf<Stop>(
      isNew || changesAddress || !isRunning,
      isNew
        ? `found the cluster ${cluster}, and keep its root key in ${files.rootKey}`
        : "bring this machine's files and certificates up to date",
      actions.writeMachineFiles,
    ),
    { description: facts.service, action: actions.startService },
    { description: "record this machine and its database in the cluster's topology", action: actions.publishTopology },
    { description: `wait until the agent and the proxy serve ${keyspace}`, action: actions.openKeyspace },
    {
      description: `write a context to ${files.contexts}, and make tokens for further machines`,
      action: actions.inviteMachines,
    },
  ]
}
