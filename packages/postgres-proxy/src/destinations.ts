// Answers the question that precedes every transaction: which database owns this tenant, and may it be used now? The proxy has
// one `Destinations` for all sessions of its keyspace (one application's tenants), so this class also holds the caches and
// connections that they share.
//
// The map, which comes from the control plane, assigns ranges of keys (encoded tenants) to databases, and may be stale. So the
// proxy also polls each database's fence, its own record of the shards (parts of ranges) that it owns. Each poll renews a read
// lease on each shard: the proxy's right to use it for a short time. A watch is the connection that polls. A token orders the
// successive owners of a shard. A freeze stops a shard before a move, and waits until the proxies have given their leases up.
// The home is the database that owns the global tables. An agent is the Meridian process that manages one database.

import { randomInt } from 'node:crypto'
import { systemClock } from '@meridian/loop'
import { homeTenant, keyOfTenant } from '@meridian/postgres'
import { SeenStatements } from '@meridian/postgres/forecast'
import type { NoRouteReason, Route } from '@meridian/router'
import { compareEnds, compareTokens, getOrInsert, messageOf } from '@meridian/topology'
import type { Key } from '@meridian/topology'
import { FenceWatch, isValid } from './fence-watch.ts'
import type { ReadLease } from './fence-watch.ts'
import { keyNamesOf } from './login/key-names.ts'
import type { KeyNames } from './login/key-names.ts'
import { Link } from './meter/link.ts'
import { nextWake } from './next-wake.ts'
import { TypeLists } from './oids/type-lists.ts'
import { OwnConnections } from './own-connections.ts'
import type { OwnerRegion, Routes, ServedKeyspace } from './routes.ts'
import { SharedCatalog } from './routing/facts/catalog.ts'
import type { CopyWatch } from './routing/facts/copy-watch.ts'
import { Receipts } from './routing/facts/receipts.ts'
import type { ServerConnection, ServerLogin } from './server-connection.ts'
import { ReplayStatistics } from './session/replay/statistics.ts'
import { UnusedLeases } from './unused-leases.ts'
import { WatchUse } from './watch-use.ts'
import { SqlError, SQLSTATE } from './wire/sql-error.ts'

const WHY: Readonly<Record<NoRouteReason, string>> = {
  'keyspace-unknown': 'the map has no range of this keyspace',
  vacant: 'its range is not open',
  'in-transition': 'its range changes its owner or its bounds',
  leaderless: 'its shard has no leader',
}

const NO_MAP = 'the proxy has no map, and the database of its region does not serve the tenant'

/** A running transaction, which is told when its right to use its database may have ended. */
export interface Running {
  readonly server: ServerConnection
  /** Called when the map or a read lease may have changed. */
  review(): void
  /** Called when the database demands that the transaction be rolled back. */
  lose(why: string): void
}

/**
 * The database that owns the keys from `start` to `end`, at `clientAddress` (`host:port`). `frozen` is set during a freeze.
 * `region` and `leader` (the database's agent) are absent while the proxy has no map.
 */
export type Destination = Pick<Route, 'start' | 'end' | 'token' | 'frozen'> &
  Partial<Pick<Route, 'region' | 'leader'>> & { readonly clientAddress: string }

/** The reading database, in which sessions without a tenant run. */
export interface Reading {
  /** The database's address. Undefined until the map names one. */
  readonly address: string | undefined
  /**
   * When this database replaced another as the reading database. Reads here must see all commits from before that time, which
   * may have waited only for the former one to apply them.
   */
  readonly sinceMs: number
}

/** Where the tenants of one keyspace are, and the read leases there. Shared by its sessions. */
export class Destinations implements Disposable {
  readonly keyspace: ServedKeyspace
  /**
   * Identifies this process in the databases. Each watch holds an advisory lock with this id, and each session records it. If
   * the lock disappears, the agent takes this proxy for lost, and ends its sessions.
   */
  readonly proxyId: number = randomInt(2 ** 31)
  /** Rises whenever the routes change, so that sessions can tell whether a route that they have cached is still valid. */
  version = 0
  /**
   * How many statements were sent to a new owner during a move, and wait there for its fence to open. `send-ahead.ts` limits
   * this number, and lets further ones wait in the proxy.
   */
  ahead = 0
  /** The names of the settings by which a session chooses its tenant: `meridian.key`, and perhaps the application's own. */
  keyNames: KeyNames
  /** Each database's user-defined types. Their OIDs differ, and are translated when a session changes its database. */
  readonly typeLists = new TypeLists()
  /** The tables, views and functions, by which the proxy finds out which tenants a statement touches. */
  readonly catalog: SharedCatalog
  /** The outcomes of replays, in which the proxy rolls a transaction back and runs it again in its tenant's database. */
  readonly replayStatistics = new ReplayStatistics()
  /** Asks the owners to write their present LSN into their replication streams, to prove quickly that a copy is current. */
  readonly receipts: Receipts = new Receipts(this)
  /**
   * Connections for committing a transaction that writes both a tenant and global rows, in two databases. They stay open for a
   * minute, because a login to a distant database takes longer than the whole commit. They log in with the proxy's own role.
   */
  readonly commitConnections = new OwnConnections('meridian commits', 60_000, 'proxy')
  /** Connections for probes, the queries that find which tenants a statement can reach. */
  readonly probes = new OwnConnections('meridian probes', 30_000)
  /** When each read lease was last used, so that idle ones can be given up before a move. */
  readonly unused = new UnusedLeases()
  /** Which databases the sessions use, so that the others need not be polled. */
  readonly watchUse = new WatchUse()
  /** The key whose owner also owns the global tables. */
  readonly homeKey: Key
  readonly running = new Set<Running>()
  readonly #routes: Routes
  readonly #unsubscribe: () => void
  readonly #waiting = new Set<() => void>()
  /** First keys of the shards that are frozen, or have just changed. Undefined: any may be. */
  #leaving: Set<Key> | undefined
  /** The monitoring connection to each database, by address. */
  readonly #watches = new Map<string, FenceWatch>()
  /**
   * The credentials with which a watch could not log in. `keysFor`, a session's source of SCRAM keys, stands for its password.
   */
  readonly #refusedKeys = new WeakSet<ServerLogin['keysFor']>()
  readonly #links = new Map<string, Link>()
  readonly #measuredFrom: string | undefined
  #reading: Reading = { address: undefined, sinceMs: -Infinity }
  /** The `version` for which `#reading` was computed. */
  #readingVersion = -1

  /**
   * @param measuredFrom the proxy's region, if it measures the round trip to each database
   * @param seen counts the statements that depend on where tenants live, to forecast what a move would break
   */
  constructor(
    keyspace: ServedKeyspace,
    routes: Routes,
    onMapChange: () => void,
    measuredFrom?: string,
    seen = new SeenStatements(),
  ) {
    this.catalog = new SharedCatalog(seen)
    this.homeKey = keyOfTenant(keyspace.keyType, homeTenant(keyspace.keyType))
    this.#measuredFrom = measuredFrom
    this.keyspace = keyspace
    this.keyNames = keyNamesOf(keyspace.setting)
    this.#routes = routes
    this.#unsubscribe = routes.subscribe((starts) => {
      this.version++
      // `starts` are the first keys of the shards that have changed in the map. It is undefined if any may have.
      this.#leaving = starts && new Set([...(this.#leaving ?? this.#allStarts()), ...starts])
      this.#wake()
      onMapChange()
    })
  }

  /** Encodes a tenant as a key. @throws SqlError if the text is no valid value of the tenant column */
  keyOf(tenant: string): Key {
    try {
      return keyOfTenant(this.keyspace.keyType, tenant)
    } catch (error) {
      throw new SqlError(SQLSTATE.invalidValue, messageOf(error))
    }
  }

  /** Returns the database of a key, or a text that says why there is none. @param key undefined for a session without a tenant */
  find(key: Key | undefined): Destination | string {
    if (this.#isUnmapped) return this.#inOwnFence(this.routedKey(key)) ?? NO_MAP
    const found = this.#routes.route(this.keyspace.name, this.routedKey(key))
    if (!found.ok) return WHY[found.reason]
    const { route } = found
    if (!hasDatabase(route)) return 'its leader is no agent of a PostgreSQL database'
    // Two things override a freeze in the map. `isForced`: an operator has forced the fence open in an emergency. `admits`: the
    // database has asked to let the waiting transactions begin for a moment, because a running one may be waiting for them.
    const watch = route.frozen === true ? this.#watches.get(route.clientAddress) : undefined
    const isOpen = watch?.isForced(this.routedKey(key)) === true || watch?.admits(this.routedKey(key)) === true
    return isOpen ? { ...route, frozen: false } : route
  }

  /**
   * Returns the key by which a session is routed. One without a tenant gets a key that the proxy's region owns, or else the
   * first key of the keyspace. `Routes.homeKey` makes that choice, and is not the `homeKey` of this class.
   */
  routedKey(key: Key | undefined): Key {
    if (key !== undefined) return key
    const own = this.#isUnmapped ? this.#allStarts().find((start) => this.#inOwnFence(start) !== undefined) : undefined
    return own ?? this.#routes.homeKey(this.keyspace.name)
  }

  /**
   * While the proxy has no map, starts to poll the databases of its own region (`ownMembers`), whose fence then supplies the
   * routes.
   *
   * @returns whether there is any such database to poll
   */
  watchOwn(login: ServerLogin): boolean {
    const members = this.#isUnmapped ? (this.keyspace.ownMembers ?? []) : []
    for (const address of members) this.watch(address, login)
    return members.length > 0
  }

  get reading(): Reading {
    if (this.#readingVersion === this.version) return this.#reading
    this.#readingVersion = this.version
    const [found, { address }] = [this.find(undefined), this.#reading]
    if (typeof found !== 'string' && found.clientAddress !== address)
      this.#reading = { address: found.clientAddress, sinceMs: address === undefined ? -Infinity : systemClock.nowMs() }
    return this.#reading
  }

  /** Returns what is known about a database's copy of other owners' tenants, if the database is being polled. */
  copyAt(address: string): CopyWatch | undefined {
    return this.#watches.get(address)?.copy
  }

  /** The tenants that mixed transactions hold in a database. Undefined if the proxy does not watch it. */
  holdsAt(address: string): FenceWatch['holds'] | undefined {
    return this.#watches.get(address)?.holds
  }

  /**
   * The regions that own tenants and have a database now. Each has that database's `address`, one `key` that it owns, and
   * `holdsAll` if it is the owner or a standby of every tenant.
   */
  get owners(): (OwnerRegion & { readonly address: string })[] {
    return (this.#routes.owners?.(this.keyspace.name) ?? []).flatMap((owner) => {
      const found = this.find(owner.key)
      return typeof found === 'string' ? [] : { ...owner, address: found.clientAddress }
    })
  }

  /** Returns those `owners` that are the owner or a standby of each of these keys. */
  holdersOf(keys: readonly Key[]): Destinations['owners'] {
    return this.owners.filter((owner) => {
      const found = this.find(owner.key)
      const region = typeof found === 'string' ? undefined : found.region
      return region !== undefined && keys.every((key) => this.#routes.holds?.(this.keyspace.name, key, region))
    })
  }

  /** Whether one of the `owners` lacks some tenants. Each read asks this, so it avoids building that list. */
  get hasPartialOwner(): boolean {
    const owners = this.#routes.owners?.(this.keyspace.name) ?? []
    return owners.some(({ holdsAll, key }) => !holdsAll && typeof this.find(key) !== 'string')
  }

  isMoving(key: Key | undefined): boolean {
    return this.#routes.isMoving?.(this.keyspace.name, this.routedKey(key)) === true
  }

  /** Whether the map shows the database at `address` among the replicas of a key. */
  hasCopyAt(key: Key, address: string): boolean {
    return this.#routes.replicas(this.keyspace.name, key).some(({ clientAddress }) => clientAddress === address)
  }

  /** Returns the addresses of the other databases that have a copy of this range, and so may become its owner. */
  standbys({ start, clientAddress }: Destination): string[] {
    const replicas = this.#routes.replicas(this.keyspace.name, start).filter(hasDatabase)
    return replicas.map((replica) => replica.clientAddress).filter((address) => address !== clientAddress)
  }

  /**
   * Returns the read lease under which a transaction may begin at a destination, or undefined if it has to wait.
   *
   * The lease must be valid and open, and its token must normally be at least that of the map. A lower token means that the map
   * is ahead of the fence, so the shard may be about to be frozen.
   *
   * @param server the connection on which the transaction would begin, if that is known
   */
  openLease({ clientAddress, token }: Destination, key: Key, server?: ServerConnection): ReadLease | undefined {
    const watch = this.#watches.get(clientAddress)
    const lease = watch?.leaseOf(key)
    if (watch === undefined || lease === undefined) return undefined
    this.unused.used(lease.start)
    if (!(lease.isOpen || watch.admits(key)) || !isValid(lease)) return undefined
    // While waiting transactions are admitted, a connection stays held if its last transaction has itself delayed the freeze,
    // because its next one probably would too.
    if (server !== undefined && watch.admission.excludes(server)) return undefined
    if (compareTokens(lease.token, token) >= 0) return lease
    // The database overrides the freeze: an operator has forced the shard open, or it admits the waiting transactions.
    if (lease.token.generation === token.generation && (watch.isForced(key) || watch.admits(key))) return lease
    // A split or a merge raises the token's generation too, and should hold up no session. So a lease of an older generation is
    // accepted if nothing else can have happened. A planned move cannot, because it would have ended the lease. A failover does
    // not wait for the proxies, so `losslessSince`, the generation from which on the key has seen none, must rule it out.
    const since = this.#routes.losslessSince?.(this.keyspace.name, key) ?? token.generation
    return since <= lease.token.generation && lease.token.generation < token.generation ? lease : undefined
  }

  /** Returns the measurements of the round trip to a database. */
  link(address: string): Link {
    return getOrInsert(this.#links, address, () => new Link(this.#measuredFrom))
  }

  /** Returns the monitoring connection to a database, and opens it if necessary. @param login the credentials of any session */
  watch(address: string, login: ServerLogin): FenceWatch {
    this.watchUse.used(address)
    const known = this.#watches.get(address)
    if (known?.refusedKeys !== undefined) this.#refusedKeys.add(known.refusedKeys)
    // A failed watch is normally replaced only after a short pause (`isSpent`). It may have logged in with some session's
    // credentials. If those were refused, a session with other credentials replaces the watch at once, without the usual pause,
    // so that one outdated password does not keep everybody from the database.
    const mayDoBetter = known?.refusedKeys !== undefined && !this.#refusedKeys.has(login.keysFor)
    if (known?.isSpent === false && !mayDoBetter) return known
    const link = this.link(address)
    link.restart()
    const watch: FenceWatch = new FenceWatch(address, login, this.keyspace, this.proxyId, {
      onPing: this.#measuredFrom === undefined ? undefined : (...ping) => link.note(...ping),
      onChange: () => {
        // Without a map, the routes come from the fence, and so change with it.
        if (this.#isUnmapped) this.version++
        this.#wake()
      },
      onSetting: (name) => void (this.keyNames = keyNamesOf(name)),
      onAdmit: () => this.#admitHeld(watch),
      onAbort: (processId) =>
        this.running
          .values()
          .find(({ server }) => server.address === address && server.processId === processId)
          ?.lose('the transaction has held up a freeze of its range, or the stream from another region'),
    })
    // Keep the time of the database's last answer, so that an outage is measured from its start. After an old failure, start
    // anew: nobody has tried the database in between, so it may have been up.
    if (known?.hasFailedRecently === true) watch.heardAtMs = known.heardAtMs
    this.#watches.set(address, watch)
    return watch
  }

  /** Unregisters a transaction, and releases its lease if it was the last user of a shard that is moving away. */
  finished(transaction: Running, lease: ReadLease): void {
    this.running.delete(transaction)
    this.unused.used(lease.start)
    if (lease.isLeaving && lease.users === 0) this.#watches.get(transaction.server.address)?.release(lease)
  }

  /** Gives up unused leases on shards that are about to move, so that their freeze need not wait for this proxy. */
  releaseUnused(): void {
    const sourceOf = (start: Key): FenceWatch | undefined => {
      const found = this.find(start)
      return typeof found === 'string' ? undefined : this.#watches.get(found.clientAddress)
    }
    this.unused.release(this.#routes.moving?.(this.keyspace.name) ?? [], sourceOf)
  }

  /**
   * Reopens the failed watches of databases that have sessions. Without a watch, the database's Meridian agent would conclude
   * that this proxy is lost.
   */
  reopenWatches(): void {
    for (const [{ address }, login] of this.watchUse.connections)
      if (this.#watches.get(address)?.isSpent !== false && !this.#refusedKeys.has(login.keysFor))
        this.watch(address, login)
  }

  /**
   * Stops polling the other regions' databases that no session uses. A write to a global table waits until every polled database
   * has applied it, so a needless watch slows those writes down.
   */
  closeUnusedWatches(): void {
    const [unused, home] = [this.watchUse.unused(), this.find(this.homeKey)]
    if (typeof home === 'string' || this.#isUnmapped) return
    for (const address of unused) {
      const watch = this.#watches.get(address)
      // Keep the watches of the reading database and the home. Keep a failed one too: it remembers when its database last
      // answered.
      if (address === this.reading.address || address === home.clientAddress || watch?.failure !== undefined) continue
      watch?.close()
      this.#watches.delete(address)
    }
  }

  closeWatches(): void {
    for (const watch of this.#watches.values()) watch.close()
    this.#watches.clear()
    this.probes.close()
    this.receipts.disconnect()
  }

  /** Resolves when the map changes, a fence opens, `ms` have passed, or `signal` aborts. */
  changed(ms: number, signal: AbortSignal): Promise<void> {
    return nextWake(this.#waiting, ms, signal)
  }

  /** Calls `listener` whenever `changed` would wake. */
  onChange(listener: () => void): Disposable {
    this.#waiting.add(listener)
    return { [Symbol.dispose]: () => void this.#waiting.delete(listener) }
  }

  [Symbol.dispose](): void {
    this.#unsubscribe()
    this.catalog.close()
    this.receipts.close()
    this.commitConnections.close()
    this.closeWatches()
  }

  get #isUnmapped(): boolean {
    return this.#routes.hasMap?.(this.keyspace.name) === false
  }

  /**
   * Finds a route without the map, in the database of the proxy's region. A read lease proves that this database owns the key.
   * Any other key gets no route, so that a replicated copy is never mistaken for the owner.
   */
  #inOwnFence(key: Key): Destination | undefined {
    for (const clientAddress of this.keyspace.ownMembers ?? []) {
      const lease = this.#watches.get(clientAddress)?.leaseOf(key)
      if (lease?.state === 'held') return { start: lease.start, end: lease.end, token: lease.token, clientAddress }
    }
    return undefined
  }

  #allStarts(): Key[] {
    return [...this.#watches.values()].flatMap(({ starts }) => starts)
  }

  /** Tells the running and the waiting transactions that the map or a fence has changed. */
  #wake(): void {
    for (const transaction of this.running) transaction.review()
    this.#releaseLeaving()
    for (const wake of this.#waiting) wake()
  }

  /**
   * Lets the transactions that wait for this database begin, at the database's request. That resolves a deadlock: a freeze waits
   * for a running transaction, whose client waits for a new one that the proxy holds back, perhaps in another proxy. The leases
   * that were given up are polled for again first.
   */
  #admitHeld(watch: FenceWatch): void {
    // An admission goes from `closed` to `preparing` (polling for the leases) to `open`, and closes after one turn of the event
    // loop.
    if (watch.admission.state !== 'closed') return
    watch.admission.state = 'preparing'
    for (const start of this.#leaving ?? watch.starts) if (watch.leaseOf(start)?.isLeaving === true) watch.poll(start)
    watch.refresh(() => {
      const running = this.running.values().map(({ server }) => server)
      watch.admission.open(running, () => {
        // Sessions remember that they were free to begin, until the version changes.
        this.version++
        this.#wake()
      })
      this.#wake()
    })
  }

  /** Releases the idle leases on shards that are frozen or have moved. That spares the freeze a round trip to this proxy. */
  #releaseLeaving(): void {
    // Release nothing while a database admits waiting transactions, because they need these leases.
    if (this.#watches.values().some(({ admission, failure }) => admission.state !== 'closed' && !failure)) return
    for (const start of this.#leaving ?? this.#allStarts()) {
      const found = this.find(start)
      if (typeof found === 'string' || found.frozen !== true) this.#leaving?.delete(start)
      for (const [address, watch] of this.#watches) {
        const lease = watch.leaseOf(start)
        if (lease?.start !== start) continue
        // A lease is leaving if the map shows its shard as frozen or in another database. Its last user then releases it.
        lease.isLeaving =
          typeof found !== 'string' &&
          (found.frozen === true || found.clientAddress !== address) &&
          // Keep a lease whose token is newer than the map's, because the map is then stale. Also keep one that reaches beyond
          // the map's shard: the fence has not seen that split yet, and the lease also covers tenants that stay here.
          compareTokens(lease.token, found.token) <= 0 &&
          compareEnds(lease.end, found.end) <= 0
        if (lease.isLeaving && lease.users === 0) watch.release(lease)
      }
    }
  }
}

const hasDatabase = (route: Route): route is Route & Destination => route.clientAddress !== undefined
