import { MeridianError } from '@meridian/topology'

/** The error of a cancelled handler. The call may have taken effect, so the outcome is unknown. */
export const cutShort = (why: string) => new MeridianError('OUTCOME_UNKNOWN', `${why}; the call may have taken effect`)

/** grpc-js also reports a cancellation after each answer, so this error is made once. */
const CANCELLED = cutShort('the caller cancelled the call')

/**
 * Aborts when the caller cancels or when the server stops waiting for the call. Written by hand because each call needs
 * one: a composed signal with an error and its stack took as long as decoding the request.
 */
export class CutShort implements Disposable {
  readonly #controller = new AbortController()
  readonly #closing: AbortSignal
  readonly #onClosing = (): void => this.#controller.abort(this.#closing.reason)

  constructor(
    call: { on(event: 'cancelled', listener: () => void): unknown; readonly cancelled: boolean },
    closing: AbortSignal,
  ) {
    this.#closing = closing
    const giveUp = (): void => this.#controller.abort(CANCELLED)
    if (call.cancelled) giveUp()
    call.on('cancelled', giveUp)
    if (closing.aborted) this.#onClosing()
    else closing.addEventListener('abort', this.#onClosing, { once: true })
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  [Symbol.dispose](): void {
    this.#closing.removeEventListener('abort', this.#onClosing)
  }
}
