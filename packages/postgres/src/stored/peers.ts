import { InterruptibleSleep, unlessAborted } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { getOrInsert, MeridianError, messageOf } from '@meridian/topology'
import type { NodeId } from '@meridian/topology'
import type { Client } from 'pg'
import type { DatabaseAddress } from '../db/address.ts'
import type { ConnectOptions, Database } from '../db/connection.ts'
import { Connections, connectUntil } from '../db/connections.ts'
import { observe } from './observe.ts'
import type { DatabaseState, Forced } from './state.ts'

// Polls the replication state of another region's database: its slots, subscriptions, and the ranges of tenants that it has. Each
// database is managed by a process, its agent, which runs one `Peer` for every other database and plans its work from their
// states. Agents learn about each other only in this way. A node is a database with its agent.

const APPLICATION_NAME = 'meridian peer'
const POLL_EVERY_MS = 1_000
const FAST_POLL_MS = 200
const ANSWER_MS_MAX = 5_000

export interface PeerOptions {
  readonly node: NodeId
  readonly address: DatabaseAddress
  readonly clock: Clock
  readonly log: Logger
  /** Whether the agent is waiting for a change in that database. If so, it is polled more often. */
  readonly isAwaited: () => boolean
  /** Called after each poll, whether it has succeeded or failed. */
  readonly onRead: () => void
}

/** One other database. {@link Peer.run} polls it until its signal aborts, and {@link Peer.use} runs other queries there. */
export class Peer {
  /**
   * The result of the last poll. A string says why the database does not answer, and undefined means that a poll is
   * pending.
   */
  state: DatabaseState | string | undefined
  /** The system identifier of the peer's server, when it last answered. */
  system: string | undefined
  /** Whether the first poll has ended, with or without a response. */
  wasAsked = false
  readonly #options: PeerOptions
  readonly #sleep: InterruptibleSleep
  /** Counts the calls of {@link forget}. A poll during which the count has changed does not set `state`. */
  #forgetCount = 0
  /** The `host:port` of the last successful connection. */
  #lastHost = ''
  #forced: { readonly order: Forced; readonly untilMs: number } | undefined
  /** The controller of {@link silence}. Each failed poll aborts it, and replaces it with a new one. */
  #nextFailure = new AbortController()
  /** The callers of {@link pollAgain} that wait for a poll to begin. */
  readonly #waiting: ((state: Peer['state']) => void)[] = []
  readonly #pools = new Map<ConnectOptions, Connections>()

  constructor(options: PeerOptions) {
    this.#options = options
    this.#sleep = new InterruptibleSleep(options.clock)
  }

  /**
   * The peer's address, with its hosts reordered so that the one that answered most recently comes first. The order matters, because
   * libpq tries no further host after one that accepts a connection and then closes it.
   */
  get address(): DatabaseAddress {
    const { address } = this.#options
    const isLastHost = ({ host, port }: DatabaseAddress['hosts'][number]): number =>
      Number(`${host}:${port}` === this.#lastHost)
    return { ...address, hosts: address.hosts.toSorted((a, b) => isLastHost(b) - isLastHost(a)) }
  }

  /**
   * The running use (order) of the command `force-open`, with which an operator has let the peer write without the cluster for a
   * limited time. It is returned until that time ends, even if the peer has stopped answering, because the peer may still be
   * writing.
   */
  get forced(): Forced | undefined {
    return this.#forced && this.#options.clock.nowMs() < this.#forced.untilMs ? this.#forced.order : undefined
  }

  /** A signal that aborts the next time a poll fails. Callers use it to cancel their own queries to this peer. */
  get silence(): AbortSignal {
    return this.#nextFailure.signal
  }

  /**
   * Runs `work` on a pooled connection to the peer. It fails at once if the last poll has failed, or as soon as one does.
   *
   * @param options a constant of the caller: each such object has a pool of its own
   * @param signal closes the connections of that pool, so it must last as long as the caller does
   */
  async use<T>(options: ConnectOptions, work: (db: Database) => Promise<T>, signal: AbortSignal): Promise<T> {
    if (typeof this.state === 'string') throw new Error(`the database of ${this.#options.node} does not answer`)
    const open = (): Promise<Client> =>
      connectUntil(this.address, { applicationName: APPLICATION_NAME, ...options }, signal)
    return await getOrInsert(this.#pools, options, () => new Connections(open)).use(work, this.silence)
  }

  /** Discards the state, and the result of a running poll, as too old to decide by. Then polls again. */
  forget(): void {
    this.#forgetCount += 1
    if (typeof this.state === 'object') this.state = undefined
    this.wake()
  }

  /** Polls again now. */
  wake(): void {
    this.#sleep.interrupt()
  }

  /**
   * The result of a poll that begins after this call. Undefined if the result is discarded.
   *
   * @throws the reason of `signal`
   */
  pollAgain(signal: AbortSignal): Promise<Peer['state']> {
    const polled = new Promise<Peer['state']>((resolve) => this.#waiting.push(resolve))
    this.wake()
    return unlessAborted(polled, signal)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { node, clock, log, isAwaited, onRead } = this.#options
    const options = {
      applicationName: APPLICATION_NAME,
      connectTimeoutMs: ANSWER_MS_MAX,
      statementTimeoutMs: ANSWER_MS_MAX,
    }
    const connections = new Connections(async () => {
      const client = await connectUntil(this.address, options, signal)
      this.#lastHost = `${client.host}:${client.port}`
      return client
    })
    for (;;) {
      const forgetCountAtStart = this.#forgetCount
      const waiting = this.#waiting.splice(0)
      try {
        const state = await connections.use(observe)
        // `node` is null in a database in which no agent has run yet.
        if (state.node !== null && state.node !== node)
          throw new MeridianError('CONFIG_INVALID', `its URL leads to the database of ${state.node}`)
        this.system = state.system
        const order = state.forced ?? undefined
        // Convert the end from the peer's clock to this process's clock.
        this.#forced = order && { order, untilMs: clock.nowMs() + order.untilMs - state.nowMs }
        if (forgetCountAtStart === this.#forgetCount) this.state = state
      } catch (error) {
        signal.throwIfAborted()
        if (typeof this.state !== 'string') log.warn({ err: error, peer: node }, 'another database does not answer')
        this.state = messageOf(error)
        this.#nextFailure.abort(error)
        this.#nextFailure = new AbortController()
      }
      this.wasAsked = true
      for (const resolve of waiting) resolve(this.state)
      onRead()
      await this.#sleep.wait(typeof this.state === 'object' && isAwaited() ? FAST_POLL_MS : POLL_EVERY_MS, signal)
    }
  }
}

/** One database of a node pool (the databases that share a set of tenants), and how it reaches the others. */
export interface PoolMember {
  readonly nodeId: NodeId
  readonly database: DatabaseAddress
  /** The databases of the pool in all other regions. The agent and its database both connect to them. */
  readonly peers: ReadonlyMap<NodeId, DatabaseAddress>
  readonly clock: Clock
  readonly log: Logger
}
