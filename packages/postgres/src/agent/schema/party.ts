import { LinkedAbort } from '@meridian/loop'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { Database } from '../../connection.ts'
import { GATE_LOCKS } from '../../fence/fence-sql.ts'
import { AGENT_LOCK } from '../session.ts'
import type { Mark } from '../state.ts'
import type { SchemaContext } from './context.ts'

/** The transaction of a freeze takes this advisory lock when only its commit is left. */
export const READY_LOCK = GATE_LOCKS + 4

/** Where a database stands in a change of the schema. */
export interface Stand {
  readonly hasAgent: boolean
  readonly freezes: number
  readonly completed: number
  readonly isWilling: boolean
  readonly isReady: boolean
  readonly pauseLeftMs: number
  readonly marks: readonly Pick<Mark, 'term' | 'n' | 'barrier' | 'frozenAt'>[]
  /** Terms whose streams it follows. */
  readonly follows: readonly string[]
  /** Terms whose first copy has met an error, and is not complete. */
  readonly failsToCopy: readonly string[]
  readonly leads: readonly string[]
}

const STAND = `
with held as (
  select classid::int8 from pg_locks where locktype = 'advisory' and granted and objsubid = 2
    and database = (select oid from pg_database where datname = current_database())
)
select ${AGENT_LOCK} in (table held) as "hasAgent", ${READY_LOCK} in (table held) as "isReady", freezes, completed,
  coalesce(pg_sequence_last_value('meridian.willing_until'), 0) > meridian.now_ms() as "isWilling",
  (coalesce(pg_sequence_last_value('meridian.paused_until'), 0) - meridian.now_ms())::float8 as "pauseLeftMs",
  (select coalesce(json_agg(each), '[]') from (select term, n, barrier, frozen_at as "frozenAt" from meridian.mark) each) as marks,
  array(select document -> 'position' ->> 'term' from meridian.copy where document ->> 'state' = 'following') as follows,
  array(select document -> 'position' ->> 'term' from meridian.copy join pg_stat_subscription_stats on subname = document ->> 'stream'
        where document ->> 'state' = 'copying' and apply_error_count + sync_error_count > 0) as "failsToCopy",
  array(select document -> 'position' ->> 'term' from meridian.copy where document ->> 'state' = 'leading') as leads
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
