import type { Database } from '../db/connection.ts'
import type { Databases } from '../schema/run/login/databases.ts'
import { openRecord } from '../schema/run/record.ts'
import { awaitProxies } from '../stored/fence/drain.ts'
import { READ_LEASE } from '../stored/fence/read-lease.ts'
import { pauseSql } from '../stored/pause.ts'
import { awaitRunning } from './running.ts'

// Stops all writers, as the first step of creating a restore point (a recovery target at which all databases agree). The proxies
// make new transactions wait until no database has a running writer. That can deadlock. Example: a job updates a row, and writes
// an audit entry on a second connection before it commits. The pause waits for the first connection, and blocks the second.
//
// So the pause works in rounds. After a round in which any database had a writer left, the proxies of all databases let the
// waiting transactions through. That also keeps one slow transaction from stopping all tenants.
//
// `createPoint` (`create.ts`) calls this file. It pauses writes by recording a migration that changes nothing, in the table
// `meridian.migration`. Each database's agent, the process that manages it, ends the pause if the recording session
// disconnects.

/** How long a proxy gets to confirm a notification. A late proxy can make a transaction fail with 40001, but cannot spoil the point. */
const PROXY_MS_MAX = 1_000
/** How long the pause waits for an open transaction that has not written yet. Without a limit, every long read would prolong it. */
const READERS_MS = 1_000
/** The longest wait for open transactions in one statement. It must stay below the connection's statement timeout. */
const WRITERS_MS_MAX = 20_000
const FIRST_ROUND_MS = 400
/** Each round is so much longer than the last. Otherwise slow transactions, admitted in each round, would never all have ended. */
const ROUND_GROWTH = 1.5
/** How long an admitted transaction gets to reach its database. */
const ARRIVAL_SECONDS = 0.05

/** Takes each database's description of a writer that is still open, and returns the first one, with its database's name. */
const firstWriter = (writers: readonly (string | undefined)[], { members }: Databases): string | undefined =>
  members.flatMap(({ node }, at) => (writers[at] === undefined ? [] : `${node}: ${writers[at]}`))[0]

/** Waits for the writers that are running now, and holds nobody back. @throws if one outlasts the limit of the pause */
export async function awaitOldWriters(databases: Databases): Promise<void> {
  const writers = await databases.each((db) => awaitRunning(db, Math.min(databases.pauseMs, WRITERS_MS_MAX)))
  const writer = firstWriter(writers, databases)
  if (writer !== undefined) throw new Error(writer)
}

/**
 * Opens the migration record `id` in all databases, and returns when the proxies hold all new transactions and no writer runs.
 *
 * @param signal only this ends the wait for a writer that stays open
 * @param waitsFor is told the writer that has outlasted the last round
 */
export async function quiesce(
  databases: Databases,
  id: string,
  signal: AbortSignal,
  waitsFor: (writer: string) => void,
): Promise<void> {
  const { pauseMs } = databases
  let roundMs = FIRST_ROUND_MS
  // The first round opens the record without a time limit, so the agents stop no writer yet. `pauseSql` notifies the proxies to
  // hold new transactions back, and `awaitProxies` waits until they have confirmed that.
  let begin = (db: Database): Promise<unknown>[] => [
    openRecord(db, id, undefined),
    // If this process is suspended, the timeout ends its session, and with it the pause.
    db.query(`set idle_session_timeout = ${Math.ceil(pauseMs)}; ${pauseSql(pauseMs)}`),
    awaitProxies(db, PROXY_MS_MAX),
  ]
  const round = async (db: Database): Promise<string | undefined> => {
    const [, writer] = await Promise.all([Promise.all(begin(db)), awaitRunning(db, roundMs, READERS_MS)])
    return writer
  }
  for (;;) {
    const writer = firstWriter(await databases.each(round, signal), databases)
    if (writer === undefined) return
    waitsFor(writer)
    roundMs = Math.min(roundMs * ROUND_GROWTH, WRITERS_MS_MAX)
    // Later rounds begin by telling the proxies to let the waiting transactions through.
    begin = (db) => [
      db.query(READ_LEASE.admitSql),
      awaitProxies(db, PROXY_MS_MAX),
      db.query(`select pg_sleep(${ARRIVAL_SECONDS})`),
    ]
  }
}
