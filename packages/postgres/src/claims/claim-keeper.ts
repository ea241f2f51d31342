import type { Clock, Logger } from '@meridian/loop'
import { counted, MeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import { askPeer } from '../assumptions/ask-peer.ts'
import { rows, transaction, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import type { Outcome, Watch } from '../pulse/watch.ts'
import { refreshClaimed, switchClaims } from '../setup/install/claims.ts'
import { HASH_KEY } from '../stored/claims/claim-sql.ts'
import { claimFactsSql } from '../stored/claims/facts-sql.ts'
import { readClaimSettings } from '../stored/claims/settings.ts'
import { STORE_HAS_SYNCHRONOUS } from '../stored/claims/synchronous.ts'
import { GID_PREFIX } from '../stored/mixed/protocol.ts'
import type { Peer } from '../stored/peers.ts'
import { isSynchronous } from '../streams/plan/synchronous.ts'
import type { Session } from '../streams/session.ts'
import { repairClaims } from './repair.ts'
import type { Repaired } from './repair.ts'
import { readClaimStates, unprotectedLines } from './states.ts'

// Keeps the claims of a database's tenants equal to their rows. A claim is a row of `meridian.claim` that reserves a unique value
// for one tenant in all regions. It is a global row: one database, the home, writes it, and all others replicate it. A trigger
// writes the claim together with the tenant's row, but the two can still come to differ. Example: a failover loses the row with the
// slug `summit`, while the home keeps its claim, and so refuses that slug for ever.
//
// So each agent (the process that manages one database) runs a `ClaimKeeper`. It repairs the claims of the database's own tenants
// (`repair.ts`) at its start, after a change of ownership or a migration, and after a write that could not claim. The agent's peers
// are the databases of the other regions. To fill an index is to claim the values that it had before it got claims.

const POLL_EVERY_MS = 1_000
/** The pause as a multiple of a poll's duration, because a repair reads whole tables. */
const REST_PER_WORK = 4
const PEER_MS_MAX = 30_000
const HOME_CONNECTION = { statementTimeoutMs: PEER_MS_MAX }
/** A failure that lasts longer than this is reported in the status. */
const PATIENCE_MS = 30_000

/** What one poll reads from the database. */
interface Facts {
  /** A fingerprint that changes with the tables, their unique indexes and the settings of claims. */
  readonly schema: string
  /** A fingerprint of the tenants that this database owns, the home and the subscription to it, and the key of the hashes. */
  readonly ownership: string
  /** Null if claims were never switched on or off. */
  readonly wasOn: boolean | null
  /** The remedy for a setting that keeps this database or the home from committing claims. Null if there is none. */
  readonly commitObstacle: string | null
  /** A migration has paused the writes. */
  readonly isPaused: boolean
  /** Whether the database owns tenants, and may write all of them now: none is paused for a move, and no lease has ended. */
  readonly isOwner: boolean
  readonly isHome: boolean
  /** The node from which this database replicates the global rows, if any. */
  readonly home: NodeId | null
  /** Whether this database has the key with which claimed values are hashed. The home generates it. */
  readonly hasKey: boolean
  /** The indexes that were written without their claims since the last poll. */
  readonly written: readonly string[]
  /**
   * For each claimed index, a text whose change makes a repair due. Its first word is `since`, the ID of the transaction that
   * began to claim the index. It changes with the index's definition and its trigger. It changes once more when all
   * transactions older than `since` have ended, because they may have committed values without claims after the first repair.
   */
  readonly versions: Readonly<Record<string, string>>
}

/** Reads the {@link Facts}, and consumes the notes that writes without a claim have left. The relation 0 means any table. */
const FACTS = `with noted as (delete from meridian.unclaimed_write returning relation)
${claimFactsSql('array(select name from meridian.claimed_index c where exists (select from noted n where n.relation in (0, c.relation)))')}`

/**
 * Whether one of Meridian's two-phase commits has stayed prepared at the home for long. It may yet commit claims, also for rows
 * that a takeover has lost, so no repair is final meanwhile.
 */
const IN_DOUBT = `select exists (select from pg_prepared_xacts
  where database = current_database() and starts_with(gid, '${GID_PREFIX}') and prepared < now() - interval '2 s')`
/** Returns the remedy for a setting that keeps a database from committing claims in two phases, or NULL. */
const OBSTACLE = `select meridian.mixed_obstacle('meridian.claim')`
const STORE_OBSTACLE = 'update meridian.claim_settings set commit_obstacle = $1'

/** The indexes that have claims. The recursion skips from one name to the next, so it does not read all claims. */
const WITH_CLAIMS = `with recursive found (name) as (select '' collate "C"
  union all select (select min(index_name) from meridian.claim where index_name > name) from found where name is not null)
  select name from found where name <> ''`

export interface ClaimKeeperOptions {
  readonly session: Pick<Session, 'forSteps' | 'state'>
  readonly peers: ReadonlyMap<NodeId, Peer>
  readonly clock: Clock
  readonly log: Logger
}

/** The agent's job that fills and repairs claims, and reports duplicates and unprotected indexes. */
export class ClaimKeeper {
  readonly #options: ClaimKeeperOptions
  readonly #askedPeers = new Set<NodeId>()
  /** The indexes whose claims may differ from the rows. */
  readonly #due = new Set<string>()
  /** The warning for each index with duplicates. It is undefined the first time, when the other claim may just be outdated. */
  readonly #duplicates = new Map<string, string | undefined>()
  #schema: string | undefined
  #last: Facts | undefined
  #unprotected: readonly string[] = []
  #failure: { readonly text: string; readonly sinceMs: number } | undefined

  constructor(options: ClaimKeeperOptions) {
    this.#options = options
  }

  /** The warnings for `meridian status`. */
  get notes(): (string | undefined)[] {
    const { text, sinceMs = Infinity } = this.#failure ?? {}
    const isLasting = this.#options.clock.nowMs() - sinceMs > PATIENCE_MS
    return [...this.#duplicates.values(), ...this.#unprotected, isLasting ? text : undefined]
  }

  /**
   * Whether any database is in synchronous mode, in which its commits wait for a standby in another region. The `state` of a peer
   * is an object if its last poll has succeeded, and otherwise the text of the error.
   */
  get #hasSynchronous(): boolean {
    const { session, peers } = this.#options
    return [session, ...peers.values()].some(({ state }) => typeof state === 'object' && isSynchronous(state))
  }

  /**
   * The agent calls `poll` when something changes in the database that concerns claims (`inputs`), and repeats it after
   * `unfinished`.
   */
  readonly watch: Watch = {
    name: 'the claims',
    inputs: ['claims'],
    // Whether the home can commit claims depends on its server's settings, whose change this database does not notice. So the
    // poll also runs when this text changes: when a peer restarts (`boots`), or may write again after that (`standing`).
    memory: () =>
      [...this.#options.peers.values()]
        .map(
          ({ state }) =>
            typeof state === 'object' && `${state.standing} ${state.boots.find(({ endedMs }) => endedMs === null)?.id}`,
        )
        .join() + this.#hasSynchronous,
    pauseMs: (tookMs) => Math.max(POLL_EVERY_MS, this.#failure === undefined ? REST_PER_WORK * tookMs : 0),
    poll: (signal) => this.#attempt(signal),
  }

  async #attempt(signal: AbortSignal): Promise<Outcome> {
    const { session, clock, log } = this.#options
    const begunMs = clock.nowMs()
    try {
      const mayRest = await session.forSteps.use((db) => this.#poll(db, signal))
      this.#failure = undefined
      return mayRest && this.#due.size === 0 ? 'settled' : 'unfinished'
    } catch (error) {
      signal.throwIfAborted()
      const text = `the claims of unique values cannot be brought up to date: ${messageOf(error)}`
      if (text !== this.#failure?.text) log.info({ reason: messageOf(error) }, 'cannot repair the claims yet')
      this.#failure = { text, sinceMs: this.#failure?.sinceMs ?? begunMs }
      return 'unfinished'
    }
  }

  /**
   * Reads the facts, refreshes the list of claimed indexes if the schema has changed, and repairs the indexes that are due.
   *
   * @returns false if it must run again soon, because it waits for a migration, a write lease, or the removal of an obstacle
   */
  async #poll(db: Database, signal: AbortSignal): Promise<boolean> {
    const [facts] = (await db.query<Facts>({ name: 'meridian claims', text: FACTS })).rows
    if (facts === undefined) return false
    for (const index of facts.written) this.#due.add(index)
    if (facts.isPaused) return false
    // In synchronous mode, a wait for a locked claim can deadlock across regions. This tells the triggers to wait only briefly.
    await db.query(STORE_HAS_SYNCHRONOUS, [this.#hasSynchronous])
    if (facts.wasOn === null) await this.#inheritSettings(db, signal)
    if (facts.schema !== this.#schema || facts.written.length > 0) {
      if (facts.wasOn) await refreshClaimed(db)
      const states = await transaction(db, () => readClaimStates(db), { lock_timeout: '50ms' })
      this.#unprotected = unprotectedLines(states, facts.wasOn !== null, this.#options.session.state.keyspace)
      this.#schema = facts.schema
    }
    if (!facts.isOwner) {
      this.#duplicates.clear()
      // With claimed indexes and ranges of tenants (`fenceRows`), the database is only waiting to write again, so keep polling.
      return Object.keys(facts.versions).length === 0 || this.#options.session.state.fenceRows.length === 0
    }
    await this.#findDue(db, facts)
    if (this.#due.size + Object.keys(facts.versions).length === 0) return true
    await (facts.isHome ? this.#workAtHome(db, facts) : this.#workAway(db, facts, signal))
    return facts.commitObstacle === null
  }

  /** This database is the home: it generates the key of the hashes if there is none, and repairs its claims locally. */
  async #workAtHome(db: Database, facts: Facts): Promise<void> {
    if (facts.commitObstacle !== null) await db.query(STORE_OBSTACLE, [null])
    // The key is stored as a claim with an empty index name, so that it replicates and fails over with the claims.
    if (!facts.hasKey)
      await db.query(`insert into meridian.claim select '', gen_random_uuid() where ${HASH_KEY} is null`)
    if (this.#due.size > 0) await this.#repair(db, db, facts)
  }

  /**
   * Another database is the home, so the repair needs a connection to it. This also stores any obstacle to a two-phase commit
   * with the home. The trigger then lets writes pass without claims, and leaves a note for a later repair.
   */
  async #workAway(db: Database, facts: Facts, signal: AbortSignal): Promise<void> {
    const peer = facts.home === null ? undefined : this.#options.peers.get(facts.home)
    if (typeof peer?.state !== 'object' || !facts.hasKey) {
      if (this.#due.size === 0) return
      throw new MeridianError('UNAVAILABLE', 'this database does not receive the claims of the home')
    }
    const work = async (home: Database): Promise<void> => {
      const obstacle = (await value<string>(db, OBSTACLE)) ?? (await value<string>(home, OBSTACLE)) ?? null
      if (obstacle !== facts.commitObstacle) await db.query(STORE_OBSTACLE, [obstacle])
      if (this.#due.size > 0) await this.#repair(db, home, facts)
    }
    await peer.use(HOME_CONNECTION, work, signal)
  }

  /** Gives a newly installed database the settings of its keyspace. Otherwise it would replicate other tables than its peers. */
  async #inheritSettings(db: Database, signal: AbortSignal): Promise<void> {
    for (const [node, peer] of this.#options.peers) {
      if (this.#askedPeers.has(node) || typeof peer.state !== 'object') continue
      const settings = await askPeer(peer.address, readClaimSettings, PEER_MS_MAX, signal)
      if (settings !== undefined) return switchClaims(db, settings)
      this.#askedPeers.add(node)
    }
  }

  /** Marks indexes as due for a repair: all of them if the ownership has changed, and otherwise those with a new version. */
  async #findDue(db: Database, facts: Facts): Promise<void> {
    const isAllDue = facts.ownership !== this.#last?.ownership
    if (isAllDue) for (const { name } of await rows<{ name: string }>(db, WITH_CLAIMS)) this.#due.add(name)
    for (const index of Object.keys({ ...this.#last?.versions, ...facts.versions }))
      if (isAllDue || facts.versions[index] !== this.#last?.versions[index]) this.#due.add(index)
    this.#last = facts
  }

  async #repair(db: Database, home: Database, { versions }: Facts): Promise<void> {
    const isInDoubt = await value<boolean>(home, IN_DOUBT)
    // The repair compares the rows with this database's copy of the claims, so that copy must be current. `ask_readers` makes
    // the home's subscribers confirm their positions at once, and `await_readers` waits for the confirmation of this one.
    if (home !== db) {
      await home.query('select meridian.ask_readers()')
      if (!(await value(home, 'select meridian.await_readers($1)', [this.#options.session.state.node])))
        throw new MeridianError('UNAVAILABLE', 'this database lags behind the home')
    }
    for (const index of this.#due) {
      const repaired = await repairClaims(db, home, index)
      if (repaired.duplicates === 0) this.#duplicates.delete(index)
      else this.#duplicates.set(index, this.#duplicates.has(index) ? duplicateText(index, repaired) : undefined)
      // An index stays due until a pass finds nothing to change and no duplicate.
      if (isInDoubt || repaired.changes + repaired.duplicates > 0) continue
      // Once an index is filled, the trigger refuses new values while it lacks the key of the hashes, instead of letting them
      // pass unclaimed. The comparison of `since` keeps an index unfilled if it was defined anew during the repair.
      await db.query(
        `update meridian.claimed_index set is_filled = true where name = $1 and since::text = split_part($2, ' ', 1) and not is_filled`,
        [index, versions[index]],
      )
      this.#due.delete(index)
    }
  }
}

function duplicateText(index: string, { duplicates, example }: Repaired): string {
  const holders = example?.map((tenant) => (tenant === null ? 'a global row' : `tenant ${tenant}`)).join(' and ')
  return `the unique index ${index} has ${counted(duplicates, 'value')} that another region has too, such as one of ${holders}. Change or delete one of the two rows`
}
