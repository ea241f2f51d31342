import type { Authorize, Dialling, Service, Transport } from '@meridian/rpc'
import type { NodeId, PoolName, ZoneId } from '@meridian/topology'
import type { PoolMember } from '../stored/peers.ts'
import type { AgentLimits } from '../streams/plan/step.ts'

export interface PostgresAgentConfig extends PoolMember {
  readonly zone: ZoneId
  readonly pool: PoolName
  /** `host:port` of the agent's own gRPC listener, and how others reach it. */
  readonly listen: string
  readonly advertise?: string
  /** `host:port` of the database, for proxies. If `database` has several hosts, they are told the primary. */
  readonly clientAddress: string
  /** One of the peers. Every commit of the server waits for it. */
  readonly synchronousStandby?: NodeId | undefined
  /** Without that peer, the database takes no writes. */
  readonly isStrict?: boolean | undefined
  readonly limits?: Partial<AgentLimits>
  readonly regionServers: readonly string[]
  readonly maxClockOffsetMs?: number
  readonly dial?: Dialling
  readonly transport?: Transport
  readonly protoDir?: string
  /** Answered in addition to `ShardService`. */
  readonly services?: readonly Service[]
  readonly authorize?: Authorize
  /** Ends the process as SIGKILL does, for a drill. Absent: the agent refuses that fault. */
  readonly crash?: () => void
  /** Asked when the agent ends. If so, it first gets a longer lease for its fence. Default: no. */
  readonly isStopPlanned?: () => boolean
  /** The agent cannot go on, and its process should end. */
  readonly onBroken: (error: unknown) => void
}
