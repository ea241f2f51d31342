import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, Fields, messagesOf } from '../wire/messages.ts'
import { Outbox } from '../wire/outbox.ts'

const BATCH_BYTES_MAX = 64 * 1024
const NAMES_MAX = 4096
/** PostgreSQL ignores the rest of a name. */
export const NAME_BYTES = 63
/** One statement that cannot commit a part of its work, as CALL and DO can. */
const ATOMIC = /^\s*(?:insert|update|delete|merge|with|select)\b[^;]*(?:;\s*)?$/i
const BEGIN = /^\s*(?:begin|start)\b[^;]*(?:;\s*)?$/i

/**
 * The last batch, while it is a whole transaction of which the client has seen nothing. If the fence refuses it, it can be
 * sent again: a proxy far from the owner learns of a freeze too late.
 */
export class LoneStatement {
  readonly #batch = new Outbox()
  /** How much more the batch may have, bytes. 0: it is not kept. */
  #room = 0
  #isRepeat = false
  /** Named statements that may not be atomic. Undefined: too many to know. */
  #others: Set<string> | undefined = new Set()

  /** A transaction begins with the next message. */
  begin(): void {
    this.forget()
    if (!this.#isRepeat) this.#room = BATCH_BYTES_MAX
    this.#isRepeat = false
  }

  /** The current message of the client goes to the database. */
  sent(reader: MessageReader): void {
    if (reader.size <= this.#room && reader.share(this.#batch)) this.#room -= reader.size
    else this.forget()
  }

  /** Of each Parse of a named statement. It may fail, so a name stays suspect. */
  prepared(name: string, sql: string): void {
    if (!ATOMIC.test(sql) && (this.#others?.add(name).size ?? 0) > NAMES_MAX) this.#others = undefined
  }

  /** Whether a named statement cannot commit a part of its work. */
  isAtomic(name: string): boolean {
    return this.#others?.has(name.slice(0, NAME_BYTES)) === false
  }

  forget(): void {
    this.#batch.clear()
    this.#room = 0
  }

  /** The batch, if it is one atomic statement. It is repeated only once: the refusal may be for the row of another tenant. */
  take(): Buffer | undefined {
    const batch = this.#batch.isEmpty ? undefined : this.#batch.take()
    this.forget()
    if (batch === undefined || !this.#isAtomic(messagesOf(batch))) return undefined
    this.#isRepeat = true
    return batch
  }

  /** All that waits in `reader`, if it is one atomic statement or a plain BEGIN. */
  waiting(reader: MessageReader): Buffer | undefined {
    const batch = reader.unread <= BATCH_BYTES_MAX ? reader.peek(reader.unread) : undefined
    if (batch === undefined) return undefined
    const messages = messagesOf(batch)
    const isBegin = messages.length === 1 && batch[0] === CLIENT.query && BEGIN.test(new Fields(batch).string())
    return isBegin || this.#isAtomic(messages) ? batch : undefined
  }

  #isAtomic(messages: readonly Buffer[]): boolean {
    const types = String.fromCharCode(...messages.map((whole) => whole.readUInt8()))
    const fieldsOf = (type: number): Fields => new Fields(messages.find(([each]) => each === type) ?? Buffer.of())
    if (types === 'Q') return ATOMIC.test(fieldsOf(CLIENT.query).string())
    if (!/^P?D?BD?EH?S$/.test(types)) return false
    const bind = fieldsOf(CLIENT.bind)
    bind.string()
    const name = bind.string().slice(0, NAME_BYTES)
    if (!types.startsWith('P')) return name !== '' && this.isAtomic(name)
    // A named statement exists now, and cannot be prepared again.
    const parse = fieldsOf(CLIENT.parse)
    return name === '' && parse.string() === '' && ATOMIC.test(parse.string())
  }
}
