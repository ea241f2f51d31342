// Checks a replay: a transaction that has begun in the wrong database is rolled back, and run again in the one that owns its
// tenant. That is safe only if it gets the same responses there: a client that has read a balance of 100 must not commit a
// write based on it where the balance is 90. `relocation.ts` starts a `Replay`, `requests.ts` asks it whether the next message
// may be sent, and `answers.ts` gives it each response to compare.
//
// A recording has the messages that the client has `sent`, and the responses that it has `received`. This file also builds and
// edits recordings: for a BEGIN that the proxy answers itself until it knows the database, and for a setting that the proxy
// puts before a replayed transaction.

import { OWN_STATEMENT, statement } from '../../server-connection.ts'
import type { MessageReader } from '../../wire/message-reader.ts'
import { CLIENT, errorOf, Fields, IN_TRANSACTION, message, messagesOf, ready, SERVER } from '../../wire/messages.ts'
import { SqlError, SQLSTATE } from '../../wire/sql-error.ts'
import { HARMLESS } from '../aborted-transaction.ts'
import { endsBatch } from '../exchange.ts'
import { preparedBy, RECORDING_BYTES_MAX } from './recording.ts'
import type { Recording } from './recording.ts'
import { isSilent, responsesIn } from './responses.ts'

const MODE = String.raw`isolation\s+level\s+(?:serializable|repeatable\s+read|read\s+(?:un)?committed)|read\s+(?:only|write)|(?:not\s+)?deferrable`
/** Matches only the forms of BEGIN that no database refuses, so that the proxy can answer them itself. */
const BEGIN = new RegExp(
  String.raw`^\s*(?:(start\s+transaction)|begin(?:\s+(?:work|transaction))?)(?:\s+(?:${MODE})(?:(?:\s*,\s*|\s+)(?:${MODE}))*)?\s*(?:;\s*)?$`,
  'i',
)
const BEGIN_BYTES_MAX = 128

/** If the client's current message is a plain BEGIN, returns a recording of it with the response that a database would give. */
export function plainBegin(reader: MessageReader): Recording | undefined {
  const whole = reader.type === CLIENT.query && reader.size <= BEGIN_BYTES_MAX ? reader.peek(reader.size) : undefined
  const found = whole && BEGIN.exec(new Fields(whole).string())
  if (!whole || !found) return undefined
  return begunBy(Buffer.from(whole), found[1] === undefined ? 'BEGIN' : 'START TRANSACTION')
}

/** Returns a recording of a Query that begins a transaction, with its response. */
export const begunBy = (query: Buffer, tag: string): Recording => ({
  sent: [query],
  received: [message(SERVER.commandComplete, tag), ready(IN_TRANSACTION)],
})

/** One statement of the proxy in the extended protocol is Close, Parse, Bind, Execute and Close. Each has one response. */
const SETTING_MESSAGES = 5

/**
 * Whether {@link withSetting} can be used. It cannot if the recording begins with extended-protocol messages, and a Query
 * follows before the first Sync. The setting would add an Execute there, and PostgreSQL 18 does not commit a Query that follows
 * an Execute without a Sync.
 */
export const acceptsSetting = ({ sent }: Recording): boolean =>
  sent[0]?.[0] === CLIENT.query || (sent.find(([type]) => endsBatch(type))?.[0] ?? CLIENT.sync) === CLIENT.sync

/**
 * Puts a statement before the transaction that changes a setting until its end, if the recording accepts one. The proxy uses
 * such settings to tell the database's triggers about a replay, for example which generated ids to use again.
 *
 * `SET LOCAL` takes no snapshot, so `BEGIN` can still choose the isolation level. But in the extended protocol, PostgreSQL
 * logs the warning that it "can only be used in transaction blocks". `set_config` logs nothing.
 *
 * @param mayTakeSnapshot an earlier snapshot changes nothing for this transaction
 */
export function withSetting(recording: Recording, name: string, value: string, mayTakeSnapshot: boolean): Recording {
  const { sent, received } = recording
  const [[first], setLocal] = [sent, `set local ${name} = '${value}'`]
  if (!acceptsSetting(recording)) return recording
  if (first?.[0] === CLIENT.query)
    return {
      sent: sent.with(0, message(CLIENT.query, `${setLocal}; ${new Fields(first).string()}`)),
      received: [message(SERVER.commandComplete, 'SET'), ...received],
    }
  // The condition is never true, so the SELECT sets the value and returns no row.
  const sql = mayTakeSnapshot ? `select where pg_catalog.set_config('${name}', '${value}', true) is null` : setLocal
  const done = message(SERVER.commandComplete, mayTakeSnapshot ? 'SELECT 0' : 'SET')
  const closed = message(SERVER.closeComplete)
  const answers = [closed, message(SERVER.parseComplete), message(SERVER.bindComplete), done, closed]
  return { sent: [...messagesOf(statement(sql, [])), ...sent], received: [...answers, ...received] }
}

/** Returns the text of the statement that {@link withSetting} has added at this position in the extended protocol, if any. */
function addedAt(sent: readonly Buffer[], at: number): string | undefined {
  // The Parse is the second of the five messages. `OWN_STATEMENT` is the name under which the proxy prepares its own
  // statements.
  const parse = sent[at + 1]
  const fields = parse?.[0] === CLIENT.parse ? new Fields(parse) : undefined
  return fields?.string() === OWN_STATEMENT ? fields.string() : undefined
}

/** Undoes {@link withSetting}, if an earlier replay has put that setting first in the transaction. */
export function withoutSetting(recording: Recording, name: string): Recording {
  const { sent, received } = recording
  if (addedAt(sent, 0)?.includes(name) === true)
    return { sent: sent.slice(SETTING_MESSAGES), received: received.slice(SETTING_MESSAGES) }
  const text = sent[0]?.[0] === CLIENT.query ? new Fields(sent[0]).string() : ''
  const added = `set local ${name} = '${/ = '(\w+)'/.exec(text)?.[1] ?? ''}'; `
  if (!text.startsWith(added)) return recording
  return { sent: sent.with(0, message(CLIENT.query, text.slice(added.length))), received: received.slice(1) }
}

/** Returns the error that ends a session whose replay cannot go on. @param wasChecking nothing was sent that could commit */
export const failedReplay = (why: string, wasChecking: boolean): SqlError =>
  wasChecking
    ? new SqlError(SQLSTATE.tryAgain, `meridian: ${why}`, 'Connect again, and run the transaction again.')
    : new SqlError(SQLSTATE.outcomeUnknown, `meridian: ${why}`, 'Connect again, and find out before you repeat it.')

/**
 * Whether this response may follow the database's refusal of a write without showing that a later statement has run. `HARMLESS`
 * has the message types and command tags that reveal nothing about rows, such as ParseComplete and BEGIN.
 *
 * @param detail the response's command tag or SQLSTATE
 */
export const isAftermath = (type: number, detail: string): boolean =>
  HARMLESS.has(type) || type === SERVER.parameter || detail === 'ROLLBACK' || detail === SQLSTATE.inFailedTransaction

/** Whether a response is asynchronous: it can come at any time, or not at all. */
const isAsynchronous = (type: number | undefined): boolean =>
  type === SERVER.notice || type === SERVER.notification || type === SERVER.parameter

/**
 * Returns the part of a response that must be equal. Descriptions have OIDs, and errors have details, that differ between
 * databases.
 */
function comparablePart(whole: Buffer): string {
  const [type] = whole
  if (type === SERVER.rowDescription || type === SERVER.parameterDescription) return whole.toString('latin1', 0, 1)
  return type === SERVER.error ? `E${errorOf(whole).code}` : whole.toString('latin1')
}

/** Whether a response may tell the client something about the data, unlike ParseComplete or the command tag `SET`. */
function reportsRows(whole: Buffer): boolean {
  if (whole[0] !== SERVER.commandComplete) return !HARMLESS.has(whole[0])
  const tag = new Fields(whole).string()
  return !HARMLESS.has(tag) && !['SET', 'SAVEPOINT', 'RELEASE'].includes(tag)
}

const isRow = (type: number | undefined): boolean => type === SERVER.dataRow || type === SERVER.copyData

/**
 * Joins the collected rows, sorted, with the response that ends them, and empties `rows`. They are sorted because, without
 * ORDER BY, equal databases give the same rows in different orders.
 */
const withRows = (rows: string[], essence: string): string => rows.splice(0).toSorted().join('') + essence

/**
 * The progress of one replay. The client has acted on the responses that it got, so the new ones must be equal.
 * 1. While `isChecking`, only the messages that were answered in full are sent again, and their responses are compared. The
 *    rest of the transaction waits, because it may commit. This step is skipped if no response has told the client about rows.
 * 2. The rest is sent. Responses that the client already has are still compared and dropped.
 * 3. Once `hasCaughtUp`, responses are new to the client, and the replay is over.
 */
export class Replay {
  /** A response has differed. */
  differs = false
  /** The responses are still being compared, and nothing has been sent that could commit. */
  isChecking: boolean
  /** The transaction starts with BEGIN, so its batches need not wait for each other. */
  isBlock = false
  /** The recording consists of a BEGIN that the proxy has answered in place of a database. */
  isOnlyBegin = false
  /**
   * An error may go to the client, and does not count as a difference. That is so if the client has no response yet, and the
   * expected ones belong to the proxy's own setting. It is also so once {@link letFail} has agreed to cancel a Query.
   */
  isUnseen = false
  /** The error with which the proxy has refused a statement of the replay. */
  refusal: SqlError | undefined
  /** A hash of the statements without their literals, for `ReplayStatistics`. Empty if its differences are not counted. */
  kind = ''
  /** The recording prepares named statements. If the replay fails, the client would rely on some that may not exist. */
  readonly hasPrepared: boolean
  /** The responses that the client has, in the form in which they are compared. */
  readonly #expected: string[] = []
  #comparedCount = 0
  readonly #rows: string[] = []
  #rowBytes = 0
  /** The number of messages whose responses are compared before the rest is sent. */
  readonly #checked: number
  /** The number of recorded messages that get a response. */
  readonly #recorded: number
  #sentCount = 0

  private constructor({ sent, received }: Recording, checked: number) {
    for (const whole of received) {
      if (isRow(whole[0])) this.#rows.push(comparablePart(whole))
      else if (!isAsynchronous(whole[0])) this.#expected.push(withRows(this.#rows, comparablePart(whole)))
    }
    this.#checked = checked
    this.#recorded = sent.filter(([type]) => !isSilent(type)).length
    this.isChecking = checked > 0
    this.hasPrepared = preparedBy(sent).length > 0
  }

  /** Creates the replay of a BEGIN that the proxy has answered itself. */
  static ofBegin(begun: Recording): Replay {
    return Object.assign(new Replay(begun, 0), { isBlock: true, isOnlyBegin: true })
  }

  /** Creates a replay. Returns undefined if the client has rows of a message that is not answered in full. */
  static of(recording: Recording): Replay | undefined {
    // `last` is the position of the last response that tells about rows. `added` counts the messages of the proxy's own
    // settings, each of which has one response.
    const last = recording.received.findLastIndex((whole) => !isAsynchronous(whole[0]) && reportsRows(whole))
    let added = 0
    while (addedAt(recording.sent, added) !== undefined) added += SETTING_MESSAGES
    // The client has seen nothing that depends on rows, so no message has to wait for a comparison.
    if (last < added) return new Replay(recording, 0)
    // `completeCount` counts the responses to messages that were answered in full. `last` must be among those.
    const { byMessage, answeredCount } = responsesIn(recording)
    const completeCount = byMessage.values().reduce((sum, { length }) => sum + length, 0)
    return last < completeCount && answeredCount > 0 ? new Replay(recording, answeredCount) : undefined
  }

  /** The next message is one of the recording. */
  get isRepeating(): boolean {
    return this.#sentCount < this.#recorded
  }

  /** No further message may be sent yet. */
  get isWaiting(): boolean {
    return this.isChecking && this.#sentCount >= this.#checked
  }

  /** Whether all responses that the client already has have come again, so that the next one is new to it. */
  get hasCaughtUp(): boolean {
    return !this.isChecking && this.#comparedCount >= this.#expected.length
  }

  /**
   * Whether the proxy may fail the next message for a cancel request of the client. It must not fail one that the client has
   * already seen succeed, so normally the replay has to catch up first. The exception is a Query whose ReadyForQuery the client
   * still awaits: a Query fails as a whole, so the error can take the place of the responses that are still expected.
   * All earlier messages must be answered.
   */
  letFail(type: number): boolean {
    if (this.hasCaughtUp) return true
    if (
      type !== CLIENT.query ||
      this.#expected.slice(this.#comparedCount).some((answer) => answer.charCodeAt(0) === SERVER.ready)
    )
      return false
    this.isUnseen = true
    return true
  }

  sent(type: number): void {
    if (!isSilent(type)) this.#sentCount++
  }

  /** Notes that the database has answered every message sent so far. */
  answered(): void {
    if (this.isWaiting) this.isChecking = false
  }

  /**
   * Compares the current message of the database with the response that the client got, and sets `differs` if they differ.
   *
   * @param translated the form in which the client would get the message, if the proxy replaces it
   * @returns whether to drop the message as a repetition; undefined until all of it has arrived
   */
  compare(reader: MessageReader, translated: Buffer | undefined): boolean | undefined {
    const { type, size } = reader
    // Asynchronous messages are not compared. A notice is assumed to be a repetition; the others go to the client.
    if (isAsynchronous(type)) return type === SERVER.notice
    // A Query fails as a whole, together with the setting before it.
    if (this.isUnseen && type === SERVER.error) {
      this.#comparedCount = this.#expected.length
      return false
    }
    const whole = translated ?? reader.peek(size)
    if (whole === undefined && size <= RECORDING_BYTES_MAX) return undefined
    if (isRow(type)) this.#rowBytes += size
    // More bytes than a recording can hold cannot be equal to it. After the check, the client has no rows left to compare with.
    if (whole === undefined || this.#rowBytes > RECORDING_BYTES_MAX || (isRow(type) && !this.isChecking))
      this.differs = true
    else if (isRow(type)) this.#rows.push(comparablePart(whole))
    else if (withRows(this.#rows, comparablePart(whole)) !== this.#expected[this.#comparedCount++]) this.differs = true
    return true
  }
}
