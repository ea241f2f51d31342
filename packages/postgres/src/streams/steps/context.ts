import type { Clock, Logger } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { DatabaseAddress } from '../../db/address.ts'
import type { ConnectOptions, Database } from '../../db/connection.ts'
import type { Copy, DatabaseState } from '../../stored/state.ts'
import type { Assignment } from '../plan/step.ts'
import type { StandbyRecord } from '../standby-record.ts'

/** What a step works with. */
export interface StepContext {
  readonly self: NodeId
  /** A connection to the own database, for this step alone. */
  readonly db: Database
  /** What the step was planned by. */
  readonly local: DatabaseState
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
  /** Aborts when the step is to stop waiting for transactions: see `isCalledOff`. */
  readonly calledOff?: AbortSignal
  /** A new connection, which ends with the step. */
  readonly connectTo: (peer: NodeId, options?: Pick<ConnectOptions, 'replication'>) => Promise<Database>
  readonly addressOf: (peer: NodeId) => DatabaseAddress
  /** Set if another database may have the same system identifier: this one's place among all of the pool. */
  readonly twin: { readonly place: number; readonly count: number } | undefined
  readonly leaseLeft: (assignment: Assignment) => number
  /** Asks the region whether other nodes serve the keys of the copy without this one. */
  readonly isReleased: (copy: Copy) => Promise<boolean>
  /** Absent: no global tier records the synchronous standby. */
  readonly record?: StandbyRecord | undefined
}
