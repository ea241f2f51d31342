import type { ShardPosition } from '@meridian/protocol'
import { getOrInsert, parseShardId } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { rows, rowsOfAll, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { connectUntil } from '../db/connections.ts'
import { overlapping } from '../db/key-sets.ts'
import { hasStream } from '../stored/state-queries.ts'
import { assignmentsByShard } from '../streams/assignments.ts'
import type { Facts } from '../streams/plan/step.ts'
import type { AgentRun } from './agent-run.ts'

// Estimates the progress of a first copy: the initial table synchronization by which a standby database gets a shard
// (an interval of tenants) from its source. The agent adds the estimate to the shard's position, its progress report to
// the control plane.

/** The source counts its rows only for a copy that has already run this long. */
const COUNT_AFTER_MS = 2_000
/** The time limit for counting all tables. If it is exceeded, the total stays unknown. */
const COUNT_MS_MAX = 60_000
const POLL_EVERY_MS = 1_000

/** Row counts, by the quoted name of the table. */
type Counts = ReadonlyMap<string, number>

/** How many rows the source sends in a first copy: those that its publications let through. */
export async function publishedRows(source: Database, publications: readonly string[]): Promise<Counts> {
  const count = async (): Promise<Counts> => {
    const tables = await rows<{ name: string; only: string; filter: string }>(
      source,
      `select format('%I.%I', schemaname, tablename) as name, case relkind when 'p' then '' else 'only' end as only, string_agg(coalesce(rowfilter, 'true'), ' or ') as filter
       from pg_publication_tables join pg_namespace n on nspname = schemaname
         join pg_class on relnamespace = n.oid and relname = tablename
       where pubname = any($1) group by 1, 2`,
      [publications],
    )
    const sql = tables.map(({ name, only, filter }) => `select count(*)::float8 from ${only} ${name} where ${filter}`)
    const counts = await rowsOfAll<{ count: number }>(source, sql)
    return new Map(tables.map(({ name }, at) => [name, counts[at]?.count ?? 0]))
  }
  // A row policy must fail the count, and not hide rows from it.
  const settings = {
    row_security: 'off',
    max_parallel_workers_per_gather: '0',
    statement_timeout: String(COUNT_MS_MAX),
  }
  return transaction(source, count, settings)
}

/** The share of these rows that a subscription has copied, 0 to 1. A table that starts over counts from 0 again. */
export async function copiedShare(db: Database, stream: string, totals: Counts): Promise<number> {
  // Given the OID of one subscription, pg_stat_get_subscription returns only its first worker.
  const tables = await rows<{ name: string; isDone: boolean; copied: number | null }>(
    db,
    `select format('%I.%I', nspname, relname) as name, srsubstate in ('f', 's', 'r') as "isDone",
       (select max(tuples_processed)::float8 from pg_stat_get_subscription(null) w join pg_stat_progress_copy using (pid)
        where w.subid = s.oid and w.relid = srrelid) as copied
     from pg_subscription s join pg_subscription_rel on srsubid = s.oid
       join pg_class c on c.oid = srrelid join pg_namespace n on n.oid = relnamespace
     where subname = $1 and subdbid = (select oid from pg_database where datname = current_database())`,
    [stream],
  )
  let [copied, all] = [0, 0]
  for (const table of tables) {
    const total = totals.get(table.name) ?? 0
    all += total
    copied += table.isDone ? total : Math.min(total, table.copied ?? 0)
  }
  return all === 0 ? 0 : copied / all
}

interface Progress {
  nextPollMs: number
  /** The row counts at the source. Rejects if the count failed, which is not retried. */
  totals?: Promise<Counts>
  share?: number
}

const progresses = new WeakMap<AgentRun, Map<string, Progress>>()

/**
 * Adds `totalBytes` to the position of a first copy, estimated as the copied bytes divided by the share of copied rows.
 * PostgreSQL knows no total, so the source counts its rows once, in the background. Until then the position has no
 * total.
 */
export function withTotalBytes(run: AgentRun, facts: Facts, position: ShardPosition, nowMs: number): ShardPosition {
  const { copiedBytes = 0n, shardId } = position
  const assignment = copiedBytes > 0n ? assignmentsByShard(facts.assignments).get(parseShardId(shardId)) : undefined
  const copies = (assignment ? overlapping(facts.local.copies, assignment) : []).filter(hasStream)
  // A copy in the state `following` is complete. Any other with a subscription (stream) is still being filled.
  const copy = copies.find(({ state }) => state !== 'following')
  if (copy === undefined) return position
  const known = getOrInsert(progresses, run, () => new Map<string, Progress>())
  for (const stream of known.keys())
    if (!facts.local.subscriptions.some(({ name, unready }) => name === stream && unready > 0)) known.delete(stream)
  const progress = getOrInsert(known, copy.stream, (): Progress => ({ nextPollMs: nowMs + COUNT_AFTER_MS }))
  if (nowMs >= progress.nextPollMs) {
    // Start no other poll until this one has ended. This call still returns the previous estimate.
    progress.nextPollMs = Infinity
    progress.totals ??= totalsOf(run, copy.stream, copy.source)
    void progress.totals
      .then((totals) => run.session.connections.use((db) => copiedShare(db, copy.stream, totals)))
      .catch(() => 0)
      .then((share) => Object.assign(progress, { share, nextPollMs: nowMs + POLL_EVERY_MS }))
  }
  const { share = 0 } = progress
  return share === 0 ? position : { ...position, totalBytes: BigInt(Math.round(Number(copiedBytes) / share)) }
}

async function totalsOf({ session, reconciler }: AgentRun, stream: string, source: NodeId): Promise<Counts> {
  const peer = reconciler.peers.get(source)
  const publications = await session.connections.use((db) =>
    value<string[]>(
      db,
      `select subpublications from pg_subscription
       where subname = $1 and subdbid = (select oid from pg_database where datname = current_database())`,
      [stream],
    ),
  )
  if (peer === undefined || publications === undefined) return new Map()
  const db = await connectUntil(
    peer.address,
    { applicationName: 'meridian progress' },
    AbortSignal.timeout(COUNT_MS_MAX),
  )
  try {
    return await publishedRows(db, publications)
  } finally {
    await db.end()
  }
}
