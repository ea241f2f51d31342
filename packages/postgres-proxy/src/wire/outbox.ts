import type { Writable } from 'node:stream'

const NOTHING: Buffer = Buffer.alloc(0)

/**
 * Collects bytes for one write to a socket. Neighbours in one buffer are joined, so what arrived in one piece leaves in one
 * piece.
 */
export class Outbox {
  #earlier: Buffer[] = []
  #buffer = NOTHING
  #start = 0
  #end = 0

  add(buffer: Buffer, start = 0, end: number = buffer.length): void {
    if (buffer !== this.#buffer || start !== this.#end) {
      if (this.#buffer !== NOTHING) this.#earlier.push(this.#last())
      this.#buffer = buffer
      this.#start = start
    }
    this.#end = end
  }

  get isEmpty(): boolean {
    return this.#buffer === NOTHING
  }

  clear(): void {
    if (this.#earlier.length > 0) this.#earlier = []
    this.#buffer = NOTHING
  }

  /** Returns the collected bytes, and empties the outbox. The outbox must not be empty. */
  take(): Buffer {
    const bytes = this.#earlier.length === 0 ? this.#last() : Buffer.concat([...this.#earlier, this.#last()])
    this.clear()
    return bytes
  }

  flush(to: Pick<Writable, 'write'>): void {
    if (!this.isEmpty) to.write(this.take())
  }

  #last(): Buffer {
    const isAll = this.#start === 0 && this.#end === this.#buffer.length
    return isAll ? this.#buffer : this.#buffer.subarray(this.#start, this.#end)
  }
}
