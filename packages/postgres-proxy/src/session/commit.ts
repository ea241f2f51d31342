// Ends a session's transaction. If the client saw COMMIT succeed at once, its next statement could read replicated rows in
// another region that lack the write. So the last responses are held back until replication has caught up.
//
// A transaction can also end without the database becoming idle: at COMMIT AND CHAIN, or at a COMMIT before the Sync of an
// extended-query batch. Such a point is called a routing boundary, because the next statement may belong in another database.
// The proxy makes the database idle there, so that it can run its own queries and move the session.
//
// `session.ts` calls `holdCommit` before it writes those responses, and `finish` afterwards. Global rows belong to no tenant:
// one database, the home, owns them, and every region replicates them. A permit is a transaction's right to use its database.

import { systemClock } from '@meridian/loop'
import { LOGINS_AGE_MS } from '@meridian/postgres/roles'
import { statement } from '../server-connection.ts'
import { CLIENT, IDLE, IN_TRANSACTION, message, ready } from '../wire/messages.ts'
import { awaitEverywhere, NOT_EVERYWHERE } from './await-readers.ts'
import type { SessionContext } from './context.ts'
import { awaitHome } from './mixed-commit.ts'
import { followSessionTenant } from './naming.ts'
import { askOwn, ROLLBACK } from './own-queries.ts'
import { PASSING } from './phase.ts'
import type { Resumed } from './phase.ts'
import { begunBy } from './replay/replay.ts'
import { stateQuestion } from './session-state.ts'

const SHOW_MODES = ['isolation', 'read_only', 'deferrable'].map((mode) => statement(`show transaction_${mode}`, []))
const READY = ready(IDLE)

/**
 * A wait that delays a transaction's last responses. It may query `session.server`. If it rejects, the session ends with
 * SQLSTATE 08007 (transaction_resolution_unknown).
 */
type Wait = () => Promise<void>

/** Returns everything that the response to a commit waits for. Called once, when a transaction has ended and before `finish`. */
function waitsOf(session: SessionContext): Wait[] | undefined {
  // There are up to two waits: for tenant rows to reach this region's database, and for global rows to reach all regions.
  // `requests` is undefined unless the transaction has committed global rows.
  const tenantRowsWait = session.router.commitWait()
  const requests = session.transaction.globalWrite.end() ?? (mayBeRetry(session) ? [] : undefined)
  if (requests === undefined) return tenantRowsWait && [tenantRowsWait]
  return [() => awaitGlobalRows(session, requests), ...(tenantRowsWait ? [tenantRowsWait] : [])]
}

/**
 * Whether an UPDATE or DELETE at the home has found no global row to change. It may repeat one whose outcome was unknown, and
 * which a reader still lacks, so it waits as if it had changed the row itself.
 */
function mayBeRetry({ router, destinations, server }: SessionContext): boolean {
  if (!router.write.hasSearchedGlobal) return false
  const home = destinations.find(destinations.homeKey)
  return typeof home !== 'string' && home.clientAddress === server.address
}

/**
 * Holds the last responses back if a transaction has just ended and they have to wait. Meanwhile the session is in the phase
 * `committed`: it closes a routing boundary, waits for replication, and only then releases the transaction's advisory locks.
 * Call this only when the database has answered every message.
 */
export function holdCommit(session: SessionContext): void {
  const { exchange } = session
  const { boundaries } = session.transaction
  // All messages are answered. So a database that is not idle is either at a boundary, or still in its transaction.
  const isAtBoundary = !exchange.isIdle
  if (session.transaction.isCommitHandled || (isAtBoundary && !hasEndedAtBoundary(session))) return
  let waits = waitsOf(session)
  // By then, no proxy admits a client by an answer of the home from before this commit.
  if (session.transaction.changesLogin)
    waits = [...(waits ?? []), () => systemClock.sleep(LOGINS_AGE_MS, session.ended.signal)]
  const releaseLocks = session.locks.held.commitWait()
  session.transaction.noteCommitHandled()
  if (waits === undefined && releaseLocks === undefined && !isAtBoundary) return
  session.transaction.endPermit()
  void session.busy({ name: 'committed' }, async () => {
    const next = isAtBoundary ? await closeBoundary(session, boundaries.due === 'chain') : PASSING
    for (const wait of waits ?? []) await wait()
    await releaseLocks?.()
    return next
  })
}

/** Whether the last statement has ended a transaction, although the database is not idle. */
function hasEndedAtBoundary(session: SessionContext): boolean {
  const { exchange, isBlocked } = session
  const { boundaries } = session.transaction
  // `due` is the boundary that the last statement's text predicts: `end` for a COMMIT or ROLLBACK inside a batch, and `chain`
  // for one that also begins the next transaction. `isLost` means that the proxy has lost track of the protocol's state.
  if ((boundaries.due !== 'end' && boundaries.due !== 'chain') || session.hasFailed || exchange.isLost) return false
  // The database's responses show that the statement was no COMMIT after all. That happens if it has skipped a Close or a Parse
  // after an error, and so keeps an older text under the prepared statement's name.
  if (exchange.hasGoneOn) return false
  // In a batch, the client's own Sync may be next, and make the database idle. So the proxy acts only if another message is
  // waiting (`isBlocked`).
  return exchange.isInBatch ? isBlocked : boundaries.due === 'chain' && exchange.status === IN_TRANSACTION
}

/**
 * Makes the database idle with a Sync, and returns the session's next phase. A chained transaction has run nothing yet, so it
 * is rolled back, and begins again with the same modes in whichever database its first statement needs.
 */
async function closeBoundary(session: SessionContext, isChained: boolean): Promise<Resumed> {
  const { server } = session
  const modes = await session.step(async (signal) => {
    // `ask` ends its queries with a Sync, and `askedStatus` is the transaction status in the resulting ReadyForQuery.
    const rows = await server.ask(isChained ? SHOW_MODES : [], signal)
    if (server.askedStatus === IDLE) return undefined
    if (!isChained) throw new Error('a transaction has outlived its end')
    await askOwn(server, signal, () => server.ask([ROLLBACK], signal))
    return rows.map(([mode]) => mode)
  })
  session.exchange.restart(IDLE)
  // After a chain, the phase `begun` holds an equivalent BEGIN until the next statement shows which database must get it.
  if (modes === undefined) return PASSING
  const [isolation, isReadOnly, isDeferrable] = modes
  const sql = `begin isolation level ${isolation}, read ${isReadOnly === 'on' ? 'only' : 'write'}, ${isDeferrable === 'on' ? '' : 'not '}deferrable`
  return { name: 'begun', begun: begunBy(message(CLIENT.query, sql), 'BEGIN') }
}

/**
 * Waits until the other regions have this commit's rows of global tables, so that the application reads its own write
 * everywhere.
 *
 * @param requests the ids of the commits that have sent global rows to the home (`mixed-commit.ts`). Empty at the home itself
 */
async function awaitGlobalRows(session: SessionContext, requests: readonly string[]): Promise<void> {
  // Outside the home, `awaitHome` waits until the home has committed the rows, and reports whether all regions have them.
  for (const id of requests) if (!(await awaitHome(session, id))) warn(session, NOT_EVERYWHERE)
  if (requests.length > 0) return
  const { server } = session
  // If the proxy has led this transaction away from the session's own database, the session's settings and prepared statements
  // must go back with it. Reading them now saves a round trip.
  const more =
    (session.recorder.reroutes > 0 || session.tenancy.isVisiting) && !session.upstream.knowsState
      ? stateQuestion(session.watch, session.destinations.typeLists, server)
      : []
  if (!(await awaitEverywhere(session, more))) warn(session, NOT_EVERYWHERE)
}

/** Inserts a warning before the final ReadyForQuery. A driver would show a later warning with the next statement, or never. */
function warn({ toClient }: SessionContext, warning: Buffer): void {
  const heldBack = toClient.take()
  // The last byte of a ReadyForQuery is the transaction status, which may be any.
  const endsReady = heldBack.subarray(-READY.length, -1).equals(READY.subarray(0, -1))
  const at = heldBack.length - (endsReady ? READY.length : 0)
  toClient.add(Buffer.concat([heldBack.subarray(0, at), warning, heldBack.subarray(at)]))
}

/** Resets the transaction's state. The session calls this whenever the database is idle and the client has all responses. */
export function finish(session: SessionContext): void {
  const { tenancy } = session
  const { boundaries } = session.transaction
  // If a rollback or a function may have changed the session's tenant, the database is asked for it below.
  const isUnsure = tenancy.change === 'undone' || boundaries.isUnsure
  session.transaction.endPermit()
  session.refusals.clear()
  session.locks.finish()
  session.meter?.finish(tenancy.current)
  if (session.transaction.hasSent) {
    tenancy.endTransaction()
    session.router.finish()
    session.longTexts.endTransaction()
  }
  session.endTransaction()
  tenancy.forgetChange()
  if (isUnsure) void session.aside(() => followSessionTenant(session))
}
