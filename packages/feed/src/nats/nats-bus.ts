import { join } from 'node:path'
import type { ConnectionOptions as ConnectionOptionsOfNode } from 'node:tls'
import { backoffMs, certificateComplaint, LoopScope, systemClock, TLS_FILES } from '@meridian/loop'
import type { Logger, TlsIdentity } from '@meridian/loop'
import { hasRole, MeridianError } from '@meridian/topology'
import type * as Nats from '@nats-io/transport-node'
import type {
  ConnectionOptions,
  Msg,
  NatsConnection,
  PublishOptions,
  Subscription,
  TlsOptions,
} from '@nats-io/transport-node'
import { checkMessageBytes } from '../bus.ts'
import type { FeedBus } from '../bus.ts'
import { FeedSignatures } from '../feed-signatures.ts'

export interface NatsBusOptions {
  /** Each as `nats://host:port`. The client connects only to these and ignores addresses that servers gossip. */
  readonly servers: readonly string[]
  /** Shown on the server's monitoring pages. */
  readonly name: string
  readonly log: Logger
  /**
   * Time between two pings on the connection, ms; default 1000. After PINGS_OUT_MAX unanswered pings the connection
   * counts as lost. So a black hole is noticed after about three intervals. The client's own default is two minutes.
   */
  readonly pingIntervalMs?: number
  /**
   * Needed if the servers require TLS. Its files are read for each connection. Messages are then signed, and those without
   * a valid signature are dropped.
   */
  readonly tls?: TlsIdentity | undefined
  /** Called for each message that was dropped because of its signature. */
  readonly onRefused?: () => void
  /**
   * How long `openNatsBus` waits for a first connection, ms; default 2000. After that it returns a bus that is not
   * connected yet.
   */
  readonly connectWaitMs?: number
}

const SIGNATURE_HEADER = 'Meridian-Signature'
const CERTIFICATES_HEADER = 'Meridian-Certificates'
const SERVER = /^(nats|tls):\/\/[^/\s]/
const PINGS_OUT_MAX = 2
const DIAL_TIMEOUT_MS = 2_000
const RECONNECT_BACKOFF = { delayMsMin: 100, delayMsMax: 2_000 } as const
/** 200 to 400 ms. */
const RECONNECT_ATTEMPT = 2
/** How long closing waits until the server has received all published messages, ms. */
const CLOSE_FLUSH_MS_MAX = 500
/** Limit for published bytes that the server has not confirmed. Further messages are dropped. */
const UNCONFIRMED_BYTES_MAX = 8 * 1024 * 1024
/** The server is asked to confirm them once there are so many. A confirmation costs as much as a small message. */
const CONFIRM_AT_BYTES = 64 * 1024

/**
 * The bus over NATS core messages. If servers are down, `connected` is false; this is not an error. The bus connects
 * when they are up, and always reconnects. Messages are dropped in the meantime. Throws MeridianError CONFIG_INVALID if
 * a server's address is not valid.
 */
export async function openNatsBus(options: NatsBusOptions): Promise<FeedBus> {
  if (options.servers.length === 0) throw new MeridianError('CONFIG_INVALID', 'a NATS bus needs at least one server')
  for (const server of options.servers) {
    if (!SERVER.test(server) || !URL.canParse(server)) {
      throw new MeridianError(
        'CONFIG_INVALID',
        `${JSON.stringify(server)} is not the address of a NATS server; expected nats://host:port`,
      )
    }
  }
  const { connect, headers } = await loadNatsLibrary()
  const bus = new NatsBus({ connect, headers }, options)
  await bus.firstConnection(options.connectWaitMs ?? 2_000)
  return bus
}

/** Loads the client library, which a bus otherwise does when it opens. Most commands start faster without it. */
export const loadNatsLibrary = (): Promise<Library> => import('@nats-io/transport-node')

type Library = Pick<typeof Nats, 'connect' | 'headers'>

class NatsBus implements FeedBus {
  readonly #library: Library
  readonly #log: Logger
  readonly #scope: LoopScope
  readonly #signatures: FeedSignatures | undefined
  readonly #onRefused: () => void
  readonly #connection = Promise.withResolvers<NatsConnection>()
  #connected = false
  #nats: NatsConnection | undefined
  #unconfirmedBytes = 0
  #confirming = false
  /** On close, the client forgets its unanswered pings. So the bus itself ends these waits. */
  readonly #flushes = new Set<() => void>()
  #dropped = 0
  #closed: Promise<void> | undefined

  constructor(library: Library, options: NatsBusOptions) {
    this.#library = library
    this.#log = options.log.child({ bus: options.name })
    this.#scope = new LoopScope(this.#log)
    this.#signatures = options.tls === undefined ? undefined : new FeedSignatures(options.tls)
    this.#onRefused = options.onRefused ?? (() => {})
    this.#connection.promise.catch(() => {})
    this.#scope.start('connection', (signal) => this.#connect(options, signal))
  }

  get connected(): boolean {
    return this.#connected
  }

  async firstConnection(waitMs: number): Promise<void> {
    const enough = new AbortController()
    // The end of the wait and a closed bus both end this sleep. Neither is an error.
    const waited = systemClock.sleep(waitMs, enough.signal).catch(() => {})
    await Promise.race([
      this.#connection.promise.then(
        () => {},
        () => {},
      ),
      waited,
    ])
    enough.abort()
  }

  publish(subject: string, payload: Uint8Array): void {
    checkMessageBytes(subject, payload)
    const nats = this.#nats
    if (nats === undefined || !this.#connected || this.#unconfirmedBytes + payload.length > UNCONFIRMED_BYTES_MAX) {
      this.#dropped += 1
      return
    }
    try {
      nats.publish(subject, payload, this.#signed(subject, payload))
    } catch (error) {
      // The server may allow smaller messages, or may be closing. Followers recover from the lost message.
      this.#dropped += 1
      this.#log.warn({ err: error, subject, bytes: payload.length }, 'bus message refused')
      return
    }
    this.#unconfirmedBytes += payload.length
    if (!this.#confirming && this.#unconfirmedBytes >= CONFIRM_AT_BYTES)
      this.#scope.start('confirmation', () => this.#confirm(nats))
  }

  async subscribe(subject: string, handler: (payload: Uint8Array) => void): Promise<AsyncDisposable> {
    const nats = await this.#connection.promise
    const subscription = nats.subscribe(subject, {
      callback: (error, message) => {
        if (error !== null) this.#log.warn({ err: error, subject }, 'bus subscription failed')
        else if (this.#isBelieved(subject, message)) this.#hand(subject, message.data, handler)
      },
    })
    // The client renews subscriptions itself after a reconnect. An answered flush then proves that this one is
    // registered.
    while (!(await this.#flushed(nats))) {
      if (nats.isClosed()) throw new MeridianError('UNAVAILABLE', 'the bus is closed')
      await systemClock.sleep(RECONNECT_BACKOFF.delayMsMin)
    }
    return { [Symbol.asyncDispose]: () => unsubscribed(subscription) }
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#connected = false
    this.#connection.reject(new MeridianError('UNAVAILABLE', 'the bus is closed'))
    if (this.#nats !== undefined) await this.#closeConnection(this.#nats)
    await this.#scope[Symbol.asyncDispose]()
  }

  async #connect(options: NatsBusOptions, signal: AbortSignal): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      signal.throwIfAborted()
      try {
        const nats = await this.#library.connect(connectionOptions(options))
        if (signal.aborted) return await nats.close()
        this.#nats = nats
        this.#connected = true
        this.#connection.resolve(nats)
        this.#log.info({ server: nats.getServer() }, 'bus connected')
        await this.#followStatus(nats)
        for (const unanswered of this.#flushes) unanswered()
        if (this.#closed === undefined) this.#log.error({}, 'bus connection closed by the NATS client')
        return
      } catch (error) {
        if (attempt === 0) this.#log.warn({ err: error }, 'bus not connected yet; trying again')
        // Spreads the reconnects of many clients. Nothing else depends on this random number.
        await systemClock.sleep(backoffMs(RECONNECT_BACKOFF, attempt, Math.random), signal)
      }
    }
  }

  async #followStatus(nats: NatsConnection): Promise<void> {
    for await (const status of nats.status()) {
      switch (status.type) {
        case 'disconnect':
          this.#connected = false
          this.#log.warn({ server: status.server }, 'bus disconnected')
          break
        case 'reconnect':
          this.#connected = true
          this.#log.info({ server: status.server, dropped: this.#dropped }, 'bus connected')
          break
        case 'error':
          this.#log.warn({ err: status.error }, 'bus error')
          break
        case 'close':
          this.#connected = false
          break
        case 'forceReconnect':
        case 'ldm':
        case 'ping':
        case 'reconnecting':
        case 'slowConsumer':
        case 'staleConnection':
        case 'update':
          break
      }
    }
  }

  /** One at a time. When the server answers, all earlier messages have left this process. */
  async #confirm(nats: NatsConnection): Promise<void> {
    this.#confirming = true
    while (this.#unconfirmedBytes >= CONFIRM_AT_BYTES) {
      const bytes = this.#unconfirmedBytes
      // No answer, because the connection was lost. Its messages are lost too.
      await this.#flushed(nats)
      this.#unconfirmedBytes -= bytes
    }
    this.#confirming = false
  }

  /** True if the server answered; false if the connection was lost or closed first. */
  async #flushed(nats: NatsConnection): Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>()
    const unanswered = (): void => resolve(false)
    this.#flushes.add(unanswered)
    nats.flush().then(() => resolve(true), unanswered)
    try {
      return await promise
    } finally {
      this.#flushes.delete(unanswered)
    }
  }

  /**
   * Sends what was published, if the server answers. If not, a normal close would wait for it too, so the socket is
   * destroyed.
   */
  async #closeConnection(nats: NatsConnection): Promise<void> {
    const enough = new AbortController()
    const late = systemClock.sleep(CLOSE_FLUSH_MS_MAX, enough.signal).then(
      () => false,
      () => false,
    )
    const answered = await Promise.race([this.#flushed(nats), late])
    enough.abort()
    // This destroys the socket at once. Closing right after it leaves no time for a new connection.
    if (!answered && !nats.isClosed()) await nats.reconnect()
    await nats.close()
  }

  #signed(subject: string, payload: Uint8Array): PublishOptions {
    if (this.#signatures === undefined) return {}
    const { signature, certificates } = this.#signatures.sign(subject, payload)
    const signed = this.#library.headers()
    signed.set(SIGNATURE_HEADER, signature)
    signed.set(CERTIFICATES_HEADER, certificates)
    return { headers: signed }
  }

  #isBelieved(subject: string, { data, headers: sent }: Msg): boolean {
    if (this.#signatures === undefined) return true
    const signature = sent?.get(SIGNATURE_HEADER) ?? ''
    const certificates = sent?.get(CERTIFICATES_HEADER) ?? ''
    const complaint = this.#signatures.complaint(subject, data, { signature, certificates }, Date.now())
    if (complaint === undefined) return true
    this.#onRefused()
    this.#log.error({ subject, complaint }, 'bus message without a valid signature dropped')
    return false
  }

  #hand(subject: string, payload: Uint8Array, handler: (payload: Uint8Array) => void): void {
    try {
      handler(payload)
    } catch (error) {
      // A bug in one handler must not end the client's read loop, which serves all handlers.
      this.#log.error({ err: error, subject }, 'bus handler threw')
    }
  }
}

function connectionOptions(options: NatsBusOptions): ConnectionOptions {
  return {
    servers: [...options.servers],
    name: options.name,
    pingInterval: options.pingIntervalMs ?? 1_000,
    maxPingOut: PINGS_OUT_MAX,
    timeout: DIAL_TIMEOUT_MS,
    maxReconnectAttempts: -1,
    // The client does not report the number of the attempt. So there is one delay for all, long enough for a server
    // with many clients.
    reconnectDelayHandler: () => backoffMs(RECONNECT_BACKOFF, RECONNECT_ATTEMPT, Math.random),
    ignoreAuthErrorAbort: true,
    // Gossiped addresses would bypass the links that a region's traffic should use.
    ignoreClusterUpdates: true,
    noAsyncTraces: true,
    ...(options.tls === undefined ? {} : { tls: tlsOptions(options.tls, options.servers) }),
  }
}

function tlsOptions({ folder }: TlsIdentity, servers: readonly string[]): TlsOptions & ConnectionOptionsOfNode {
  return {
    caFile: join(folder, TLS_FILES.ca),
    certFile: join(folder, TLS_FILES.cert),
    keyFile: join(folder, TLS_FILES.key),
    // The client tells the host only if it is a name, and not an IP address.
    checkServerIdentity: (_, certificate) => {
      const wrong = servers.map((server) => certificateComplaint(new URL(server).host, certificate, hasRole(['nats'])))
      return wrong.includes(undefined) ? undefined : wrong[0]
    },
  }
}

async function unsubscribed(subscription: Subscription): Promise<void> {
  subscription.unsubscribe()
  await subscription.closed
}
