import { randomBytes } from 'node:crypto'
import { openNatsBus } from '@meridian/feed/nats'
import { aborted, LinkedAbort, silentLogger, systemClock, withTimeLimit } from '@meridian/loop'
import { formatMs, GLOBAL_STREAM, MeridianError } from '@meridian/topology'
import { Failures } from './failures.ts'
import { MeridianClient } from './meridian-client.ts'
import type { ClientOptions } from './meridian-client.ts'
import { silentBus } from './silent-bus.ts'

/** How long connecting to NATS may take before the map is listed instead, ms. */
const BUS_CONNECT_MS = 1000

export interface OpenOptions extends Omit<ClientOptions, 'bus' | 'name'> {
  /** `nats://host:port` of the own region. Empty: the map is listed from `servers` instead of followed. */
  readonly nats: readonly string[]
  /** Shown by NATS and by `meridian laggards`. Default: a random one. */
  readonly name?: string | undefined
  /** Closed with the client. */
  readonly owned?: Disposable | undefined
}

/** A client that has its own bus, and knows why its map does not arrive. Applications get one from `connect`. */
export class ConnectedClient extends MeridianClient {
  readonly #options: ClientOptions & Pick<OpenOptions, 'owned'>
  readonly #failures: Failures
  #closed: Promise<void> | undefined

  private constructor(options: ClientOptions & Pick<OpenOptions, 'owned'>, failures: Failures) {
    super(options)
    this.#options = options
    this.#failures = failures
  }

  /** Does not wait for the map. @throws MeridianError CONFIG_INVALID for a wrong address in `nats` */
  static async open(options: OpenOptions): Promise<ConnectedClient> {
    const { nats, dialling, name = `client-${randomBytes(4).toString('hex')}` } = options
    const failures = new Failures()
    const log = failures.watching(options.log ?? silentLogger)
    if (nats.length === 0) return new ConnectedClient({ ...options, log, bus: silentBus, name: null }, failures)
    const bus = await openNatsBus({ servers: nats, name, log, tls: dialling?.tls, connectWaitMs: BUS_CONNECT_MS })
    return new ConnectedClient({ ...options, log, bus, name }, failures)
  }

  /** The latest failure in the background, such as a server that does not answer. */
  get lastFailure(): string | undefined {
    return this.#failures.last
  }

  /** Waits for the global map. False if it did not arrive in time; rejects with the signal's reason. */
  hasMap(withinMs: number, signal: AbortSignal): Promise<boolean> {
    return arrived(this.router.follower(GLOBAL_STREAM)?.synced ?? Promise.resolve(), withinMs, signal)
  }

  /** As `hasMap`, for the maps of all regions. */
  hasRegions(withinMs: number, signal: AbortSignal): Promise<boolean> {
    return arrived(this.synced(signal), withinMs, signal)
  }

  /** Waits for the global map. @throws MeridianError UNAVAILABLE with the latest failure; FORBIDDEN at once */
  async requireMap(withinMs: number, signal: AbortSignal): Promise<void> {
    using ended = new LinkedAbort(signal, this.#failures.refusal.signal)
    if (await this.hasMap(withinMs, ended.signal)) return
    const servers = this.#options.servers.join(', ')
    throw new MeridianError(
      'UNAVAILABLE',
      `no map arrived from ${servers} within ${formatMs(withinMs)}: ${this.lastFailure ?? 'no answer'}`,
    )
  }

  /**
   * Keeps the map as it is, once the global one has arrived. For a caller that only waits from now on: without `nats`, the
   * client would fetch the whole map every few seconds, which loads a server that has thousands of ranges.
   */
  stopFollowingMap(): void {
    void this.router
      .follower(GLOBAL_STREAM)
      ?.synced.then(() => this.router[Symbol.asyncDispose]())
      .catch(() => {})
  }

  /** Closes all connections, so that the process can end. The same as the end of `await using`. */
  close(): Promise<void> {
    return (this.#closed ??= this.#close())
  }

  override [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    await super[Symbol.asyncDispose]()
    await this.#options.bus[Symbol.asyncDispose]()
    this.#options.owned?.[Symbol.dispose]()
  }
}

/** False when `promise` did not resolve in time; rejects with the signal's reason. */
async function arrived(promise: Promise<void>, withinMs: number, signal: AbortSignal): Promise<boolean> {
  const came = promise.then(
    () => true,
    () => false,
  )
  const wait = (late: AbortSignal) => Promise.race([came, aborted(late).then(() => false)])
  // Not `AbortSignal.timeout` in `AbortSignal.any`: Node 22.15 collects it as garbage, and then it never aborts.
  const hasCome = await withTimeLimit(systemClock, Math.max(0, withinMs), wait, signal)
  signal.throwIfAborted()
  return hasCome
}
