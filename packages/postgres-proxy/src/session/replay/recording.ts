import type { Key } from '@meridian/topology'
import { boundStatementName } from '../../wire/bind.ts'
import type { MessageReader } from '../../wire/message-reader.ts'
import { CLIENT, Fields, IDLE, messagesOf, SERVER } from '../../wire/messages.ts'
import { Outbox } from '../../wire/outbox.ts'
import { endsBatch } from '../exchange.ts'
import { withoutFinishedReads } from './finished-reads.ts'

/** Limit for the messages of a transaction in both directions, bytes. */
export const RECORDING_BYTES_MAX = 1024 * 1024
const NOTHING: readonly Buffer[] = []
const WRITE_TAG = /^(?:INSERT \d+|UPDATE|DELETE|MERGE|COPY) [1-9]/

/** The messages that a transaction has `sent`, and the responses that its client has `received`. */
export interface Recording {
  readonly sent: readonly Buffer[]
  readonly received: readonly Buffer[]
}

/**
 * Records the running transaction, so that it can be replayed in another database if the fence (the check of tenant
 * ownership) refuses a write, or the tenant is named late. No bytes are copied until then. The recording is dropped when it
 * grows too large or a replay would be unsafe, as after a commit.
 */
export class Recorder {
  /** The Parse of the unnamed statement that existed when the transaction began. */
  unnamed: Buffer | undefined
  /** The database has answered a statement that has changed at least one row. */
  hasWritten = false
  /** The database has answered a statement that may have changed tenant rows, and whose command tag does not tell. */
  mayHideWrite = false
  /** The database has got a Parse, which may have taken the transaction's snapshot. */
  hasParsed = false
  /** How often a refusal of the fence has sent the transaction to another database. */
  reroutes = 0
  /** The transaction was replayed in the same database, to write global rows there. */
  hasStayed = false
  /** The value of the setting `MIXED.replayed` in the last replay. */
  replayedWith: string | undefined
  /** The time after which the transaction no longer waits for the home. */
  awaitsHomeUntilMs: number | undefined
  /** The tenant keys to whose owners the transaction was sent. */
  visited: Key[] | undefined
  /** The transaction is a retry after a refusal. There is only one retry, because the refusal may be for another tenant's row. */
  isRepeat = false
  /** The transaction has ended, so later messages belong to a transaction that was pipelined behind it. */
  isShared = false
  #willRepeat = false
  readonly #sent = new Outbox()
  readonly #received = new Outbox()
  /** How many more bytes may be recorded. 0 means that the recording is dropped. */
  #room = 0
  #sentCount = 0
  /** The positions of the messages for which {@link mayLeaveOut} was called. */
  #reads: number[] | undefined
  #readyCount = 0
  #hasEnded = false
  #firstTag: string | undefined

  /** Whether the recording is still complete, so that a replay is possible. */
  get isKept(): boolean {
    return this.#room > 0
  }

  begin(unnamed: Buffer | undefined): void {
    this.reroutes = 0
    this.visited = this.replayedWith = undefined
    this.hasStayed = false
    this.isRepeat = this.#willRepeat
    if (!this.isRepeat) this.awaitsHomeUntilMs = undefined
    this.#willRepeat = false
    this.restart(unnamed, NOTHING)
  }

  /** Notes a replay in the same database. It counts as a reroute, so that the transaction does not leave before its write. */
  noteStay(): void {
    this.hasStayed = true
    this.reroutes ||= 1
  }

  /** Notes that the next transaction is a retry of this one. */
  willRepeat(): void {
    this.#willRepeat = true
  }

  /** Starts the recording anew, as for a replay. @param received the responses that the client already has */
  restart(unnamed: Buffer | undefined, received: readonly Buffer[]): void {
    this.forget()
    this.unnamed = unnamed
    this.hasWritten = this.mayHideWrite = this.hasParsed = this.isShared = this.#hasEnded = false
    this.#room = RECORDING_BYTES_MAX
    this.#readyCount = 0
    this.#firstTag = undefined
    for (const whole of received) this.received(whole)
  }

  forget(): void {
    this.#sent.clear()
    this.#received.clear()
    this.#room = this.#sentCount = 0
    this.#reads = undefined
  }

  /** Records the client's current message, which is going to the database. */
  sending(reader: MessageReader): void {
    this.#sentCount++
    this.hasParsed ||= reader.type === CLIENT.parse
    if (!this.#reserve(reader.size) || !reader.share(this.#sent)) this.forget()
  }

  sent(whole: Buffer): void {
    this.#sentCount++
    this.hasParsed ||= whole[0] === CLIENT.parse
    if (this.#reserve(whole.length)) this.#sent.add(whole)
  }

  /** Notes that the Query or Bind that was just sent is a read that a replay need not repeat, once the client has its result. */
  mayLeaveOut(): void {
    if (this.isKept) (this.#reads ??= []).push(this.#sentCount - 1)
  }

  received(bytes: Buffer): void {
    if (this.#reserve(bytes.length)) this.#received.add(bytes)
  }

  /**
   * Notes each response, also one that the client does not get.
   *
   * @param isHeldBack it is held back, like all since the fence's refusal
   */
  noteResponse(type: number, detail: string, isHeldBack: boolean): void {
    if (type === SERVER.commandComplete) {
      // A replay puts a setting before the BEGIN.
      if (detail !== 'SET' && detail !== 'SELECT 0') this.#firstTag ??= detail
      this.hasWritten ||= WRITE_TAG.test(detail)
      if (detail === 'COMMIT' || detail === 'PREPARE TRANSACTION' || (detail === 'ROLLBACK' && !this.#isBlock))
        this.forget()
    } else if (type === SERVER.ready) {
      this.#readyCount++
      this.#hasEnded ||= detail.charCodeAt(0) === IDLE
    } else if (type === SERVER.copyIn || type === SERVER.notification) this.forget()
    // Once the client sees the transaction's end, the recording is dropped: a replay could commit what it believes has
    // failed.
    if (!this.#hasEnded || isHeldBack) return
    this.isShared = true
    this.forget()
  }

  /** Returns the recording, or undefined if a part has committed or it was too long. No response may be outstanding. */
  read(): Recording | undefined {
    if (!this.isKept || this.#sent.isEmpty) return undefined
    const isSilent = this.#received.isEmpty
    const [sent, received] = [messagesIn(this.#sent), isSilent ? [] : messagesIn(this.#received)]
    // A Query that the database has skipped would shift the batches.
    if (sent.filter(([type]) => endsBatch(type)).length !== this.#readyCount) return undefined
    return received.length === 0 && !isSilent ? undefined : { sent, received }
  }

  /** Returns the recording like `read`, but without the reads that need not be repeated. */
  readShortened(): Recording | undefined {
    const recording = this.read()
    return recording && withoutFinishedReads(recording, this.#reads ?? [])
  }

  /** Returns the recording like `readShortened`, and forgets it. */
  take(): Recording | undefined {
    const recording = this.readShortened()
    this.forget()
    return recording
  }

  get #isBlock(): boolean {
    return this.#firstTag === 'BEGIN' || this.#firstTag === 'START TRANSACTION'
  }

  /** Reserves room for more bytes. Without room, it drops the recording and returns false. */
  #reserve(bytes: number): boolean {
    if (bytes < this.#room) this.#room -= bytes
    else this.forget()
    return this.isKept
  }
}

function messagesIn(kept: Outbox): Buffer[] {
  const bytes = kept.take()
  kept.add(bytes)
  return messagesOf(bytes)
}

/** The names of the statements that these messages prepare. */
export const preparedBy = (sent: readonly Buffer[]): string[] =>
  sent.flatMap((whole) => (whole[0] === CLIENT.parse && new Fields(whole).string()) || [])

/** Whether these messages may use an unnamed statement that was prepared before them. */
export function needsUnnamed(sent: readonly Buffer[]): boolean {
  for (const whole of sent) {
    const [[type], fields] = [whole, new Fields(whole)]
    if (type === CLIENT.query || (type === CLIENT.parse && fields.string() === '')) return false
    if (type === CLIENT.bind && boundStatementName(whole) === '') return true
    if (type === CLIENT.describe && fields.string() === 'S') return true
  }
  return true
}
