import { isDeepStrictEqual } from 'node:util'
import type { Clock, Logger } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import pg from 'pg'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Watch } from '../pulse/watch.ts'
import { failureOf, HOME_STREAM_STALE, passes, storeStuck, withoutAction } from '../stored/global/stuck-cascades.ts'
import type { Failure, Stuck } from '../stored/global/stuck-cascades.ts'
import type { Peer } from '../stored/peers.ts'
import type { Session } from '../streams/session.ts'

// Carries the ON DELETE actions of foreign keys across regions, which would otherwise leave orphaned rows. `Sweeper` is a pair of
// background jobs (watches) of the agent, the process that manages a database. Its peers are the other regions' databases.
//
// Example: `users` is a global table, which every region has and only one, the home, writes. The home deletes a user, but
// may not delete that user's memberships in tenants that eu-west owns. So it leaves a tombstone, a replicated row with the
// deleted key. The agent of eu-west's database finds it, and "sweeps": it runs the cascade for its own tenants. The key
// cannot be used again while the tombstone exists.

const POLL_EVERY_MS = 500
/** The pause as a multiple of a poll's duration, so that tombstones that stay take at most a fifth of the time. */
const REST_PER_WORK = 4
const REST_MS_MAX = 30_000
/** How often a database is asked whether it has caught up with its subscriptions. */
const MARK_EVERY_MS = 100
const BATCH = 1_000
const PEER_MS_MAX = 60_000
const PEER_CONNECTION = { statementTimeoutMs: PEER_MS_MAX }
const NOTES_MAX = 5
/** A wait or a transient failure that lasts longer than this is reported in the status. */
const PATIENCE_MS = 10_000
const SHORT_LOCK_WAIT = { lock_timeout: '2s' }

/** JSON of rows of `meridian.tombstone`. It is never parsed here: a key may be too large for a number. */
type Tombstones = string
const NONE: Tombstones = '[]'

export interface SweeperOptions {
  readonly session: Pick<Session, 'forSteps'>
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Finishes deletes of global rows. Each agent runs the cascades of its own tenants, as ordinary writes that replicate
 * to their standbys. The home's agent removes a tombstone when no database has a referring row. Neither job needs any
 * state.
 */
export class Sweeper {
  readonly #options: SweeperOptions
  /**
   * The failing cascades, as last stored in the database. Undefined at first, when it may have an earlier agent's list.
   */
  #stuck: readonly Stuck[] | undefined
  /** When the sweep of each tenant began to fail. */
  #failingSinceMs = new Map<string | null, number>()
  /** The first database that keeps a tombstone from being removed, and since when removals have been waiting. */
  #awaited: { readonly node: NodeId; readonly sinceMs: number } | undefined

  constructor(options: SweeperOptions) {
    this.#options = options
  }

  /** The warnings for `meridian status`. `whole` is the full text of a failure. */
  get notes(): string[] {
    const { node, sinceMs = Infinity } = this.#awaited ?? {}
    const waits = `the keys of deleted global rows cannot be used again until ${node} answers, and has no row that refers to them`
    const stuck = (this.#stuck ?? []).slice(0, NOTES_MAX).map(({ whole }) => whole)
    return [...stuck, ...(this.#options.clock.nowMs() - sinceMs > PATIENCE_MS ? [waits] : [])]
  }

  readonly watches: readonly Watch[] = [
    this.#watchOf('the cascades of deleted global rows', async () => {
      await this.#sweep()
      return this.#failingSinceMs.size === 0
    }),
    this.#watchOf('the tombstones', async (signal) => {
      await this.#removeTombstones(signal)
      return this.#awaited === undefined
    }),
  ]

  /**
   * Makes a background job that runs when the tombstones change.
   *
   * @param work returns false if something is left to do. It then runs again after a pause.
   */
  #watchOf(name: string, work: (signal: AbortSignal) => Promise<boolean>): Watch {
    return {
      name,
      inputs: ['tombstones'],
      // The first run waits for one pause, so that a starting agent needs fewer connections at once.
      startsLater: true,
      pauseMs: (tookMs) => Math.min(Math.max(POLL_EVERY_MS, REST_PER_WORK * tookMs), REST_MS_MAX),
      poll: async (signal) => {
        try {
          return (await work(signal)) ? 'settled' : 'unfinished'
        } catch (error) {
          signal.throwIfAborted()
          // `passes` is true for transient errors, such as a lock timeout.
          if (!passes(error))
            this.#options.log.warn({ reason: messageOf(error) }, 'cannot finish the deletes of global rows')
          return 'unfinished'
        }
      },
    }
  }

  /** Runs the cascades of this database's tenants, and stores the lasting failures, which the status reports show. */
  async #sweep(): Promise<void> {
    const { session, clock } = this.#options
    const failures: Failure[] = []
    try {
      await session.forSteps.use(async (db) => {
        for await (const tombstones of batches(db)) failures.push(...(await sweepTenants(db, tombstones)))
      })
    } catch (error) {
      failures.push(failureOf(null, error))
    }
    const nowMs = clock.nowMs()
    const sinceMs = (tenant: string | null): number => this.#failingSinceMs.get(tenant) ?? nowMs
    const lasting = failures.filter(
      ({ tenant, mayBeTransient }) => !mayBeTransient || nowMs - sinceMs(tenant) > PATIENCE_MS,
    )
    this.#failingSinceMs = new Map(failures.map(({ tenant }) => [tenant, sinceMs(tenant)]))
    const stuck = [...new Map(lasting.map((each) => [each.whole, each])).values()]
    if (!isDeepStrictEqual(stuck, this.#stuck)) await session.forSteps.use((db) => storeStuck(db, stuck))
    this.#stuck = stuck
  }

  /** At the home, removes each tombstone whose key no database refers to any more. The key can then be used again. */
  async #removeTombstones(signal: AbortSignal): Promise<void> {
    const { session, peers, clock } = this.#options
    let awaited: NodeId | undefined
    /**
     * Returns the tombstones that all databases have swept.
     *
     * @param sinceMs each database must first have received all that was written before this time
     */
    const sweptByAll = async (own: Database, tombstones: Tombstones, sinceMs = 0): Promise<Tombstones> => {
      const ask = async (db: Database): Promise<Tombstones> => {
        const giveUpMs = clock.nowMs() + PEER_MS_MAX
        while (sinceMs > 0 && (await value(db, IS_BEHIND, [sinceMs])) === true) {
          if (clock.nowMs() > giveUpMs) return NONE
          await clock.sleep(MARK_EVERY_MS, signal)
        }
        // `swept` keeps the tombstones whose delete that database has seen, and to which none of its rows refers, not even a
        // replicated one.
        return (await value<Tombstones>(db, 'select meridian.swept($1)::text', [tombstones])) ?? NONE
      }
      for (const [node, peer] of peers) {
        const before = tombstones
        // A peer's state is a string, the reason, while its database is unreachable. No tombstone may be removed then.
        tombstones = typeof peer.state === 'string' ? NONE : await peer.use(PEER_CONNECTION, ask, signal)
        // The JSON text is shorter if this database has not swept some of the tombstones.
        if (tombstones.length < before.length) awaited ??= node
        if (tombstones === NONE) return NONE
      }
      return ask(own)
    }
    await session.forSteps.use(async (db) => {
      // Only the home removes tombstones. It owns the rows whose tenant is null.
      if ((await value(db, 'select meridian.owns(null)')) !== true) return
      for await (const tombstones of batches(db)) {
        const swept = await sweptByAll(db, tombstones)
        if (swept === NONE) continue
        // A referring row may still be on its way to a standby, which could take over before the cascade's delete follows. So all
        // databases are asked again, each after it has received everything that was written up to now.
        const safe = await sweptByAll(db, swept, Number(await value(db, 'select meridian.now_ms()')))
        await db.query(REMOVE, [safe])
      }
    })
    this.#awaited = awaited && { node: awaited, sinceMs: this.#awaited?.sinceMs ?? clock.nowMs() }
  }
}

/** Returns a row if some subscription has not yet applied a heartbeat (mark) from after the time `$1`. */
const IS_BEHIND = `select true from (select distinct stream from meridian.copy where stream is not null) streams
  where not meridian.has_mark_after(stream, $1) limit 1`
const REMOVE = `delete from meridian.tombstone
  where (relation, key) in (select * from jsonb_to_recordset($1) g (relation text, key jsonb))`

/** Reads all tombstones in key order. Each query continues after the last element of the previous batch. */
async function* batches(db: Database): AsyncGenerator<Tombstones> {
  const next = `select jsonb_agg(t order by relation, key)::text from (
    select * from meridian.tombstone where (relation, key) > (coalesce($1::jsonb -> -1 ->> 'relation', ''), coalesce($1::jsonb -> -1 -> 'key', '{}'))
    order by relation, key limit ${BATCH}) t`
  for (
    let tombstones: Tombstones | undefined = NONE;
    (tombstones = await value<Tombstones>(db, next, [tombstones])) !== undefined;
  )
    yield tombstones
}

interface Referrers {
  readonly tenant: string | null
  /** The JSON of each tombstone whose foreign keys have an action. */
  readonly due: string[] | null
  /**
   * A foreign key without an action that still refers to a deleted row: its table, the referenced table, and its name.
   */
  readonly idle: [string, string, string] | null
}

/**
 * Sweeps the tenants that this database owns. Each has its own transaction, so none holds up another. `meridian.referrers` lists,
 * by foreign key, the tenants whose rows still refer to the deleted keys. `acts` is false for NO ACTION and RESTRICT, `child` is
 * the referring table, and the tenant is NULL for a referring global row.
 */
async function sweepTenants(db: Database, tombstones: Tombstones): Promise<Failure[]> {
  const sql = `select tenant::text, array_agg(distinct jsonb_build_object('relation', relation, 'key', key)::text) filter (where acts) as due,
       min(array[child, relation, quote_ident(name) collate "default"]) filter (where not acts) as idle
     from meridian.referrers($1) where tenant is null or meridian.owns(tenant) group by tenant order by tenant`
  const failures: Failure[] = []
  for (const { tenant, due, idle } of await transaction(
    db,
    () => rows<Referrers>(db, sql, [tombstones]),
    SHORT_LOCK_WAIT,
  )) {
    if (due !== null) failures.push(...(await sweepTenant(db, tenant, due)))
    else if (idle !== null) failures.push(withoutAction(tenant, ...idle))
  }
  return failures
}

/** Runs one tenant's cascades. After a lasting failure it halves the list, so that the other cascades still finish. */
async function sweepTenant(db: Database, tenant: string | null, due: readonly string[]): Promise<Failure[]> {
  const sweep = async (): Promise<Failure[]> => {
    // `meridian.sweep` declines, and returns false, until the global rows here are newer than the last change of this database's
    // tenants. A tenant that has just moved here may refer to a new row that reuses the key of an outdated tombstone.
    const isDone = await value(db, 'select meridian.sweep($1, $2)', [`[${due.join()}]`, tenant])
    // The application's deferred triggers run at the commit, and need its search path.
    await db.query(`select set_config('search_path', meridian.application_path(), true)`)
    return isDone === true ? [] : [failureOf(tenant, HOME_STREAM_STALE)]
  }
  try {
    return await transaction(db, sweep, SHORT_LOCK_WAIT)
  } catch (error) {
    // An error that the server did not send means that the connection is lost.
    if (!(error instanceof pg.DatabaseError)) throw error
    const failure = failureOf(tenant, error)
    if (failure.mayBeTransient || due.length === 1) return [failure]
    const half = due.length >> 1
    return [...(await sweepTenant(db, tenant, due.slice(0, half))), ...(await sweepTenant(db, tenant, due.slice(half)))]
  }
}
