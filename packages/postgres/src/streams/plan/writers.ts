import { formatByteSize, formatMs } from '@meridian/topology'
import { quoteText } from '../../db/quoting.ts'
import { GID_PREFIX } from '../../stored/mixed/protocol.ts'
import { isStreamName } from '../../stored/names.ts'
import type { Overview, Writer } from '../../stored/state.ts'
import type { Facts } from './step.ts'

// Names the open transaction that holds replication up, so that the operator need not search for it. While a write
// transaction is open in any database of a server, no logical slot there releases WAL, and no new one can be created.
//
// Example: someone leaves `BEGIN; UPDATE ...` open in psql, and a standby's initial copy hangs without an error. The status of
// the agent, the process that manages a database, then shows the backend and the statement that ends it.
//
// Both functions only build messages from a database's polled state (`Overview`), whose `writers` are its oldest open write
// transactions. The retention slot is Meridian's slot without a subscriber, which keeps WAL for listing what a failover loses.

/** The age from which a transaction is reported as the reason that a copy waits, in ms. */
const BLOCKING_MS = 30_000
/**
 * When a transaction is reported although no copy waits for it: from the age `ms`, or from `withWalMs` if the WAL that
 * it retains is at least this `share` of `slotBytesMax`, the lag at which a subscriber's slot is dropped.
 */
const FORGOTTEN = { ms: 300_000, withWalMs: 5_000, share: 1 / 4 }

function describe({ pid, gid, database, ageMs }: Writer): { readonly what: string; readonly remedy: string } {
  const open = `in the database ${database} has been open for at least ${formatMs(ageMs)}`
  // `gid` is the name of a prepared transaction, which has no process.
  return gid === null
    ? { what: `a write transaction of process ${pid} ${open}`, remedy: `\`select pg_terminate_backend(${pid})\`` }
    : { what: `a prepared transaction ${open}`, remedy: `\`rollback prepared ${quoteText(gid)}\`` }
}

const advice = ({ gid }: Writer, remedy: string): string =>
  // Meridian prepares such a transaction itself, for a commit that spans two databases. The other database decides its outcome.
  gid?.startsWith(GID_PREFIX) === true
    ? `It waits for the database that its name shows. Only if that is lost for good, give it up with ${remedy}`
    : `Commit it, or give it up in that database with ${remedy}`

/** A message that names the transaction which delays a new slot in this database. Undefined if none is old enough. */
export function blockingWriter({ node, writers: [oldest] }: Overview): string | undefined {
  if (oldest === undefined || oldest.ageMs < BLOCKING_MS) return undefined
  const { what, remedy } = describe(oldest)
  return `no copy can begin: at ${node}, ${what}. ${advice(oldest, remedy)}`
}

/**
 * A warning that names a transaction of the local server which has retained WAL for too long. Undefined if there is
 * none.
 */
export function forgottenWriter({ local, limits }: Pick<Facts, 'local' | 'limits'>): string | undefined {
  const [oldest] = local.writers
  if (oldest === undefined || oldest.ageMs < FORGOTTEN.withWalMs || local.retentionSlot === null) return undefined
  // The transaction holds back every slot, so the slot that retains the least WAL shows how much is due to it. Only Meridian's
  // slots count, and none that PostgreSQL has invalidated (`lost`).
  const slots = [local.retentionSlot, ...local.slots.filter(({ name }) => isStreamName(name))].filter(
    ({ lost }) => !lost,
  )
  const bytes = slots.length === 0 ? 0 : Math.min(...slots.map(({ retainedBytes }) => retainedBytes))
  if (oldest.ageMs < FORGOTTEN.ms && bytes < limits.slotBytesMax * FORGOTTEN.share) return undefined
  const { what, remedy } = describe(oldest)
  return `${what}. Until it ends, the server keeps its WAL (${formatByteSize(bytes)} so far), and no standby can begin a copy. ${advice(oldest, remedy)}`
}
