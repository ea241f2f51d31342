import pg from 'pg'
import type { Client, Connection } from 'pg'
import type { Database } from '../../db/connection.ts'
import { errorFields, HEADER_BYTES, message } from '../../db/wire-format.ts'

/** The type byte of a PostgreSQL protocol message, such as `E` for ErrorResponse. */
export const typeOf = (whole: Buffer): string => whole.toString('latin1', 0, 1)

export const wireMessage = (type: string, body: string): Buffer => message(type.charCodeAt(0), Buffer.from(body))

export const queryOf = (sql: string): Buffer => wireMessage('Q', `${sql}\0`)

/** The error among the messages, with its SQLSTATE. */
export function errorIn(answer: readonly Buffer[]): (Error & { readonly code: string }) | undefined {
  const error = answer.find((whole) => typeOf(whole) === 'E')
  const fields = error && errorFields(error)
  return fields && Object.assign(new Error(fields.get('M') ?? ''), { code: fields.get('C') ?? '' })
}

const ignore = (): void => {}
/** Handlers that keep the driver from parsing rows or responding to CopyInResponse, when raw messages are sent. */
const UNREAD = { handleRowDescription: ignore, handleDataRow: ignore, handleCopyInResponse: ignore }

/**
 * A PostgreSQL connection that accepts both raw protocol messages and queries of the `pg` driver. `meridian schema run` uses
 * it to forward a migration tool's statements byte for byte, and to run its own queries in the same transaction. The driver
 * still parses and orders all traffic; this class only keeps the raw bytes of each response.
 */
export class Wire {
  /** The transaction status of the last ReadyForQuery: `I` (idle), `T` (in a transaction) or `E` (failed). */
  status = 'I'
  /** The values that the server has reported with ParameterStatus since the connection's startup. */
  readonly parameters: Map<string, string> = new Map()
  /** Why the connection has ended. */
  lost: Error | undefined
  readonly #client: Client
  /** The bytes that have arrived, and that the driver has not yet reported as messages. */
  #unread: Buffer[] = []
  /** The messages since the last ReadyForQuery. */
  readonly #answer: Buffer[] = []
  #ready = Promise.withResolvers<Buffer[]>()
  #users = 0

  /** @param client connected with `pipeline`, and idle */
  constructor(client: Client) {
    this.#client = client
    const { connection } = client
    // Copy each chunk, because the driver overwrites the chunks that it gets.
    connection.stream.prependListener('data', (chunk: Buffer) => this.#unread.push(Buffer.from(chunk)))
    connection.on('message', ({ length }: { length: number }) => this.#takeMessage(length + 1))
    connection.on('readyForQuery', () => {
      this.#ready.resolve(this.#answer.splice(0))
      if (this.lost === undefined) this.#ready = Promise.withResolvers()
    })
    connection.prependListener('end', () => this.cut(errorIn(this.#answer) ?? new Error('the connection is lost')))
  }

  get isBusy(): boolean {
    return this.#users > 0
  }

  /**
   * Sends raw messages without waiting for earlier responses.
   *
   * @param bytes messages that cause exactly one ReadyForQuery
   * @returns the response, without ParameterStatus and ReadyForQuery
   */
  send(bytes: Buffer): Promise<Buffer[]> {
    return this.use((db) => {
      const { promise, resolve } = Promise.withResolvers<Buffer[]>()
      const submit = ({ stream }: Connection): void => void stream.write(bytes)
      db.query(Object.assign(new pg.Query('', () => resolve(this.#ready.promise)), UNREAD, { submit }))
      return promise
    })
  }

  /** Sends a simple query, and returns the raw response. Unlike `send`, it throws if the response has an error. */
  async run(sql: string): Promise<Buffer[]> {
    const answer = await this.send(queryOf(sql))
    const error = errorIn(answer)
    if (error !== undefined) throw error
    return answer
  }

  /** Runs SQL, and parses the last single-column row of the response as JSON. Returns null if there is no such row. */
  async ask<T>(sql: string): Promise<T> {
    const answer = await this.run(sql)
    const row = answer.findLast((whole) => typeOf(whole) === 'D' && whole.readInt16BE(HEADER_BYTES) === 1)
    // The value follows the column count (2 bytes) and its own length (4 bytes).
    const parsed: T = JSON.parse(row?.toString('utf8', HEADER_BYTES + 6) || 'null')
    return parsed
  }

  /** Runs `work` with the driver's client, whose queries are pipelined too. */
  async use<T>(work: (db: Database) => Promise<T>): Promise<T> {
    if (this.lost !== undefined) throw this.lost
    this.#users += 1
    return work(this.#client)
      .catch((error: unknown) => Promise.reject(this.lost ?? error))
      .finally(() => (this.#users -= 1))
  }

  /** Ends the connection at once. The server rolls its transaction back. */
  cut(reason: Error): void {
    this.#client.connection.stream.destroy()
    this.#ready.promise.catch(ignore)
    this.#ready.reject((this.lost ??= reason))
  }

  /** Ends an idle connection without a complaint in the server's log. */
  close(): void {
    if (this.lost === undefined && !this.isBusy) this.#client.connection.stream.write(wireMessage('X', ''))
    this.cut(new Error('the connection is closed'))
  }

  #takeMessage(bytes: number): void {
    const all = (this.#unread.length === 1 && this.#unread[0]) || Buffer.concat(this.#unread)
    const whole = all.subarray(0, bytes)
    this.#unread = [all.subarray(bytes)]
    if (typeOf(whole) === 'S') {
      const [name = '', text = ''] = whole.toString('utf8', HEADER_BYTES).split('\0')
      this.parameters.set(name, text)
    } else if (typeOf(whole) === 'Z') this.status = whole.toString('latin1', HEADER_BYTES)
    else this.#answer.push(whole)
  }
}
