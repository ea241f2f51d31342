import { isDeepStrictEqual } from 'node:util'
import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import pg from 'pg'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { Connections, connectUntil } from '../db/connections.ts'
import { failureOf, HOME_UNHEARD, passes, storeStuck, withoutAction } from '../stored/global/stuck-cascades.ts'
import type { Failure, Stuck } from '../stored/global/stuck-cascades.ts'
import type { Peer } from '../stored/peers.ts'
import type { Session } from '../streams/session.ts'

const LOOK_EVERY_MS = 500
/** Tombstones that stay are looked at again and again. That may take a fifth of the time. */
const REST_PER_WORK = 4
const REST_MS_MAX = 30_000
const MARK_EVERY_MS = 100
const BATCH = 1_000
const PEER_MS_MAX = 60_000
const NOTES_MAX = 5
/** Tombstones that wait for longer are noted. */
const PATIENCE_MS = 10_000
const BRIEFLY = { lock_timeout: '2s' }

/** JSON of rows of `meridian.tombstone`. It is never parsed here: a key may be too large for a number. */
type Graves = string
const NONE: Graves = '[]'

export interface SweeperOptions {
  readonly session: Pick<Session, 'forSteps'>
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Finishes deletes of global rows. Each agent runs the cascades of its own tenants, as fenced writes that reach their
 * standbys. The agent of the home removes a tombstone when no database has a referring row. Neither needs any state.
 */
export class Sweeper {
  readonly #options: SweeperOptions
  /** As stored in the database. Undefined: that may have those of an earlier agent. */
  #stuck: readonly Stuck[] | undefined
  /** By tenant. */
  #failingSinceMs = new Map<string | null, number>()
  #awaited: { readonly node: NodeId; readonly sinceMs: number } | undefined

  constructor(options: SweeperOptions) {
    this.#options = options
  }

  get notes(): string[] {
    const { node, sinceMs = Infinity } = this.#awaited ?? {}
    const waits = `the keys of deleted global rows cannot be used again until ${node} answers, and has no row that refers to them`
    const stuck = (this.#stuck ?? []).slice(0, NOTES_MAX).map(({ whole }) => whole)
    return [...stuck, ...(this.#options.clock.nowMs() - sinceMs > PATIENCE_MS ? [waits] : [])]
  }

  async run(signal: AbortSignal): Promise<void> {
    const options = { applicationName: 'meridian peer', statementTimeoutMs: PEER_MS_MAX }
    const others = [...this.#options.peers].map(
      ([node, peer]) => [node, new Connections(() => connectUntil(peer.address, options, signal))] as const,
    )
    await Promise.all([
      this.#repeat(() => this.#sweep(), signal),
      this.#repeat(() => this.#remove(new Map(others), signal), signal),
    ])
  }

  async #repeat(work: () => Promise<void>, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    for (let restMs = 0; ;) {
      await clock.sleep(Math.min(Math.max(LOOK_EVERY_MS, restMs), REST_MS_MAX), signal)
      const begunMs = clock.nowMs()
      await work().catch((error: unknown) => {
        signal.throwIfAborted()
        if (!passes(error)) log.warn({ reason: messageOf(error) }, 'cannot finish the deletes of global rows')
      })
      restMs = REST_PER_WORK * (clock.nowMs() - begunMs)
    }
  }

  async #sweep(): Promise<void> {
    const { session, clock } = this.#options
    const failures: Failure[] = []
    try {
      await session.forSteps.use(async (db) => {
        for await (const graves of batches(db)) failures.push(...(await sweepTenants(db, graves)))
      })
    } catch (error) {
      failures.push(failureOf(null, error))
    }
    const nowMs = clock.nowMs()
    const sinceMs = (tenant: string | null): number => this.#failingSinceMs.get(tenant) ?? nowMs
    const lasting = failures.filter(({ tenant, mayPass }) => !mayPass || nowMs - sinceMs(tenant) > PATIENCE_MS)
    this.#failingSinceMs = new Map(failures.map(({ tenant }) => [tenant, sinceMs(tenant)]))
    const stuck = [...new Map(lasting.map((each) => [each.whole, each])).values()]
    if (!isDeepStrictEqual(stuck, this.#stuck)) await session.forSteps.use((db) => storeStuck(db, stuck))
    this.#stuck = stuck
  }

  async #remove(others: ReadonlyMap<NodeId, Connections>, signal: AbortSignal): Promise<void> {
    const { session, peers, clock } = this.#options
    let awaited: NodeId | undefined
    /** Those that all databases have swept. @param sinceMs each first gets all that was written before */
    const sweptByAll = async (own: Database, graves: Graves, sinceMs = 0): Promise<Graves> => {
      const ask = async (db: Database): Promise<Graves> => {
        const giveUpMs = clock.nowMs() + PEER_MS_MAX
        while (sinceMs > 0 && (await value(db, IS_BEHIND, [sinceMs])) === true) {
          if (clock.nowMs() > giveUpMs) return NONE
          await clock.sleep(MARK_EVERY_MS, signal)
        }
        return (await value<Graves>(db, 'select meridian.swept($1)::text', [graves])) ?? NONE
      }
      for (const [node, connections] of others) {
        const peer = peers.get(node)
        const before = graves
        graves = typeof peer?.state === 'string' ? NONE : await connections.use(ask, peer?.silence)
        if (graves.length < before.length) awaited ??= node
        if (graves === NONE) return NONE
      }
      return ask(own)
    }
    await session.forSteps.use(async (db) => {
      if ((await value(db, 'select meridian.owns(null)')) !== true) return
      for await (const graves of batches(db)) {
        const swept = await sweptByAll(db, graves)
        if (swept === NONE) continue
        // A referring row may be on its way to a standby that takes over before the sweep arrives. So all are asked again.
        const safe = await sweptByAll(db, swept, Number(await value(db, 'select meridian.now_ms()')))
        await db.query(REMOVE, [safe])
      }
    })
    this.#awaited = awaited && { node: awaited, sinceMs: this.#awaited?.sinceMs ?? clock.nowMs() }
  }
}

const IS_BEHIND = `select true from (select distinct stream from meridian.copy where stream is not null) streams
  where not meridian.has_mark_after(stream, $1) limit 1`
const REMOVE = `delete from meridian.tombstone
  where (relation, key) in (select * from jsonb_to_recordset($1) g (relation text, key jsonb))`

async function* batches(db: Database): AsyncGenerator<Graves> {
  const next = `select jsonb_agg(t order by relation, key)::text from (
    select * from meridian.tombstone where (relation, key) > (coalesce($1::jsonb -> -1 ->> 'relation', ''), coalesce($1::jsonb -> -1 -> 'key', '{}'))
    order by relation, key limit ${BATCH}) t`
  for (let graves: Graves | undefined = NONE; (graves = await value<Graves>(db, next, [graves])) !== undefined;)
    yield graves
}

interface Referrers {
  readonly tenant: string | null
  /** The JSON of each tombstone whose foreign keys have an action. */
  readonly due: string[] | null
  /** The table, the deleted row's table, and the name of a foreign key that has none. */
  readonly idle: [string, string, string] | null
}

/** Each tenant has its own transaction, so none holds up another. */
async function sweepTenants(db: Database, graves: Graves): Promise<Failure[]> {
  const sql = `select tenant::text, array_agg(distinct jsonb_build_object('relation', relation, 'key', key)::text) filter (where acts) as due,
       min(array[child, relation, quote_ident(name) collate "default"]) filter (where not acts) as idle
     from meridian.referrers($1) where tenant is null or meridian.owns(tenant) group by tenant order by tenant`
  const failures: Failure[] = []
  for (const { tenant, due, idle } of await transaction(db, () => rows<Referrers>(db, sql, [graves]), BRIEFLY)) {
    if (due !== null) failures.push(...(await sweepTenant(db, tenant, due)))
    else if (idle !== null) failures.push(withoutAction(tenant, ...idle))
  }
  return failures
}

/** A cascade that fails does not keep the others of its tenant from ending. */
async function sweepTenant(db: Database, tenant: string | null, due: readonly string[]): Promise<Failure[]> {
  const sweep = async (): Promise<Failure[]> => {
    const isDone = await value(db, 'select meridian.sweep($1, $2)', [`[${due.join()}]`, tenant])
    // For the application's deferred triggers.
    await db.query(`select set_config('search_path', meridian.application_path(), true)`)
    return isDone === true ? [] : [failureOf(tenant, HOME_UNHEARD)]
  }
  try {
    return await transaction(db, sweep, BRIEFLY)
  } catch (error) {
    // Anything else is the end of the connection.
    if (!(error instanceof pg.DatabaseError)) throw error
    const failure = failureOf(tenant, error)
    if (failure.mayPass || due.length === 1) return [failure]
    const half = due.length >> 1
    return [...(await sweepTenant(db, tenant, due.slice(0, half))), ...(await sweepTenant(db, tenant, due.slice(half)))]
  }
}
