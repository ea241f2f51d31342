import pg from 'pg'
import type { Client, Connection } from 'pg'
import type { Database } from '../../db/connection.ts'

const HEADER_BYTES = 5

/** The letter that tells the type of a message. */
export const typeOf = (message: Buffer): string => message.toString('latin1', 0, 1)

export function wireMessage(type: string, body: string): Buffer {
  const bytes = Buffer.from(`${type}....${body}`)
  bytes.writeInt32BE(bytes.length - 1, 1)
  return bytes
}

export const queryOf = (sql: string): Buffer => wireMessage('Q', `${sql}\0`)

const textsOf = (message: Buffer): string[] => message.toString('utf8', HEADER_BYTES).split('\0')

/** The error among the messages, with its SQLSTATE. */
export function errorIn(answer: readonly Buffer[]): (Error & { readonly code: string }) | undefined {
  const error = answer.find((message) => typeOf(message) === 'E')
  if (error === undefined) return undefined
  const field = (name: string): string =>
    textsOf(error)
      .find((text) => text.startsWith(name))
      ?.slice(1) ?? ''
  return Object.assign(new Error(field('M')), { code: field('C') })
}

const ignore = (): void => {}
/** The driver would make objects of these messages, or answer them. */
const UNREAD = { handleRowDescription: ignore, handleDataRow: ignore, handleCopyInResponse: ignore }

/**
 * A connection that takes the bytes of PostgreSQL's protocol as well as queries of the driver. So one transaction can have
 * a tool's statements as it sent them, and our own. The driver reads and orders all; this only keeps the bytes of its messages.
 */
export class Wire {
  /** Of the last ReadyForQuery: `I`, `T` or `E`. */
  status = 'I'
  /** What the server has reported with ParameterStatus since the login. */
  readonly parameters: Map<string, string> = new Map()
  /** Why the connection has ended. */
  lost: Error | undefined
  readonly #client: Client
  /** What has arrived, and the driver has not read yet. */
  #unread: Buffer[] = []
  /** The messages since the last ReadyForQuery. */
  readonly #answer: Buffer[] = []
  #ready = Promise.withResolvers<Buffer[]>()
  #users = 0

  /** @param client connected with `pipeline`, and idle */
  constructor(client: Client) {
    this.#client = client
    const { connection } = client
    // A copy, because the driver writes into the chunks that it gets.
    connection.stream.prependListener('data', (chunk: Buffer) => this.#unread.push(Buffer.from(chunk)))
    connection.on('message', ({ length }: { length: number }) => this.#keep(length + 1))
    connection.on('readyForQuery', () => {
      this.#ready.resolve(this.#answer.splice(0))
      if (this.lost === undefined) this.#ready = Promise.withResolvers()
    })
    connection.prependListener('end', () => this.cut(errorIn(this.#answer) ?? new Error('the connection is lost')))
  }

  get isBusy(): boolean {
    return this.#users > 0
  }

  /** Does not wait for earlier answers. @param bytes they cause one ReadyForQuery @returns the messages before that */
  send(bytes: Buffer): Promise<Buffer[]> {
    return this.use((db) => {
      const { promise, resolve } = Promise.withResolvers<Buffer[]>()
      const submit = ({ stream }: Connection): void => void stream.write(bytes)
      db.query(Object.assign(new pg.Query('', () => resolve(this.#ready.promise)), UNREAD, { submit }))
      return promise
    })
  }

  /** Like `send`. @throws the error of the statements */
  async run(sql: string): Promise<Buffer[]> {
    const answer = await this.send(queryOf(sql))
    const error = errorIn(answer)
    if (error !== undefined) throw error
    return answer
  }

  /** Like `run`. @returns the JSON in the last row that has one column */
  async ask<T>(sql: string): Promise<T> {
    const answer = await this.run(sql)
    const row = answer.findLast((message) => typeOf(message) === 'D' && message.readInt16BE(HEADER_BYTES) === 1)
    const parsed: T = JSON.parse(row?.toString('utf8', HEADER_BYTES + 6) || 'null')
    return parsed
  }

  /** Gives `work` the driver. Its queries do not wait for earlier answers either. */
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

  #keep(bytes: number): void {
    const all = (this.#unread.length === 1 && this.#unread[0]) || Buffer.concat(this.#unread)
    const message = all.subarray(0, bytes)
    this.#unread = [all.subarray(bytes)]
    if (typeOf(message) === 'S') {
      const [name = '', text = ''] = textsOf(message)
      this.parameters.set(name, text)
    } else if (typeOf(message) === 'Z') this.status = message.toString('latin1', HEADER_BYTES)
    else this.#answer.push(message)
  }
}
