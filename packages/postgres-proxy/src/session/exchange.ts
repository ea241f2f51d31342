import type { MessageReader } from '../wire/message-reader.ts'
import { CLIENT, errorOf, FAILED, Fields, IDLE, IN_TRANSACTION, SERVER } from '../wire/messages.ts'

/** The limit of unanswered messages. It is far more than a server answers before it has to empty its send buffer. */
const OPEN_MAX = 16_384

const DETAIL_BYTES_MAX = 64 * 1024
const STARTS_STATEMENT = new Set<number>([CLIENT.query, CLIENT.bind, CLIENT.functionCall])
/** Recognizing these tags is cheaper than decoding them, and a constant is cheaper to compare than a new string. */
const FREQUENT_TAGS = ['SELECT 1', 'BEGIN', 'COMMIT', 'UPDATE 1', 'INSERT 0 1', 'SELECT 0', 'DELETE 1', 'SET']
const ENDING_TAGS = new Set(['COMMIT', 'ROLLBACK', 'PREPARE TRANSACTION'])

/**
 * Returns the detail of the current message of a database: the status of ReadyForQuery, the tag of CommandComplete, or the
 * code of an error or notice. Undefined until the message has arrived.
 */
export function detailOf(reader: MessageReader): string | undefined {
  const { type, size } = reader
  if (type === SERVER.ready) {
    const status = reader.firstByte()
    return status === undefined ? undefined : String.fromCharCode(status)
  }
  if (type === SERVER.commandComplete) for (const tag of FREQUENT_TAGS) if (reader.isString(tag)) return tag
  const hasCode = type === SERVER.error || type === SERVER.notice
  if ((type !== SERVER.commandComplete && !hasCode) || size > DETAIL_BYTES_MAX) return ''
  const whole = reader.peek(size)
  return whole && (hasCode ? errorOf(whole).code : new Fields(whole).string())
}

export const endsBatch = (type: number | undefined): boolean =>
  type === CLIENT.sync || type === CLIENT.query || type === CLIENT.functionCall

/**
 * Tracks which messages of a client the server has not answered, so that the proxy knows when it may move the session or
 * send a query of its own. A batch is what a client sends up to a Sync, or one Query.
 *
 * Counting ReadyForQuery is not enough: after an error in an extended query the server skips all up to the next Sync, a
 * Query too; and it skips Sync while it takes COPY data.
 */
export class Exchange {
  /**
   * The transaction status of the last ReadyForQuery. A failed transaction counts as running again once a statement has
   * succeeded.
   */
  status = IDLE
  /** The last response is that of a COMMIT, in a batch that is still open. */
  hasJustCommitted = false
  /** The last Execute has not ended a transaction, and no Query has run since. */
  hasGoneOn = false
  /** The types of the unanswered messages, oldest first. CopyDone stands for CopyFail too. */
  #open: number[] = []
  #isInBatch = false
  /** The open batch has done more than to prepare, describe and close. */
  #hasRun = false
  #isSkipping = false
  #isCopying = false
  /** The oldest message is a Query or a call that has a result. */
  #hasResult = false
  #isLost = false

  /** True if the next message belongs to a batch that has begun. For ever true after a response that fits no message. */
  get isInBatch(): boolean {
    return this.#isInBatch || this.#isLost
  }

  /** The type of the message that is being answered. */
  get oldest(): number | undefined {
    return this.#open[0]
  }

  get isAnswered(): boolean {
    return this.#open.length === 0
  }

  /** How many messages wait for their responses. */
  get unanswered(): number {
    return this.#open.length
  }

  /** Whether a statement will run after the message that is being answered. */
  get hasLaterStatement(): boolean {
    return this.#open.some((type, at) => at > 0 && STARTS_STATEMENT.has(type))
  }

  /** Whether an open batch has run something. Preparing does not count: some drivers wait for a description before they bind. */
  get isRunningBatch(): boolean {
    return (this.#isInBatch && (this.#hasRun || this.#isSkipping)) || this.#isLost
  }

  /** Whether no transaction runs, and no response is outstanding. */
  get isIdle(): boolean {
    return this.isAnswered && !this.isRunningBatch && this.status === IDLE
  }

  get isSkipping(): boolean {
    return this.#isSkipping
  }

  get isCopying(): boolean {
    return this.#isCopying
  }

  /** Whether a response has matched no message, so that the state of the protocol is unknown. */
  get isLost(): boolean {
    return this.#isLost
  }

  /** Resets the batch after the proxy has sent a Sync of its own. No response may be outstanding. */
  restart(status: number): void {
    this.status = status
    this.#isInBatch = this.#isSkipping = this.hasJustCommitted = false
  }

  get isFull(): boolean {
    return this.#open.length >= OPEN_MAX
  }

  sent(type: number): void {
    if (type === CLIENT.copyData || type === CLIENT.flush || this.#isLost) return
    if (type === CLIENT.copyDone || type === CLIENT.copyFail) {
      if (this.#isCopying) this.#isCopying = false
      else if (!this.isAnswered) this.#open.push(CLIENT.copyDone)
      return
    }
    // The server ignores a Sync during COPY, and everything but a Sync after an error.
    if (type === CLIENT.sync ? this.#isCopying : this.#isSkipping) return
    this.#isSkipping = false
    this.#hasRun = (this.#isInBatch && this.#hasRun) || type === CLIENT.bind || type === CLIENT.execute
    this.#isInBatch = !endsBatch(type)
    this.#open.push(type)
  }

  /** Notes a response of the database. @param detail the response's command tag, SQLSTATE or transaction status */
  received(type: number, detail: string): void {
    this.hasJustCommitted = detail === 'COMMIT'
    const oldest = this.#open[0]
    switch (type) {
      case SERVER.ready:
        return this.#ready(oldest, detail.charCodeAt(0))
      case SERVER.parseComplete:
        return this.#answer(oldest === CLIENT.parse)
      case SERVER.bindComplete:
        return this.#answer(oldest === CLIENT.bind)
      case SERVER.closeComplete:
        return this.#answer(oldest === CLIENT.close)
      case SERVER.rowDescription:
      case SERVER.noData:
        if (oldest !== CLIENT.query) this.#answer(oldest === CLIENT.describe)
        return
      case SERVER.commandComplete:
      case SERVER.emptyQuery:
      case SERVER.portalSuspended:
        if (this.status === FAILED && detail === 'ROLLBACK') this.status = IN_TRANSACTION
        this.hasGoneOn = oldest === CLIENT.execute && !ENDING_TAGS.has(detail)
        if (oldest === CLIENT.query) this.#hasResult = true
        else this.#answer(oldest === CLIENT.execute)
        return
      case SERVER.error:
        return this.#failed(oldest)
      case SERVER.copyIn:
        return this.#copyIn()
      default:
    }
  }

  #ready(oldest: number | undefined, status: number): void {
    this.status = status
    if (oldest === CLIENT.query ? this.#hasResult : endsBatch(oldest)) this.#answer(true)
    // Otherwise the ReadyForQuery answers a Sync that counted as skipped: a COPY failed before the server read that far.
    else if (this.#isSkipping && this.isAnswered) this.#isSkipping = this.#isInBatch = false
    this.#hasResult = false
  }

  /** Handles an error. In the extended protocol, the messages before the next Sync will get no response. */
  #failed(oldest: number | undefined): void {
    this.#isCopying = false
    if (oldest === CLIENT.query) this.#hasResult = true
    if (oldest === undefined || endsBatch(oldest)) return
    const sync = this.#open.indexOf(CLIENT.sync)
    this.#open = sync < 0 ? [] : this.#open.slice(sync)
    if (sync < 0) this.#isSkipping = this.#isInBatch = true
  }

  /** Starts COPY FROM STDIN. The server ignores each Sync before the CopyDone, so those expect no response any more. */
  #copyIn(): void {
    const done = this.#open.indexOf(CLIENT.copyDone)
    this.#isCopying = done < 0
    this.#hasRun = true
    this.#open = this.#open.filter((type, at) => at !== done && (type !== CLIENT.sync || (done >= 0 && at > done)))
    this.#isInBatch = !endsBatch(this.#open.findLast((type) => type !== CLIENT.copyDone))
  }

  /** Removes the oldest message, which is now answered. A response of the wrong type ends the tracking for good (`isLost`). */
  #answer(isExpected: boolean): void {
    if (!isExpected) {
      this.#isLost = true
      this.#open = []
    }
    do this.#open.shift()
    while (this.#open[0] === CLIENT.copyDone)
  }
}
