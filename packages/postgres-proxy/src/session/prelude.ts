import type { MessageReader } from '../wire/message-reader.ts'

const BYTES_MAX = 64 * 1024

/** The messages of a client that wait for a statement that may set the tenant. */
export class Prelude {
  readonly #messages: Buffer[] = []
  #bytes = 0

  get isEmpty(): boolean {
    return this.#bytes === 0
  }

  get hasRoom(): boolean {
    return this.#bytes < BYTES_MAX
  }

  /** Takes the current message. False until all of it is here. */
  add(reader: MessageReader): boolean {
    const whole = reader.peek(reader.size)
    if (whole === undefined) return false
    reader.take(whole.length)
    this.#messages.push(Buffer.from(whole))
    this.#bytes += whole.length
    return true
  }

  /** Empties it. */
  take(): Buffer[] {
    this.#bytes = 0
    return this.#messages.splice(0)
  }
}
