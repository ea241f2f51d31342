import { counted, messageOf } from '@meridian/topology'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { quoteText } from '../db/quoting.ts'
import { doubtClaimsOf } from '../stored/claims/doubts.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import type { MixedParts } from './coordinator.ts'
import { endPrepared, parseGid, WAIT_INSIDE_REGION } from './prepared.ts'
import { resolve } from './two-phase.ts'
import type { Decision } from './two-phase.ts'

// Recovers two-phase commits whose coordinator has stopped. A transaction in another database, its origin, has changed global
// rows (such as users), which only the home database may commit. The origin's agent, the process that manages it, has prepared
// these changes at the home, and normally ends them too. If it does not, the home's agent asks the origin's database for the
// decision. If that does not answer, it rolls back only once another database has taken over the transaction's tenant.

const POLL_EVERY_MS = 1_000
/** A younger transaction is left to the agent of its origin. */
const RESOLVE_AFTER_MS = 1_000
const REPORT_AFTER_MS = 5_000
const ANSWER_MS_MAX = 5_000
const PEER_CONNECTION = { connectTimeoutMs: ANSWER_MS_MAX, statementTimeoutMs: ANSWER_MS_MAX }

/**
 * Meridian's prepared transactions in this database that are older than `RESOLVE_AFTER_MS`, the oldest first. Any role can
 * choose such a gid, so only those count whose owner has the rights of the role that owns Meridian's tables.
 */
const LEFT_BEHIND = `select gid, "ageMs" from pg_prepared_xacts, abs(date_part('epoch', now() - prepared) * 1000) "ageMs"
  where database = current_database() and starts_with(gid, '${GID_PREFIX}') and pg_has_role(owner, (
    select relowner from pg_class where oid = 'meridian.installation'::regclass), 'usage') and "ageMs" > ${RESOLVE_AFTER_MS} order by prepared`

/**
 * Ends the prepared transactions that other agents have left in this database, which is or was the home. They lock global rows,
 * and hold up moves of the home, migrations and new replication slots.
 */
export class Resolver {
  /** The warning for `meridian status`, about the oldest prepared transaction that could not be ended. */
  notes: readonly string[] = []
  /**
   * `self` names this database, and `peers` are the others. `session` has its polled `state`, and the connection pool
   * `forSteps`.
   */
  readonly #parts: MixedParts

  constructor(parts: MixedParts) {
    this.#parts = parts
  }

  async run(signal: AbortSignal): Promise<void> {
    const { session, clock, log } = this.#parts
    for (;;) {
      await clock.sleep(POLL_EVERY_MS, signal)
      // `writers` has the oldest open transaction that has written, prepared or not, in this database (`isHere`) and in the
      // server's others. If this database has none, no query is needed.
      if (!session.state.writers.some(({ isHere }) => isHere)) this.notes = []
      else
        await this.#resolveAll(signal).catch((error: unknown) => {
          signal.throwIfAborted()
          log.warn({ reason: messageOf(error) }, 'cannot read the prepared transactions')
        })
    }
  }

  async #resolveAll(signal: AbortSignal): Promise<void> {
    const found = await this.#parts.session.forSteps.use((db) => rows<{ gid: string; ageMs: number }>(db, LEFT_BEHIND))
    const lasting: string[] = []
    for (const { gid, ageMs } of found) {
      const why = await this.#resolve(gid, signal).catch(messageOf)
      if (why !== undefined && ageMs > REPORT_AFTER_MS) lasting.push(why)
    }
    this.notes = lasting
      .slice(0, 1)
      .map((why) => `global rows are locked by ${counted(lasting.length, 'prepared transaction')}: ${why}`)
  }

  /** Returns why the transaction stays, or undefined if it has ended. */
  async #resolve(gid: string, signal: AbortSignal): Promise<string | undefined> {
    const { self, session, log } = this.#parts
    const { origin, request, tenant } = parseGid(gid)
    let isTakenOver = false
    // `resolve` returns the origin's decision. Without an answer it returns `rollback` if the origin has lost the tenant, and
    // else undefined. `meridian.decision_for` gives `commit` or `rollback`, and NULL while the origin's transaction still runs.
    const decision = await resolve({
      askOrigin: () =>
        this.#ask<Decision>(origin, 'select meridian.decision_for($1, $2)', [request, gid], signal).then(
          (answer) => answer ?? 'running',
          () => 'unreachable',
        ),
      hasOriginLostTenant: async () =>
        (isTakenOver = tenant !== null && (await this.#isOpenOutside(origin, tenant, signal))),
    })
    if (decision === undefined)
      return `only the database of ${origin} knows whether to commit. If it is lost for good, run at ${self}: ROLLBACK PREPARED ${quoteText(gid)}`
    const end = async (db: Database): Promise<void> => {
      // The tenant's rows may have survived the takeover, while this rollback drops their claims, the rows that reserve their
      // unique values. So `doubtClaimsOf` makes the home accept no new claim until it has fetched those of this tenant.
      if (isTakenOver && tenant !== null) await doubtClaimsOf(db, tenant)
      // This one commit waits for the synchronous standbys inside the region. The pooled connection then gets its usual setting
      // back.
      await db.query(WAIT_INSIDE_REGION)
      await endPrepared(db, gid, decision)
      await db.query('set synchronous_commit = local')
    }
    await session.forSteps.use(end)
    log.info({ origin, request, decision }, 'a prepared transaction was ended')
    return undefined
  }

  /**
   * Whether some database other than `node` accepts writes of the tenant now. `meridian.open_token` is NULL in one that does
   * not.
   */
  async #isOpenOutside(node: string, tenant: string, signal: AbortSignal): Promise<boolean> {
    const others = [this.#parts.self, ...this.#parts.peers.keys()].filter((other) => other !== node)
    const tokens = await Promise.allSettled(
      others.map((other) => this.#ask(other, 'select meridian.open_token($1)', [tenant], signal)),
    )
    return tokens.some((token) => token.status === 'fulfilled' && token.value !== undefined)
  }

  async #ask<T>(node: string, sql: string, values: unknown[], signal: AbortSignal): Promise<T | undefined> {
    const { self, session, peers } = this.#parts
    const ask = (db: Database): Promise<T | undefined> => value<T>(db, sql, values)
    if (node === self) return await session.forSteps.use(ask)
    const peer = peers.get(node)
    if (peer === undefined) throw new Error(`${node} is no database of this node pool`)
    return await peer.use(PEER_CONNECTION, ask, signal)
  }
}
