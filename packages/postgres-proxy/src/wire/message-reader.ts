import { errorFields, HEADER_BYTES } from './messages.ts'
import type { Outbox } from './outbox.ts'
import { SqlError, SQLSTATE, violation } from './sql-error.ts'

/** PostgreSQL makes and takes no longer message. */
const LENGTH_MAX = 2 ** 30
/** No error or notice that the proxy acts on is longer, bytes. */
const REPORT_BYTES_MAX = 64 * 1024
const NOTHING: Buffer = Buffer.alloc(0)

/**
 * Finds the messages of PostgreSQL's wire protocol in a stream of bytes. A message stays the current one until `take` or
 * `pass`. One that is passed needs no memory, however long it is. Bytes that were handed out never change.
 */
export class MessageReader {
  /** The type byte of the current message, once `advance` is true. */
  type = 0
  /** The size of the current message with its header, bytes. */
  size = 0
  #buffer = NOTHING
  #at = 0
  #end = 0
  /** What has not arrived of the message that is being passed, bytes. */
  #owed = 0
  #isDropping = false
  /** What has not arrived of a message that was replaced, bytes. */
  #discarding = 0
  /** The size that `peek` waits for. Reserving it at once avoids copying a long message again and again. */
  #awaited = 0

  get unread(): number {
    return this.#end - this.#at
  }

  /** True while only a part of a message has been passed. */
  get isInMessage(): boolean {
    return this.#owed > 0
  }

  push(arrived: Buffer): void {
    const discarded = Math.min(this.#discarding, arrived.length)
    const chunk = discarded === 0 ? arrived : arrived.subarray(discarded)
    this.#discarding -= discarded
    const { unread } = this
    if (unread === 0) return this.#use(chunk, chunk.length)
    // A socket's chunk has no spare room, so bytes are only ever appended to a buffer that was allocated here.
    if (this.#end + chunk.length > this.#buffer.length) {
      const larger = Buffer.allocUnsafeSlow(Math.max(2 * unread, this.#awaited) + chunk.length)
      this.#use(larger, this.#buffer.copy(larger, 0, this.#at, this.#end))
    }
    this.#end += chunk.copy(this.#buffer, this.#end)
  }

  /** Puts whole messages before the current one. */
  unshift(messages: Buffer): void {
    const joined = Buffer.concat([messages, this.#buffer.subarray(this.#at, this.#end)])
    this.#use(joined, joined.length)
  }

  /** Makes `whole` the current message. The message that it replaces is discarded, also what has yet to arrive of it. */
  replace(whole: Buffer): void {
    const arrived = Math.min(this.size, this.unread)
    this.#discarding += this.size - arrived
    this.take(arrived)
    this.unshift(whole)
    this.advance()
  }

  /**
   * Passes what has arrived of the last message. True if the header of the next one is here.
   *
   * @throws SqlError if its length is impossible
   */
  advance(out?: Outbox): boolean {
    if (this.#owed > 0 && out !== undefined) this.#passOwed(out)
    if (this.#owed > 0 || this.unread < HEADER_BYTES) return false
    const length = this.#buffer.readInt32BE(this.#at + 1)
    if (length < 4 || length > LENGTH_MAX) throw violation(`a message has the impossible length ${length}`)
    this.type = this.#buffer[this.#at] ?? 0
    this.size = length + 1
    return true
  }

  /** The next `count` bytes, or undefined until they are here. */
  peek(count: number): Buffer | undefined {
    this.#awaited = this.unread < count ? count : 0
    if (this.#awaited > 0) return undefined
    // Most often a message arrives alone, and a new view would cost more than reading it.
    return this.#at === 0 && count === this.#buffer.length
      ? this.#buffer
      : this.#buffer.subarray(this.#at, this.#at + count)
  }

  /** The current message, or undefined until it has arrived. @throws SqlError if it is longer than `sizeMax` */
  whole(sizeMax: number): Buffer | undefined {
    if (this.size <= sizeMax) return this.peek(this.size)
    const what = `a message of type ${JSON.stringify(String.fromCharCode(this.type))}`
    throw new SqlError(SQLSTATE.limitExceeded, `${what} has ${this.size} bytes; the proxy takes at most ${sizeMax}`)
  }

  /** As much of the current message as has arrived. */
  start(): Buffer {
    return this.#buffer.subarray(this.#at, Math.min(this.#at + this.size, this.#end))
  }

  /** The first byte after the header, or undefined until it has arrived. */
  firstByte(): number | undefined {
    return this.unread > HEADER_BYTES ? this.#buffer[this.#at + HEADER_BYTES] : undefined
  }

  /** Whether the current message has arrived, and consists of this ASCII string with its terminator. */
  isString(text: string): boolean {
    if (this.size !== HEADER_BYTES + text.length + 1 || this.unread < this.size) return false
    const start = this.#at + HEADER_BYTES
    for (let at = 0; at < text.length; at++) if (this.#buffer[start + at] !== text.charCodeAt(at)) return false
    return this.#buffer[start + text.length] === 0
  }

  /** Adds the current message to `out`, and keeps it. False if only a part of it is here. */
  share(out: Outbox): boolean {
    if (this.unread < this.size) return false
    out.add(this.#buffer, this.#at, this.#at + this.size)
    return true
  }

  /** Drops bytes that are here. */
  take(count: number): void {
    this.#awaited = 0
    this.#at += count
    if (this.#at === this.#end) this.#use(NOTHING, 0)
  }

  /** Moves the current message to `out`, or drops it; `advance` does the same with what arrives later. */
  pass(out: Outbox | undefined): void {
    this.#owed = this.size
    this.#isDropping = out === undefined
    this.#passOwed(out)
  }

  #passOwed(out: Outbox | undefined): void {
    const count = Math.min(this.#owed, this.unread)
    if (count === 0) return
    if (!this.#isDropping) out?.add(this.#buffer, this.#at, this.#at + count)
    this.#owed -= count
    this.take(count)
  }

  #use(buffer: Buffer, end: number): void {
    this.#buffer = buffer
    this.#at = 0
    this.#end = end
  }
}

/** Returns the current message, an error or a notice, unless it is too long to matter. */
export const wholeReport = (reader: MessageReader): Buffer | undefined =>
  reader.size <= REPORT_BYTES_MAX ? reader.peek(reader.size) : undefined

/** Parses the current message, an error or a notice. */
export function fieldsOf(reader: MessageReader): ReturnType<typeof errorFields> | undefined {
  const whole = wholeReport(reader)
  return whole && errorFields(whole)
}
