import type { Clock, Logger } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { Database } from '../../../db/connection.ts'
import type { QualifiedName } from '../../../db/quoting.ts'
import { Holders, isLockFailure, stillLocked } from '../../../stored/table-locks.ts'
import type { AgentLimits } from '../../../streams/plan/step.ts'
import type { PlannedVersion } from '../planned-version.ts'
import type { TableDigests } from './drift.ts'

const LOOK_EVERY_MS = 100

export interface Version {
  readonly number: number
  /** Of its manifest. */
  readonly digest: string
  readonly plan: PlannedVersion
}

/** What the work for one order has at hand. */
export interface SchemaContext {
  /** A connection to the own database, for this work alone. */
  readonly db: Database
  readonly self: NodeId
  readonly peers: readonly NodeId[]
  /** Whether the database runs on the agent's machine. */
  readonly isLocal: boolean
  readonly limits: AgentLimits
  readonly clock: Clock
  readonly log: Logger
  readonly signal: AbortSignal
  /** A new connection, which ends with the signal. */
  readonly connectTo: (peer: NodeId, signal: AbortSignal) => Promise<Client>
  /** The tables that were changed by hand since the last version, for people. */
  readonly drift: (now: TableDigests) => Promise<string | undefined>
  /** The database has changed: the agent reads it again. */
  readonly changed: () => Promise<void>
  /** Tells people what the work does or waits for. */
  readonly note: (text: string) => void
  /** Who has last kept a statement of `db` waiting, since the last note. */
  readonly blocker: () => string | undefined
}

/**
 * Repeats `attempt` while it fails for a lock. While one transaction keeps the lock it is not tried, so a long
 * transaction delays the application once.
 *
 * @throws MeridianError UNAVAILABLE after `lockWaitMs`
 */
export async function patiently<T>(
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
    let who = await holders.look(db)
    do {
      await clock.sleep(LOOK_EVERY_MS, signal)
      who = await holders.look(db)
      if (clock.nowMs() >= endMs) throw stillLocked(who ?? 'another transaction holds a lock', limits.lockWaitMs)
      if (who !== undefined) note(`waits: ${who}`)
    } while (who !== undefined)
  }
}
