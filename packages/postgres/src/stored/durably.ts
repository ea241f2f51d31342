import { transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

/**
 * Runs `work` in a transaction that survives a crash, and a failover to a synchronous standby in the same region. The
 * agent's connections otherwise commit without waiting for any standby. `meridian.durable()` sets `synchronous_commit` for
 * this transaction, but never makes it wait for another region.
 */
export function durably<T>(db: Database, work: () => Promise<T>, settings?: Record<string, string>): Promise<T> {
  const durable = async (): Promise<T> => {
    const result = await work()
    await db.query('select meridian.durable()')
    return result
  }
  return transaction(db, durable, settings)
}
