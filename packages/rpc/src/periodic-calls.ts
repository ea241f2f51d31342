import { status } from '@grpc/grpc-js'
import type { ClientDuplexStream } from '@grpc/grpc-js'
import { ReusedStream } from '@meridian/loop'
import type { UnaryOptions } from './channel.ts'
import { PERIODIC_REUSE_MS } from './limits.ts'

/** After a server has answered that it has no such streams, it gets unary calls for this long, ms. It may be upgraded. */
const UNARY_MS = 60_000

interface OpenStream {
  readonly stream: ReusedStream<unknown, unknown>
  readonly untilMs: number
}

/** The streams that carry the periodic calls of one channel, one for each method. See `UnaryOptions.isPeriodic`. */
export class PeriodicCalls {
  readonly #streams = new Map<string, OpenStream>()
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
    let known = this.#streams.get(path)
    if (this.#isClosed || nowMs < this.#unaryUntilMs || known?.stream.isBusy === true) return undefined
    if (known?.stream.isOpen !== true || nowMs >= known.untilMs) {
      known?.stream.close()
      known = { stream: new ReusedStream(open()), untilMs: nowMs + PERIODIC_REUSE_MS }
      this.#streams.set(path, known)
    }
    try {
      return await known.stream.ask(request, timeoutMs, signal)
    } catch (error) {
      if (!(error instanceof Error && 'code' in error && error.code === status.UNIMPLEMENTED)) throw error
      this.#unaryUntilMs = nowMs + UNARY_MS
      return undefined
    } finally {
      if (this.#isClosed) known.stream.close()
    }
  }

  /** Calls that are running still get their answers, as unary calls do. */
  close(): void {
    this.#isClosed = true
    for (const { stream } of this.#streams.values()) if (!stream.isBusy) stream.close()
  }
}
