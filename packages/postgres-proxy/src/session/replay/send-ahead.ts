// Shortens the pause that a client sees when its tenant moves to another database, its new owner. That database's fence (its
// check of tenant ownership) begins to accept writes a moment after the route changes. Waiting for that in the proxy would cost
// another round trip between regions. So the proxy sends a query that waits for the fence, with the client's batch right behind
// it. `requests.ts` passes `aheadOf(session)` to `Upstream.settle`, which calls it with the query of `fenceWait` once the
// session is connected to the new owner.
//
// A batch is what a client sends up to a Sync, or one Query. A key is an encoded tenant. A token, such as `g3.e1`, identifies
// one period of ownership; its generation (3) rises with each new owner.

import { tenantsIn, WAITER_LOCKS } from '@meridian/postgres'
import type { KeyType } from '@meridian/postgres'
import { EMPTY_KEY } from '@meridian/topology'
import type { Key, Token } from '@meridian/topology'
import { leaseFor } from '../../fence-watch.ts'
import type { ReadLease } from '../../fence-watch.ts'
import { statement, SYNC } from '../../server-connection.ts'
import type { ServerConnection } from '../../server-connection.ts'
import { CLIENT, Fields, FLUSH, messagesOf, SERVER } from '../../wire/messages.ts'
import { SqlError, SQLSTATE } from '../../wire/sql-error.ts'
import type { SessionContext } from '../context.ts'
import { askOwn, beginOwn, COMMIT, ROLLBACK } from '../own-queries.ts'
import type { Ahead } from '../upstream.ts'
import { mayGoAhead } from './resend.ts'

/** Statements that may wait in databases at once. The others wait in the proxy. */
const AHEAD_MAX = 32
const POLL_EVERY_MS = 2
const WAIT_MS_MAX = 1500
/** The share of the session's hold time (`holdMs`) for which a batch may wait in the database. */
const WAIT_SHARE = 0.1
const MESSAGE_BYTES_MAX = 64 * 1024

/** Returns the error for a session that ends while its batch is at the new owner. */
export const lostAhead = (): SqlError =>
  new SqlError(
    SQLSTATE.outcomeUnknown,
    'the session has ended while its statement was at the new owner, so it may have committed',
    'Connect again, and find out before you repeat it.',
  )

/** Returns an SQL expression for the text of a key's tenant. It is written in hex, so that it needs no quoting. */
function tenantSql(type: KeyType, key: Key): string {
  // This decodes the key: its tenant is the lowest one in the range that starts at that key.
  const hex = Buffer.from(tenantsIn(type, { start: key, end: EMPTY_KEY })?.low ?? '').toString('hex')
  return `pg_catalog.convert_from(pg_catalog.decode('${hex}', 'hex'), 'UTF8')`
}

/**
 * Makes a new session load PL/pgSQL and compile the fence's functions, which it would otherwise do while writes wait. It
 * changes nothing. `meridian.admit` raises a serialization failure for a tenant that the database does not own yet, which is
 * ignored.
 */
export function fenceWarmUp(type: KeyType, key: Key): Buffer {
  const calls = `meridian.open_token(${tenantSql(type, key)}), meridian.admit(${tenantSql(type, key)}::${type})`
  return statement(`do $$ begin perform ${calls}; exception when serialization_failure then null; end $$`, [])
}

/**
 * Builds a transaction that waits until the fence admits the tenant in this generation of its ownership, or fails after a time
 * limit. `meridian.open_token` returns the token under which the database accepts the tenant's writes. SQL cannot wait for a
 * notification, so one session of the tenant polls, and the others sleep on its advisory lock.
 */
export function fenceWait(
  server: ServerConnection,
  type: KeyType,
  key: Key,
  { generation }: Token,
  holdMs: number,
): Buffer {
  const [tenant, waitMs] = [tenantSql(type, key), Math.ceil(Math.min(WAIT_MS_MAX, holdMs * WAIT_SHARE))]
  // `WAITER_LOCKS` is the first key of that advisory lock. `meridian.refuse` raises the fence's retryable error.
  const wait = `do $$ declare end_ms bigint := meridian.now_ms() + ${waitMs}; begin
    set local lock_timeout = ${waitMs};
    perform pg_catalog.pg_advisory_xact_lock(${WAITER_LOCKS}, pg_catalog.hashtext(${tenant}));
    while pg_catalog.starts_with(meridian.open_token(${tenant}), 'g${generation}.') is not true loop
      if meridian.now_ms() > end_ms then perform meridian.refuse('NOT_LEADER', 'The proxy goes on waiting.'); end if;
      perform pg_catalog.pg_sleep(${POLL_EVERY_MS / 1000});
    end loop; end $$`
  return Buffer.concat([...beginOwn(server), statement(wait, []), COMMIT])
}

/**
 * Returns a function that sends the client's waiting batch to the new owner, behind the query `wait`. It resolves to false if
 * the batch may not go ahead or was skipped, and the batch then goes on waiting in the proxy. `permit` creates the
 * transaction's right to use that database.
 */
export const aheadOf =
  (session: SessionContext): Ahead =>
  async (wait, permit) => {
    const { client, destinations, phase } = session
    const { reader } = client
    // This returns the bytes of the batch, or undefined if it is not of a kind that may be sent ahead.
    const batch = mayGoAhead(reader, session.watch.statementOf)
    if (session.pendingCancel !== undefined) return false
    if (batch === undefined || session.hasEnded || destinations.ahead >= AHEAD_MAX) return false
    // The batch is sent as it is, so it must need neither a statement prepared again nor its type OIDs translated.
    if (session.upstream.missing.size > 0 || session.translation?.changes(batch, session.watch.statement) === true)
      return false
    // The router sees a statement only at its Query or Bind, and this batch may begin with a Parse. It must know of a write, so
    // that the response to the commit waits for replication.
    const first = messagesOf(batch).values().map(session.watch.statementOf).find(Boolean)
    if (first !== undefined) session.router.write.noteNamed(session, first)
    session.transaction.commitRisk.sent(first)
    // A single query or data change (`isAtomic`) commits with its batch. `question` then asks for the commit's LSN in the same
    // round trip, so that the response can wait until this region's database has replicated it.
    const question = first?.shape.isAtomic === true ? session.receipt.question() : []
    // The batch is running by now. Do the bookkeeping of a normal send, and consume its messages without sending them again.
    const onFenceOpen = (): void => {
      session.ended.signal.throwIfAborted()
      session.transaction.admit(permit(session.events))
      session.begin()
      for (let left = batch.length; left > 0 && reader.advance(); left -= reader.size) session.pass(undefined)
      session.receipt.expect(question)
      session.meter?.wait('database')
    }
    const hasRun = session.step((signal) => sendAhead(session.server, wait, batch, question, onFenceOpen, signal))
    destinations.ahead++
    session.enter({ name: 'ahead', hasRun })
    try {
      return await hasRun
    } catch (error) {
      session.events.onEnd(lostAhead())
      throw error
    } finally {
      session.enter(phase)
      destinations.ahead--
    }
  }

/**
 * Sends one batch of a client right behind `wait`, which saves a round trip to the new owner. No Sync stands between them. So if
 * the wait fails for any reason, the database skips the batch.
 *
 * @param question the proxy's batches that follow the client's
 * @param onFenceOpen called before any answer to the batch is read
 * @returns false if the batch was skipped; the session is then as before
 * @throws if it is not known whether the batch has run
 */
async function sendAhead(
  server: ServerConnection,
  wait: Buffer,
  batch: Buffer,
  question: readonly Buffer[],
  onFenceOpen: () => void,
  signal: AbortSignal,
): Promise<boolean> {
  const { peer } = server
  const next = (): Promise<Buffer> => peer.next(MESSAGE_BYTES_MAX, signal)
  const skipTo = async (type: number): Promise<void> => {
    while ((await next())[0] !== type);
  }
  // While `isAsking` is set, the session leaves the database's messages to this function.
  server.isAsking = true
  peer.socket.write(Buffer.concat([wait, FLUSH, batch, ...question]))
  // The responses to `wait` end with the CloseComplete after its COMMIT. All later ones belong to the client's batch.
  for (let hasCommitted = false, whole = await next(); whole[0] !== SERVER.error; whole = await next()) {
    hasCommitted ||= whole[0] === SERVER.commandComplete && new Fields(whole).string() === 'COMMIT'
    if (!hasCommitted || whole[0] !== SERVER.closeComplete) continue
    onFenceOpen()
    server.isAsking = false
    return true
  }
  // The wait has failed, and the database skips all up to a Sync. A Query needs one added; any other batch ends with its own.
  if (batch[0] === CLIENT.query) peer.socket.write(SYNC)
  for (let left = 1 + question.length; left > 0; left--) await skipTo(SERVER.ready)
  await askOwn(server, signal, () => server.ask([ROLLBACK], signal))
  return false
}

/**
 * Returns a placeholder for the read lease, the new owner's short-lived proof of ownership. Its state `none` is never valid, so
 * responses wait for the real lease.
 */
export const awaitedLease = (key: Key, token: Token): ReadLease =>
  leaseFor({ opening: 0, token, start: key, end: key }, 'none')
