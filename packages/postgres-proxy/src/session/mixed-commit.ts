// The proxy's part in a mixed transaction, which writes both a tenant's rows and global rows (those of no tenant, such as
// users). It runs in the database that owns the tenant, although another database, the home, owns the global rows.
// 1. At COMMIT, the tenant's database sends the changed global rows to the proxy in notices, and waits. These are the request.
// 2. `answers.ts` calls `submit`, which stores the request in that same database, on another connection. The transaction cannot
//    store it itself, because nobody would see its uncommitted rows.
// 3. The database's agent (Meridian's process beside it) finds the request, and runs a two-phase commit with the home.
// 4. `commit.ts` calls `awaitHome`, and holds the response to the COMMIT back until the home has committed too.
// The proxy decides nothing, so it may die at any point. `postgres/src/stored/mixed/protocol.ts` has all steps.

import { systemClock } from '@meridian/loop'
import { COPY_LEASE, MIXED, READERS_WAIT_MS } from '@meridian/postgres'
import type { MixedRefusal } from '@meridian/postgres'
import { refusal as namedRefusal } from '@meridian/postgres/routing'
import { messageOf } from '@meridian/topology'
import { LoginRefused } from '../login/refusals.ts'
import { lookUpList, tenantIn } from '../routing/facts/owners.ts'
import { statement } from '../server-connection.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import type { SessionContext } from './context.ts'
import type { MixedRequest } from './global-write.ts'
import { askOwn, beginOwn, COMMIT } from './own-queries.ts'

/** The two errors of `refusalOf`. `GOES_ON` is for a text that goes on after its commit, and a retry would fail too. */
const { name: GOES_ON_NAME, ...GOES_ON_FIELDS } = namedRefusal('text-after-mixed-commit')
const GOES_ON: MixedRefusal = { ...GOES_ON_FIELDS, reason: GOES_ON_NAME }
const IS_PIPELINED: MixedRefusal = {
  code: SQLSTATE.tryAgain,
  message: 'meridian: a statement was sent behind a commit of global rows and a tenant outside the home',
  hint: 'Run the transaction again.',
}

/** Stores the request for the agent. If that fails, the commit fails with the reason. */
export function submit(session: SessionContext, request: MixedRequest): void {
  const { destinations, server, upstream } = session
  // `isVisible` means that a table of the application has changed, and not only one of Meridian. A request that is stored with
  // a refusal makes its commit fail with that error.
  const refusal = request.isVisible ? refusalOf(session) : undefined
  const query = statement(MIXED.submitSql, [request.id, request.text, refusal ? JSON.stringify(refusal) : ''])
  const send = (): Promise<unknown> =>
    session.step((signal) =>
      destinations.commitConnections.ask(server.address, upstream.options.login, [query], signal),
    )
  // The request is sent a second time after a failure, because an idle connection may have broken unnoticed.
  void send().catch((first: unknown) =>
    send().catch((error: unknown) => failCommit(session, request.id, error, [first, error].every(isRefusal))),
  )
}

/** An SQL error proves that the request was not stored. After any other failure, such as a lost connection, it may have been. */
const isRefusal = (error: unknown): boolean => error instanceof SqlError

/**
 * Reports why a request could not be stored, and cancels the commit that waits for it if that is safe.
 *
 * @param isCertain the database cannot have stored the request. Otherwise the commit may still succeed, and is left to wait
 */
async function failCommit(session: SessionContext, id: string, error: unknown, isCertain: boolean): Promise<void> {
  const { server, transaction, events } = session
  const reason = new SqlError(
    SQLSTATE.notNow,
    `meridian: the commit needs a second connection to the database at ${server.address}, and that has failed: ${messageOf(error)}`,
    'Nothing has committed. Run the transaction again.',
  )
  // `noteUnsent` keeps the reason, to replace the database's error for the commit. It returns false if the commit no longer
  // waits.
  if (session.hasEnded || !transaction.globalWrite.noteUnsent(id, error instanceof LoginRefused ? error : reason))
    return
  if (isCertain) await session.step((signal) => server.cancel(signal)).catch(() => {})
  if (error instanceof LoginRefused) events.onEnd(error)
  else events.onResume()
}

/**
 * Returns the error for a commit that another statement may follow at once, in the same text or in a pipeline. That statement
 * would miss the global rows, which have yet to be replicated back from the home.
 */
function refusalOf({ exchange, transaction }: SessionContext): MixedRefusal | undefined {
  if (!exchange.hasLaterStatement) return transaction.globalWrite.mayGoOnAfterCommit ? GOES_ON : undefined
  return IS_PIPELINED
}

/**
 * Waits until the home has committed too. Returns whether all regions with sessions have the global rows.
 *
 * @throws SqlError if that is not known in time, or the home has rolled back
 */
export async function awaitHome(session: SessionContext, id: string): Promise<boolean> {
  const { server, upstream } = session
  const messages = [...beginOwn(server), statement(MIXED.awaitSql, [id]), COMMIT]
  // The home may itself be waiting for a region that is lost.
  const waitMs = Math.max(upstream.options.holdMs, READERS_WAIT_MS)
  for (const endMs = systemClock.nowMs() + waitMs; systemClock.nowMs() < endMs;) {
    // Each query waits for about a second, and returns NULL if there is no outcome yet. `committed` means that both databases
    // have committed, and `replicated` that all regions with sessions have the rows too. Any other outcome may have lost them.
    const [[outcome] = []] = await session.step((signal) => askOwn(server, signal, () => server.ask(messages, signal)))
    if (outcome === 'replicated' || outcome === 'committed') return outcome === 'replicated'
    if (outcome !== undefined)
      throw new SqlError(SQLSTATE.outcomeUnknown, 'its global rows may be lost (see meridian quarantine list)')
  }
  throw new SqlError(SQLSTATE.outcomeUnknown, 'the home has not confirmed its global rows yet (see meridian status)')
}

/**
 * Called before a transaction is replayed: rolled back, and run again in another database. If it has written global rows, its
 * present database must first confirm that it has written no tenant. The confirmation is the `replayValue`, which has the
 * values that were generated for those rows, for the replay to use again. This starts the query for it, and returns true if the
 * client's current message has to wait for the result.
 */
export function asksForReplay(session: SessionContext): boolean {
  const { globalWrite } = session.transaction
  // Nothing is asked if the transaction has no global write or is known to be unable to leave (`mayBeReplayed`), or has the
  // value.
  if (!globalWrite.mayBeReplayed || globalWrite.replayValue !== undefined || session.hasFailed) return false
  const ask = async (): Promise<void> => {
    // `lookUpSql` runs the query indirectly, so a database that lacks the function answers NULL instead of failing. `tenantIn`
    // only decodes the result, which is no tenant here.
    const queries = lookUpList([MIXED.replayValueSql])
    const [row] = await session.step((signal) => session.server.peek(COPY_LEASE.lookUpSql, [queries], signal))
    globalWrite.noteReplayValue(tenantIn(row))
  }
  // The query needs an open transaction with no outstanding response. `aside` runs it while the client waits.
  if (session.isAnswered() && !session.exchange.isIdle) void session.aside(ask)
  return true
}
