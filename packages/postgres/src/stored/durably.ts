import { transaction } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'

/** A transaction that survives a crash, and a failover to a synchronous standby. */
export function durably<T>(db: Database, work: () => Promise<T>, settings?: Record<string, string>): Promise<T> {
  const durable = async (): Promise<T> => {
    const result = await work()
    await db.query('select meridian.durable()')
    return result
  }
  return transaction(db, durable, settings)
}
