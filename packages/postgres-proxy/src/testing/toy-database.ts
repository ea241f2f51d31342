// An in-memory imitation of a PostgreSQL server, for testing the proxy's sessions without sockets. The home is the one
// database that accepts writes to global tables.

import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { CLIENT, Fields, int16, message, ready, SERVER } from '../wire/messages.ts'
import { MessageReader } from '../wire/message-reader.ts'

/** Stands for a socket. What is written to it goes to `onBytes`, and `push` lets bytes arrive. */
export function toySocket(onBytes: (bytes: Buffer) => void): Socket {
  const socket = new Duplex({
    read: () => {},
    write: (bytes: Buffer, _, done) => {
      onBytes(bytes)
      done()
    },
  })
  return Object.assign(socket, { setNoDelay: () => socket, setKeepAlive: () => socket }) as unknown as Socket
}

const row = (...values: string[]): Buffer =>
  message(SERVER.dataRow, int16(values.length), ...values.flatMap((value) => [value.length, Buffer.from(value)]))

class ToyError extends Error {
  readonly fields: readonly string[]

  constructor(code: string, text: string, ...more: string[]) {
    super(text)
    this.fields = ['SERROR', `C${code}`, `M${text}`, ...more, '']
  }
}

/**
 * One session of a database that has PostgreSQL's rules for batches and transactions, and little else. `select N` returns N,
 * `select fail` fails, and `insert N` is a global write, which only the home takes. Other statements do nothing.
 */
export class ToyDatabase {
  /** The committed writes. */
  readonly rows: string[] = []
  readonly #isHome: boolean
  readonly #reader = new MessageReader()
  readonly #statements = new Map<string, string>()
  #portal = ''
  #written: string[] = []
  #status: 'I' | 'T' | 'E' = 'I'
  #isSkipping = false
  #unflushed: Buffer[] = []

  constructor(isHome: boolean) {
    this.#isHome = isHome
  }

  /** Processes bytes from the client, and returns the responses that have been flushed. */
  hear(bytes: Buffer): Buffer {
    const [reader, flushed] = [this.#reader, [] as Buffer[]]
    reader.push(bytes)
    for (let whole; reader.advance() && (whole = reader.peek(reader.size)) !== undefined; reader.take(whole.length)) {
      const { type } = reader
      if (this.#isSkipping && type !== CLIENT.sync) continue
      try {
        this.#take(type, new Fields(whole))
      } catch (error) {
        if (!(error instanceof ToyError)) throw error
        this.#unflushed.push(message(SERVER.error, ...error.fields))
        this.#written = []
        this.#isSkipping = type !== CLIENT.query
        if (this.#status === 'T') this.#status = 'E'
      }
      const endsBatch = type === CLIENT.sync || type === CLIENT.query
      if (endsBatch) {
        this.#isSkipping = false
        if (this.#status === 'I') this.rows.push(...this.#written.splice(0))
        this.#unflushed.push(ready(this.#status.charCodeAt(0)))
      }
      if (endsBatch || type === CLIENT.flush || this.#isSkipping) flushed.push(...this.#unflushed.splice(0))
    }
    return Buffer.concat(flushed)
  }

  #take(type: number, fields: Fields): void {
    if (type === CLIENT.query) for (const sql of fields.string().split('; ')) this.#run(sql)
    else if (type === CLIENT.execute) this.#run(this.#portal)
    else if (type === CLIENT.parse) {
      this.#statements.set(fields.string(), fields.string())
      this.#unflushed.push(message(SERVER.parseComplete))
    } else if (type === CLIENT.bind) {
      const [, name] = [fields.string(), fields.string()]
      const sql = this.#statements.get(name)
      if (sql === undefined) throw new ToyError('26000', `prepared statement "${name}" does not exist`)
      this.#portal = sql
      this.#unflushed.push(message(SERVER.bindComplete))
    } else if (type === CLIENT.close) {
      this.#statements.delete(fields.string().slice(1))
      this.#unflushed.push(message(SERVER.closeComplete))
    }
  }

  #run(sql: string): void {
    const [verb = '', value = ''] = sql.split(' ')
    let tag = verb.toUpperCase()
    if (verb === 'commit' || verb === 'rollback') {
      if (this.#status === 'E') tag = 'ROLLBACK'
      const written = this.#written.splice(0)
      if (tag === 'COMMIT') this.rows.push(...written)
      this.#status = sql.endsWith('and chain') ? 'T' : 'I'
    } else if (this.#status === 'E') throw new ToyError('25P02', 'current transaction is aborted')
    else if (verb === 'begin') this.#status = 'T'
    else if (value === 'fail') throw new ToyError('22012', 'division by zero')
    else if (verb === 'insert' && !this.#isHome) throw new ToyError('40001', 'meridian: NOT_HOME', 'c0', 'tpeople')
    else if (verb === 'insert') this.#written.push(value)
    else if (verb === 'show') this.#unflushed.push(row(value.endsWith('isolation') ? 'read committed' : 'off'))
    else if (sql.includes(`'meridian.rows'`)) this.#unflushed.push(row('', '', 'read committed', ''))
    else if (verb === 'select' && value === 'where') tag = 'SELECT 0'
    else if (verb === 'select') this.#unflushed.push(sql.includes('await_readers') ? row('awaited', 't') : row(value))
    this.#unflushed.push(message(SERVER.commandComplete, tag))
  }
}
