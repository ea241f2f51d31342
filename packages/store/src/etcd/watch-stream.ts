import type { ClientDuplexStream } from '@grpc/grpc-js'
import type { Clock, TlsIdentity } from '@meridian/loop'
import type { IWatchRequest, IWatchResponse } from 'etcd3'
import type { Revision } from '@meridian/topology'
import { EtcdEndpoint } from './endpoint.ts'
import type { KeySpan } from './records.ts'

/**
 * A stream checks at least this often if the wait of its reader has ended, ms. So a shorter wait may end late. One timer per wait,
 * stopped at each response, took more time than the responses.
 */
const TICK_MS = 1000

/** Responses queued for a slow reader before the stream is paused. */
const QUEUE_LENGTH_MAX = 16

/**
 * One watch on one stream on its own connection, which closes with it. On a shared connection, a new stream could end
 * up on the same dead connection, and a long backlog would delay the answers to other calls.
 */
export class WatchStream implements Disposable {
  readonly #endpoint: EtcdEndpoint
  readonly #stream: ClientDuplexStream<IWatchRequest, IWatchResponse>
  readonly #clock: Clock
  readonly #signal: AbortSignal
  readonly #onAbort = (): void => this[Symbol.dispose]()
  readonly #queue: IWatchResponse[] = []
  #failure: unknown
  #wake: (() => void) | undefined
  /** When the reader's wait ends, by `#clock`. Absent while nobody reads. */
  #untilMs: number | undefined
  readonly #ended = new AbortController()

  private constructor(
    endpoint: EtcdEndpoint,
    stream: ClientDuplexStream<IWatchRequest, IWatchResponse>,
    clock: Clock,
    signal: AbortSignal,
  ) {
    this.#signal = signal
    this.#endpoint = endpoint
    this.#stream = stream
    this.#clock = clock
    stream.on('data', (response: IWatchResponse) => {
      this.#queue.push(response)
      if (this.#queue.length >= QUEUE_LENGTH_MAX) stream.pause()
      this.#wake?.()
    })
    const fail = (error: unknown): void => {
      this.#failure ??= error
      this.#wake?.()
    }
    stream.on('error', fail)
    stream.on('end', () => fail(new Error('the server ended the stream')))
    // This also covers a reader that never returns.
    signal.addEventListener('abort', this.#onAbort, { once: true })
    void this.#tick()
  }

  static async open(
    url: string,
    tls: TlsIdentity | undefined,
    span: KeySpan,
    fromRevision: Revision,
    connectTimeoutMs: number,
    clock: Clock,
    signal: AbortSignal,
  ): Promise<WatchStream> {
    const endpoint = new EtcdEndpoint(url, tls, true)
    try {
      await endpoint.connect('Watch', connectTimeoutMs, signal)
      const watch = new WatchStream(endpoint, endpoint.stream('Watch', 'watch'), clock, signal)
      watch.#stream.write({
        create_request: { ...span, start_revision: String(fromRevision), progress_notify: true, fragment: true },
      })
      return watch
    } catch (error) {
      endpoint.close()
      throw error
    }
  }

  /**
   * The next response; undefined after `timeoutMs` without one. Throws the stream's error after all responses have been
   * read.
   */
  async next(timeoutMs: number, signal: AbortSignal): Promise<IWatchResponse | undefined> {
    signal.throwIfAborted()
    if (this.#queue.length === 0 && this.#failure === undefined) await this.#arrival(timeoutMs)
    signal.throwIfAborted()
    const response = this.#queue.shift()
    if (response !== undefined) {
      if (this.#stream.isPaused() && this.#queue.length === 0) this.#stream.resume()
      return response
    }
    if (this.#failure !== undefined) throw this.#failure
    return undefined
  }

  requestProgress(): void {
    this.#stream.write({ progress_request: {} })
  }

  [Symbol.dispose](): void {
    this.#signal.removeEventListener('abort', this.#onAbort)
    this.#ended.abort()
    this.#wake?.()
    this.#stream.cancel()
    this.#endpoint.close()
  }

  /** Waits for a response, a failure, the end of the stream, or the time limit. */
  async #arrival(timeoutMs: number): Promise<void> {
    this.#untilMs = this.#clock.nowMs() + timeoutMs
    await new Promise<void>((resolve) => {
      this.#wake = resolve
    })
    this.#wake = undefined
    this.#untilMs = undefined
  }

  /** Wakes a reader whose time limit has passed. */
  async #tick(): Promise<void> {
    const { signal } = this.#ended
    while (!signal.aborted) {
      const leftMs = (this.#untilMs ?? Infinity) - this.#clock.nowMs()
      if (leftMs <= 0) this.#wake?.()
      await this.#clock.sleep(leftMs > 0 ? Math.min(TICK_MS, Math.ceil(leftMs)) : TICK_MS, signal).catch(() => {})
    }
  }
}
