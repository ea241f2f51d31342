import type { Client } from 'pg'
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

interface Turn extends PromiseWithResolvers<Buffer[]> {
  readonly answer: Buffer[]
}

/**
 * A connection that takes the bytes of PostgreSQL's protocol as well as queries of the driver. So one transaction can have
 * a tool's statements as it sent them, and our own.
 */
export class Wire {
  /** Of the last ReadyForQuery: `I`, `T` or `E`. */
  status = 'I'
  /** What the server has reported with ParameterStatus since the login. */
  readonly parameters: Map<string, string> = new Map()
  readonly #client: Client
  readonly #turns: Turn[] = []
  #chunks: Buffer[] = []
  #missing = HEADER_BYTES
  #last: Promise<unknown> = Promise.resolve()
  #users = 0
  #lost: Error | undefined

  /** @param client connected and idle */
  constructor(client: Client) {
    this.#client = client
    const { stream } = client.connection
    const drivers = stream.listeners('data')
    stream.removeAllListeners('data')
    stream.on('data', (chunk: Buffer) => {
      for (const message of this.#split(chunk)) if (!this.#take(message)) for (const each of drivers) each(message)
    })
    stream.once('close', () => this.cut(errorIn(this.#turns[0]?.answer ?? []) ?? new Error('the connection is lost')))
  }

  /** Why the connection has ended. */
  get lost(): Error | undefined {
    return this.#lost
  }

  get isBusy(): boolean {
    return this.#turns.length + this.#users > 0
  }

  /** Does not wait for earlier answers. @param bytes they cause one ReadyForQuery @returns the messages before that */
  send(bytes: Buffer): Promise<Buffer[]> {
    const turn = { ...Promise.withResolvers<Buffer[]>(), answer: [] }
    if (this.#users > 0) throw new Error('assertion: the driver uses the connection')
    if (this.#lost !== undefined) turn.reject(this.#lost)
    else if (this.#turns.push(turn)) this.#client.connection.stream.write(bytes)
    this.#last = turn.promise.catch(() => {})
    return turn.promise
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

  /** Lends the connection to the driver, after all earlier work. */
  use<T>(work: (db: Database) => Promise<T>): Promise<T> {
    this.#users += 1
    const result = this.#last
      .then(() => work(this.#client))
      .catch((error: unknown) => Promise.reject(this.#lost ?? error))
      .finally(() => (this.#users -= 1))
    this.#last = result.catch(() => {})
    return result
  }

  /** Ends the connection at once. The server rolls its transaction back. */
  cut(reason: Error): void {
    this.#lost ??= reason
    this.#client.connection.stream.destroy()
    for (const turn of this.#turns.splice(0)) turn.reject(this.#lost)
  }

  /** Ends an idle connection without a complaint in the server's log. */
  close(): void {
    if (this.#lost === undefined && !this.isBusy) this.#client.connection.stream.write(wireMessage('X', ''))
    this.cut(new Error('the connection is closed'))
  }

  *#split(chunk: Buffer): Generator<Buffer> {
    this.#chunks.push(chunk)
    if ((this.#missing -= chunk.length) > 0) return
    let rest = Buffer.concat(this.#chunks)
    const size = (): number => (rest.length < HEADER_BYTES ? HEADER_BYTES : rest.readInt32BE(1) + 1)
    for (; size() <= rest.length; rest = rest.subarray(size())) yield rest.subarray(0, size())
    this.#chunks = [rest]
    this.#missing = size() - rest.length
  }

  /** @returns false if it is for the driver */
  #take(message: Buffer): boolean {
    const [type, turn] = [typeOf(message), this.#turns[0]]
    if (type === 'S') {
      const [name = '', text = ''] = textsOf(message)
      this.parameters.set(name, text)
    } else if (type === 'Z') {
      this.status = message.toString('latin1', HEADER_BYTES)
      this.#turns.shift()?.resolve(turn?.answer ?? [])
    } else turn?.answer.push(message)
    return turn !== undefined
  }
}
