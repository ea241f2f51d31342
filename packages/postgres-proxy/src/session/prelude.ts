import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT } from '../wire/messages.ts'
import { needsUnnamed } from './replay/recording.ts'

const BYTES_MAX = 64 * 1024

/**
 * Buffers a client's messages until the proxy knows which database must get them. For example, the Parse of
 * `SELECT set_config('meridian.key', $1, true)` waits here, because only its Bind shows the tenant.
 */
export class Prelude {
  readonly #messages: Buffer[] = []
  #bytes = 0

  get isEmpty(): boolean {
    return this.#bytes === 0
  }

  get hasRoom(): boolean {
    return this.#bytes < BYTES_MAX
  }

  /** Whether a buffered message may describe an unnamed statement that was prepared before. */
  get describesUnnamed(): boolean {
    return this.#messages.some(([type]) => type === CLIENT.describe) && needsUnnamed(this.#messages)
  }

  /** Moves the reader's current message into the buffer. Returns false until the whole message has arrived. */
  add(reader: MessageReader): boolean {
    const whole = reader.peek(reader.size)
    if (whole === undefined) return false
    reader.take(whole.length)
    this.#messages.push(Buffer.from(whole))
    this.#bytes += whole.length
    return true
  }

  /** Returns the buffered messages, and empties the buffer. */
  take(): Buffer[] {
    this.#bytes = 0
    return this.#messages.splice(0)
  }
}
