import pg from 'pg'
import type { Client } from 'pg'
import type { DatabaseAddress } from '../db/address.ts'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'
import { quoteText } from '../db/quoting.ts'
import { reasonIn } from '../db/refusal-text.ts'
import { MIXED, VOTE_MS_MAX } from '../stored/mixed/protocol.ts'
import type { MixedRefusal } from '../stored/mixed/protocol.ts'
import { endPrepared, WAIT_INSIDE_REGION } from './prepared.ts'
import type { Request } from './requests.ts'

// The statements with which the agent (the process that manages a database) runs a two-phase commit at the home. A mixed
// transaction writes a tenant in one database, its origin, and also global rows (such as users), which only another database,
// the home, may commit. Its changes to global rows are a request. They may include claims, the rows that reserve unique values.
// A receipt is a row that commits at the home with a request, and so proves that commit.
//
// Each function takes one round trip. Many commits share a connection (see `home-link.ts`), so each sends its statements
// together, and leaves no transaction open.

/** The SQLSTATEs lock_not_available, deadlock_detected and query_canceled. */
const CONFLICTS = new Set(['55P03', '40P01', '57014'])
/**
 * Whether the home still has its lease, the time-limited right to write global rows. They belong to the range of tenants whose
 * start key is empty. A row without `id` is a range that has not been assigned to any owner yet.
 */
const HAS_LEASE = `select state <> 'closed' and meridian.lease_end(lease) > meridian.now_ms()
  from meridian.shard where start_key = '' and id is not null`
/**
 * `WAIT_INSIDE_REGION` sets `synchronous_commit`, so that commits wait for standbys in this region, but never for another region.
 */
const BEFORE_COMMIT = { name: 'meridian commit', text: `select (${HAS_LEASE}) as "hasLease", (${WAIT_INSIDE_REGION})` }
const APPLY = { name: 'meridian prepare', text: 'select meridian.prepare_mixed($1, $2)' }
const TOO_MANY_PREPARED = '53200'

/** The error for a commit that has found all of the home's `max_prepared_transactions` in use. */
export const OVERLOADED: MixedRefusal = {
  code: '53400',
  message: 'meridian: too many transactions are committing unique values or global rows at the home',
  hint: 'Nothing has committed. Run the transaction again later. If this recurs, raise max_prepared_transactions at the home, or exempt indexes of random values from claims.',
}
const LOCKED: MixedRefusal = {
  code: '40001',
  message: 'meridian: another transaction holds a lock on the global rows of this transaction',
  hint: 'Run the transaction again.',
}
/**
 * The error's `schema` field holds a marker that makes the proxy repeat the transaction, as it does while the home moves. The
 * client then learns whether the other transaction has taken the value.
 */
const CLAIM_LOCKED: MixedRefusal = { ...LOCKED, schema: MIXED.homeIsMoving }

/** Whether the home has refused only because of other transactions that are still running. */
export const isBusy = (refusal: MixedRefusal): boolean => [OVERLOADED, LOCKED, CLAIM_LOCKED].includes(refusal)

/** Waits until the node $1 has replicated the home's commits. Without an argument, the function waits for all listed readers. */
const AWAIT_ORIGIN = 'select meridian.await_readers($1)'
/** Both waits. The origin may not be listed yet, and then reads no global rows that it lacks, so its result does not count. */
const AWAIT_ALL =
  'select * from (select meridian.await_readers() offset 0) listed where meridian.await_readers($1) is not null'

/** Opens a connection whose commits wait for the synchronous standbys inside the database's region. */
export async function connectForCommits(
  address: DatabaseAddress,
  signal: AbortSignal,
  statementTimeoutMs = VOTE_MS_MAX,
): Promise<Client> {
  const options = { applicationName: 'meridian peer', statementTimeoutMs, pipeline: true }
  const client = await connectUntil(address, options, signal)
  // If this region falls silent, its open transaction must not keep its locks at the home.
  const settings = `${WAIT_INSIDE_REGION}; set idle_in_transaction_session_timeout = ${VOTE_MS_MAX}`
  await client.query(settings)
  return client
}

/**
 * Applies the changes of a request at the home, and runs PREPARE TRANSACTION with the identifier `gid`.
 *
 * @returns the error for the application, if the home refuses them
 * @throws if a later attempt may succeed, as while the home moves
 */
export async function prepareAt(
  db: Database,
  gid: string,
  { id, document, hasOnlyClaims }: Pick<Request, 'id' | 'document' | 'hasOnlyClaims'>,
  lockTimeoutMs: number,
): Promise<MixedRefusal | undefined> {
  // After an error, PREPARE TRANSACTION rolls back. `prepare_mixed` fails without `meridian.will_prepare`, so that its rows
  // cannot commit at once if the BEGIN has failed.
  const results = await Promise.allSettled([
    db.query(`begin; set local meridian.will_prepare = on; set local lock_timeout = ${lockTimeoutMs}`),
    db.query({ ...APPLY, values: [id, document] }),
    db.query(`prepare transaction ${quoteText(gid)}`),
  ])
  const failure = results.find((result) => result.status === 'rejected')
  return failure && refusalOf(failure.reason, hasOnlyClaims)
}

/** Turns an error of the home into the error for the application. It throws the error instead if a later attempt may succeed. */
function refusalOf(error: unknown, hasOnlyClaims: boolean): MixedRefusal {
  if (!(error instanceof pg.DatabaseError)) throw error
  const { code = '', message, hint, schema, table, constraint } = error
  // A home that may not write just now raises a message such as `meridian: RANGE_FROZEN`. The SQLSTATEs mean a lost connection,
  // a shutdown, or a connection in an unusable state.
  if (/^meridian: [A-Z_]+$/.test(message) || /^(?:08|57P|25006|25P02|26000)/.test(code)) throw error
  if (code === TOO_MANY_PREPARED) return OVERLOADED
  if (CONFLICTS.has(code)) return hasOnlyClaims ? CLAIM_LOCKED : LOCKED
  // The detail is left out, because it may show values that the application's role cannot read. Only the name of a reason is
  // taken from it, which Meridian's own refusals (0A000) have there.
  return {
    code,
    message,
    hint,
    schema,
    table,
    constraint,
    reason: code === '0A000' ? reasonIn(error.detail) : undefined,
  }
}

export async function rollBackAt(db: Database, gid: string): Promise<void> {
  await Promise.all([db.query(WAIT_INSIDE_REGION), endPrepared(db, gid, 'rollback')])
}

/**
 * Commits the prepared transaction. If somebody else has ended it, a second round trip looks for its receipt, and without one the
 * result is `aborted`. The result `unsure` means that it has committed, but that a failover of the home may lose that commit.
 */
export async function commitAt(
  db: Database,
  gid: string,
  request: string,
): Promise<'committed' | 'unsure' | 'aborted'> {
  const [before, hasEnded] = await Promise.all([
    db.query<{ hasLease: boolean | null }>(BEFORE_COMMIT),
    endPrepared(db, gid, 'commit'),
  ])
  if (!hasEnded && !(await value<boolean>(db, 'select true from meridian.mixed_receipt where id = $1', [request])))
    return 'aborted'
  // No trigger can refuse COMMIT PREPARED. If the home's lease had ended, another region may have become the home without these
  // rows.
  return before.rows[0]?.hasLease === true ? 'committed' : 'unsure'
}

/** Who must have replicated the home's commits: only the origin, or also all that may read global rows. */
export type Readers = 'origin' | 'all'

/**
 * Returns whether the readers have got all earlier commits in time, or undefined if a listed reader may read without them. This
 * can take seconds, so it needs a connection of its own.
 * `ask_readers` makes each of the home's subscribers flush and confirm its position at once.
 */
export async function awaitReadersAt(db: Database, origin: string, readers: Readers): Promise<boolean | undefined> {
  const [, isReplicated] = await Promise.all([
    db.query('select meridian.ask_readers()'),
    value<boolean>(db, readers === 'origin' ? AWAIT_ORIGIN : AWAIT_ALL, [origin]),
  ])
  return isReplicated
}
