import { unlessAborted } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import { EVERY_KEY, formatMs, isMeridianError, MeridianError, messageOf } from '@meridian/topology'
import type { KeyRange, KeyType, NodeId } from '@meridian/topology'
import { formatAddress } from '../../../db/address.ts'
import type { DatabaseAddress } from '../../../db/address.ts'
import { isLockTimeout, value } from '../../../db/connection.ts'
import type { Database } from '../../../db/connection.ts'
import { connectUntil } from '../../../db/connections.ts'
import { minus, union } from '../../../db/key-sets.ts'
import { readInstallation } from '../../../stored/installation.ts'
import { observe, observeOwn } from '../../../stored/observe.ts'
import { markOf, ownMark, subscriptionOf } from '../../../stored/state-queries.ts'
import type { DatabaseState } from '../../../stored/state.ts'
import { waitSql } from '../../../stored/wait-sql.ts'
import { AGENT_LIMITS } from '../../../streams/plan/step.ts'
import { tableOwner } from '../../listed-tables.ts'
import { readSchemaStatus } from '../../status.ts'
import { connectWork } from '../journal.ts'
import { isUndecided, LOGIN_LOCKS, readRecord } from '../record.ts'
import { Wire } from '../wire.ts'

// The connections of one `meridian schema run`, which runs a migration tool's transactions in all databases of a keyspace (one
// application's tenants). That run is called the login, because the tool logs in to it as to one PostgreSQL server. This file
// locks out a second login, chooses the lead, the database that answers the tool, and waits for replication before and during
// each pause of the application's writes.
//
// An agent is the process that manages a database. A database's copies are its ranges of tenants (keys): `leading` if it owns
// them, `following` if it replicates them. A stream is logical replication between two databases, a mark is a heartbeat row in
// it, and a barrier is the mark that follows a database's last write before a pause.

const APPLICATION = 'meridian schema run'
const ANSWER_MS_MAX = 30_000
const POLL_EVERY_MS = 20
/** The most replication lag with which a pause begins. More would make the pause long. */
const LAG_MS_MAX = 1_000
/** Round-trip times that differ by no more than this count as equal. */
const NEAR_MS = 5
const PINGS = 4

/**
 * A subquery for the barriers that a database knows: its own, with the source `''`, and the last one that each permanent
 * (`steady`) stream has brought. `meridian.mark` has the last mark of each, and `term` is the id in the stream's name.
 */
const BARRIERS = `(select coalesce(document ->> 'source', '') as source, barrier from meridian.mark
  left join meridian.stream on term = split_part(name, '_', 2) where term = '' or document ->> 'kind' = 'steady') marks`

/** One database of the keyspace. */
export interface Member {
  readonly node: NodeId
  readonly address: DatabaseAddress
  /** The connection that holds the login's advisory locks, and records each transaction's state for crash recovery. */
  readonly control: Wire
  /** The database's index among all, sorted by name. It chooses the remainder of the ids that only this database generates. */
  readonly offset: number
  /** The database's replication state at the last poll. */
  state: DatabaseState
  /**
   * The connection that repeats the lead's statements in this database. It is reset after each transaction. The lead has
   * none.
   */
  follower?: Wire
}

export interface DatabasesOptions {
  readonly keyspace: string
  /** All databases of the keyspace. The lead is the nearest of the most complete ones, and the first of equally near ones. */
  readonly addresses: readonly DatabaseAddress[]
  /** The limit of one pause of writes. Defaults to the setting `meridian.pause_ms`. */
  readonly pauseMs?: number | undefined
  readonly clock: Clock
  /** Shows the user what the login waits for, and error details that are withheld from the tool. */
  readonly note: (text: string) => void
}

/** The keys of which a database has current rows. */
export const heldBy = ({ copies }: DatabaseState): KeyRange[] =>
  union(copies.filter(({ state }) => state === 'leading' || state === 'following'))

/**
 * Runs `work` for all members in parallel, and awaits all even after a failure, so that no connection is still in use.
 *
 * @throws the first error; one that is no MeridianError gets the name of its database
 */
export async function inAll<T>(
  members: readonly Member[],
  work: (member: Member, at: number) => Promise<T>,
): Promise<T[]> {
  const results = await Promise.allSettled(members.map(work))
  return results.map((result, at) => {
    if (result.status === 'fulfilled') return result.value
    const error: unknown = result.reason
    throw isMeridianError(error) ? error : new MeridianError('UNAVAILABLE', `${members[at]?.node}: ${messageOf(error)}`)
  })
}

/** The databases of a keyspace, held by one login. */
export class Databases implements Disposable {
  /** All databases, with the lead first. */
  readonly members: readonly [Member, ...Member[]]
  /**
   * The database with the shortest round trip, which answers the login's many questions about the catalog. It is the lead,
   * unless it lacks tenants.
   */
  readonly nearest: Member
  readonly keyType: KeyType
  readonly pauseMs: number
  /** How long the login waits for a database that is not ready. */
  readonly lockWaitMs: number
  /** The settings with which a tool's session begins. `meridian.ddl` lets it pass the event triggers that refuse manual DDL. */
  readonly defaults: Readonly<Record<string, string>> & { readonly role: string }
  readonly clock: Clock
  readonly note: (text: string) => void
  /** Aborted when the login ends, which closes its connections and ends its waits. */
  readonly #over: AbortController

  private constructor(
    members: readonly [Member, ...Member[]],
    nearest: Member,
    found: LoginSettings,
    options: DatabasesOptions,
    over: AbortController,
  ) {
    const setting = (text: string | null, fallback: number): number =>
      /^[1-9]\d{0,8}$/.test(text ?? '') ? Number(text) : fallback
    this.members = members
    this.nearest = nearest
    this.keyType = members[0].state.keyType
    this.pauseMs = options.pauseMs ?? setting(found.pauseMs, AGENT_LIMITS.pauseMs)
    this.lockWaitMs = setting(found.waitMs, AGENT_LIMITS.lockWaitMs)
    this.defaults = { role: found.role, search_path: found.path, 'meridian.ddl': 'on' }
    this.clock = options.clock
    this.note = options.note
    this.#over = over
  }

  /** @throws MeridianError REGION_BUSY if another login runs; INVALID_ARGUMENT unless these are all databases */
  static async open(options: DatabasesOptions): Promise<Databases> {
    const over = new AbortController()
    try {
      const { clock, keyspace } = options
      const [firstAddress, ...otherAddresses] = options.addresses
      if (firstAddress === undefined) throw new MeridianError('INVALID_ARGUMENT', 'name at least one database')
      // The first database is locked before the others, so that of two logins that begin together, one gets all locks.
      const first = await join(firstAddress, keyspace, over.signal)
      const [firstMs, ...rest] = await Promise.all([
        roundTripMs(first.control, clock),
        ...otherAddresses.map((address) => join(address, keyspace, over.signal)),
      ])
      const joined = [first, ...rest]
      const nodes = joined.map(({ node }) => node).toSorted()
      // A database has a publication filter for each database that subscribes to it (`reader`), so an omitted one shows there.
      const missing = joined.flatMap(({ state }) => state.filters).find(({ reader }) => !nodes.includes(reader))
      if (missing !== undefined)
        throw new MeridianError('INVALID_ARGUMENT', `the database of ${missing.reader} is missing. Name all databases`)
      // The lead should have all tenants, or else at least the first range, which includes the global rows (those without a
      // tenant). This counts how many of the two a database lacks.
      const incompleteness = ({ state }: { state: DatabaseState }): number =>
        Number(minus([EVERY_KEY], heldBy(state)).length > 0) + Number(heldBy(state)[0]?.start !== EVERY_KEY.start)
      const fewest = Math.min(...joined.map(incompleteness))
      // The others need no pings if the first database is both near and as complete as any.
      const isUnbeatable = firstMs <= NEAR_MS && incompleteness(first) === fewest
      const otherMs = isUnbeatable ? [] : await Promise.all(rest.map(({ control }) => roundTripMs(control, clock)))
      const times = new Map([firstMs, ...otherMs].map((ms, at) => [joined[at]?.node, ms]))
      const nearestOf = (among: readonly Member[]): Member => {
        const msOf = ({ node }: Member): number => times.get(node) ?? Infinity
        const leastMs = Math.min(...among.map(msOf))
        const found = among.find((each) => msOf(each) <= leastMs + NEAR_MS)
        if (found === undefined) throw new Error('assertion: no database is the nearest')
        return found
      }
      const all = joined
        .map((each): Member => ({ ...each, offset: nodes.indexOf(each.node) }))
        .toSorted((a, b) => incompleteness(a) - incompleteness(b))
      const lead = nearestOf(all.filter((each) => incompleteness(each) === fewest))
      const members = [lead, ...all.filter((each) => each !== lead)] as const
      const nearest = nearestOf(members)
      return new Databases(members, nearest, await lead.control.use(readSettings), options, over)
    } catch (error) {
      over.abort()
      throw error
    }
  }

  /** Whether every database has every tenant. */
  get isWhole(): boolean {
    return this.members.every(({ state }) => minus([EVERY_KEY], heldBy(state)).length === 0)
  }

  /** Whether the lead has every tenant. */
  get isLeadWhole(): boolean {
    return minus([EVERY_KEY], heldBy(this.members[0].state)).length === 0
  }

  connect({ address }: Member): Promise<Wire> {
    return connectWork(address, APPLICATION, this.defaults, this.#over.signal)
  }

  /** Runs `work` on the control connection of each database. Aborting `signal` ends the wait, but not the work. */
  each<T>(work: (db: Database, member: Member) => Promise<T>, signal: AbortSignal = this.#over.signal): Promise<T[]> {
    return unlessAborted(
      inAll(this.members, (member) => member.control.use((db) => work(db, member))),
      signal,
    )
  }

  /** Waits until writes are open and streams are current everywhere. @throws MeridianError UNAVAILABLE */
  async awaitReady(): Promise<void> {
    const { clock } = this
    const begunMs = clock.nowMs()
    for (let reported: string | undefined; ; await clock.sleep(POLL_EVERY_MS, this.#over.signal)) {
      const reasons = await this.each(async (db, member) => {
        const [state, { hasAgent }, record] = await Promise.all([observeOwn(db), readSchemaStatus(db), readRecord(db)])
        member.state = state
        if (!hasAgent) return `the agent ${member.node} does not run`
        // The record of the last migration transaction is undecided until it is committed or undone.
        const why = isUndecided(record)
          ? 'has not ended an earlier migration'
          : whyNotReady(state, this.members[0].state)
        return why && `${member.node} ${why}`
      })
      const ownedCopies = this.members.flatMap(({ state }) => state.copies.filter((copy) => copy.state === 'leading'))
      const why =
        reasons.find(Boolean) ??
        (minus([EVERY_KEY], union(ownedCopies)).length > 0 ? 'a range has no owner' : undefined)
      if (why === undefined) return
      const waitedMs = clock.nowMs() - begunMs
      if (waitedMs > this.lockWaitMs)
        throw new MeridianError('UNAVAILABLE', `after ${formatMs(this.lockWaitMs)}, ${why}. See: meridian status`)
      if (waitedMs > 2 * LAG_MS_MAX && why !== reported) this.note(`waits: ${(reported = why)}`)
      if (waitedMs > LAG_MS_MAX) await clock.sleep(10 * POLL_EVERY_MS, this.#over.signal)
    }
  }

  /**
   * Waits until every database has stopped its writes and sent a barrier, and every subscriber has received that same barrier.
   * No row is then on its way. Meanwhile, it tells `waitsFor` what is still missing.
   */
  async awaitBarriers(signal: AbortSignal, waitsFor: (why: string) => void): Promise<void> {
    // The database itself polls until it has all barriers, or until the pause has exceeded its limit (`until_ms`).
    const wait = waitSql(
      `not exists (select from ${BARRIERS} where barrier is null) or (select until_ms < meridian.now_ms() from meridian.migration)`,
      // Keep each wait short, because a rollback would queue behind it on the control connection.
      Math.min(this.pauseMs / 10, ANSWER_MS_MAX / 2),
    )
    const poll = async (db: Database, member: Member): Promise<Record<string, string | null> | undefined> => {
      const [, barriers, state] = await Promise.all([
        db.query(wait),
        value<Record<string, string | null>>(db, `select jsonb_object_agg(source, barrier) from ${BARRIERS}`),
        observe(db),
      ])
      member.state = state
      return barriers
    }
    for (; ; await this.clock.sleep(5, signal)) {
      const seen = await this.each(poll, signal)
      // Each database's own barrier, which is null until it has stopped its writes.
      const own = new Map<string, unknown>(this.members.map(({ node }, at) => [node, seen[at]?.['']]))
      const [why] = this.members.flatMap(({ node, state }, at) =>
        own.get(node)
          ? state.streams.flatMap(({ source }) =>
              seen[at]?.[source] === own.get(source) ? [] : `the last rows of ${source} have not reached ${node}`,
            )
          : `${node} has not stopped its writes`,
      )
      if (why === undefined) return
      waitsFor(why)
    }
  }

  [Symbol.dispose](): void {
    for (const { control, follower } of this.members) for (const wire of [control, follower]) wire?.close()
    this.#over.abort(new MeridianError('INTERRUPTED', 'the login has ended'))
  }
}

/** Opens the control connection to a database, reads its state, and takes the advisory lock that excludes other logins. */
async function join(address: DatabaseAddress, keyspace: string, signal: AbortSignal): Promise<Omit<Member, 'offset'>> {
  // With these keepalives, the server notices within seconds if the login's machine is gone, and releases its locks.
  const settings = { tcp_keepalives_idle: '5', tcp_keepalives_interval: '1', tcp_keepalives_count: '5' }
  const db = await connectUntil(
    address,
    { applicationName: APPLICATION, statementTimeoutMs: ANSWER_MS_MAX, settings, pipeline: true, clientCheckMs: 200 },
    signal,
  )
  const name = formatAddress(address)
  const observed = observe(db)
  // If Meridian is not installed, both queries fail, and `readInstallation` has the better message.
  observed.catch(() => {})
  const served = (await readInstallation(db)).keyspace
  if (served !== keyspace)
    throw new MeridianError('INVALID_ARGUMENT', `${name} serves the keyspace ${served}, not ${keyspace}`)
  const state = await observed
  // An agent writes its node's name into the database when it first runs.
  if (state.node === null) throw new MeridianError('UNAVAILABLE', `no agent has run for ${name} yet. Start it`)
  // The server may need a moment to end the sessions of the last login.
  await db
    .query(`set lock_timeout = '1s'; select pg_advisory_lock(${LOGIN_LOCKS.run}); reset lock_timeout`)
    .catch((error: unknown) => {
      if (!isLockTimeout(error)) throw error
      throw new MeridianError(
        'REGION_BUSY',
        `another \`schema run\` or \`restore-point create\` uses ${name}, or it is named twice. Wait until that has ended`,
      )
    })
  return { node: state.node, address, control: new Wire(db), state }
}

/** Measures the round-trip time to a database, as the shortest of a few pings. */
async function roundTripMs(wire: Wire, clock: Clock): Promise<number> {
  let least = Infinity
  for (let pings = 0; pings < PINGS && least > NEAR_MS; pings++) {
    const begunMs = clock.nowMs()
    await wire.run('')
    least = Math.min(least, clock.nowMs() - begunMs)
  }
  return least
}

interface LoginSettings {
  readonly role: string
  readonly path: string
  readonly pauseMs: string | null
  readonly waitMs: string | null
}

/** Reads the role that owns most tables, that role's search path in this database, and the configured time limits. */
async function readSettings(db: Database): Promise<LoginSettings> {
  const role = await tableOwner(db)
  const found = await value<Omit<LoginSettings, 'role'>>(
    db,
    `select json_build_object('pauseMs', current_setting('meridian.pause_ms', true), 'waitMs', current_setting('meridian.lock_wait_ms', true),
       'path', coalesce((select substr(entry, 13) from pg_db_role_setting, unnest(setconfig) entry
         where entry like 'search\\_path=%' and setdatabase in (0, (select oid from pg_database where datname = current_database()))
           and setrole in (0, (select oid from pg_roles where rolname = $1)) order by setrole desc, setdatabase desc limit 1), 'public'))`,
    [role],
  )
  if (found === undefined) throw new Error('assertion: a select has no row')
  return { ...found, role }
}

/** Why a database cannot begin a pause now, as a phrase to follow its name. Undefined if it can. */
function whyNotReady(state: DatabaseState, lead: DatabaseState): string | undefined {
  // After a restart, a database is `resumed` once its agent has ruled out a restore from a backup.
  if (!state.installed || state.standing !== 'resumed') return 'does not serve yet'
  // `level` is twice the schema version, minus one while that version has steps left.
  if (state.schema.level % 2 === 1) return 'has an unfinished version of the schema'
  // `freezes` counts the schema changes that were made while writes were paused, and `tables` is a digest of the table names.
  if (state.schema.freezes !== lead.schema.freezes) return `has missed a change of the schema, or ${lead.node} has`
  if (state.tables !== lead.tables) return `lists other tables than ${lead.node}`
  // A barrier in its own mark means that the database is still paused. `fenceRows` say whether each of its ranges admits
  // writes.
  if (ownMark(state)?.barrier || !state.fenceRows.every(({ isOpen }) => isOpen))
    return 'has a range that takes no writes'
  // A tenant is set aside when replication skips it, after a row that could not be applied.
  if (state.copies.some(({ refusal }) => refusal !== undefined)) return 'has set a tenant aside'
  for (const { name, source, kind, tables } of state.streams) {
    const [subscription, mark] = [subscriptionOf(state, name), markOf(state, name)]
    // A stream that is not `steady` only brings some ranges for a while. `unready` counts the tables in their initial copy, and
    // `missing` those that the subscription does not know yet.
    if (kind !== 'steady' || tables !== state.tables || subscription?.unready !== 0 || subscription.missing > 0)
      return `still copies from ${source}`
    // The stream's last mark must be recent, and not from an earlier pause.
    if (mark === undefined || mark.barrier !== null || state.nowMs - mark.wallMs > LAG_MS_MAX)
      return `is behind ${source}`
  }
  return undefined
}
