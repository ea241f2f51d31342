import { InterruptibleSleep } from '@meridian/loop'
import { EVERY_KEY, MeridianError, messageOf, nodeId, spanOfTenant } from '@meridian/topology'
import type { KeyRange } from '@meridian/topology'
import { askPeer } from '../assumptions/ask-peer.ts'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { common, minus, union } from '../db/key-sets.ts'
import { rangesCondition } from '../db/keys.ts'
import { seal, unsealed } from '../db/password-logs.ts'
import { quoteName } from '../db/quoting.ts'
import type { MixedParts } from '../mixed/coordinator.ts'
import { HASH_KEY } from '../stored/claims/claim-sql.ts'
import { readClaimDoubts } from '../stored/claims/doubts.ts'
import type { ClaimDoubt } from '../stored/claims/doubts.ts'
import { CLAIM_CHANGES } from '../stored/mixed/protocol.ts'
import { observe } from '../stored/observe.ts'
import type { Peer } from '../stored/peers.ts'
import { isBefore, markOf, positionOf, steadyFrom } from '../stored/state-queries.ts'
import type { DatabaseState, FilledCopy, Position } from '../stored/state.ts'
import { atHome } from '../streams/home/home-copy.ts'

// Restores the claims that a failover of the home has lost. A claim is a row of `meridian.claim` that reserves a unique value for
// one tenant in all regions. The home is the one database that writes claims, and the others replicate them. Example: eu-west
// commits the slug `summit`, and the home fails before its standby has that claim. The new home must not give the slug away again.
//
// A home that may lack claims has a doubt, a row of `meridian.claim_doubt`, and accepts no new claim while that row exists. Its agent
// (the process that manages the database) runs `LostClaims`, which collects the claims from all databases, and deletes the doubt.
// Writers wait meanwhile, so it avoids reading whole tables where it can:
//
// 1. Another database sends its claims to the home in a request, a row of its `meridian.mixed_request`, and keeps that row for a
//    while after the commit. The claims of these requests are inserted again.
// 2. Only where rows may have no such request are the tables read, and their unique values hashed (`#keysToRead`).
//
// A surplus claim is harmless, unless it displaces another tenant's: the agent that owns its tenant deletes it later. If two tenants
// contend for a claim, either may have freed the value since. So their rows are read, and the claim goes to the one that has the row.
//
// A key identifies a tenant. A copy describes a database's rows of a range of keys: `leading` if the database owns them, `following`
// if it replicates them, and `void` if they are given up. A mark is a heartbeat row in replication. A peer is another region's
// database, and it is silent if it does not answer. Its `state` is then the text of the error.

const RETRY_MS = 100
const REPORT_AFTER_MS = 5_000
const PEER_MS_MAX = 30_000
const POLL_MS_MAX = 3_000
/**
 * How long the home waits for a silent database whose claims may be lost. That is enough for a restart or a takeover. The wait is
 * limited, because a tenant that may be stored in only one region is never taken over, and nobody can add a unique value meanwhile.
 */
const SILENCE_MS_MAX = 15_000
/** A database whose last heartbeat is this much older than the lost commits was down already, and has claimed nothing. */
const LONG_DOWN_MS = 30_000
const BATCH = 5_000
/** More than the clocks of two databases may differ. */
const CLOCK_MARGIN_MS = 2_000

/**
 * The latest claim of each value in the requests that a database still has. The vote `yes` means that the home had prepared the
 * request, and the outcome says how it has ended. A request that frees a value counts only once it has an outcome, because it may
 * yet roll back. Outcomes can arrive in another order than the commits, so requests are ordered by the time of their submission.
 */
const REQUESTED = `select claim from (
    select distinct on (key ->> 'index_name', key ->> 'hash') change -> 'new' as claim
    from meridian.mixed_request, jsonb_path_query(document, ${CLAIM_CHANGES}) change,
      coalesce(nullif(change -> 'new', 'null'), change -> 'old') key
    where vote = 'yes' and (outcome <> 'aborted' or outcome is null and change -> 'new' <> 'null')
    order by key ->> 'index_name', key ->> 'hash', coalesce((document ->> 'submitted_ms')::bigint, at_ms) desc) latest
  where claim <> 'null'`
/**
 * Whether a database may have deleted a request that ended after $1. The sequence `mixed_forgotten` holds the time up to which
 * its agent has deleted requests.
 */
const HAS_FORGOTTEN = `select pg_sequence_last_value('meridian.mixed_forgotten') > $1`
/** The unique indexes that have claims. `value_sql` is the expression that gives a row's unique value as text. */
const INDEXES = `select name, relation::text, tenant_column as column, value_sql as sql
  from meridian.claimed_index join meridian.listed_table using (relation)`
const INSERT = `insert into meridian.claim (index_name, hash, tenant)
  select index_name, hash, tenant from jsonb_populate_recordset(null::meridian.claim, $1) on conflict do nothing`
/** The tenants of those of the claims $1 that the home has for another tenant. */
const CONTENDERS = `select array_agg(distinct given.tenant::text) filter (where given.tenant is not null)
  from jsonb_populate_recordset(null::meridian.claim, $1) given join meridian.claim c using (index_name, hash)
  where c.tenant is distinct from given.tenant`
/** Gives existing claims to the tenants in $1. `stamp` is a random value that each write of a claim must replace. */
const REASSIGN = `update meridian.claim c set tenant = given.tenant, stamp = default
  from jsonb_populate_recordset(null::meridian.claim, $1) given
  where (c.index_name, c.hash) = (given.index_name, given.hash) and c.tenant is distinct from given.tenant`

/** The tenants that a database owns. */
const owned = ({ copies }: DatabaseState): KeyRange[] => union(copies.filter(({ state }) => state === 'leading'))

type ClaimedIndex = Readonly<Record<'name' | 'relation' | 'column' | 'sql', string>>

interface FoundClaim {
  readonly claim: unknown
  /** The claim is that of a row whose tenant the database owns. A standby's row may be outdated. */
  readonly isOwned?: boolean
}

const jsonOf = (found: readonly FoundClaim[]): string => JSON.stringify(found.map(({ claim }) => claim))

/** Waits for doubts about the claims of this database, and ends each by fetching the claims that it may lack. */
export class LostClaims {
  readonly #parts: MixedParts
  readonly #sleep: InterruptibleSleep
  #failure: { readonly why: string; readonly sinceMs: number } | undefined

  constructor(parts: MixedParts) {
    this.#parts = parts
    this.#sleep = new InterruptibleSleep(parts.clock)
    // The database sends a NOTIFY when a doubt is recorded, or the state of a copy changes.
    parts.session.onNews(() => this.#sleep.interrupt())
  }

  /** The warning for `meridian status`, if a doubt lasts. */
  get note(): string | undefined {
    const { why, sinceMs = Infinity } = this.#failure ?? {}
    if (this.#parts.clock.nowMs() - sinceMs < REPORT_AFTER_MS) return undefined
    return `the home accepts no new unique values until it has fetched the claims that a failover may have lost: ${why}`
  }

  async run(signal: AbortSignal): Promise<void> {
    const { session, clock } = this.#parts
    for (;;) {
      try {
        for (const doubt of await session.forSteps.use(readClaimDoubts)) {
          this.#failure ??= { why: 'it reads the tables of other regions', sinceMs: clock.nowMs() }
          await this.#end(doubt, signal)
        }
        this.#failure = undefined
      } catch (error) {
        signal.throwIfAborted()
        this.#failure &&= { ...this.#failure, why: messageOf(error) }
        await clock.sleep(RETRY_MS, signal)
        continue
      }
      await this.#sleep.wait(Infinity, signal)
    }
  }

  /**
   * Fetches the claims for one doubt, and deletes it. It throws if that is not possible yet, and `run` then tries again.
   * A doubt concerns either the claims of one `tenant`, or all that were committed after `sinceMs`. In the first case `sinceMs`
   * is null: only that tenant's rows are read, and no silent database is waited for. After a takeover, `takenAt` has the former
   * home's node, and the position up to which this database had replicated it.
   */
  async #end(doubt: ClaimDoubt, signal: AbortSignal): Promise<void> {
    const { self, session, peers, clock, log } = this.#parts
    const local = await session.observe()
    // `atHome` finds the copy that has the claims. A doubt is recorded just before this database becomes the home (`leading`). If
    // the copy is `following`, another database has become the home since, and the doubt is simply deleted.
    const state = atHome(local, local.copies)?.state
    if (state !== 'leading' && state !== 'following') throw new MeridianError('UNAVAILABLE', 'it is not the home yet')
    if (state === 'leading') {
      const answers = await Promise.all([...peers].map(([node, peer]) => this.#answers(node, peer, doubt, signal)))
      const asked = [...peers].filter((_, at) => answers[at])
      const missed = this.#missed(
        [...peers.keys()].filter((_, at) => !answers[at]),
        doubt,
      )
      if (missed.length > 0 && clock.nowMs() - (this.#failure?.sinceMs ?? 0) < SILENCE_MS_MAX)
        throw new MeridianError('UNAVAILABLE', `it waits for an answer or a takeover of ${missed.join(' and ')}`)
      // `forSteps` is a pool of connections to this database. A peer's `silence` aborts the fetch when a poll of that peer fails.
      const results = await Promise.allSettled([
        session.forSteps.use((db) => this.#fetchFrom(self, db, doubt)),
        ...asked.map(([node, { address, silence }]) =>
          askPeer(address, (db) => this.#fetchFrom(node, db, doubt), PEER_MS_MAX, AbortSignal.any([signal, silence])),
        ),
      ])
      const claims = results.reduce((sum, result) => {
        if (result.status === 'rejected') throw result.reason
        return sum + result.value
      }, 0)
      log.info({ claims, databases: results.length }, 'the home has fetched the claims that it lacked')
      if (missed.length > 0)
        log.warn({ databases: missed }, 'the last unique values of silent databases have no claims until these return')
    }
    await session.forSteps.use((db) => db.query('delete from meridian.claim_doubt where id = $1', [doubt.id]))
  }

  /**
   * The silent databases that are worth waiting for, because their rows may have lost claims. There are none if every tenant has an
   * owner that answers. The former home is never among them: it has already been silent for as long as a takeover takes.
   */
  #missed(silent: readonly string[], { sinceMs, takenAt }: ClaimDoubt): string[] {
    const { session, peers } = this.#parts
    const local = session.state
    const states = [local, ...[...peers.values()].flatMap(({ state }) => (typeof state === 'object' ? state : []))]
    if (sinceMs === null || minus([EVERY_KEY], union(states.flatMap(owned))).length === 0) return []
    // The time of the last heartbeat that the permanent (steady) subscription to this node has brought.
    const lastMarkMs = (node: string): number => markOf(local, steadyFrom(local, nodeId(node))?.name)?.wallMs ?? sinceMs
    return silent.filter((node) => node !== takenAt?.node && sinceMs - lastMarkMs(node) < LONG_DOWN_MS)
  }

  /** Whether to ask a database. One failed poll does not prove that it is down, unless it has just been taken over. */
  async #answers(node: string, peer: Peer, { sinceMs, takenAt }: ClaimDoubt, signal: AbortSignal): Promise<boolean> {
    if (typeof peer.state !== 'string') return true
    if (sinceMs === null || node === takenAt?.node) return false
    peer.wake()
    // A login alone also succeeds at a physical standby, or without Meridian's schema. The home would wait for those for ever.
    const poll = async (db: Database): Promise<boolean> => (await observe(db)).node === node
    return await askPeer(peer.address, poll, POLL_MS_MAX, signal).catch(() => false)
  }

  /** Writes the claims that the database of `node` knows of, and the home lacks. Returns their number. */
  async #fetchFrom(node: string, db: Database, doubt: ClaimDoubt): Promise<number> {
    const home = this.#parts.session.forSteps
    let written = 0
    const { keyType } = this.#parts.session.state
    const write = async (sql: string, found: readonly FoundClaim[]): Promise<void> => {
      if (found.length > 0) written += (await home.use((own) => own.query(sql, [jsonOf(found)]))).rowCount ?? 0
    }
    let hasForgotten = false
    let contenders: KeyRange[] = []
    if (doubt.sinceMs !== null) {
      const requested = await rows<FoundClaim>(db, REQUESTED)
      await write(INSERT, requested)
      const tenants = await home.use((own) => value<string[]>(own, CONTENDERS, [jsonOf(requested)]))
      contenders = (tenants ?? []).map((tenant) => spanOfTenant(keyType, tenant))
      hasForgotten = (await value<boolean>(db, HAS_FORGOTTEN, [doubt.sinceMs - CLOCK_MARGIN_MS])) === true
    }
    const keysToRead = (): KeyRange[] => union([...contenders, ...this.#keysToRead(node, doubt, hasForgotten)])
    const keys = keysToRead()
    // A claim holds a keyed hash of its value, so the other database needs the home's secret key. To keep that key out of the
    // server's log, `seal` encrypts it for this session, and the SQL of `unsealed` decrypts it inside the query.
    const hashKey = await home.use((own) => value<string>(own, `select ${HASH_KEY}`))
    const sealedKey = keys.length > 0 && hashKey !== undefined ? await seal(db, hashKey) : undefined
    for (const index of sealedKey === undefined ? [] : await rows<ClaimedIndex>(db, INDEXES)) {
      // The cursor gives the claim that each row of these tenants should have, and whether that database owns the tenant
      // (`claims_for`). The fixed `intervalstyle` makes equal values give equal texts, and so equal hashes.
      const condition = rangesCondition(keyType, index.column, keys)
      await db.query(
        `begin; set local intervalstyle = postgres; set local idle_in_transaction_session_timeout = ${PEER_MS_MAX}`,
      )
      await db.query(
        `declare claims cursor for
         select json_build_object('index_name', $1::text, 'hash', meridian.claim_hash((select ${unsealed('$2')}::uuid), $1, value), 'tenant', tenant::text) as claim,
           meridian.claims_for(tenant::${keyType}) as "isOwned"
         from (select ${index.sql}, ${quoteName(index.column)} from ${index.relation} where ${condition} offset 0) v (value, tenant)
         where value is not null and tenant is not null`,
        [index.name, sealedKey],
      )
      // The other ranges of the former home are taken over at about the same time, which can make their rows irrelevant.
      while (keysToRead().length > 0) {
        const batch = await rows<FoundClaim>(db, `fetch ${BATCH} from claims`)
        await write(INSERT, batch)
        await write(
          REASSIGN,
          batch.filter(({ isOwned }) => isOwned),
        )
        if (batch.length < BATCH) break
      }
      await db.query('commit')
    }
    // This notes that any table (0) may differ from its claims. The agent there then compares them, and deletes the claims whose
    // rows are gone.
    await db.query('select meridian.note_unclaimed(0)')
    return written
  }

  /**
   * The tenants whose rows must be read in the database of `node`, because they may lack a claim that no request there has.
   *
   * @param hasForgotten that database has already deleted requests whose claims may be lost
   */
  #keysToRead(node: string, { tenant, takenAt }: ClaimDoubt, hasForgotten: boolean): KeyRange[] {
    const { self, session, peers } = this.#parts
    const state = node === self ? session.state : peers.get(node)?.state
    if (typeof state !== 'object') throw new MeridianError('UNAVAILABLE', `the state of ${node} is not known yet`)
    const copies = state.copies.filter((copy) => copy.state !== 'void')
    if (tenant !== null) return common([spanOfTenant(state.keyType, tenant)], owned(state))

    // Whether rows that were replicated from the node `at.node`, up to the position `at`, may lack claims.
    // - Rows of the former home may if they are later than `takenAt`, because this database has its claims only up to there.
    //   `isBefore` would first compare `generation`, a range's count of its changes of owner. The two positions may be of
    //   different ranges, so that is made equal, and only the numbers of their marks and their LSNs decide.
    // - Rows of another database may if it is silent, so that its requests cannot be read. They do not if it had stopped writing
    //   at that position (a `barrier`), as for a planned move.
    const mayBeUnclaimed = (at: Position | undefined): boolean =>
      at !== undefined &&
      (at.node === takenAt?.node
        ? isBefore(takenAt, { ...at, generation: takenAt.generation })
        : at.barrier === undefined && typeof peers.get(at.node)?.state === 'string')
    // Rows that the database owns must be read in three cases: it has deleted their requests, it is the former home and so wrote
    // them without requests, or it took over rows that may lack claims. `history` has the position reached from each former
    // owner.
    const isSuspect = (copy: FilledCopy): boolean =>
      copy.state === 'leading' &&
      (hasForgotten || node === takenAt?.node || Object.values(copy.history).some(mayBeUnclaimed))
    // Rows that the database does not own matter too, because it may yet take them over as a standby, and they then need claims.
    // They must be read if their position says so, or if it still follows the former home, since it then has rows beyond its last
    // mark.
    const maySurvive = (copy: FilledCopy): boolean =>
      copy.state !== 'leading' &&
      ((copy.state === 'following' && copy.source === takenAt?.node && node !== self) ||
        mayBeUnclaimed(positionOf(state, copy)))
    // No standby's rows are needed for tenants that this database, the new home, already owns.
    return union([...copies.filter(isSuspect), ...minus(copies.filter(maySurvive), owned(session.state))])
  }
}
