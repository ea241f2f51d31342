// The entry point of the proxy, which `meridian postgres proxy` runs. Each connection passes through `#accept`, `#greet` (startup
// packet, TLS and password) and `#open` (login to a database), and then belongs to a `Session` (`session/session.ts`).
//
// A tenant's owner is the one database that may write it, and a key is an encoded tenant. Siblings are other proxy processes on
// the same port. They share one limit of connections, in which each session or pending login takes a place. A watch is the
// proxy's own connection to a database, on which it polls which tenants that owns. Each poll renews its read leases, its
// short-lived rights to read those tenants there.

import { createServer } from 'node:net'
import type { Server, Socket } from 'node:net'
import { TLSSocket } from 'node:tls'
import type { SecureContext } from 'node:tls'
import { inParallel, LinkedAbort, systemClock, withTimeLimit } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { GLOBAL_WRITES, MIXED } from '@meridian/postgres'
import type { SeenStatements } from '@meridian/postgres/forecast'
import type { AddressRule } from '@meridian/postgres/roles'
import { formatMs, quoted } from '@meridian/topology'
import { Cancels } from './cancels.ts'
import type { CancelAtSiblings } from './cancels.ts'
import { Destinations } from './destinations.ts'
import type { Way } from './dial.ts'
import { checkAddress } from './login/client-address.ts'
import { checkLogin } from './login/client-login.ts'
import type { KeysFor } from './login/client-login.ts'
import { forcedWarning } from './login/forced-warning.ts'
import { readOpening } from './login/opening.ts'
import type { Startup } from './login/opening.ts'
import { ProxyLogin } from './login/proxy-login.ts'
import type { Credentials } from './login/proxy-login.ts'
import { LoginRefused } from './login/refusals.ts'
import type { Users } from './login/users.ts'
import { SessionMeter } from './meter/session-meter.ts'
import type { ProxyMeter } from './meter/session-meter.ts'
import type { Routes, ServedKeyspace } from './routes.ts'
import { Session } from './session/session.ts'
import { Upstream } from './session/upstream.ts'
import { asBytes, fatal } from './wire/messages.ts'
import { Peer } from './wire/peer.ts'
import { ConnectionLost, SqlError, SQLSTATE } from './wire/sql-error.ts'

const REVIEW_EVERY_MS = 500
/** How many idle sessions move at one time. Sessions with a statement do not wait for them. */
const REVIEWS_AT_ONCE = 16
/** How many sessions begin to log in for a coming move at one time, and the pause until the next do. */
const PREPARED_AT_ONCE = 32
const PREPARE_EVERY_MS = 50
/** How many unauthenticated connections are allowed, besides one for each session that the proxy may have. */
const SPARE_SOCKETS = 64
/** The round trips of a login to a database: one for TCP, three for SCRAM, and two for TLS. */
const LOGIN_ROUND_TRIPS = { plain: 4, tls: 6 }

export interface ProxyLimits {
  /** The most sessions at one time, of all processes on the port together. */
  readonly connections: number
  /** How long a transaction or a login waits for its tenant. */
  readonly holdMs: number
  /** How long a client may take from connecting to proving its password. */
  readonly loginMs: number
  /** How long transactions may go on when the proxy stops. */
  readonly drainMs: number
}

export const DEFAULT_LIMITS: ProxyLimits = { connections: 2000, holdMs: 15_000, loginMs: 15_000, drainMs: 10_000 }

export interface ProxyObserver {
  /** A transaction has waited in the proxy for this long, as during a move. */
  onHeld(ms: number): void
  /** A session has changed to another database. */
  onMove(): void
  /** The proxy has refused a login or ended a session. */
  onError(sqlstate: string): void
}

export interface ProxyOptions {
  /** The control plane's map of which database owns each range of tenants. */
  readonly routes: Routes
  readonly keyspace: ServedKeyspace
  /** The functions are called for each connection, so that what they return can be renewed. */
  readonly users: () => Users
  /** Waits until `users` is new enough for a login. @param isUnknown the role may have been created just now */
  readonly awaitUsers?: (isUnknown: boolean, signal: AbortSignal) => Promise<void>
  /** The rules of `pg_hba.conf` in this region. Undefined if the database does not show them. */
  readonly addressRules?: () => readonly AddressRule[] | undefined
  readonly clientTls?: { readonly context: () => SecureContext; readonly isRequired: boolean } | undefined
  /** Returns how to reach the database at the client address of a route. Default: directly, in plain text. */
  readonly wayTo?: (address: string) => Promise<Way>
  /** Returns the proxy's own role in that database. Without one, the connections that all sessions share use a session's. */
  readonly credentialsAt?: (address: string) => Promise<Credentials>
  /** The `host:port` of the proxies behind the same address. They get the cancel requests for sessions that this proxy lacks. */
  readonly peers?: readonly string[]
  readonly cancelAtSiblings?: CancelAtSiblings
  /** Returns the sum of `takenPlaces` of the other processes on the port. */
  readonly placesAtSiblings?: () => Promise<number>
  readonly limits?: Partial<ProxyLimits>
  readonly observer?: ProxyObserver
  /** Receives the times that clients have waited. Without a meter, the proxy measures nothing. */
  readonly meter?: ProxyMeter | undefined
  /** Collects statistics of statements, from which the dry run of a move tells which of them the move would affect. */
  readonly statements?: SeenStatements | undefined
  readonly log: Logger
}

/**
 * A server for PostgreSQL's wire protocol that routes each session to the regional database that owns its tenant. It serves
 * one keyspace (a sharded database). This class authenticates and limits connections, creates a `Session` for each, and
 * periodically lets idle sessions follow tenants that have moved. The caller makes `server` listen.
 */
export class PostgresProxy implements AsyncDisposable {
  readonly server: Server = createServer((socket) => void this.#accept(socket))
  readonly #options: ProxyOptions
  readonly #limits: ProxyLimits
  /** What all sessions share: the routes, the watches, and the cached schema. */
  readonly #destinations: Destinations
  readonly #cancels: Cancels
  readonly #proxyLogin: ProxyLogin | undefined
  readonly #sessions = new Set<Session>()
  /** Connections that have not proved a password, oldest first. */
  readonly #unauthenticated = new Set<Socket>()
  readonly #sockets = new Set<Socket>()
  readonly #stopping = new AbortController()
  readonly #reviews = setInterval(() => void this.#review(), REVIEW_EVERY_MS).unref()
  /** The number of logins that wait for their database. */
  #opening = 0
  #isReviewing = false
  #willPrepare = false

  constructor(options: ProxyOptions) {
    this.#options = options
    this.#limits = { ...DEFAULT_LIMITS, ...options.limits }
    const { keyspace, routes, meter } = options
    this.#destinations = new Destinations(
      keyspace,
      routes,
      () => this.#prepareSoon(),
      meter?.region,
      options.statements,
    )
    this.#cancels = new Cancels(options.peers ?? [], options.cancelAtSiblings)
    this.#proxyLogin = options.credentialsAt && new ProxyLogin(options.credentialsAt)
    // Accepting can fail, as when no file descriptor is free. The listener goes on.
    this.server.once('listening', () => this.server.on('error', (err) => options.log.warn({ err }, 'accept failed')))
  }

  get sessions(): number {
    return this.#sessions.size
  }

  /**
   * The `host:port` of the home, if the map has one.
   */
  get homeAddress(): string | undefined {
    const home = this.#destinations.find(this.#destinations.homeKey)
    return typeof home === 'string' ? undefined : home.clientAddress
  }

  /**
   * The number of sessions, and of logins that are becoming sessions.
   */
  get takenPlaces(): number {
    return this.#sessions.size + this.#opening
  }

  /**
   * Carries out a cancel request that another process on the same port has received. Returns whether a session has `key`, which
   * is here the request's process id and secret.
   */
  cancelOwn(key: Buffer, signal: AbortSignal): Promise<boolean> {
    return this.#cancels.cancelOwn(key, signal)
  }

  /** Takes no more connections, ends idle sessions, and lets transactions finish for `drainMs`. */
  async [Symbol.asyncDispose](): Promise<void> {
    const reason = new SqlError(SQLSTATE.ended, 'the proxy stops', 'Connect again.')
    const closed = new Promise((resolve) => this.server.close(resolve))
    this.#stopping.abort(reason)
    clearInterval(this.#reviews)
    for (const session of this.#sessions) session.stop(reason)
    const overdue = setTimeout(() => {
      for (const session of this.#sessions) session.end(reason)
      setImmediate(() => this.#sockets.forEach((socket) => socket.destroy()))
    }, this.#limits.drainMs)
    await closed
    clearTimeout(overdue)
    this.#destinations[Symbol.dispose]()
  }

  async #accept(socket: Socket): Promise<void> {
    const client = new Peer(socket)
    let log = this.#options.log.child({ client: socket.remoteAddress })
    this.#track(socket)
    try {
      const greeted = await this.#greet(client)
      if (greeted === undefined) return client.end()
      log = log.child({ user: greeted.startup.user })
      await this.#open(client, greeted.startup, greeted.keysFor, log)
    } catch (failure) {
      // If a database has refused the credentials, `atLogin` is the error in the form for a client that is still logging in.
      const error = failure instanceof LoginRefused ? failure.atLogin : failure
      client.end(error instanceof SqlError ? fatal(error) : undefined)
      // Load balancers connect and leave all the time.
      if (client.isClosed && !(error instanceof SqlError)) log.debug({ err: error }, 'client left before its login')
      else this.#reportError(log, error, 'login refused')
    }
  }

  /**
   * When unauthenticated connections fill the proxy, the oldest has to go. Refusing the newest would let idle sockets lock
   * everybody out.
   */
  #track(socket: Socket): void {
    if (this.#unauthenticated.size >= this.#limits.connections + SPARE_SOCKETS) {
      const [oldest = socket] = this.#unauthenticated
      this.#unauthenticated.delete(oldest.destroy())
    }
    this.#unauthenticated.add(socket)
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#unauthenticated.delete(socket)
      this.#sockets.delete(socket)
    })
  }

  /**
   * Reads the startup packet and authenticates the client. Returns undefined if the connection was a cancel request. `keysFor`
   * gives the SCRAM keys with which the proxy logs in to databases as this user.
   */
  #greet(client: Peer): Promise<{ startup: Startup; keysFor: KeysFor } | undefined> {
    const { users, awaitUsers, addressRules, clientTls } = this.#options
    const { loginMs } = this.#limits
    const plain = client.socket
    const greet = async (signal: AbortSignal) => {
      try {
        const opening = await readOpening(client, clientTls?.context(), signal, this.#destinations.keyNames.all)
        if (opening.kind === 'cancel') {
          await this.#cancels.carryOut(opening, signal)
          return undefined
        }
        if (clientTls?.isRequired === true && !(client.socket instanceof TLSSocket))
          throw new SqlError(
            SQLSTATE.loginRefused,
            'the proxy takes only connections with TLS',
            'Use sslmode=verify-full.',
          )
        const rules = addressRules?.()
        if (rules !== undefined) await checkAddress(client.socket, opening.user, rules)
        await awaitUsers?.(!users().has(opening.user), signal)
        const keysFor = await checkLogin(client, users(), opening.user, signal)
        this.#unauthenticated.delete(plain)
        return { startup: opening, keysFor }
      } catch (error) {
        // Only the time limit needs a new error. When the proxy stops, the signal's reason is an SqlError already.
        if (error !== signal.reason || error instanceof SqlError) throw error
        throw new SqlError(SQLSTATE.canceled, `the login took longer than ${formatMs(loginMs)}`)
      }
    }
    return withTimeLimit(systemClock, loginMs, greet, this.#stopping.signal)
  }

  /**
   * Logs an authenticated client in to the database of its tenant, or to the default one if it names none, and starts its
   * session.
   */
  async #open(client: Peer, startup: Startup, keysFor: KeysFor, log: Logger): Promise<void> {
    const { holdMs } = this.#limits
    const { wayTo = () => Promise.resolve({}), placesAtSiblings, observer, meter } = this.#options
    const { keyspace, tenant } = startup
    const destinations = this.#destinations
    const { name, database } = destinations.keyspace
    if (keyspace !== name && keyspace !== database)
      throw new SqlError(
        SQLSTATE.unknownDatabase,
        `the proxy serves no keyspace ${quoted(keyspace)}`,
        `Use ${name}/TENANT or ${name} as the name of the database.`,
      )
    const { takenPlaces } = this
    this.#refuseIfFull(takenPlaces)
    const key = tenant === undefined ? undefined : destinations.keyOf(tenant)
    // `watched` makes the database send a notice when a transaction writes a global table, which every region copies. `relayed`
    // tells the database that it is behind a proxy, whose help it needs to commit a transaction that writes both a tenant and
    // global rows.
    const parameters = new Map(startup.parameters)
      .set('database', asBytes(database))
      .set(GLOBAL_WRITES.watched, 'on')
      .set(MIXED.relayed, 'on')
    // `keyNames` are the settings that name the tenant: `meridian.key`, and the application's own name for it.
    if (tenant !== undefined) for (const setting of destinations.keyNames.all) parameters.set(setting, asBytes(tenant))
    const login = { parameters, keysFor, wayTo, proxyLogin: this.#proxyLogin }
    // A pool may time out and connect again. Its abandoned login must then free its place, and must not reach the database.
    using wanted = new LinkedAbort(this.#stopping.signal)
    const leave = (): void => wanted.abort(new Error('the client has left'))
    client.socket.once('close', leave)
    this.#opening++
    const open = async () => {
      // A login counts itself before it asks the siblings. So of two simultaneous logins in two processes, at least one sees the
      // other.
      if (placesAtSiblings !== undefined) this.#refuseIfFull(takenPlaces + (await placesAtSiblings()))
      wanted.signal.throwIfAborted()
      const startMs = systemClock.nowMs()
      // An `Upstream` is the session's connection to its present database. `forcedWarning` gives a warning for the client if an
      // operator has forced that database to accept writes in an emergency.
      const opened = await Upstream.open({ destinations, login, key, holdMs }, wanted.signal)
      const ms = systemClock.nowMs() - startMs
      return [opened, ms, await forcedWarning(destinations, opened.server.address, login, wanted.signal)] as const
    }
    const [upstream, ms, warning] = await open().finally(() => {
      this.#opening--
      client.socket.off('close', leave)
    })
    const { address, peer } = upstream.server
    const roundTrips = LOGIN_ROUND_TRIPS[peer.socket instanceof TLSSocket ? 'tls' : 'plain']
    // The meter records what the login has cost, but only for a session with a tenant.
    const counted = key === undefined ? undefined : { tenant: key, roundTrips, ms }
    const session: Session = new Session(client, destinations, upstream, {
      meter: meter && new SessionMeter(meter, destinations.link(address), counted),
      onHeld: (ms) => observer?.onHeld(ms),
      onRoute: (reason) => log.debug({ reason }, 'statement routed'),
      onMove: (from, to) => {
        observer?.onMove()
        log.debug({ from, to }, 'session moved')
      },
      onEnd: (error) => {
        this.#sessions.delete(session)
        this.#cancels.remove(cancelKey)
        if (error !== undefined) this.#reportError(log, error, 'session ended')
      },
    })
    const cancelKey = this.#cancels.add(session, upstream.server.processId)
    this.#sessions.add(session)
    if (warning !== undefined) client.socket.write(warning)
    session.start(cancelKey)
    if (this.#stopping.signal.aborted) session.end(this.#stopping.signal.reason)
  }

  #refuseIfFull(takenPlaces: number): void {
    const { connections } = this.#limits
    if (takenPlaces >= connections)
      throw new SqlError(SQLSTATE.tooManyConnections, `the proxy has its limit of ${connections} connections`)
  }

  #reportError(log: Logger, err: unknown, event: string): void {
    const isLost = err instanceof ConnectionLost
    const otherCode = isLost ? SQLSTATE.connectionFailure : SQLSTATE.internal
    this.#options.observer?.onError(err instanceof SqlError ? err.code : otherCode)
    if (err === this.#stopping.signal.reason) log.debug({ err }, event)
    else if (err instanceof SqlError || isLost) log.warn({ err }, event)
    else log.error({ err }, event)
  }

  /**
   * Prepares for moves that have begun: lets sessions log in early, a few at a time, to the databases that may get their
   * tenant.
   */
  #prepareSoon(): void {
    if (this.#willPrepare) return
    this.#willPrepare = true
    setTimeout(() => {
      this.#willPrepare = false
      // Give up the unused read leases on moving tenants, so that the move need not wait for this proxy.
      this.#destinations.releaseUnused()
      const begun = this.#sessions
        .values()
        .filter((session) => session.prepare())
        .take(PREPARED_AT_ONCE)
      if (begun.toArray().length === PREPARED_AT_ONCE) this.#prepareSoon()
    }, PREPARE_EVERY_MS).unref()
  }

  /** Checks that running transactions may still use their databases, and moves idle sessions whose tenant has left. */
  async #review(): Promise<void> {
    if (this.takenPlaces === 0) return this.#destinations.closeWatches()
    this.#destinations.closeUnusedWatches()
    this.#destinations.reopenWatches()
    for (const transaction of this.#destinations.running) transaction.review()
    this.#prepareSoon()
    if (this.#isReviewing) return
    this.#isReviewing = true
    await inParallel(this.#sessions, { concurrentMax: REVIEWS_AT_ONCE }, (session) => session.review())
    this.#isReviewing = false
  }
}
