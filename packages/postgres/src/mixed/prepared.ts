import { randomBytes } from 'node:crypto'
import { codeOf } from '@meridian/topology'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteText } from '../db/quoting.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import type { Decision } from './two-phase.ts'

// Names, finds and ends Meridian's prepared transactions. A mixed transaction writes a tenant in one database, its origin, and
// also global rows (such as users), which only another database, the home, may commit. So its changes to global rows, called a
// request, are prepared at the home until the origin has committed or rolled back.
//
// Other sessions can see only the identifier (gid) of a prepared transaction. So the gid names the origin and the request, and the
// home's agent (the process that manages that database) knows whom to ask for the decision: `meridian/ORIGIN/REQUEST/RANDOM/TENANT`.

/** PostgreSQL's limit for the identifier of a prepared transaction. */
const GID_LENGTH_MAX = 199

export interface Gid {
  /** The node whose database runs the application's transaction. */
  readonly origin: string
  /** The id of the request. */
  readonly request: string
  /**
   * A tenant that the origin owns. A planned move of that tenant waits for this transaction, so if another database writes the
   * tenant, the origin has lost it in a failover. Null if there is none, or it is too long for the identifier.
   */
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
 * Run this before {@link endPrepared}, so that it does not wait for a synchronous standby in another region. That wait could last
 * for ever, because the prepared transaction keeps its locks meanwhile: a home that was failed over gets no confirmation from the
 * other region, and cannot leave synchronous mode before these locks are gone.
 *
 * So `meridian.durable()` returns `local` in synchronous mode, in which the standby is another region. That is safe, because only
 * claims (rows that reserve unique values) are prepared in that mode, and a new home fetches lost ones from the other databases.
 * Otherwise it returns `on`, which still waits for synchronous standbys inside the region.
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
    // 42704 is undefined_object: no prepared transaction has this identifier.
    if (codeOf(error) !== '42704') throw error
    return false
  }
}
