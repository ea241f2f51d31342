import { status } from '@grpc/grpc-js'
import type { ClientDuplexStream } from '@grpc/grpc-js'
import { ReusedStream } from '@meridian/loop'
import type { UnaryOptions } from './channel.ts'

/** A server without such streams, such as somebody else's data plane, gets unary calls for this long, ms. */
const UNARY_MS = 60_000

/** The streams that carry the periodic calls of one channel, one for each method. See `UnaryOptions.isPeriodic`. */
export class PeriodicCalls {
  readonly #streams = new Map<string, ReusedStream<unknown, unknown>>()
  #unaryUntilMs = -Infinity
  #isClosed = false

  /**
   * @returns undefined if no handler has got the request, so that it has to be sent as a unary call
   * @throws ServiceError
   */
  async ask(
    path: string,
    open: () => ClientDuplexStream<unknown, unknown>,
    request: unknown,
    { timeoutMs, signal }: UnaryOptions,
  ): Promise<unknown> {
    const nowMs = performance.now()
    let stream = this.#streams.get(path)
    if (this.#isClosed || nowMs < this.#unaryUntilMs || stream?.isBusy === true) return undefined
    if (stream?.isOpen !== true) {
      stream?.close()
      stream = new ReusedStream(open())
      this.#streams.set(path, stream)
    }
    try {
      return await stream.ask(request, timeoutMs, signal)
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === status.UNIMPLEMENTED)) throw error
      this.#unaryUntilMs = nowMs + UNARY_MS
      return undefined
    } finally {
      if (this.#isClosed) stream.close()
    }
  }

  /** Calls that are running still get their answers, as unary calls do. */
  close(): void {
    this.#isClosed = true
    this.closeIdle()
  }

  /** The next call of each method begins a new stream. */
  closeIdle(): void {
    for (const stream of this.#streams.values()) if (!stream.isBusy) stream.close()
  }
}
