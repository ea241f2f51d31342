// Holds a client session's connection to its present database (`server`), and replaces that connection when the session has to
// move: because it has changed its tenant, or the tenant has got another owner. `proxy.ts` opens an `Upstream` at the login.
// Before a transaction, the session checks `isSettled`. If that is false, it calls `settle`, which repeats these steps:
// 1. Wait until the tenant has an owner, and its writes are not frozen.
// 2. If the owner is another database, read the session's state (settings and prepared statements), and restore it there.
// 3. Wait until the owner's fence is open, and the proxy has a read lease.
//
// The map (`destinations`) says which database owns a key (an encoded tenant). The fence is that database's own check of
// ownership, which is open while it accepts the tenant's writes. A read lease is the database's short-lived promise to this
// proxy that it still owns the tenant. A transfer freezes the tenant's writes, and then makes a standby (a region with a
// replica) the owner. A token identifies one period of ownership, and its generation rises with each new owner. Spares are idle
// connections to other databases.

import { isDeepStrictEqual } from 'node:util'
import { LinkedAbort, unlessAborted } from '@meridian/loop'
import { messageOf } from '@meridian/topology'
import type { Key, Token } from '@meridian/topology'
import type { Destination } from '../destinations.ts'
import { doubt, FENCE_EVERY_MS, isValid } from '../fence-watch.ts'
import type { FenceWatch, ReadLease } from '../fence-watch.ts'
import type { MoveWaits } from '../meter/session-meter.ts'
import { awaitCatalog } from '../routing/facts/catalog.ts'
import { closeStatement } from '../server-connection.ts'
import type { Row, ServerConnection } from '../server-connection.ts'
import type { StatementWatch } from '../sql/statement-watch.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { hold, logIn, stepsOf } from './hold.ts'
import type { NotYet, Step } from './hold.ts'
import { hasSameSchema } from './known-state.ts'
import type { KnownState } from './known-state.ts'
import { askOwn, beginOwn, DISCARD_SEQUENCES, ROLLBACK } from './own-queries.ts'
import { Permit } from './permit.ts'
import type { PermitEvents, PermitOptions } from './permit.ts'
import { awaitedLease, fenceWait, fenceWarmUp } from './replay/send-ahead.ts'
import { hasShortTimeout, resetTo, restoreState, stateOf, stateQuestion } from './session-state.ts'
import type { SessionState } from './session-state.ts'
import { Spares } from './spares.ts'
import type { Spare } from './spares.ts'

/** Pause between two polls of a fence whose lease has ended, ms. */
const EXPIRED_EVERY_MS = 50

export interface UpstreamOptions extends PermitOptions {
  /** The tenant of the login, or undefined if it names none. */
  readonly key: Key | undefined
}

/**
 * Sends the client's waiting messages to the new owner behind `wait`, a query that waits there for the fence to open
 * (`replay/send-ahead.ts`). Resolves to false if they have not run.
 */
export type Ahead = (wait: Buffer, permit: (events: PermitEvents) => Permit) => Promise<boolean>

/** The state of one call of `settle`. */
interface SettleState {
  /** The first six fields are the arguments of `settle`. */
  readonly watch: StatementWatch
  readonly onMove: (left: ServerConnection) => void
  readonly signal: AbortSignal
  readonly ahead: Ahead | undefined
  readonly interruption: AbortSignal | undefined
  readonly needsUnnamed: boolean
  /** The session moves because it has changed its tenant. Such a session often comes back, so the old connection is kept. */
  readonly mayReturn: boolean
  /** The session's state, once it has been read. */
  state?: SessionState | undefined
  /** Set if `state` was known without asking the database. */
  known?: KnownState | undefined
  /** The spare connections to the standbys have got the session's state. */
  isWarm?: boolean
  /** Why the fence could not be read. */
  failure?: Error | undefined
}

/** Keeps a session in the database that owns its tenant. */
export class Upstream {
  server: ServerConnection
  /** The Parse of each statement of the client that `server` has not prepared. The unnamed one has the empty name. */
  missing = new Map<string, Buffer>()
  /** The state that the session has brought to `server`, until something may have changed it. */
  known: KnownState | undefined
  /** For the latency meter: whether the last move had to wait for reading the state, and for restoring it. */
  lastMove: MoveWaits = { hasRead: false, hasRestored: false }
  #stateRows: readonly Row[] | undefined
  readonly #options: UpstreamOptions
  #key: Key | undefined
  /** The key for which the session was last found in the right database. */
  #placedKey: Key | undefined
  /** The version of the map at which the session was last found in the right database. -1 forces a new check. */
  #settledAt = -1
  /** The key and the read lease that were found at `#settledAt`. */
  #settled: { readonly key: Key; readonly lease: ReadLease } | undefined
  readonly #spares = new Spares()
  /** A session that has changed its tenant keeps its spare connections. */
  #hasChangedTenant = false

  private constructor(server: ServerConnection, options: UpstreamOptions) {
    this.server = server
    this.#options = options
    this.#placedKey = this.#key = options.key
  }

  /** Logs in at the tenant's owner, even while the tenant is frozen. @throws SqlError for the client; the reason of `signal` */
  static async open(options: UpstreamOptions, signal: AbortSignal): Promise<Upstream> {
    const { destinations, key } = options
    const server = await hold(options, key, signal, async ({ clientAddress }) => {
      // Abort the login as soon as the map shows another owner. A lost owner does not answer, and waiting for the login's time
      // limit would prolong the failover.
      using left = new LinkedAbort(signal)
      using _ = destinations.onChange(() => {
        const found = destinations.find(key)
        if (typeof found !== 'string' && found.clientAddress !== clientAddress)
          left.abort(new Error('the tenant has left it'))
      })
      const step = stepsOf(options, left.signal)
      const opened = await logIn(options, clientAddress, step)
      // The proxy needs the database's schema (its catalog) to route the session's statements.
      await awaitCatalog(options, clientAddress, left.signal).catch((error: unknown) => {
        opened.close()
        throw error
      })
      return opened
    })
    return new Upstream(server, options)
  }

  get options(): PermitOptions {
    return this.#options
  }

  get key(): Key | undefined {
    return this.#key
  }

  set key(key: Key | undefined) {
    if (key === this.#key) return
    this.#hasChangedTenant = true
    this.#key = key
    this.#settledAt = -1
  }

  /**
   * True if a transaction may begin in `server`: that database owns the key, no move has frozen it, and the read lease is
   * valid.
   */
  get isSettled(): boolean {
    const { destinations } = this.#options
    const last = this.#settled?.lease
    // The last result still holds if the map is unchanged, and its lease is valid and lets transactions begin (`isOpen`).
    if (this.#settledAt === destinations.version && last?.isOpen === true && isValid(last)) return true
    const key = destinations.routedKey(this.#key)
    const found = destinations.find(key)
    if (typeof found === 'string' || found.frozen === true || found.clientAddress !== this.server.address) return false
    const lease = destinations.openLease(found, key, this.server)
    if (lease === undefined) return false
    this.#settled = { key, lease }
    this.#settledAt = destinations.version
    this.#placedKey = this.#key
    return true
  }

  /** Returns the right to use `server` for a transaction that begins now. `isSettled` must have been true. */
  permit(events: PermitEvents): Permit {
    if (this.#settled === undefined) throw new Error('the session has no place yet')
    return new Permit(this.server, this.#settled.key, this.#settled.lease, this.#options, events)
  }

  /**
   * Returns the permit for a transaction that was sent ahead, and has begun when the fence opened with the generation of
   * `token`. If the proxy has no read lease of that generation yet, the responses wait for one.
   */
  #permitAhead(key: Key, token: Token, events: PermitEvents): Permit {
    if (this.isSettled && this.#settled?.lease.token.generation === token.generation) return this.permit(events)
    return new Permit(this.server, key, awaitedLease(key, token), this.#options, events)
  }

  /** Notes that the fence has refused a write. All sessions that share the lease wait until the fence is seen open again. */
  doubt(): void {
    if (this.#settled !== undefined) doubt(this.#settled.lease)
  }

  /** Whether the session is in its proper database, `key` belongs in another, and neither is frozen for a move. */
  isOwnedElsewhere(key: Key): boolean {
    const [own, other] = [this.#key, key].map((each) => this.#options.destinations.find(each))
    if (typeof own !== 'object' || typeof other !== 'object' || own.frozen === true || other.frozen === true)
      return false
    return own.clientAddress === this.server.address && other.clientAddress !== this.server.address
  }

  /** Waits until the map has a database for the key, and shows no freeze. @throws as `settle` */
  async awaitRoute(signal: AbortSignal, interruption?: AbortSignal): Promise<void> {
    this.server.keepAwake()
    await hold(
      this.#options,
      this.#key,
      signal,
      ({ frozen }) => Promise.resolve(frozen === true ? this.#frozen : this.server),
      interruption,
    )
  }

  /** Runs exchanges with the database, each under its time limit. */
  steps(signal: AbortSignal): Step {
    return stepsOf(this.#options, signal)
  }

  /**
   * Logs in to the standbys once a transfer has begun: that takes six round trips, and the session will need one of them. Closes
   * those connections when the transfer is over.
   *
   * @returns whether it has begun a login
   */
  prepare(signal: AbortSignal): boolean {
    const { destinations } = this.#options
    const found = destinations.find(this.#key)
    if (typeof found === 'string' || found.clientAddress !== this.server.address) return false
    if (found.frozen !== true && !destinations.isMoving(this.#key)) {
      if (!this.#hasChangedTenant) this.#spares.close()
      return false
    }
    // Only the standbys without a spare connection need a login.
    const cold = this.#standbys(found).filter((address) => !this.#spares.has(address))
    for (const address of cold) this.#spares.keep(address, this.#connectEarly(address, this.steps(signal)))
    return cold.length > 0
  }

  /** True if the tenant has left the database of `server`. */
  get isLeftBehind(): boolean {
    // If the session has changed its tenant since it was last in the right database, it moves at its next statement anyway.
    if (this.#key !== this.#placedKey || this.isSettled) return false
    const found = this.#options.destinations.find(this.#key)
    return typeof found !== 'string' && found.frozen !== true && found.clientAddress !== this.server.address
  }

  /**
   * Waits, and changes `server`, until `isSettled`. Call it only between transactions.
   *
   * @param watch what the proxy has read from the session's statements, such as the names of its settings
   * @param onMove called with the former connection as soon as `server` has changed
   * @param ahead may send the client's waiting messages before the session is settled. If they run, this returns at once
   * @param interruption ends the wait between two attempts, and leaves the connection usable
   * @param needsUnnamed the unnamed statement must exist on arrival, instead of being prepared at its next use
   * @throws SqlError that ends the session; the reason of `signal`
   */
  async settle(
    watch: StatementWatch,
    onMove: SettleState['onMove'],
    signal: AbortSignal,
    ahead?: Ahead,
    interruption?: AbortSignal,
    needsUnnamed = false,
  ): Promise<void> {
    const settling: SettleState = {
      watch,
      onMove,
      signal,
      ahead,
      interruption,
      needsUnnamed,
      mayReturn: this.#key !== this.#placedKey,
    }
    // `keepAwake`, here and below, stops the database's idle timeouts, which could otherwise end a connection that waits.
    const { destinations, login } = this.#options
    this.server.keepAwake()
    const attempt = async (destination: Destination, step: Step): Promise<NotYet | ServerConnection> => {
      if (destination.frozen === true) return this.#waitOutFreeze(settling, destination, step)
      const key = destinations.routedKey(this.#key)
      const fence = destinations.watch(destination.clientAddress, login)
      // Ask for the read lease now, so that it arrives while the session moves.
      if (destinations.openLease(destination, key) === undefined) fence.poll(key)
      if (destination.clientAddress !== this.server.address) {
        await this.#moveTo(settling, destination.clientAddress, step)
        if (await this.#sendAhead(settling, destination, fence, key)) return this.server
      }
      return this.#waitForFence(settling, fence, key)
    }
    // `hold` repeats the attempt for at most `holdMs`, until it returns a connection. A `NotYet` says why it has to wait.
    await hold(this.#options, this.#key, signal, attempt, interruption)
  }

  /** Whether the session can leave its database without asking for its state. */
  get knowsState(): boolean {
    return this.known !== undefined && hasSameSchema(this.known, this.server.address, this.#options)
  }

  /** Caches the result of `stateQuestion` (`session-state.ts`), the query for the session's state, until `forgetState`. */
  noteState(rows: readonly Row[]): void {
    this.#stateRows = rows
  }

  /** Drops the cached state, because the session sends something to `server`. */
  forgetState(): void {
    this.#stateRows = undefined
  }

  /** Closes all connections. @param isInMessage only a part of a message was sent, so no Terminate may follow */
  close(isInMessage: boolean): void {
    this.server.close(isInMessage)
    this.#spares.close()
  }

  /**
   * Copies the session's state to the standbys while the tenant is frozen, because one of them is about to become the owner.
   * The session has to wait during the freeze anyway, so this round trip costs it nothing.
   */
  async #waitOutFreeze(settling: SettleState, destination: Destination, step: Step): Promise<NotYet> {
    const standbys = settling.isWarm === true ? [] : this.#standbys(destination)
    if (standbys.length > 0) {
      settling.isWarm = true
      const reading = settling.state ?? this.#readState(settling, step).catch(ignore)
      for (const address of standbys) this.#spares.keep(address, this.#warm(address, reading, settling.watch, step))
      settling.state = await reading
    }
    return this.#frozen
  }

  get #frozen(): NotYet {
    return { why: 'its range is frozen', pauseMs: this.#options.holdMs }
  }

  /** Moves the session: connects to `address`, restores the session's state there, and makes that connection `server`. */
  async #moveTo(settling: SettleState, address: string, step: Step): Promise<void> {
    const { watch } = settling
    const opening = this.#connect(address, step)
    // The login runs while the state is read. If that reading fails, nobody awaits the login, so its rejection is handled here.
    opening.catch(() => {})
    const giveUp = (error: unknown): never => {
      opening.then(({ server }) => server.close(), ignore)
      throw error
    }
    const hasRows = this.#stateRows !== undefined
    const state = (settling.state ??= await this.#readState(settling, step).catch(giveUp))
    const opened = await unlessAborted(opening, settling.interruption ?? settling.signal).catch(giveUp)
    // The client rarely uses the unnamed statement again, so it is not restored now. Its Parse is sent with its next Bind, if
    // any.
    const deferred = settling.mayReturn && !settling.needsUnnamed ? watch.unnamed : undefined
    const restored = await this.#restore(opened, state, deferred ? undefined : watch.unnamed, step)
    const { server, missing } = restored
    this.lastMove = { hasRead: !hasRows && settling.known === undefined, hasRestored: restored !== opened }
    // The empty name is that of the unnamed statement. It is not carried over to the spare that the old connection becomes.
    this.missing.delete('')
    if (deferred !== undefined) missing.set('', deferred)
    const left = { server: this.server, had: state, missing: this.missing }
    this.server = server
    this.missing = missing
    // Keeping the state known (`known-state.ts`) needs an analysis of each statement, which pays off only for a session that
    // changes its database often.
    const catalogJson = this.#options.destinations.catalog.json
    this.known = settling.mayReturn ? { state, catalogJson, mayHaveIds: false } : undefined
    settling.onMove(left.server)
    if (settling.mayReturn && !settling.signal.aborted)
      this.#spares.keep(left.server.address, this.#leave(left, state, settling.known, step))
    else left.server.close()
  }

  /**
   * Resets the connection that the session leaves, so that it can be kept as a spare. It must keep nothing that `state` lacks,
   * such as the value of `currval`, or a setting whose name the proxy does not know. The reset is normally sent without waiting
   * for its response: if the session returns at once, the database still runs the reset first.
   *
   * @param known set if the connection has no other settings than those of `state`
   */
  #leave(left: Spare, state: SessionState, known: KnownState | undefined, step: Step): Promise<Spare> {
    // A `statement_timeout` below a second could cancel a reset in the background, so this one is awaited.
    if (hasShortTimeout(state)) return this.#reset(left, state, undefined, step)
    // With a known state, only the unnamed statement and the values of `currval` (`mayHaveIds`) can be left over.
    if (known === undefined) left.server.sendInBackground(resetTo(left.server, state))
    else left.server.sendInBackground([closeStatement(''), ...(known.mayHaveIds ? [DISCARD_SEQUENCES] : [])])
    left.server.keepAwake()
    return Promise.resolve(left)
  }

  /** Sends the waiting batch to the new owner before its fence is open, if that is allowed. Returns whether the batch has run. */
  async #sendAhead(
    { ahead, mayReturn }: SettleState,
    { token }: Destination,
    fence: FenceWatch,
    key: Key,
  ): Promise<boolean> {
    // Sending ahead shortens the pause of a tenant's move, so it is not for a session that has only changed its tenant
    // (`mayReturn`). The fence must be readable, because the response will wait for a read lease, which only a poll can get.
    if (ahead === undefined || mayReturn || this.isSettled || fence.failure !== undefined) return false
    if (this.server.hasBackgroundRequest) return false
    const { destinations, holdMs } = this.#options
    // The batch's response may pass only under a read lease. Polling meanwhile keeps that lease from coming a round trip later.
    using _ = setInterval(() => fence.poll(key), FENCE_EVERY_MS)
    const wait = fenceWait(this.server, destinations.keyspace.keyType, key, token, holdMs)
    return await ahead(wait, (events) => this.#permitAhead(key, token, events))
  }

  /** Returns `server` if the session is settled, and otherwise why it has to wait. Throws if waiting cannot help. */
  #waitForFence(settling: SettleState, fence: FenceWatch, key: Key): NotYet | ServerConnection {
    const { server } = this
    if (server.peer.isClosed)
      throw new SqlError(SQLSTATE.connectionFailure, `the connection to the database at ${server.address} was lost`)
    if (this.isSettled) return server
    if (fence.failure instanceof SqlError) throw fence.failure
    // The connection that polls the fence can log in neither with the proxy's role nor with this session's: `keysFor` stands
    // for this session's credentials, and `refusedKeys` for those that were refused. Only the login of a new session can open
    // it again.
    if (fence.refusedKeys === this.#options.login.keysFor) throw fence.failure?.cause
    // `expired` refers to the database's own lease, its time-limited right to write, and not to the read lease.
    if (fence.leaseOf(key)?.state === 'expired')
      return {
        why: 'the database of its owner has no lease (see meridian status, and meridian postgres force-open)',
        pauseMs: EXPIRED_EVERY_MS,
      }
    // The last failure is remembered for the error message while a new connection to the fence has no result yet.
    settling.failure = fence.failure ?? (fence.leaseOf(key) ? undefined : settling.failure)
    return { why: settling.failure?.message ?? 'its owner has not opened the fence', pauseMs: FENCE_EVERY_MS }
  }

  /**
   * Returns the session's state: the known one, the cached rows, or the result of a new query. Throws if the session has an
   * obstacle, something that cannot be recreated in another database, such as a temporary table.
   */
  async #readState(settling: SettleState, step: Step): Promise<SessionState> {
    const { watch } = settling
    const [{ server }, stateRows, { typeLists }] = [this, this.#stateRows, this.#options.destinations]
    this.forgetState()
    // While a cancel request is on its way, the state is queried even if it is known. The query waits for that request, which
    // could otherwise hit the reset of the connection.
    settling.known = this.knowsState && !server.isCanceling ? this.known : undefined
    // Each call of `settle` needs an object of its own, by which `#restore` recognizes the connections that it has prepared.
    if (settling.known !== undefined) return { ...settling.known.state }
    const ask = (limited: AbortSignal) =>
      askOwn(server, limited, () => server.ask(stateQuestion(watch, typeLists, server), limited))
    const rows =
      stateRows ??
      (await step(ask).catch((error: unknown) => {
        throw cannotMove(`its database did not report its state: ${messageOf(error)}`)
      }))
    // The rows also list the database's user-defined types, whose OIDs the proxy translates after the move.
    typeLists.note(server.address, rows)
    server.keepAwake()
    const state = stateOf(rows, watch, this.missing)
    if (state.obstacles.length > 0) throw cannotMove(`it has ${state.obstacles.join(' and ')}`)
    return state
  }

  #standbys(destination: Destination): string[] {
    const standbys = this.#options.destinations.standbys(destination)
    return standbys.filter((address) => address !== this.server.address)
  }

  /** Returns a connection that can take the session over as it is. Without a state, it is only logged in. */
  async #warm(
    address: string,
    reading: SessionState | Promise<SessionState | undefined>,
    watch: StatementWatch,
    step: Step,
  ): Promise<Spare> {
    const spare = await this.#connect(address, step)
    const had = await reading
    return had === undefined ? spare : await this.#restore(spare, had, watch.unnamed, step)
  }

  /** Gives a connection the session's state. Returns the same `spare` object if the connection has that state already. */
  async #restore(spare: Spare, state: SessionState, unnamed: Buffer | undefined, step: Step): Promise<Spare> {
    // `had` is the state that the spare was last given. An equal state is enough only if no unnamed statement has to be
    // prepared, and the proxy has a current list of that database's type OIDs, which the reset would otherwise read.
    const hasTypes = this.#options.destinations.typeLists.isCurrent(spare.server.address)
    const isSame = spare.had === state || (unnamed === undefined && hasTypes && isDeepStrictEqual(spare.had, state))
    return isSame ? spare : await this.#reset(spare, state, unnamed, step)
  }

  async #reset(
    { server, had, missing }: Spare,
    state: SessionState,
    unnamed: Buffer | undefined,
    step: Step,
  ): Promise<Spare> {
    // `has` lists the prepared statements that the connection really has. `left` lists those that it cannot prepare now.
    const has = new Map([...(had?.prepared ?? [])].filter(([name]) => !missing.has(name)))
    const { typeLists } = this.#options.destinations
    try {
      const left = await step((limited) => restoreState(server, state, has, unnamed, typeLists, limited))
      server.keepAwake()
      return { server, had: state, missing: left }
    } catch (error) {
      server.close()
      throw error instanceof SqlError ? cannotMove(`the other database refuses its state: ${error.message}`) : error
    }
  }

  /** Connects to a standby, and runs the queries that are slow only the first time. */
  async #connectEarly(address: string, step: Step): Promise<Spare> {
    const spare = await this.#connect(address, step)
    const [{ server }, { destinations }] = [spare, this.#options]
    const warmUp = fenceWarmUp(destinations.keyspace.keyType, destinations.routedKey(this.#key))
    const messages = [...beginOwn(server), destinations.typeLists.question(address), warmUp, ROLLBACK]
    try {
      await step((limited) => askOwn(server, limited, () => server.ask(messages, limited)))
    } catch (error) {
      server.close()
      throw error
    }
    server.keepAwake()
    return spare
  }

  #connect(address: string, step: Step): Promise<Spare> {
    return this.#spares.take(address, () => logIn(this.#options, address, step))
  }
}

const ignore = (): undefined => undefined

const cannotMove = (why: string): SqlError =>
  new SqlError(
    SQLSTATE.ended,
    `the tenant is in another database, and the session cannot follow: ${why}`,
    'Connect again.',
  )
