import { unlessAborted } from '@meridian/loop'
import { dial, sendCancel } from './dial.ts'
import type { Way } from './dial.ts'
import type { KeysFor } from './login/client-login.ts'
import type { ProxyLogin } from './login/proxy-login.ts'
import { LoginRefused } from './login/refusals.ts'
import { attempt, SCRAM } from './login/scram.ts'
import {
  AUTHENTICATION,
  CLIENT,
  errorOf,
  Fields,
  FLUSH,
  IDLE,
  int16,
  message,
  OPENING,
  packet,
  SERVER,
} from './wire/messages.ts'
import type { Peer } from './wire/peer.ts'
import { ConnectionLost, SqlError, SQLSTATE, violation } from './wire/sql-error.ts'

/** Limit for all that a database answers to one query of the proxy, or to its login, bytes. */
const ANSWER_BYTES_MAX = 32 * 1024 * 1024
/** The name of the statement that the proxy prepares. The unnamed one belongs to the client. */
export const OWN_STATEMENT = 'meridian proxy'
export const SYNC = message(CLIENT.sync)

/** The database ends the sessions of a machine that has vanished after 60 s. The default of Linux is over two hours. */
const KEEPALIVES = Object.entries({
  tcp_keepalives_idle: '30',
  tcp_keepalives_interval: '10',
  tcp_keepalives_count: '3',
})

export type Row = readonly (string | undefined)[]

/** Returns the values of a whole DataRow. NULL becomes undefined. */
export function rowOf(whole: Buffer): Row {
  const fields = new Fields(whole)
  return Array.from({ length: fields.int16() }, () => fields.value())
}

export interface ServerLogin {
  /** The parameters of the startup message. */
  readonly parameters: ReadonlyMap<string, string>
  readonly keysFor: KeysFor
  readonly wayTo: (address: string) => Promise<Way>
  /** Replaces these credentials in `openShared`. */
  readonly proxyLogin?: ProxyLogin | undefined
}

export const closeStatement = (name: string): Buffer => message(CLIENT.close, `S${name}`)

export const parseStatement = (name: string, text: string, types: readonly number[] = []): Buffer =>
  message(CLIENT.parse, name, text, int16(types.length), ...types)

/** The messages that run a statement once for each list of values, and leave nothing behind. */
export const statement = (text: string, ...runs: readonly (readonly string[])[]): Buffer => statementIn('', text, runs)

function statementIn(portal: string, text: string, runs: readonly (readonly string[])[]): Buffer {
  const run = (values: readonly string[]): Buffer[] => {
    const fields = values.flatMap((value) => [value.length, Buffer.from(value, 'latin1')])
    return [
      message(CLIENT.bind, portal, OWN_STATEMENT, int16(0), int16(values.length), ...fields, int16(0)),
      message(CLIENT.execute, portal, 0),
      ...(portal === '' ? [] : [message(CLIENT.close, `P${portal}`)]),
    ]
  }
  const close = closeStatement(OWN_STATEMENT)
  return Buffer.concat([close, parseStatement(OWN_STATEMENT, text), ...runs.flatMap(run), close])
}

/**
 * The proxy's connection to a database, logged in as a client's user. The client's messages pass through `peer`. The proxy
 * can put queries of its own between them, whose responses the client never sees: `ask` between transactions, `peek` inside
 * one, and `sendInBackground` without waiting.
 */
export class ServerConnection {
  readonly address: string
  readonly peer: Peer
  /** What the database has reported with ParameterStatus. */
  readonly parameters = new Map<string, string>()
  /** While true, the messages of the database are for the proxy. */
  isAsking = false
  /** The transaction status after the messages of the last `ask`, before its optional batch. */
  askedStatus = IDLE
  /** The result of the `firstSql` of `open`. It is empty if that has failed. */
  firstRows: readonly Row[] = []
  onNotification: ((whole: Buffer) => void) | undefined
  readonly #way: Way
  #cancelKey: Buffer | undefined
  /** Pending until the response to the last `sendInBackground` is read. It never rejects. */
  #backgroundRequest: Promise<unknown> | undefined
  /** Pending until the database has got all cancel requests. It never rejects. */
  #canceling: Promise<unknown> | undefined

  private constructor(address: string, peer: Peer, way: Way) {
    this.address = address
    this.peer = peer
    this.#way = way
  }

  /**
   * Connects and logs in.
   *
   * @param firstSql a Query that is sent with the last message of the login, so that it costs no round trip. It may fail
   * @throws LoginRefused if the credentials are refused; SqlError for any other refusal; Error if the connection fails
   */
  static async open(
    address: string,
    login: ServerLogin,
    signal: AbortSignal,
    firstSql?: string,
  ): Promise<ServerConnection> {
    const way = await login.wayTo(address)
    return dial(address, way, signal, async (peer) => {
      const server = new ServerConnection(address, peer, way)
      peer.socket.write(packet(OPENING.version3, ...[...new Map([...KEEPALIVES, ...login.parameters])].flat(), ''))
      await logIn(peer, login.keysFor, firstSql === undefined ? Buffer.of() : message(CLIENT.query, firstSql), signal)
      await server.#answer(signal, true)
      const first = firstSql === undefined ? [] : await server.#answer(signal)
      if (!(first instanceof SqlError)) server.firstRows = first
      // This is a former primary that has come back. The route changes to the promoted server as soon as that has
      // registered.
      if (server.parameters.get('in_hot_standby') === 'on') throw new SqlError(SQLSTATE.notNow, 'it is not the primary')
      return server
    }).catch((error: unknown) => {
      throw error instanceof SqlError && error.code.startsWith('28') ? new LoginRefused(address, error) : error
    })
  }

  /**
   * Sends messages of the proxy, between transactions of the client.
   *
   * @param optional sent after them; its failure does not count
   * @throws SqlError of the statement; Error if the connection is lost
   */
  async ask(messages: readonly Buffer[], signal: AbortSignal, optional?: Buffer): Promise<Row[]> {
    const [answer = []] = await this.askEach([Buffer.concat(messages), ...(optional ? [optional] : [])], signal)
    if (answer instanceof SqlError) throw answer
    return answer
  }

  /** As `ask`, with a Sync after each batch. @returns the rows or the error of each */
  askEach(batches: readonly Buffer[], signal: AbortSignal): Promise<(Row[] | SqlError)[]> {
    return this.#asking(Buffer.concat(batches.flatMap((batch) => [batch, SYNC])), signal, async () => {
      const answers = [await this.#answer(signal)]
      const { askedStatus } = this
      while (answers.length < batches.length) answers.push(await this.#answer(signal))
      this.askedStatus = askedStatus
      return answers
    })
  }

  /**
   * Runs a query inside the client's transaction, also in the middle of a batch. No response may be outstanding.
   *
   * @throws Error if it fails; the connection is then closed
   */
  peek(text: string, values: readonly string[], signal: AbortSignal): Promise<Row[]> {
    return this.#asking(Buffer.concat([statementIn(OWN_STATEMENT, text, [values]), FLUSH]), signal, async () => {
      const rows: Row[] = []
      // Without a Sync there is no ReadyForQuery. The response ends with the last of the three Closes that `statementIn`
      // sends.
      for (let closes = 0; closes < 3;) {
        const whole = await this.peer.next(ANSWER_BYTES_MAX, signal)
        if (whole[0] === SERVER.error) throw errorOf(whole)
        if (whole[0] === SERVER.dataRow) rows.push(rowOf(whole))
        else if (whole[0] === SERVER.closeComplete) closes++
      }
      return rows
    })
  }

  /**
   * Sends messages of the proxy without waiting for their responses, so that more can follow at once. A failure closes the
   * connection.
   */
  sendInBackground(messages: readonly Buffer[]): void {
    this.peer.socket.write(Buffer.concat([...messages, SYNC]))
    void this.readInBackground(false)
  }

  /**
   * Reads the response to a batch of the proxy that was sent already. No response to the client may come before it.
   *
   * @param mayFail whether the connection stays open after an error
   * @returns the rows, or undefined after any failure
   */
  readInBackground(mayFail = true): Promise<Row[] | undefined> {
    const read = async (before: Promise<unknown> | undefined): Promise<Row[] | undefined> => {
      await before
      if (this.peer.socket.destroyed) return undefined
      const answer = await this.#answer(new AbortController().signal).catch(() => undefined)
      if (answer === undefined || (answer instanceof SqlError && !mayFail)) return void this.peer.socket.destroy()
      if (this.#backgroundRequest === backgroundRequest) this.#backgroundRequest = undefined
      this.peer.listener?.onInput()
      return answer instanceof SqlError ? undefined : answer
    }
    const backgroundRequest = (this.#backgroundRequest = read(this.#backgroundRequest))
    return backgroundRequest
  }

  /** Waits for all responses that are read in the background. @throws Error if the connection is lost */
  awaitBackground(signal: AbortSignal): Promise<void> {
    return this.#asking(Buffer.of(), signal, () => Promise.resolve())
  }

  /** Whether the next messages of the database answer a `sendInBackground`. It stays true after a failure. */
  get hasBackgroundRequest(): boolean {
    return this.#backgroundRequest !== undefined
  }

  /** Stops the database's idle timeouts until its next ReadyForQuery, as any message does. Only between two messages. */
  keepAwake(): void {
    if (!this.peer.isClosed) this.peer.socket.write(FLUSH)
  }

  async #asking<T>(messages: Buffer, signal: AbortSignal, read: () => Promise<T>): Promise<T> {
    this.isAsking = true
    // A cancel request for the client's statement must not hit the proxy's own.
    if (this.#canceling !== undefined) await this.#canceling
    this.peer.socket.write(messages)
    try {
      if (this.#backgroundRequest !== undefined) await unlessAborted(this.#backgroundRequest, signal)
      if (this.hasBackgroundRequest) throw new ConnectionLost()
      const answer = await read()
      this.isAsking = false
      return answer
    } finally {
      // The rest of the response must not reach the client.
      if (this.isAsking) this.peer.socket.destroy()
      else this.peer.listener?.onInput()
    }
  }

  get processId(): number | undefined {
    return this.#cancelKey?.readInt32BE()
  }

  /** Stores the value of a whole ParameterStatus. */
  noteParameter(whole: Buffer): void {
    const fields = new Fields(whole)
    this.parameters.set(fields.string(), fields.string())
  }

  async cancel(signal: AbortSignal): Promise<void> {
    if (this.#cancelKey === undefined) return
    const sent = sendCancel(this.address, this.#way, packet(OPENING.cancel, this.#cancelKey), signal)
    const canceling = (this.#canceling = Promise.all([this.#canceling, sent]))
    await canceling
    if (this.#canceling === canceling) this.#canceling = undefined
  }

  /** Whether a cancel request is on its way to the database. */
  get isCanceling(): boolean {
    return this.#canceling !== undefined
  }

  /** @param isInMessage a part of a message was sent, and Terminate would count as its next bytes */
  close(isInMessage = false): void {
    this.peer.end(isInMessage ? undefined : message(CLIENT.terminate))
  }

  /** Reads up to ReadyForQuery. @param isLogin an error is thrown at once, because no ReadyForQuery follows a failed login */
  async #answer(signal: AbortSignal, isLogin = false): Promise<Row[] | SqlError> {
    const rows: Row[] = []
    let error: SqlError | undefined
    for (let left = ANSWER_BYTES_MAX; ;) {
      const whole = await this.peer.next(left, signal)
      left -= whole.length
      const [type] = whole
      const fields = new Fields(whole)
      if (type === SERVER.ready) {
        this.askedStatus = fields.bytes(1).readUInt8()
        return error ?? rows
      }
      if (type === SERVER.dataRow) rows.push(rowOf(whole))
      else if (type === SERVER.parameter) this.noteParameter(whole)
      else if (type === SERVER.notification) this.onNotification?.(whole)
      else if (type === SERVER.backendKey) this.#cancelKey = Buffer.from(fields.rest())
      else if (type === SERVER.error) error = errorOf(whole)
      if (isLogin && error !== undefined) throw error
    }
  }
}

/** Authenticates to the database with SCRAM, up to AuthenticationOk. @param behind is sent right behind the proof */
async function logIn(peer: Peer, keysFor: KeysFor, behind: Buffer, signal: AbortSignal): Promise<void> {
  const request = async (): Promise<{ code: number; text: string }> => {
    const whole = await peer.next(ANSWER_BYTES_MAX, signal)
    if (whole[0] === SERVER.error) throw errorOf(whole)
    if (whole[0] !== SERVER.authentication) throw violation('the database did not answer the login')
    const fields = new Fields(whole)
    return { code: fields.int32(), text: fields.rest().toString('latin1') }
  }
  const offer = await request()
  if (offer.code === AUTHENTICATION.ok) return void peer.socket.write(behind)
  if (offer.code !== AUTHENTICATION.sasl || !offer.text.split('\0').includes(SCRAM))
    throw new SqlError(
      SQLSTATE.loginRefused,
      'the database asks the proxy for another login than SCRAM',
      'Use scram-sha-256 for the address of the proxy in pg_hba.conf.',
    )
  const scram = attempt(keysFor)
  peer.socket.write(message(CLIENT.password, SCRAM, scram.clientFirst.length, Buffer.from(scram.clientFirst)))
  const { clientFinal, serverFinal } = await scram.prove((await request()).text)
  peer.socket.write(Buffer.concat([message(CLIENT.password, Buffer.from(clientFinal, 'latin1')), behind]))
  if ((await request()).text !== serverFinal || (await request()).code !== AUTHENTICATION.ok)
    throw new SqlError(SQLSTATE.loginRefused, 'the database did not prove that it knows the password')
}
