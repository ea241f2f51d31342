import { LinkedAbort } from '@meridian/loop'
import type { DatabaseAddress } from '../db/address.ts'
import type { ConnectOptions, Database } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'

/**
 * Runs `work` on a new connection, and closes it afterwards. The agent's periodic checks use this to query a peer, the
 * database of another region.
 *
 * @param answerMsMax the timeout for the login, and for each statement
 */
export async function askPeer<T>(
  address: DatabaseAddress,
  work: (db: Database) => Promise<T>,
  answerMsMax: number,
  signal: AbortSignal,
  options: ConnectOptions = {},
): Promise<T> {
  using stop = new LinkedAbort(signal)
  const limits = { connectTimeoutMs: answerMsMax, statementTimeoutMs: answerMsMax }
  try {
    const db = await connectUntil(address, { applicationName: 'meridian peer', ...limits, ...options }, stop.signal)
    const answer = await work(db)
    await db.end()
    return answer
  } finally {
    stop.abort(new Error('the work has ended'))
  }
}
