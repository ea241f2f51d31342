import type { Clock, Logger } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import type { ConnectOptions, Database } from '../../db/connection.ts'
import type { Copy, DatabaseState } from '../../stored/state.ts'
import type { Assignment } from '../plan/step.ts'
import type { StandbyRecord } from '../standby-record.ts'

/**
 * What the agent's control loop passes to a step: one repeatable action on replication, such as creating a subscription
 * or freezing writes. A node is an agent with its database, and peers are the other nodes.
 */
export interface StepContext {
  readonly self: NodeId
  /** A connection to the local database, for this step alone. */
  readonly db: Database
  /** The state of the local database from which the step was planned. */
  readonly local: DatabaseState
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
  /** Aborts when the step is to stop waiting for transactions: see `isCalledOff`. */
  readonly calledOff?: AbortSignal
  /** The agent's limit `writerGraceMs`. */
  readonly graceMs?: number | undefined
  /** Opens a connection to a peer's database, which is closed when the step ends. */
  readonly connectTo: (peer: NodeId, options?: Pick<ConnectOptions, 'replication'>) => Promise<Database>
  /** Fails if a peer has restarted or stopped answering since the step was planned: see `proof/still-held.ts`. */
  readonly confirmPeers: () => Promise<void>
  readonly addressOf: (peer: NodeId) => DatabaseAddress
  /**
   * Set if another database may have the same system identifier, as clones do: this node's index among all nodes, and
   * their number. Clones use it to pick different subscription oids, from which PostgreSQL derives slot names.
   */
  readonly twin: { readonly place: number; readonly count: number } | undefined
  /** For how many more ms this node may accept writes to the assigned shard. */
  readonly leaseLeft: (assignment: Assignment) => number
  /** Asks the region's control plane whether other nodes serve these keys, so that this node's rows are not needed. */
  readonly isReleased: (copy: Copy) => Promise<boolean>
  /** The control plane's record of whether commits wait for a synchronous standby. Absent if none is kept. */
  readonly record?: StandbyRecord | undefined
}
