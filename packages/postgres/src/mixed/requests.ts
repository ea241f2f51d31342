import type { Clock } from '@meridian/loop'
import { waitMsOf } from '@meridian/topology'
import type { QueryResultRow } from 'pg'
import { value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { shared } from '../db/connections.ts'
import type { Connections } from '../db/connections.ts'
import { homeTenant, keySql } from '../db/keys.ts'
import type { KeyType } from '../db/keys.ts'
import { HAS_SYNCHRONOUS } from '../stored/claims/synchronous.ts'
import { durably } from '../stored/durably.ts'
import { awaitProxies } from '../stored/fence/drain.ts'
import { READ_LEASE } from '../stored/fence/read-lease.ts'
import { CLAIM_CHANGES, HAS_ONLY_CLAIMS, HOME_NODE, IS_MERGED } from '../stored/mixed/protocol.ts'
import type { MixedOutcome, MixedRefusal } from '../stored/mixed/protocol.ts'
import { KEY_BYTES } from '../stored/mixed/signing-sql.ts'
import { DROPPED, tableFacts } from '../streams/lost/changes.ts'
import type { Change, TableFacts } from '../streams/lost/changes.ts'
import { listingOf } from '../streams/lost/halves.ts'
import { scriptOf } from '../streams/lost/script.ts'
import type { Decision, Prepared } from './two-phase.ts'

// Reads and writes `meridian.mixed_request`, which has the state of the two-phase commit of each mixed transaction. A mixed
// transaction writes a tenant in one database, its origin, and also global rows (such as users), which only another database,
// the home, may commit. The origin's agent (the process that manages that database) takes each row through these stages:
//
// - The request has the changed global rows. They may include claims, the rows that reserve unique values.
// - The vote says whether the home has prepared them. The application's transaction waits for it inside its COMMIT.
// - The decision is whether that transaction has then committed.
// - The outcome says how both halves have ended. It is `lost` if the origin has committed, but the home has rolled back. The
//   home does that when it cannot reach the origin, and a failover has given the tenant to another database. The global rows
//   then go into the quarantine, the list of lost transactions that an operator reviews.
//
// `coordinator.ts` drives these stages through a `RequestStore`. The home is usually another node: a region's database with its agent.

export interface Request {
  readonly id: string
  readonly ageMs: number
  /** The changed rows as JSON, in the form in which the home applies them. */
  readonly document: string
  /** The first tenant that the transaction has written. If it has written none, another one that this database owns. */
  readonly tenant: string | null
  readonly hasOnlyClaims: boolean
  /**
   * It has only claims that name the tenants that have written the value. The home can merge such a change into its current
   * claim, even if this database's replica of that claim was outdated. So the commit need not wait until the claims are
   * replicated back.
   */
  readonly isMerged: boolean
  /** It has written both a tenant and global rows of the application, so the readers of that tenant must wait for it. */
  readonly needsHold: boolean
  readonly hasVote: boolean
  /** Without a vote, this is the error that the proxy wants the commit to fail with. */
  readonly refusal: MixedRefusal | null
  /** After the vote `yes`: the home, and the identifier (gid) of the prepared transaction there. */
  readonly prepared: Prepared | null
}

/** What this database knows of the home. */
export interface HomeFacts {
  /** The node from which it replicates the global rows. Null if it has no subscription for them. */
  readonly home: string | null
  /** This database is the home. */
  readonly isHere: boolean
  /** This database has the global rows from its own time as the home, which may have ended. */
  readonly wasHere: boolean
  /** Some database of the application is in synchronous mode: its commits wait for a standby in another region. */
  readonly hasSynchronous: boolean
  /** A migration is pausing the writes of this database, and so those of the home too. */
  readonly isPausing: boolean
}

interface Vote {
  readonly id: string
  readonly vote: 'yes' | 'retry' | 'no'
  readonly refusal?: MixedRefusal
  readonly home?: string
  readonly gid?: string
}

type Image = NonNullable<Change['new']>
type ChangedRow = Readonly<Record<'schema' | 'table', string> & Record<'old' | 'new', Image | null>>

/** The most earlier signing keys that stay valid for the sake of a long transaction. */
const EARLIER_KEYS_MAX = 48

/**
 * Creates or replaces the secret key of this database's requests. Without one, the database accepts no mixed transaction.
 * `key-rotation.ts` calls this at once and then every hour, so that the key in a dump soon becomes useless.
 *
 * A request passes through the application's session, but has whole rows, which the home applies with Meridian's privileges. So
 * the committing transaction encrypts and signs it, and the application can neither read nor forge it.
 *
 * PostgreSQL generates the key, so no statement or parameter can bring it into a log. The previous key stays valid for the
 * requests that are on their way. Still earlier keys stay while a transaction has an old snapshot, because it would sign with
 * one of them.
 */
export async function createSecret(db: Database): Promise<void> {
  const random = 'uuid_send(gen_random_uuid())'
  // `secret` has all valid keys in a row, the newest first. This tests for a snapshot that is older than its last change.
  const hasOlderSnapshot = `exists (select from pg_stat_activity
    where datname = current_database() and pid <> pg_backend_pid() and age(backend_xmin) >= age(s.xmin))`
  await db.query(
    `insert into meridian.mixed_secret as s (secret) values (sha256(${random} || ${random} || ${random})) on conflict (single) do update
     set secret = excluded.secret || substr(s.secret, 1, ${KEY_BYTES} * case when ${hasOlderSnapshot} then ${EARLIER_KEYS_MAX} else 1 end)`,
  )
}

/** The ids of all requests without an outcome. This reads the whole table. */
export const listOpenRequests = async (db: Database): Promise<string[]> =>
  (await value<string[]>(db, 'select array_agg(id::text) from meridian.mixed_request where outcome is null')) ?? []

/** Run this on each connection of a {@link RequestStore}. Its statements keep their plans while the table grows to thousands of rows. */
export const KEEP_INDEX_PLANS =
  'set enable_seqscan = off; set enable_bitmapscan = off; set plan_cache_mode = force_generic_plan'

/** Reads each {@link Request} of the ids $1 that has no outcome. */
const READ = `select id, (meridian.now_ms() - at_ms)::float8 as "ageMs", document::text, document -> 'tenant' as tenant, vote is not null as "hasVote",
    ${HAS_ONLY_CLAIMS} as "hasOnlyClaims", ${IS_MERGED} as "isMerged",
    document ->> 'held' is not null and not document ? 'isListed' as "needsHold",
    refusal, case when vote = 'yes' then json_build_object('home', home, 'gid', gid) end as prepared
  from meridian.mixed_request where id = any($1::uuid[]) and outcome is null order by at_ms`
/**
 * Reads the {@link HomeFacts}. `claims_for(null)` is true in the database that has the latest global rows. `meridian.copy` has
 * a row for each range of tenants, and the range with the empty `start_key` includes the global rows. Its state is `leading`
 * while this database owns it, and `retired` afterwards.
 */
const READ_HOME = `select ${HOME_NODE} as home, meridian.claims_for(null) as "isHere", (${HAS_SYNCHRONOUS}) is true as "hasSynchronous",
  exists (select from meridian.copy where start_key = '' and document ->> 'state' in ('leading', 'retired')) as "wasHere",
  exists (select from meridian.migration where state = 'open' and until_ms is not null) as "isPausing"`
/**
 * Stores votes without waiting for a WAL flush, because the commit of the waiting transaction flushes them. `ballot` has a unique
 * index, through which a transaction under REPEATABLE READ finds its vote although its snapshot hides the row.
 */
const STORE_VOTES = `update meridian.mixed_request r set vote = v.vote, ballot = r.id || v.vote, refusal = v.refusal, home = v.home, gid = v.gid
  from jsonb_to_recordset($2) v (id uuid, vote text, refusal jsonb, home text, gid text)
  where r.id = any($1::uuid[]) and r.id = v.id and r.vote is null returning r.id, set_config('synchronous_commit', 'off', true)`
/**
 * Waiting transactions poll the sequence `mixed_votes`, and look for their vote when it has changed. `mixed_trip_ms` tells them
 * the round trip to the home. Sequences serve for both, because no snapshot hides their values.
 */
const WAKE = `select nextval('meridian.mixed_votes'), setval('meridian.mixed_trip_ms', $1)`
/**
 * Returns `commit` or `rollback` for each given request whose transaction has ended. `offset 0` keeps the call from running
 * twice.
 */
const DECIDE = `select * from (select id, meridian.decision_for(id, gid) as decision from unnest($1::uuid[], $2::text[]) given (id, gid) offset 0) asked
  where decision is not null`
/**
 * Also empties the request, except for its claims, which are still needed if a failover of the home loses them.
 * `meridian.durable()` makes this commit wait for the disk, and for synchronous standbys inside the region.
 */
const STORE_OUTCOMES = `update meridian.mixed_request set outcome = ($2::text[])[array_position($1::uuid[], id)], at_ms = meridian.now_ms(),
    document = jsonb_build_object('changes', jsonb_path_query_array(document, ${CLAIM_CHANGES}), 'submitted_ms', at_ms)
  where id = any($1::uuid[]) and outcome is null returning meridian.durable(), meridian.end_hold(id)`

/** The pauses between the looks for a decision. A transaction needs a few milliseconds to see its vote and commit. */
const DECISION_MS = { min: 3, max: 100 }

/** How long a new hold waits for the gap that a proxy has asked for, and how often it looks. */
const GAP_MS = { max: 1_000, every: 10 }

/** Returns a function that takes one item. The items that arrive while `run` is busy are passed together to its next call. */
function batched<Item, Result>(run: (items: Item[]) => Promise<Result>): (item: Item) => Promise<Result> {
  const waiting: Item[] = []
  const runNext = shared(() => run(waiting.splice(0)))
  return (item) => {
    waiting.push(item)
    return runNext()
  }
}

/**
 * The requests of one database. No statement waits for a transaction, and commits that are in the same step share one statement.
 * So any number of commits needs only one connection for each step.
 */
export class RequestStore {
  /** The shortest recent round trip to the home, ms. Waiting transactions learn it with the next vote, and poll only after it. */
  tripMs = 0
  readonly readHome = shared(async () => (await this.#query<HomeFacts>('home', READ_HOME))[0])
  /** Resolves when every proxy knows of the holds so far, or may no longer read. */
  readonly awaitProxies = shared(() => this.#connections.use((db) => awaitProxies(db, waitMsOf(READ_LEASE.ms))))
  readonly #connections: Connections
  readonly #clock: Clock
  readonly #storeVote = batched(async (votes: Vote[]) => {
    const stored = await this.#query<{ id: string }>('votes', STORE_VOTES, [idsOf(votes), JSON.stringify(votes)])
    await this.wake()
    return new Set(idsOf(stored))
  })
  readonly #hold = batched(async (asked: { id: string; mayWait: boolean }[]) => {
    const values = [idsOf(asked), asked.every(({ mayWait }) => mayWait)]
    const [row] = await this.#query<{ begun: boolean }>('holds', 'select meridian.begin_holds($1, $2) as begun', values)
    return row?.begun === true
  })
  readonly #decide = batched(async (asked: { id: string; gid: string }[]) => {
    const values = [idsOf(asked), asked.map(({ gid }) => gid)]
    const decided = await this.#query<{ id: string; decision: Decision }>('decisions', DECIDE, values)
    return new Map(decided.map(({ id, decision }) => [id, decision]))
  })
  readonly #storeOutcome = batched((ended: { id: string; outcome: MixedOutcome }[]) =>
    this.#query('outcomes', STORE_OUTCOMES, [idsOf(ended), ended.map(({ outcome }) => outcome)]),
  )

  constructor(connections: Connections, clock: Clock) {
    this.#connections = connections
    this.#clock = clock
  }

  /** Those of these requests that have no outcome, the oldest first. */
  read(ids: readonly string[]): Promise<Request[]> {
    return this.#query('requests', READ, [ids])
  }

  /** Makes the proxies hold the tenants of a request. Its commit must still wait for {@link awaitProxies}. */
  async hold(id: string, signal: AbortSignal): Promise<void> {
    const endMs = this.#clock.nowMs() + GAP_MS.max
    while (!(await this.#hold({ id, mayWait: this.#clock.nowMs() < endMs })))
      await this.#clock.sleep(GAP_MS.every, signal)
  }

  /**
   * Call it for a committed transaction. If another database has taken the global rows over from `home`, they may never come
   * back. They go into the quarantine then, which closes their tenants in place of the hold (`streams/lost/halves.ts`).
   */
  async listIfReplaced(id: string, home: string, type: KeyType): Promise<void> {
    const now = await this.readHome()
    if (now === undefined || (now.home === null ? !now.isHere : now.home === home)) return
    await this.#connections.use((db) =>
      durably(db, async () => {
        await db.query(`select from meridian.mark where shard = '' and term = '' for update`)
        // Without the hold, the rows have come back. Should the new home lack them, the former one lists them.
        if (!(await value(db, 'select true from meridian.mixed_hold where request = $1 for update', [id]))) return
        await listAsLost(db, type, id, 'home')
        await db.query(`insert into meridian.mixed_receipt values (${listingOf('$1')}) on conflict do nothing`, [id])
        await db.query('select meridian.close_tenants(), meridian.end_hold($1)', [id])
      }),
    )
  }

  async endHold(id: string): Promise<void> {
    await this.#query('end of a hold', 'select meridian.end_hold($1)', [id])
  }

  /** Stores the first vote, and wakes the waiting transaction. */
  async storeVote(id: string, vote: Prepared | MixedRefusal): Promise<void> {
    // A transaction under REPEATABLE READ can learn only `yes`, `retry` or `no`, because its snapshot hides the refusal.
    // `retry` covers rollbacks such as deadlocks (40), operator intervention (57), and a home without free prepared
    // transactions (53400). A violated unique or exclusion constraint (23505, 23P01) counts too, because the next attempt will
    // see the other row.
    const row: Vote =
      'gid' in vote
        ? { id, vote: 'yes', ...vote }
        : { id, vote: /^(?:40|57|53400|23505|23P01)/.test(vote.code) ? 'retry' : 'no', refusal: vote }
    if (!(await this.#storeVote(row)).has(id)) throw new Error('the request has another vote')
  }

  /** Makes the waiting transactions look for their votes. */
  async wake(): Promise<void> {
    await this.#query('wake', WAKE, [this.tripMs])
  }

  /** Waits until the transaction has ended. */
  async awaitDecision(id: string, gid: string, signal: AbortSignal): Promise<Decision> {
    for (const begunMs = this.#clock.nowMs(); ;) {
      const waitedMs = this.#clock.nowMs() - begunMs
      await this.#clock.sleep(Math.min(DECISION_MS.min + waitedMs / 2, DECISION_MS.max), signal)
      const decision = (await this.#decide({ id, gid })).get(id)
      if (decision !== undefined) return decision
    }
  }

  /** Stores the outcome. For `lost`, the same transaction adds the request's global rows to the quarantine. */
  async storeOutcome(id: string, outcome: MixedOutcome, type: KeyType): Promise<void> {
    if (outcome !== 'lost') return void (await this.#storeOutcome({ id, outcome }))
    await this.#connections.use((db) =>
      durably(db, async () => {
        await listAsLost(db, type, id, 'tenant')
        await db.query(STORE_OUTCOMES, [[id], [outcome]])
      }),
    )
  }

  #query<Row extends QueryResultRow>(name: string, text: string, values: unknown[] = []): Promise<Row[]> {
    return this.#connections.use(async (db) => (await db.query<Row>({ name: `meridian ${name}`, text, values })).rows)
  }
}

const idsOf = (items: readonly { readonly id: string }[]): string[] => items.map(({ id }) => id)

/**
 * Adds the global rows of a request to the quarantine, the table `meridian.lost`, unless they were listed before. The entry has:
 *
 * - The first shard (`first`), to which global rows belong.
 * - The tenant, and its generation here (`owned`), a number that rises with each new owner and so identifies the failover.
 * - The time of the request, so that it is listed before the tenant's rows of the same transaction.
 * - The changes, and an SQL script that repeats them.
 *
 * @param taken what a takeover has taken. After that of the home, the entry has no tenant and no generation, and closes tenants
 */
async function listAsLost(db: Database, type: KeyType, id: string, taken: 'tenant' | 'home'): Promise<void> {
  const tables = [...(await tableFacts(db)).values()]
  const sql = `update meridian.mixed_request set document = document || '{"isListed": true}'
    where id = $1 and not document ? 'isListed' returning document`
  const request = await value<{ tenant: string | null; held?: string; changes: ChangedRow[] }>(db, sql, [id])
  // Global rows count as rows of the home tenant, the lowest value of the tenant column's type.
  const tenant = request?.tenant ?? homeTenant(type)
  // Meridian's own rows, such as claims, are left out, except for tombstones, which record the keys of deleted global rows.
  const changes = (request?.changes ?? [])
    .filter(({ schema, table }) => schema !== 'meridian' || table === 'tombstone')
    .map((row) => changeOf(row, tables, homeTenant(type)))
  if (changes.length === 0) return
  const [ofTenant, closes] = taken === 'tenant' ? [tenant] : [undefined, request?.held?.split(',')]
  const { rowCount } = await db.query(
    `insert into meridian.lost (shard, generation, superseded_by, id, committed_ms, document, statements, closes)
     select shard, case when $5::text[] is null then generation else 0 end, case when $5 is null then generation + 1 else 0 end,
       document ->> 'xid', at_ms, $2, $3, $5 from meridian.mixed_request,
       (select document ->> 'shard' as shard from meridian.copy where document is not null order by start_key limit 1) first,
       (select coalesce(document #>> '{position,generation}', '1')::bigint as generation from meridian.copy
        where start_key <= ${keySql(type, '$4::text')} order by start_key desc limit 1) owned
     where id = $1`,
    [id, JSON.stringify({ changes, ofTenant, request: id }), scriptOf(changes, tables), tenant, closes],
  )
  if (rowCount === 0)
    throw new Error('its global rows are lost, and this database has no range under which to list them')
}

/** Converts a change of a request to the form in which the quarantine lists lost changes. */
function changeOf({ schema, table, old, new: row }: ChangedRow, tables: readonly TableFacts[], tenant: string): Change {
  // A table that has been dropped since has no known columns, and `only` then keeps the whole row.
  const { columns, primaryKey } = tables.find((each) => each.schema === schema && each.name === table) ?? DROPPED
  const only = (image: Image, names: readonly string[]): Image =>
    Object.fromEntries(Object.entries(image).filter(([name]) => names.length === 0 || names.includes(name)))
  return {
    operation: old === null ? 'insert' : row === null ? 'delete' : 'update',
    schema,
    table,
    tenant,
    ...(old !== null && { key: only(old, primaryKey), old: only(old, columns) }),
    ...(row !== null && { new: only(row, columns) }),
  }
}
