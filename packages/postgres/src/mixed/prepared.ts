import { randomBytes } from 'node:crypto'
import { codeOf } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteText } from '../db/quoting.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import type { Decision } from './two-phase.ts'

// The prepared transactions that hold the global rows of mixed transactions at the home. Nothing of such a transaction is
// visible except its identifier, so that says whom to ask for the decision.

const GID_LENGTH_MAX = 199

export interface Gid {
  /** The node whose database runs the application's transaction. */
  readonly origin: string
  readonly request: string
  /** A tenant whose move waits for this transaction. Null if there is none, or it is too long. */
  readonly tenant: string | null
}

const prefixOf = (origin: string, request: string): string => `${GID_PREFIX}${origin}/${request}/`

/** Returns the identifier under which an earlier attempt has prepared the request in this database. */
export function findPrepared(db: Database, origin: string, request: string): Promise<string | undefined> {
  const sql = 'select gid from pg_prepared_xacts where database = current_database() and starts_with(gid, $1)'
  return value(db, sql, [prefixOf(origin, request)])
}

/** Returns an identifier that no other attempt has. */
export function newGid({ origin, request, tenant }: Gid): string {
  const head = `${prefixOf(origin, request)}${randomBytes(4).toString('hex')}`
  const whole = tenant === null ? head : `${head}/${encodeURIComponent(tenant)}`
  return whole.length > GID_LENGTH_MAX ? head : whole
}

export function parseGid(gid: string): Gid {
  const [, origin = '', request = '', , tenant] = gid.split('/')
  return { origin, request, tenant: tenant === undefined ? null : decodeURIComponent(tenant) }
}

/**
 * Run this before {@link endPrepared}, which then waits for synchronous standbys inside the region, but not for another region.
 * The prepared transaction would keep its locks during that wait. A home that was taken over gets no confirmation, and cannot
 * leave synchronous mode before these locks are gone. Only claims are prepared in that mode, and a new home fetches lost ones.
 */
export const WAIT_INSIDE_REGION = `select set_config('synchronous_commit', meridian.durable(), false)`

/**
 * Commits or rolls back. The agents of the origin and of the home may both try, so the transaction need not exist any more.
 * Returns whether this call has ended it.
 */
export async function endPrepared(db: Database, gid: string, decision: Decision): Promise<boolean> {
  try {
    await db.query(`${decision} prepared ${quoteText(gid)}`)
    return true
  } catch (error) {
    if (codeOf(error) !== '42704') throw error
    return false
  }
}
