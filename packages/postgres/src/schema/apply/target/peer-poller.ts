import { LinkedAbort } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { Database } from '../../../db/connection.ts'
import { BASE_LOCKS } from '../../../stored/fence/fence-sql.ts'
import { AGENT_LOCK } from '../../../stored/fence/locks.ts'
import { errorCountSql } from '../../../stored/sql/error-count.ts'
import type { Mark, Stream } from '../../../stored/state.ts'
import type { SchemaContext } from './context.ts'

// Lets the agents, which manage one database each, coordinate a schema change by polling each other's databases.
//
// A freeze is a pause of all writes, in which all databases run the same DDL. Its signals are advisory locks and sequence
// values, which other sessions see without a commit. A stream is logical replication between two databases, and a mark is a
// numbered heartbeat row in it. A barrier is the mark after the last write before a pause.

/** The transaction of a freeze takes this advisory lock when only its commit is left. */
export const READY_LOCK = BASE_LOCKS + 4

/** One database's progress in a schema change. */
export interface SchemaStatus {
  readonly hasAgent: boolean
  /** How many freezes the database has committed. */
  readonly freezes: number
  /** The number of the last schema version that the database has completed. */
  readonly completed: number
  /** The database is prepared to pause its writes. */
  readonly isWilling: boolean
  /** The database has run the DDL of the freeze, and waits to commit. */
  readonly isReady: boolean
  readonly pauseLeftMs: number
  /** The last mark that the database has sent. */
  readonly mark: Pick<Mark, 'n' | 'barrier' | 'frozenAt'> | null
  /** The incoming streams, each with the number of its last mark. `fails` means that an initial copy has met an error. */
  readonly streams: readonly (Pick<Stream, 'source' | 'kind'> & { readonly n: number; readonly fails: boolean })[]
  /** The database owns some tenants. */
  readonly leads: boolean
}

const SCHEMA_STATUS = `
with held as (
  select classid::int8 from pg_locks where locktype = 'advisory' and granted and objsubid = 2
    and database = (select oid from pg_database where datname = current_database())
)
select ${AGENT_LOCK} in (table held) as "hasAgent", ${READY_LOCK} in (table held) as "isReady", freezes, completed,
  coalesce(pg_sequence_last_value('meridian.willing_until'), 0) > meridian.now_ms() as "isWilling",
  (coalesce(pg_sequence_last_value('meridian.paused_until'), 0) - meridian.now_ms())::float8 as "pauseLeftMs",
  (select json_build_object('n', n, 'barrier', barrier, 'frozenAt', frozen_at) from meridian.mark where term = '') as mark,
  array(select document || jsonb_build_object('n', coalesce(n, 0), 'fails', ${errorCountSql('subid')} > 0
          and (document ->> 'kind' <> 'steady' or exists (select from pg_subscription_rel where srsubid = subid and srsubstate <> 'r')))
        from meridian.stream join pg_stat_subscription_stats on subname = name left join meridian.mark on term = split_part(name, '_', 2)
        where exists (select from meridian.copy where stream = name)) as streams,
  exists (select from meridian.shard where id is not null) as leads
from meridian.schema`

export async function readSchemaStatus(db: Database): Promise<SchemaStatus> {
  const [status] = (await db.query<SchemaStatus>({ name: 'meridian stand', text: SCHEMA_STATUS })).rows
  if (status === undefined) throw new Error('assertion: meridian.schema has no row')
  return status
}

const AGAIN_MS = 500

/** Polls the status of every other database in the background until it is disposed, and reconnects after errors. */
export class PeerPoller implements AsyncDisposable {
  /** The interval between two polls of one database. */
  everyMs = 50
  /** The last status of each peer. Null if the peer does not respond, and absent until its first poll has ended. */
  readonly #statuses = new Map<NodeId, SchemaStatus | null>()
  readonly #over: LinkedAbort
  readonly #loops: Promise<unknown>
  readonly #context: SchemaContext

  constructor(context: SchemaContext) {
    this.#context = context
    this.#over = new LinkedAbort(context.signal)
    this.#loops = Promise.allSettled(context.peers.map((peer) => this.#read(peer, this.#over.signal)))
  }

  /** Whether each database has answered or failed once. */
  get isKnown(): boolean {
    return this.#statuses.size === this.#context.peers.length
  }

  /** The last status of each peer that responds. */
  get statuses(): Map<NodeId, SchemaStatus> {
    return new Map([...this.#statuses].flatMap(([node, status]) => (status === null ? [] : [[node, status]])))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#over.abort(new Error('the work has ended'))
    this.#over[Symbol.dispose]()
    await this.#loops
  }

  async #read(peer: NodeId, signal: AbortSignal): Promise<never> {
    const { clock, connectTo } = this.#context
    for (; ; await clock.sleep(AGAIN_MS, signal)) {
      let client: Client | undefined
      try {
        client = await connectTo(peer, signal)
        for (; ; await clock.sleep(this.everyMs, signal)) this.#statuses.set(peer, await readSchemaStatus(client))
      } catch {
        client?.connection.stream.destroy()
        this.#statuses.set(peer, null)
      }
    }
  }
}
