/** The part of a bidirectional gRPC call that {@link ReusedStream} needs. */
interface Duplex<Request, Response> {
  write(request: Request): unknown
  cancel(): void
  on(event: 'data', listener: (response: Response) => void): unknown
  on(event: 'error', listener: (error: Error) => void): unknown
  on(event: 'end', listener: () => void): unknown
}

/** The gRPC status of a call whose time is over. */
const DEADLINE_EXCEEDED = 4

/**
 * Carries one request after another on an open gRPC stream, which costs less CPU than a call for each.
 *
 * A late answer must never pass for that of a later request: it would extend a lease, for example. So only one request is open
 * at a time, and a request that is given up ends the stream.
 */
export class ReusedStream<Request, Response> {
  readonly #stream: Duplex<Request, Response>
  #answer: PromiseWithResolvers<Response | undefined> | undefined
  #isOpen = true

  constructor(stream: Duplex<Request, Response>) {
    this.#stream = stream
    stream.on('data', (response) => this.#answer?.resolve(response))
    stream.on('error', (error) => {
      this.#isOpen = false
      this.#answer?.reject(error)
    })
    stream.on('end', () => {
      this.#answer?.resolve(undefined)
      this.close()
    })
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** Whether a request waits for its answer. */
  get isBusy(): boolean {
    return this.#answer !== undefined
  }

  /**
   * @returns undefined if the server has ended the stream without an answer or an error
   * @throws Error with the `code` and `details` of a gRPC status, like a unary call
   */
  async ask(request: Request, timeoutMs: number, signal?: AbortSignal): Promise<Response | undefined> {
    if (!this.#isOpen || this.isBusy) throw new Error('assertion: a request on a stream that is closed or busy')
    signal?.throwIfAborted()
    const answer = Promise.withResolvers<Response | undefined>()
    this.#answer = answer
    const close = (): void => this.close()
    const late = setTimeout(() => {
      const details = `Deadline exceeded after ${Math.round(timeoutMs) / 1000}s`
      answer.reject(Object.assign(new Error(details), { code: DEADLINE_EXCEEDED, details }))
      close()
    }, timeoutMs)
    signal?.addEventListener('abort', close, { once: true })
    try {
      this.#stream.write(request)
      return await answer.promise
    } finally {
      clearTimeout(late)
      signal?.removeEventListener('abort', close)
      this.#answer = undefined
    }
  }

  /** A request that is open fails with the status CANCELLED. */
  close(): void {
    this.#isOpen = false
    this.#stream.cancel()
  }
}
