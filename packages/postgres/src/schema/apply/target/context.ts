import type { Clock, Logger } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { Database } from '../../../db/connection.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { Holders, isLockFailure, stillLocked } from '../../../stored/table-locks.ts'
import type { AgentLimits } from '../../../streams/plan/step.ts'
import type { TableDigests } from '../../drift.ts'
import type { PlannedVersion } from '../planned-version.ts'

const POLL_EVERY_MS = 100

/** A schema version, with the planned steps of its migration. */
export interface Version {
  readonly number: number
  /** The digest of the version's stored manifest, which identifies it. */
  readonly digest: string
  readonly plan: PlannedVersion
}

/**
 * What the code that applies a migration needs. The agent, the process that manages one region's database, creates a context
 * for each order of a schema rollout, such as to check, apply or undo a version. Peers are the other agents' databases.
 */
export interface SchemaContext {
  /** A connection to the agent's own database, used for this order alone. */
  readonly db: Database
  readonly self: NodeId
  readonly peers: readonly NodeId[]
  /** Whether the database runs on the agent's machine. */
  readonly isLocal: boolean
  readonly limits: AgentLimits
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
  /** Opens a connection to a peer, which closes when the signal aborts. */
  readonly connectTo: (peer: NodeId, signal: AbortSignal) => Promise<Client>
  /** Names the tables that were changed by hand since the last version, for a message. Undefined if there are none. */
  readonly drift: (now: TableDigests) => Promise<string | undefined>
  /** Makes the agent read the database's state again, after a change. */
  readonly changed: () => Promise<void>
  /** Reports to the operator what the work is doing or waiting for. */
  readonly note: (text: string) => void
  /** Describes the backend that last blocked a statement of `db` during the activity last reported by `note`. */
  readonly blocker: () => string | undefined
}

/** This database's offset in sequences: its index among the sorted names of all databases. */
export const offsetOf = ({ self, peers }: SchemaContext): number => [self, ...peers].toSorted().indexOf(self)

/**
 * Retries `attempt` while it fails to get a lock on `tables`. DDL that waits for a lock blocks the queries behind it, so no
 * retry is made while the same transaction holds the lock. A long transaction thus delays the application only once.
 *
 * @throws MeridianError UNAVAILABLE after `lockWaitMs`
 */
export async function retryOnLockTimeout<T>(
  { db, clock, signal, limits, note }: SchemaContext,
  tables: readonly QualifiedName[],
  attempt: () => Promise<T>,
): Promise<T> {
  const endMs = clock.nowMs() + limits.lockWaitMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isLockFailure(error)) throw error
    }
    const holders = new Holders(tables)
    let who = await holders.poll(db)
    do {
      await clock.sleep(POLL_EVERY_MS, signal)
      who = await holders.poll(db)
      if (clock.nowMs() >= endMs) throw stillLocked(who ?? 'another transaction holds a lock', limits.lockWaitMs)
      if (who !== undefined) note(`waits: ${who}`)
    } while (who !== undefined)
  }
}
