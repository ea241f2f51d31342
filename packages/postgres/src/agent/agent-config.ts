import type { Authorize, Dialling, Service, Transport } from '@meridian/rpc'
import type { NodeId, PoolName, ZoneId } from '@meridian/topology'
import type { PoolMember } from '../stored/peers.ts'
import type { AgentLimits } from '../streams/plan/step.ts'

/**
 * The settings of an agent, the process that manages one PostgreSQL database for Meridian. The agent is one node of a
 * pool, which has a database in each region. The agents of the other databases are its peers.
 */
export interface PostgresAgentConfig extends PoolMember {
  readonly zone: ZoneId
  readonly pool: PoolName
  /** `host:port` of the agent's gRPC listener. `advertise` is the address for other processes, if that differs. */
  readonly listen: string
  readonly advertise?: string
  /** `host:port` at which proxies reach the database. If `database` has several hosts, they get the primary instead. */
  readonly clientAddress: string
  /** The peer for whose database every commit of this PostgreSQL server waits. */
  readonly synchronousStandby?: NodeId | undefined
  /** If true, the database takes no writes while the synchronous standby is unavailable. */
  readonly isStrict?: boolean | undefined
  readonly limits?: Partial<AgentLimits>
  /** The addresses of Meridian's control processes in this region. */
  readonly regionServers: readonly string[]
  readonly maxClockOffsetMs?: number
  readonly dial?: Dialling
  readonly transport?: Transport
  readonly protoDir?: string
  /** Further gRPC services to offer on the agent's listener. */
  readonly services?: readonly Service[]
  readonly authorize?: Authorize
  /** Ends the process as SIGKILL does, for a failure drill. Without this function, the agent refuses that fault. */
  readonly crash?: () => void
  /**
   * Called at shutdown. If it returns true, the agent first obtains a longer lease (the database's time-limited right
   * to write), so that writes continue while the agent is down. Default: false.
   */
  readonly isStopPlanned?: () => boolean
  /** Called when the agent cannot continue, and its process should exit. */
  readonly onBroken: (error: unknown) => void
}
