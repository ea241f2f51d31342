import { MeridianError } from '@meridian/topology'

const SIGNALS = { SIGHUP: 1, SIGINT: 2, SIGTERM: 15 } as const
export type InterruptName = keyof typeof SIGNALS

/** Exit code after a signal, as shells compute it. */
export const exitOfSignal = (name: InterruptName): number => 128 + SIGNALS[name]

/** Where signals arrive; `process` is one. */
export interface SignalSource {
  on(name: string, listener: (name: NodeJS.Signals) => void): unknown
  off(name: string, listener: (name: NodeJS.Signals) => void): unknown
}

/**
 * Turns signals into an AbortSignal. The first signal aborts, so that a command can clean up; the second ends the
 * process at once.
 */
export class Interrupts implements Disposable {
  readonly #controller = new AbortController()
  readonly #listener = (name: NodeJS.Signals): void => this.#received(name)
  readonly #source: SignalSource
  #first: InterruptName | undefined

  constructor(source: SignalSource = process) {
    this.#source = source
  }

  /** Aborts with MeridianError INTERRUPTED. */
  get signal(): AbortSignal {
    return this.#controller.signal
  }

  /** The signal that arrived, if any. */
  get received(): InterruptName | undefined {
    return this.#first
  }

  listen(): void {
    for (const name of Object.keys(SIGNALS)) this.#source.on(name, this.#listener)
  }

  /** For a command that shuts down by itself: from now on only the command handles signals. */
  release(): void {
    for (const name of Object.keys(SIGNALS)) this.#source.off(name, this.#listener)
  }

  /** Aborts the command without a signal. */
  stop(reason: string): void {
    this.#controller.abort(new MeridianError('INTERRUPTED', reason))
  }

  [Symbol.dispose](): void {
    this.release()
  }

  #received(name: NodeJS.Signals): void {
    const known = name as InterruptName
    if (this.#first !== undefined) process.exit(exitOfSignal(known))
    this.#first = known
    this.#controller.abort(new MeridianError('INTERRUPTED', `stopped by ${known}`))
  }
}
