import { LinkedAbort, systemClock, withTimeLimit } from '@meridian/loop'
import { formatMs, messageOf } from '@meridian/topology'
import type { Key, Token } from '@meridian/topology'
import type { Destination } from '../destinations.ts'
import { doubt, FENCE_EVERY_MS, isValid } from '../fence-watch.ts'
import type { ReadLease } from '../fence-watch.ts'
import { ServerConnection } from '../server-connection.ts'
import type { Row } from '../server-connection.ts'
import { SqlError, SQLSTATE } from '../wire/sql-error.ts'
import { awaitedLease, fenceWait } from './send-ahead.ts'
import { Permit } from './permit.ts'
import type { PermitEvents, PermitOptions } from './permit.ts'
import { restoreState, stateOf, stateQuestion } from './session-state.ts'
import type { SessionState } from './session-state.ts'
import type { StatementWatch } from './statement-watch.ts'

/** Pause between two attempts to connect, ms. */
const CONNECT_EVERY_MS = 200
/** Pause between two looks at a fence whose lease has ended, ms. */
const EXPIRED_EVERY_MS = 50
/** One step, such as a login, may take this share of the time for which a session is held. */
const STEP_SHARE = 1 / 3

export interface PlacementOptions extends PermitOptions {
  /** Undefined: no tenant. */
  readonly key: Key | undefined
}

/** Sends a batch to the new owner, where it waits for the fence. False if it has not run. */
export type Ahead = (wait: Buffer, permit: (events: PermitEvents) => Permit) => Promise<boolean>

/** A connection that is not in use, and the state in which it was left. */
interface Spare {
  readonly server: ServerConnection
  readonly had?: SessionState
}

/** Keeps a session in the database that owns its tenant. */
export class Placement {
  server: ServerConnection
  /** The answer of `server` to `stateQuestion`, until the session sends it something. */
  stateRows: readonly Row[] | undefined
  readonly #options: PlacementOptions
  #key: Key | undefined
  /** The key for which `server` was last right. */
  #placedKey: Key | undefined
  /** The version of the map for which nothing is to do. */
  #settledAt = -1
  /** What was found for that version. */
  #settled: { readonly key: Key; readonly lease: ReadLease } | undefined
  /** By address. Undefined if the login failed. */
  readonly #spares = new Map<string, Promise<Spare | undefined>>()
  /** Such a session keeps its spares. */
  #hasChangedTenant = false

  private constructor(server: ServerConnection, options: PlacementOptions) {
    this.server = server
    this.#options = options
    this.#placedKey = this.#key = options.key
  }

  /** Logs in at the owner, also while it is frozen. @throws SqlError for the client; the reason of `signal` */
  static async open(options: PlacementOptions, signal: AbortSignal): Promise<Placement> {
    const { destinations, key } = options
    const server = await hold(options, key, signal, async ({ clientAddress }) => {
      // A lost owner does not answer. To wait for it would add a whole step to the failover.
      using left = new LinkedAbort(signal)
      using _ = destinations.onChange(() => {
        const found = destinations.find(key)
        if (typeof found !== 'string' && found.clientAddress !== clientAddress)
          left.abort(new Error('the tenant has left it'))
      })
      return await logIn(options, clientAddress, stepsOf(options, left.signal))
    })
    return new Placement(server, options)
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

  /** True if a transaction may begin in `server`. */
  get isSettled(): boolean {
    const { destinations } = this.#options
    const last = this.#settled?.lease
    if (this.#settledAt === destinations.version && last?.isOpen === true && isValid(last)) return true
    const key = destinations.routedKey(this.#key)
    const found = destinations.find(key)
    if (typeof found === 'string' || found.frozen === true || found.clientAddress !== this.server.address) return false
    const lease = destinations.openLease(found, key)
    if (lease === undefined) return false
    this.#settled = { key, lease }
    this.#settledAt = destinations.version
    this.#placedKey = this.#key
    return true
  }

  /** For a transaction that begins after `isSettled`. */
  permit(events: PermitEvents): Permit {
    if (this.#settled === undefined) throw new Error('the session has no place yet')
    return new Permit(this.server, this.#settled.key, this.#settled.lease, this.#options, events)
  }

  /** For a transaction that has begun when the fence had the generation of `token`. Its answers wait for the read lease. */
  #permitAhead(key: Key, token: Token, events: PermitEvents): Permit {
    if (this.isSettled && this.#settled?.lease.token.generation === token.generation) return this.permit(events)
    return new Permit(this.server, key, awaitedLease(key, token), this.#options, events)
  }

  /** The fence has refused a write. All sessions of the shard wait until it is seen open again. */
  doubt(): void {
    if (this.#settled !== undefined) doubt(this.#settled.lease)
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
      if (!this.#hasChangedTenant) for (const address of this.#spares.keys()) this.#drop(address)
      return false
    }
    const cold = this.#standbys(found).filter((address) => !this.#spares.has(address))
    for (const address of cold) this.#spares.set(address, this.#take(address, this.steps(signal)).catch(ignore))
    return cold.length > 0
  }

  /** True if the tenant has left the database of `server`. */
  get isLeftBehind(): boolean {
    if (this.#key !== this.#placedKey || this.isSettled) return false
    const found = this.#options.destinations.find(this.#key)
    return typeof found !== 'string' && found.frozen !== true && found.clientAddress !== this.server.address
  }

  /**
   * Waits, and changes `server`, until `isSettled`. Only between transactions.
   *
   * @param onMove is called as soon as `server` is another one
   * @param ahead a batch that may be sent before the session is settled. Then this returns
   * @throws SqlError that ends the session; the reason of `signal`
   */
  async settle(watch: StatementWatch, onMove: () => void, signal: AbortSignal, ahead?: Ahead): Promise<void> {
    const { destinations } = this.#options
    // A session that changes its tenant often comes back.
    const mayReturn = this.#key !== this.#placedKey
    let state: SessionState | undefined
    let isWarm = false
    let failure: Error | undefined
    await hold(this.#options, this.#key, signal, async (destination, step) => {
      if (destination.frozen === true) {
        // The state takes a round trip to each database. The freeze has time for them.
        const standbys = isWarm ? [] : this.#standbys(destination)
        if (standbys.length > 0) {
          isWarm = true
          const reading = state ?? this.#readState(watch, step).catch(ignore)
          for (const address of standbys)
            this.#spares.set(address, this.#warm(address, reading, watch, step).catch(ignore))
          state = await reading
        }
        return { why: 'its range is frozen', pauseMs: this.#options.holdMs }
      }
      const key = destinations.routedKey(this.#key)
      const fence = destinations.watch(destination.clientAddress, this.#options.login)
      if (destinations.openLease(destination, key) === undefined) fence.look(key)
      if (destination.clientAddress !== this.server.address) {
        const opening = this.#take(destination.clientAddress, step)
        // Only waited for if the state can move.
        opening.catch(() => {})
        try {
          state ??= await this.#readState(watch, step)
        } catch (error) {
          opening.then(({ server }) => server.close(), ignore)
          throw error
        }
        const left = { server: this.server, had: state }
        this.server = await this.#restored(await opening, state, watch, step)
        onMove()
        if (mayReturn && !signal.aborted) this.#keep(left)
        else left.server.close()
        if (ahead !== undefined && !mayReturn && !this.isSettled && fence.failure === undefined) {
          // The answer needs a read lease, so that must not come a round trip later.
          using _ = setInterval(() => fence.look(key), FENCE_EVERY_MS)
          const wait = fenceWait(destinations.keyspace.keyType, key, destination.token, this.#options.holdMs)
          if (await ahead(wait, (events) => this.#permitAhead(key, destination.token, events))) return this.server
        }
      }
      if (this.server.peer.isClosed)
        throw new SqlError(
          SQLSTATE.connectionFailure,
          `the connection to the database at ${this.server.address} was lost`,
        )
      if (this.isSettled) return this.server
      if (fence.failure instanceof SqlError) throw fence.failure
      if (fence.leaseOf(key)?.state === 'expired')
        return { why: 'the database of its owner has no lease (see meridian status)', pauseMs: EXPIRED_EVERY_MS }
      failure = fence.failure ?? (fence.leaseOf(key) ? undefined : failure)
      return { why: failure?.message ?? 'its owner has not opened the fence', pauseMs: FENCE_EVERY_MS }
    })
  }

  /** @param isInMessage see `ServerConnection.close` */
  close(isInMessage: boolean): void {
    this.server.close(isInMessage)
    for (const address of this.#spares.keys()) this.#drop(address)
  }

  async #readState(watch: StatementWatch, step: Step): Promise<SessionState> {
    const [{ server, stateRows }, { typeLists }] = [this, this.#options.destinations]
    this.stateRows = undefined
    const ask = (limited: AbortSignal) => server.ask(stateQuestion(watch, typeLists, server.address), limited)
    const rows =
      stateRows ??
      (await step(ask).catch((error: unknown) => {
        throw cannotMove(`its database did not tell its state: ${messageOf(error)}`)
      }))
    typeLists.note(server.address, rows)
    const state = stateOf(rows, watch)
    if (state.obstacles.length > 0) throw cannotMove(`it has ${state.obstacles.join(' and ')}`)
    return state
  }

  #standbys(destination: Destination): string[] {
    const standbys = this.#options.destinations.standbys(destination)
    return standbys.filter((address) => address !== this.server.address)
  }

  /** A connection that can take the session over as it is. Without a state, it is only logged in. */
  async #warm(
    address: string,
    reading: SessionState | Promise<SessionState | undefined>,
    watch: StatementWatch,
    step: Step,
  ): Promise<Spare> {
    const spare = await this.#take(address, step)
    const had = await reading
    return had === undefined ? spare : { server: await this.#restored(spare, had, watch, step), had }
  }

  async #restored(
    { server, had }: Spare,
    state: SessionState,
    watch: StatementWatch,
    step: Step,
  ): Promise<ServerConnection> {
    if (had === state) return server
    try {
      await step((limited) =>
        restoreState(server, state, had, watch.unnamed, this.#options.destinations.typeLists, limited),
      )
      return server
    } catch (error) {
      server.close()
      throw error instanceof SqlError ? cannotMove(`the other database refuses its state: ${error.message}`) : error
    }
  }

  async #take(address: string, step: Step): Promise<Spare> {
    const kept = this.#spares.get(address)
    this.#spares.delete(address)
    const spare = await kept
    if (spare?.server.peer.isClosed === false) return spare
    return { server: await logIn(this.#options, address, step) }
  }

  #keep(spare: Spare): void {
    this.#spares.set(spare.server.address, Promise.resolve(spare))
  }

  #drop(address: string): void {
    void this.#spares.get(address)?.then((spare) => spare?.server.close())
    this.#spares.delete(address)
  }
}

/** Runs one exchange with a database under a time limit, so that a silent one does not use up the hold. */
type Step = <T>(call: (signal: AbortSignal) => Promise<T>) => Promise<T>

const stepsOf =
  ({ holdMs }: PlacementOptions, signal: AbortSignal): Step =>
  (call) =>
    withTimeLimit(systemClock, holdMs * STEP_SHARE, call, signal)

/** The watch logs in at the same time, so the first statement does not wait for that. */
function logIn({ destinations, login }: PlacementOptions, address: string, step: Step): Promise<ServerConnection> {
  destinations.watch(address, login)
  return step((limited) => ServerConnection.open(address, login, limited))
}

interface NotYet {
  readonly why: string
  readonly pauseMs: number
}

/** Repeats `attempt` with the present destination until it returns a connection, for at most `holdMs`. */
async function hold(
  options: PlacementOptions,
  key: Key | undefined,
  signal: AbortSignal,
  attempt: (destination: Destination, step: Step) => Promise<NotYet | ServerConnection>,
): Promise<ServerConnection> {
  const { destinations, holdMs } = options
  const endMs = systemClock.nowMs() + holdMs
  const step = stepsOf(options, signal)
  for (;;) {
    const { version } = destinations
    const found = destinations.find(key)
    if (typeof found !== 'string') destinations.link(found.clientAddress).region = found.region
    const notYet =
      typeof found === 'string'
        ? { why: found, pauseMs: holdMs }
        : await attempt(found, step).catch((error: unknown) => {
            if (error instanceof SqlError && error.code !== SQLSTATE.notNow) throw error
            return { why: `${found.clientAddress}: ${messageOf(error)}`, pauseMs: CONNECT_EVERY_MS }
          })
    if (notYet instanceof ServerConnection) return notYet
    const leftMs = endMs - systemClock.nowMs()
    if (leftMs <= 0)
      throw new SqlError(
        SQLSTATE.notNow,
        `the tenant was not available for ${formatMs(holdMs)}: ${notYet.why}`,
        'Nothing of the waiting transaction has run. Connect again; if that fails too, see: meridian status',
      )
    if (version === destinations.version) await destinations.changed(Math.min(notYet.pauseMs, leftMs), signal)
    signal.throwIfAborted()
  }
}

const ignore = (): undefined => undefined

const cannotMove = (why: string): SqlError =>
  new SqlError(
    SQLSTATE.ended,
    `the tenant is in another database, and the session cannot follow: ${why}`,
    'Connect again.',
  )
