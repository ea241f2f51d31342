import { formatByteSize, formatMs } from '@meridian/topology'
import { quoteText } from '../../db/quoting.ts'
import { isStreamName } from '../../stored/names.ts'
import type { Overview, Writer } from '../../stored/state.ts'
import type { Facts } from './step.ts'

// While a write transaction is open, in any database of a server, no slot there gives WAL free, and none can be made.

/** From this age on, a transaction is named as the cause of a wait, ms. */
const BLOCKING_MS = 30_000
/** It is named unasked from this age on, or from the lower one if it holds that share of the limit on WAL. */
const FORGOTTEN = { ms: 300_000, withWalMs: 5_000, share: 1 / 4 }

function describe({ pid, gid, database, ageMs }: Writer): { readonly what: string; readonly remedy: string } {
  const open = `in the database ${database} has been open for at least ${formatMs(ageMs)}`
  return gid === null
    ? { what: `a write transaction of process ${pid} ${open}`, remedy: `\`select pg_terminate_backend(${pid})\`` }
    : { what: `a prepared transaction ${open}`, remedy: `\`rollback prepared ${quoteText(gid)}\`` }
}

const advice = (remedy: string): string => `Commit it, or give it up in that database with ${remedy}`

/** For people: the transaction that keeps a new stream from this source waiting. */
export function blockingWriter({ node, writers: [oldest] }: Overview): string | undefined {
  if (oldest === undefined || oldest.ageMs < BLOCKING_MS) return undefined
  const { what, remedy } = describe(oldest)
  return `no copy can begin: at ${node}, ${what}. ${advice(remedy)}`
}

/** For people: a transaction of this server that holds its WAL back for too long. */
export function forgottenWriter({ local, limits }: Pick<Facts, 'local' | 'limits'>): string | undefined {
  const [oldest] = local.writers
  if (oldest === undefined || oldest.ageMs < FORGOTTEN.withWalMs || local.spare === null) return undefined
  // It holds all slots, so the one that is furthest on shows how much.
  const slots = [local.spare, ...local.slots.filter(({ name }) => isStreamName(name))].filter(({ lost }) => !lost)
  const bytes = slots.length === 0 ? 0 : Math.min(...slots.map(({ retainedBytes }) => retainedBytes))
  if (oldest.ageMs < FORGOTTEN.ms && bytes < limits.slotBytesMax * FORGOTTEN.share) return undefined
  const { what, remedy } = describe(oldest)
  return `${what}. Until it ends, the server keeps its WAL (${formatByteSize(bytes)} so far), and no standby can begin a copy. ${advice(remedy)}`
}
