import { LinkedAbort } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { Database } from '../../../db/connection.ts'
import { BASE_LOCKS } from '../../../stored/fence/fence-sql.ts'
import { errorCountSql } from '../../../stored/sql/error-count.ts'
import type { Mark, Stream } from '../../../stored/state.ts'
import { AGENT_LOCK } from '../../../streams/agent-lock.ts'
import type { SchemaContext } from './context.ts'

/** The transaction of a freeze takes this advisory lock when only its commit is left. */
export const READY_LOCK = BASE_LOCKS + 4

/** Where a database stands in a change of the schema. */
export interface Stand {
  readonly hasAgent: boolean
  readonly freezes: number
  readonly completed: number
  readonly isWilling: boolean
  readonly isReady: boolean
  readonly pauseLeftMs: number
  /** The last that it has sent. */
  readonly mark: Pick<Mark, 'n' | 'barrier' | 'frozenAt'> | null
  /** Those that bring it rows, with their last mark. `fails`: a first copy has met an error. */
  readonly streams: readonly (Pick<Stream, 'source' | 'kind'> & { readonly n: number; readonly fails: boolean })[]
  readonly leads: boolean
}

const STAND = `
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

export async function readStand(db: Database): Promise<Stand> {
  const [stand] = (await db.query<Stand>({ name: 'meridian stand', text: STAND })).rows
  if (stand === undefined) throw new Error('assertion: meridian.schema has no row')
  return stand
}

const AGAIN_MS = 500

/** Keeps reading the other databases, with a short statement, until it is disposed. */
export class Party implements AsyncDisposable {
  /** Between two readings of one database. */
  everyMs = 50
  /** Null: it does not answer. Absent: it was not tried yet. */
  readonly #stands = new Map<NodeId, Stand | null>()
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
    return this.#stands.size === this.#context.peers.length
  }

  /** Of those that answer. */
  get stands(): Map<NodeId, Stand> {
    return new Map([...this.#stands].flatMap(([node, stand]) => (stand === null ? [] : [[node, stand]])))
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
        for (; ; await clock.sleep(this.everyMs, signal)) this.#stands.set(peer, await readStand(client))
      } catch {
        client?.connection.stream.destroy()
        this.#stands.set(peer, null)
      }
    }
  }
}
