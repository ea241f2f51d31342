// Polls one database for the tenants that it owns, to prevent stale reads at a former owner. `destinations.ts` keeps one
// `FenceWatch` for each database in use, and looks up its leases before a transaction begins.
//
// A range is an interval of tenants with one owner, a shard is a part of a range, and a key is an encoded tenant. A database's
// fence, its record of the shards that it owns, refuses writes but not reads: after tenant 42 has moved away, a SELECT would
// still return its old rows. So the proxy passes statements and responses on only under a read lease, a right of short duration
// that it renews by polling the fence. A write lease is the database's own time-limited right to write.
//
// A freeze stops a shard before a move. It recalls the read leases by NOTIFY, and waits until each proxy confirms, has reported
// the shard as drained (unused), or lets its lease expire. An opening is the number that a shard gets when it is opened in a
// database. A token orders a shard's owners; its generation rises when the range gets another owner or other bounds. The map is
// the control plane's assignment of ranges to databases, and may be stale. A pause stops all writes of a database, as for a
// migration.

import { systemClock, withTimeLimit } from '@meridian/loop'
import { mirrorFence, overlapping, PAUSE_CHANNEL, PROXY_SESSIONS, READ_LEASE } from '@meridian/postgres'
import type { FenceMirror, ShardRow } from '@meridian/postgres'
import { getOrInsert, lastAtOrBelow, messageOf, rangeContains } from '@meridian/topology'
import type { Key, KeyRange, Token } from '@meridian/topology'
import { HeldAdmission } from './held-admission.ts'
import { openShared } from './login/proxy-login.ts'
import { LoginRefused } from './login/refusals.ts'
import { PING_SQL } from './meter/link.ts'
import { MixedHolds } from './mixed-holds.ts'
import type { ServedKeyspace } from './routes.ts'
import { CopyWatch, SAFE_SHARE } from './routing/facts/copy-watch.ts'
import { rowOf } from './server-connection.ts'
import type { Row, ServerConnection, ServerLogin } from './server-connection.ts'
import { CLIENT, errorOf, Fields, message, SERVER } from './wire/messages.ts'
import { SqlError, SQLSTATE } from './wire/sql-error.ts'

/** The interval between polls of a closed fence, ms. */
export const FENCE_EVERY_MS = 10
const RENEW_EVERY_MS = READ_LEASE.ms / 4
/** After this silence, either side closes the connection. That frees the locks of a proxy that is cut off. */
const SILENT_MS = 5_000
/** The pause before a failed watch may be replaced, ms. */
const AGAIN_MS = 200
/** Two failures to reach a database count as one outage if no more than this time lies between them, ms. */
const OUTAGE_MEMORY_MS = 60_000
/** With this many unanswered queries, a waiting statement causes no further poll. */
const POLLS_MAX = 256
/**
 * The most shards that are reported as drained, because each report holds an advisory lock in the database. For any further
 * shard, a freeze has to recall the lease, and wait a round trip for this proxy's confirmation.
 */
const REPORTS_MAX = 32
/** The size limit for a response. The first poll returns all shards. */
const MESSAGE_BYTES_MAX = 256 * 1024 * 1024
/** The SQLSTATEs which mean that the schema `meridian`, its table or its function does not exist. */
const NOT_INSTALLED = ['3F000', '42P01', '42883']
/** The settings of the proxy's own connections. They override those of the role and of the database. */
const SETTINGS = Object.entries({
  client_encoding: 'UTF8',
  default_transaction_isolation: 'read committed',
  default_transaction_read_only: 'off',
  idle_session_timeout: String(SILENT_MS),
  jit: 'off',
  lock_timeout: '0',
  search_path: 'pg_catalog',
  statement_timeout: '0',
})

/**
 * The proxy's right to read one shard for a short time. Its bounds are those in the fence, because a stale map may not know
 * of a split.
 */
export interface ReadLease extends KeyRange {
  readonly opening: number
  readonly token: Token
  /**
   * - `held`: the proxy has the lease, until `untilMs`.
   * - `recalled`: a freeze has taken it back after the shard's last commit, or the shard was split or merged.
   * - `expired`: the database's write lease has ended.
   * - `none`: the proxy has not got the lease, or has given it up or lost it.
   *
   * A lease that has ended is never `held` again.
   */
  state: 'held' | 'recalled' | 'expired' | 'none'
  /** When the lease ends, by `systemClock`. */
  untilMs: number
  /** Transactions may begin. */
  isOpen: boolean
  /**
   * When the proxy last had a sign that the shard takes no writes, such as a refused write. A poll that was sent earlier may
   * still answer "open", so it must not set `isOpen` again.
   */
  doubtedAtMs: number
  /** The number of running transactions that use the lease. */
  users: number
  /** The map shows a freeze or another owner, so the last transaction releases the lease. */
  isLeaving: boolean
  /** The leases that a split or a merge put in this lease's place while it was valid. */
  successors: readonly ReadLease[]
}

export const isValid = (lease: ReadLease): boolean => lease.state === 'held' && systemClock.nowMs() < lease.untilMs

/**
 * Whether a running transaction whose lease has ended may go on under the `next`. It may if no other database can have owned
 * the key in between, and so written rows that this one lacks: the generation is the same, or only splits and merges have
 * changed it.
 */
export function continues(lease: ReadLease, next: ReadLease, key: Key): boolean {
  if (lease.token.generation === next.token.generation) return true
  const successor = lease.successors.find((each) => rangeContains(each, key))
  return successor !== undefined && continues(successor, next, key)
}

/** Keeps transactions from beginning under a lease until the fence is seen open again. */
export function doubt(lease: ReadLease): void {
  lease.isOpen = false
  lease.doubtedAtMs = systemClock.nowMs()
}

function end(lease: ReadLease, state: Exclude<ReadLease['state'], 'held'>): void {
  if (lease.state !== 'held') return
  lease.state = state
  // A recalled lease keeps its time, during which responses may still go to the client. Their statements were sent before the
  // move could finish, so they have read nothing stale.
  if (state !== 'recalled') lease.untilMs = -Infinity
}

/** Returns a new read lease on a shard. It has no users, and is not valid yet. */
export const leaseFor = (
  shard: Pick<ShardRow, 'opening' | 'token' | 'start' | 'end'>,
  state: ReadLease['state'],
): ReadLease => ({
  opening: shard.opening,
  token: shard.token,
  start: shard.start,
  end: shard.end,
  state,
  untilMs: -Infinity,
  isOpen: false,
  doubtedAtMs: -Infinity,
  users: 0,
  isLeaving: false,
  successors: [],
})

/** Returns the login for a connection of the proxy itself. @param login the credentials of any session */
export function ownLogin(login: ServerLogin, name: string): ServerLogin {
  const identity = [...login.parameters].filter(([name]) => name === 'user' || name === 'database')
  return { ...login, parameters: new Map([...identity, ...SETTINGS, ['application_name', name]]) }
}

export interface FenceEvents {
  /** Called when the fence reports the application's own name for `meridian.key`, the setting that names a tenant. */
  onSetting(name: string | undefined): void
  onChange(): void
  /** Called when the transaction of this backend holds up a freeze. */
  onAbort(processId: number): void
  /** Called when the database asks to let waiting transactions begin, because a running one may depend on them. */
  onAdmit(): void
  /** If given, each renewal also measures the round trip. `isSynchronous`: the database has a synchronous standby region. */
  readonly onPing?: ((ms: number, isSynchronous: boolean) => void) | undefined
}

interface PendingQuery {
  readonly sentAtMs: number
  readonly onRow: (row: Row, sentAtMs: number) => void
}

/** The proxy's own connection to one database. It keeps a read lease on every open shard, and hears of freezes and pauses. */
export class FenceWatch {
  /** The leases on the shards in use, by opening. `leaseOf` creates any other from the last poll, so it needs no renewal. */
  readonly #leases = new Map<number, ReadLease>()
  /** Why the watch has ended. It is an SqlError if trying again is of no use. */
  failure: Error | undefined
  /** When the database last answered, or else when the proxy first tried to reach it. */
  heardAtMs: number = systemClock.nowMs()
  /** Polls, on the same connection, how complete and recent the database's copy of other owners' tenants is. */
  readonly copy: CopyWatch = new CopyWatch((sql, onRow) => {
    if (this.#pendingQueries.length < POLLS_MAX) this.#ask(sql, onRow)
  })
  /** Lets transactions that a freeze holds back begin for a moment, if the database asks for that to resolve a deadlock. */
  readonly admission: HeldAdmission = new HeldAdmission()
  /** The tenants that mixed transactions hold while they commit. */
  readonly holds: MixedHolds = new MixedHolds((sql) => this.#ask(sql))
  readonly #address: string
  readonly #keyspace: ServedKeyspace
  readonly #events: FenceEvents
  readonly #closed = new AbortController()
  /** The queries that have no response yet, oldest first. */
  readonly #pendingQueries: PendingQuery[] = []
  /**
   * For each opening whose lease the proxy has given up: the time after which a poll must be sent to grant a lease again. A
   * freeze does not wait for a proxy that has reported the shard as drained, so that proxy must hold no lease on it. `release`
   * therefore sets Infinity. When a statement needs the shard again, `poll` withdraws the report, and sets the present time.
   */
  readonly #releasedAtMs = new Map<number, number>()
  /** Openings that are reported as drained, and since when. */
  readonly #reports = new Map<number, number>()
  #fence: FenceMirror | undefined
  /** When the poll was sent that `#fence` answers. */
  #sentAtMs = -Infinity
  #pausedAtMs = -Infinity
  #polledAtMs = -Infinity
  /** The number of the last recall that this proxy has confirmed. */
  #confirmed = 0
  /** A recall has named an opening that no poll has shown, so its keys may be under an older lease. */
  #hasUnknownRecall = false
  #server: ServerConnection | undefined
  #failedAtMs = Infinity
  /** The credentials of the watch, if they were refused. Their role was locked, or has got another password. */
  refusedKeys: ServerLogin['keysFor'] | undefined

  /** @param login the credentials of any session */
  constructor(address: string, login: ServerLogin, keyspace: ServedKeyspace, proxyId: number, events: FenceEvents) {
    this.#address = address
    this.#keyspace = keyspace
    this.#events = events
    this.#run(login, proxyId).catch((error: unknown) => {
      const isFinal = error instanceof SqlError && error.code === SQLSTATE.unknownDatabase
      this.failure = isFinal
        ? error
        : new Error(`the proxy cannot read the fence: ${messageOf(error)}`, { cause: error })
      if (error instanceof LoginRefused) this.refusedKeys = login.keysFor
      this.#failedAtMs = systemClock.nowMs()
      this.#fence = undefined
      this.copy.end()
      this.holds.replace({})
      for (const lease of this.#leases.values()) end(lease, 'none')
      events.onChange()
    })
  }

  /** Whether this watch has failed long enough ago to be replaced. */
  get isSpent(): boolean {
    return systemClock.nowMs() - this.#failedAtMs > AGAIN_MS
  }

  get hasFailedRecently(): boolean {
    return systemClock.nowMs() - this.#failedAtMs < OUTAGE_MEMORY_MS
  }

  /** The first keys of all shards. */
  get starts(): Key[] {
    return this.#fence?.shards.map(({ start }) => start) ?? []
  }

  /** The ranges that a recent poll has found open under a write lease. */
  get owned(): KeyRange[] {
    const nowMs = systemClock.nowMs()
    const isRecent = nowMs - this.#sentAtMs < READ_LEASE.ms * SAFE_SHARE && this.hasWriteLeasesAt(nowMs)
    return isRecent ? (this.#fence?.shards.filter(({ state }) => state === 'open') ?? []) : []
  }

  /** The version of the fence at the last poll. It rises with each change of a shard. */
  get version(): number | undefined {
    return this.#fence?.version
  }

  /** Whether the first poll has neither a result nor an error yet. */
  get isUnread(): boolean {
    return this.#fence === undefined && this.failure === undefined
  }

  /** Set while an operator's emergency order, `force-open`, keeps shards open without the control plane. */
  get forced(): FenceMirror['forced'] {
    return this.#fence?.forced
  }

  /** Whether an operator has forced the key's shard open. The map may then show changes that never reach the fence. */
  isForced(key: Key): boolean {
    const shard = this.forced ? this.#shardOf(key) : undefined
    return shard?.state === 'open' && this.forced?.openings.includes(shard.opening) === true
  }

  /** Whether the last poll shows that the write leases of all shards last beyond `atMs`, so that none can have been taken over. */
  hasWriteLeasesAt(atMs: number): boolean {
    if (this.#fence === undefined) return false
    const { shards, leases, nowMs } = this.#fence
    // `leases` has the end of each write lease by the database's clock, which showed `nowMs` at the poll. `neededMs` is `atMs` on
    // that clock. `SAFE_SHARE`, slightly below 1, allows for clocks that run at different rates.
    const neededMs = nowMs + Math.max(0, atMs - this.#sentAtMs) / SAFE_SHARE
    return shards.every(({ state, lease }) => state === 'closed' || (leases[lease] ?? 0) > neededMs)
  }

  /** Returns the lease on a key's shard, in whatever state. Undefined if the last poll has shown no such shard. */
  leaseOf(key: Key): ReadLease | undefined {
    const [fence, shard] = [this.#fence, this.#shardOf(key)]
    if (fence === undefined || shard === undefined) return undefined
    return getOrInsert(this.#leases, shard.opening, () => this.#renewed(undefined, shard, fence, this.#sentAtMs))
  }

  /** Whether the database has just asked to let waiting transactions begin, and the key's shard takes writes. */
  admits(key: Key): boolean {
    const shard = this.admission.state === 'open' ? this.#shardOf(key) : undefined
    return shard?.state === 'open' && (this.#fence?.leases[shard.lease] ?? 0) > 0
  }

  /** Polls the fence, and calls `then` when the leases show its answer. */
  refresh(then: () => void): void {
    this.#poll('admission', then)
  }

  #shardOf(key: Key): ShardRow | undefined {
    const shards = this.#fence?.shards ?? []
    const shard = shards[lastAtOrBelow(shards, key)]
    return shard !== undefined && rangeContains(shard, key) ? shard : undefined
  }

  /** Polls for the lease on a key, unless a poll has just been sent. An older poll may be a round trip behind. */
  poll(key: Key): void {
    const opening = this.leaseOf(key)?.opening ?? 0
    if (this.#releasedAtMs.get(opening) === Infinity) {
      this.#withdraw(opening)
      this.#releasedAtMs.set(opening, systemClock.nowMs())
    }
    if (this.#pendingQueries.length < POLLS_MAX && systemClock.nowMs() - this.#polledAtMs >= FENCE_EVERY_MS) {
      this.#polledAtMs = systemClock.nowMs()
      this.#poll('a statement waits')
    }
  }

  /** Gives the lease up until the next {@link poll} for it, and tells a freeze that it need not wait for this proxy. */
  release(lease: ReadLease): void {
    // A lease that was given up before is handled again, because there may have been no room for its report then.
    if (lease.state !== 'held' && this.#releasedAtMs.get(lease.opening) !== Infinity) return
    end(lease, 'none')
    this.copy.doubt()
    this.#releasedAtMs.set(lease.opening, Infinity)
    if (this.#reports.size >= REPORTS_MAX || this.#reports.has(lease.opening)) return
    this.#reports.set(lease.opening, systemClock.nowMs())
    this.#ask(READ_LEASE.drainedSql(lease.opening))
  }

  close(): void {
    this.#closed.abort()
  }

  /**
   * Connects, listens for notifications, makes this proxy known, and then handles messages until the connection fails or is
   * closed.
   */
  async #run(login: ServerLogin, proxyId: number): Promise<never> {
    const { signal } = this.#closed
    const open = (limited: AbortSignal) => openShared(this.#address, ownLogin(login, 'meridian proxy'), limited)
    const server = (this.#server = await withTimeLimit(systemClock, SILENT_MS, open, signal))
    const renewals = setInterval(() => this.#renew(), RENEW_EVERY_MS).unref()
    try {
      this.#ping()
      this.#ask(
        `listen ${PAUSE_CHANNEL}; listen ${READ_LEASE.channel}; select keyspace, key_type from meridian.installation`,
        (row) => this.#check(row),
      )
      // Both take a shared advisory lock. The first shows that this proxy is alive, so that its sessions are not ended as
      // orphans. The second makes freezes wait for this proxy, and must come after the LISTEN has committed.
      this.#ask(`${PROXY_SESSIONS.presenceSql(proxyId)}; ${READ_LEASE.joinSql}`)
      this.#poll('renewal')
      this.copy.renew()
      for (;;) this.#onMessage(await server.peer.next(MESSAGE_BYTES_MAX, signal))
    } finally {
      clearInterval(renewals)
      this.#server = undefined
      server.close()
    }
  }

  #ask(sql: string, onRow: PendingQuery['onRow'] = () => {}): void {
    if (this.#server === undefined) return
    this.#pendingQueries.push({ sentAtMs: systemClock.nowMs(), onRow })
    this.#server.peer.socket.write(message(CLIENT.query, sql))
  }

  #renew(): void {
    if (systemClock.nowMs() - (this.#pendingQueries[0]?.sentAtMs ?? Infinity) > SILENT_MS)
      return this.#closed.abort(new Error('the database does not answer'))
    // Old reports, whose freezes were called off, make room for new ones.
    for (const [opening, atMs] of this.#reports)
      if (this.#reports.size > REPORTS_MAX / 2 && systemClock.nowMs() - atMs > SILENT_MS) this.#withdraw(opening)
    this.#ping()
    this.copy.renew()
    this.#poll('renewal', () => this.#forgetUnused())
  }

  #ping(): void {
    const { onPing } = this.#events
    if (onPing) this.#ask(PING_SQL, ([answer], sentAtMs) => onPing(systemClock.nowMs() - sentAtMs, answer === 't'))
  }

  /** Polls the fence. @param why a comment that shows in `pg_stat_activity` */
  #poll(why: string, then?: () => void): void {
    this.#ask(`${READ_LEASE.pollSql} -- ${why}`, ([json = ''], sentAtMs) => {
      this.heardAtMs = systemClock.nowMs()
      this.#applyPoll(mirrorFence(this.#fence, json), sentAtMs)
      then?.()
    })
  }

  /** Withdraws the report that a shard is drained, so that a freeze waits for this proxy again. */
  #withdraw(opening: number): void {
    if (this.#reports.delete(opening)) this.#ask(READ_LEASE.resumeSql(opening))
  }

  /** Handles a message of the database. Rows and notifications take effect in the order of their arrival. */
  #onMessage(whole: Buffer): void {
    const [[type], [question]] = [whole, this.#pendingQueries]
    if (type === SERVER.dataRow) question?.onRow(rowOf(whole), question.sentAtMs)
    else if (type === SERVER.ready) this.#pendingQueries.shift()
    else if (type === SERVER.notification) this.#notified(new Fields(whole))
    else if (type === SERVER.error) {
      const error = errorOf(whole)
      throw NOT_INSTALLED.includes(error.code)
        ? this.#wrong('has no fence of this release', 'Run: meridian postgres install')
        : error
    }
  }

  /**
   * Handles a NOTIFY. One on the pause channel keeps new transactions from beginning. The payloads on the lease channel are:
   * - `release OPENING`: give up the lease on this shard.
   * - `confirm N`: acknowledge the releases so far, as recall number N.
   * - `abort PID`: roll back the transaction of this backend.
   * - `changed`: poll the fence.
   * - `hold REQUEST KEYS` and `free REQUEST`: a mixed transaction begins or ends to hold tenants.
   * - `admit`: let the held transactions begin.
   */
  #notified(fields: Fields): void {
    // Skip the process id of the sender.
    fields.int32()
    if (fields.string() === PAUSE_CHANNEL) {
      this.#pausedAtMs = systemClock.nowMs()
      // `admission` leaves out the connections whose transactions have delayed an earlier pause. A pool may have given them to
      // other jobs since, so a new pause ends that exclusion.
      this.admission.forgetAwaited()
      return this.#leases.forEach(doubt)
    }
    const [order, number = '', keys = ''] = fields.string().split(' ')
    // `copy.doubt` stops assuming that this database owns all tenants, until the next poll. `changed` may be the only sign of a
    // freeze, because a proxy gets no `release` for a shard that it has reported as drained.
    if (order === 'changed') this.copy.doubt()
    if (order === 'abort') this.#events.onAbort(Number(number))
    else if (order === 'hold') this.holds.begin(number, keys)
    else if (order === 'free') this.holds.end(number)
    else if (order === 'admit') this.#events.onAdmit()
    else if (order === 'release') this.#recall(Number(number))
    else if (order === 'changed') this.#poll('change')
    // Poll before confirming if a recalled shard is not known yet, or if an `admit` still waits for its own poll (`preparing`).
    // The confirmation also tells the database that the admitted transactions have been sent.
    else if (order === 'confirm' && (this.#hasUnknownRecall || this.admission.state === 'preparing'))
      this.#poll('recall', () => this.#confirm(Number(number)))
    else if (order === 'confirm') this.#confirm(Number(number))
  }

  #recall(opening: number): void {
    this.copy.doubt()
    const shard = this.#leases.get(opening) ?? this.#fence?.shards.find((each) => each.opening === opening)
    const lease = shard && this.leaseOf(shard.start)
    if (lease === undefined) this.#hasUnknownRecall = true
    else end(lease, 'recalled')
  }

  #confirm(recall: number): void {
    if (recall <= this.#confirmed) return
    this.#ask(READ_LEASE.confirmSql(recall, this.#confirmed))
    this.#confirmed = recall
    this.#events.onChange()
  }

  /** Applies the result of a poll to all leases. Calls `onChange` if that may concern a waiting or running transaction. */
  #applyPoll(fence: FenceMirror, sentAtMs: number): void {
    const nowMs = systemClock.nowMs()
    const isUsable = (lease?: ReadLease): boolean => lease?.state === 'held' && lease.isOpen && nowMs < lease.untilMs
    let hasChanged = fence.shards !== this.#fence?.shards || fence.forced?.untilMs !== this.forced?.untilMs
    if (fence.setting !== this.#fence?.setting) this.#events.onSetting(fence.setting ?? undefined)
    // A migration may change the schema during a pause, so the cached fingerprint of the schema must be read again. A short
    // pause can lie between two polls, and then only its notification shows it.
    const wasPaused = this.#fence?.isPaused === true || this.#pausedAtMs > this.#sentAtMs
    if (fence.isPaused || wasPaused) this.copy.forgetFingerprint()
    this.#fence = fence
    this.#sentAtMs = sentAtMs
    this.#hasUnknownRecall = false
    this.holds.replace(fence.holds ?? {})
    for (const [opening, before] of this.#leases) {
      const shard = this.#shardOf(before.start)
      if (shard?.opening !== opening) {
        this.#forgetRemoved(before, fence)
        continue
      }
      const [state, wasUsable] = [before.state, isUsable(before)]
      const lease = this.#renewed(before, shard, fence, sentAtMs)
      this.#leases.set(opening, lease)
      hasChanged ||= lease.state !== state || (isUsable(lease) && !wasUsable)
    }
    if (hasChanged) this.#events.onChange()
  }

  /** Returns a shard's lease after a poll: extended, ended, or a new object in place of one that had ended. */
  #renewed(before: ReadLease | undefined, shard: ShardRow, fence: FenceMirror, sentAtMs: number): ReadLease {
    // This is the end of the database's own right to write the shard, by its clock. No read lease is extended beyond it.
    const endMs = fence.leases[shard.lease] ?? 0
    const hasExpired = endMs <= fence.nowMs
    let lease = before
    // Without a held lease, the poll grants a new one only if the shard is open, and the poll was sent after any release.
    if (lease?.state !== 'held') {
      if (hasExpired) return lease?.state === 'expired' ? lease : leaseFor(shard, 'expired')
      if (shard.state !== 'open' || sentAtMs <= (this.#releasedAtMs.get(shard.opening) ?? -Infinity))
        return lease === undefined || lease.state === 'expired' ? leaseFor(shard, 'none') : lease
      lease = leaseFor(shard, 'held')
    }
    // 0 means a planned switchover: the database's agent has given up the right to write, and will recall this read lease
    // after the last commit. Until then, running transactions go on, and no new one begins.
    if (endMs === 0 && isValid(lease)) doubt(lease)
    else if (hasExpired || shard.state === 'closed') end(lease, hasExpired ? 'expired' : 'none')
    else {
      lease.untilMs = sentAtMs + Math.min(READ_LEASE.ms, endMs - fence.nowMs) * SAFE_SHARE
      lease.isOpen =
        shard.state === 'open' && !fence.isPaused && sentAtMs > Math.max(lease.doubtedAtMs, this.#pausedAtMs)
    }
    return lease
  }

  /** Ends the lease on a shard that the fence no longer lists. After a split or a merge, the new shards become its successors. */
  #forgetRemoved(lease: ReadLease, { shards }: FenceMirror): void {
    if (isValid(lease))
      lease.successors = overlapping(shards, lease).flatMap((successor) => this.leaseOf(successor.start) ?? [])
    end(lease, lease.successors.length > 0 ? 'recalled' : 'none')
    this.#leases.delete(lease.opening)
    this.#releasedAtMs.delete(lease.opening)
    this.#withdraw(lease.opening)
  }

  /** Frees unused leases, but only those that `leaseOf` would create again just as they are. */
  #forgetUnused(): void {
    for (const [opening, lease] of this.#leases) {
      if (lease.users > 0 || lease.isLeaving || !lease.isOpen || lease.state !== 'held') continue
      end(lease, 'none')
      this.#leases.delete(opening)
      this.#releasedAtMs.delete(opening)
    }
  }

  /** Throws unless the database is installed for the keyspace and the key type that this proxy serves. */
  #check([name, keyType]: Row): void {
    const wanted = this.#keyspace
    if (name === wanted.name && keyType === wanted.keyType) return
    throw this.#wrong(
      `holds keyspace ${name} with ${keyType} keys, not ${wanted.name} with ${wanted.keyType} keys`,
      'Install the same tables file in all regions. After a new installation, restart the proxy.',
    )
  }

  #wrong(what: string, hint: string): SqlError {
    return new SqlError(
      SQLSTATE.unknownDatabase,
      `database ${this.#keyspace.database} at ${this.#address} ${what}`,
      hint,
    )
  }
}
