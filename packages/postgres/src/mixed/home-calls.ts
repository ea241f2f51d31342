import pg from 'pg'
import type { Client } from 'pg'
import type { DatabaseAddress } from '../db/address.ts'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'
import { quoteText } from '../db/quoting.ts'
import { MIXED, VOTE_MS_MAX } from '../stored/mixed/protocol.ts'
import type { MixedOutcome, MixedRefusal } from '../stored/mixed/protocol.ts'
import { IS_UPGRADED_HOME } from '../stored/upgrade/old-requests.ts'
import { endPrepared, WAIT_INSIDE_REGION } from './prepared.ts'
import type { Request } from './requests.ts'
import type { Decision } from './two-phase.ts'

// What the agent of a mixed transaction's origin runs in the home's database. Each function takes one round trip.

/** A longer wait for a row lock at the home may be a deadlock between two databases, which neither can detect. */
const LOCK_TIMEOUT = '2s'
const CONFLICTS = new Set(['55P03', '40P01', '57014'])
const UNDEFINED_FUNCTION = '42883'
/** Whether the fence would let a running writer of global rows commit now. */
const HAS_LEASE = `select state <> 'closed' and meridian.lease_end(lease) > meridian.now_ms()
  from meridian.shard where start_key = '' and id is not null`

const AWAIT_ORIGIN = 'select meridian.await_readers($1)'
/** Unlike AND, this also waits for the other regions if the origin is too slow. */
const AWAIT_ALL = `${AWAIT_ORIGIN}::integer + meridian.await_readers()::integer = 2`

const upgraded = new WeakSet<Database>()

/** Whether the home has the schema of release 0.7.0. Once it has a later one, this takes no round trip. */
export async function isOldHome(db: Database): Promise<boolean> {
  if (!upgraded.has(db) && (await value<boolean>(db, IS_UPGRADED_HOME)) === true) upgraded.add(db)
  return !upgraded.has(db)
}

/** Opens a connection whose commits wait for the synchronous standbys inside the database's region. */
export async function connectForCommits(address: DatabaseAddress, signal: AbortSignal): Promise<Client> {
  const options = { applicationName: 'meridian peer', statementTimeoutMs: VOTE_MS_MAX, pipeline: true }
  const client = await connectUntil(address, options, signal)
  // If this region falls silent, its open transaction must not keep its locks at the home.
  const settings = `${WAIT_INSIDE_REGION}; set idle_in_transaction_session_timeout = ${VOTE_MS_MAX}`
  await Promise.all([client.query(settings), isOldHome(client)])
  return client
}

/**
 * Applies and prepares the changes of a request.
 *
 * @returns the error for the application, if the home refuses them
 * @throws if a later attempt may succeed, as while the home moves
 */
export async function prepareAt(
  db: Database,
  gid: string,
  request: string,
  { document, hasOnlyClaims }: Pick<Request, 'document' | 'hasOnlyClaims'>,
): Promise<MixedRefusal | undefined> {
  // After an error, PREPARE TRANSACTION rolls back.
  const results = await Promise.allSettled([
    db.query(`begin; set local meridian.will_prepare = on; set local lock_timeout = '${LOCK_TIMEOUT}'`),
    db.query('select meridian.prepare_mixed($1, $2)', [request, document]),
    db.query(`prepare transaction ${quoteText(gid)}`),
  ])
  const failure = results.find((result) => result.status === 'rejected')
  return failure && refusalOf(failure.reason, hasOnlyClaims)
}

function refusalOf(error: unknown, hasOnlyClaims: boolean): MixedRefusal {
  if (!(error instanceof pg.DatabaseError)) throw error
  const { code = '', message, hint, schema, table, constraint } = error
  // The fence's refusals are codes such as RANGE_FROZEN. 53200 means that all max_prepared_transactions are in use.
  if (/^meridian: [A-Z_]+$/.test(message) || /^(?:08|57P|53200|25006)/.test(code)) throw error
  if (CONFLICTS.has(code))
    return {
      code: '40001',
      message: 'meridian: another transaction holds a lock on the global rows of this transaction',
      hint: 'Run the transaction again.',
      // The writer of a unique value should learn whether the other transaction has taken it, so the proxy tries again.
      schema: hasOnlyClaims ? MIXED.homeIsMoving : undefined,
    }
  if (code === UNDEFINED_FUNCTION && error.where === undefined)
    return {
      code: '0A000',
      message: 'meridian: the home cannot commit global rows together with a tenant of another region',
      hint: 'Upgrade the home.',
    }
  // The detail is left out, because it may show values that the application's role cannot read.
  return { code, message, hint, schema, table, constraint }
}

/**
 * Ends the prepared transaction. After a commit, it waits until the origin and all regions with sessions have the rows. No
 * application reads claims, so only the origin needs those, and a delay causes no warning.
 */
export async function finishAt(
  db: Database,
  { gid, request, origin }: Readonly<Record<'gid' | 'request' | 'origin', string>>,
  decision: Decision,
  hasOnlyClaims: boolean,
): Promise<Exclude<MixedOutcome, 'lost'>> {
  const end = (): Promise<unknown> => Promise.all([db.query(WAIT_INSIDE_REGION), endPrepared(db, gid, decision)])
  if (decision === 'rollback') return end().then(() => 'aborted')
  const [hasLease, , hasCommitted, , isReplicated] = await Promise.all([
    value<boolean>(db, HAS_LEASE),
    end(),
    value<boolean>(db, 'select true from meridian.mixed_receipt where id = $1', [request]),
    db.query('select meridian.ask_readers()'),
    value<boolean>(db, hasOnlyClaims ? AWAIT_ORIGIN : AWAIT_ALL, [origin]),
  ])
  if (hasCommitted !== true) return 'aborted'
  // No trigger fences COMMIT PREPARED. Another region may have taken the global rows over without these.
  if (hasLease !== true) return 'unsure'
  return hasOnlyClaims || isReplicated === true ? 'replicated' : 'committed'
}
