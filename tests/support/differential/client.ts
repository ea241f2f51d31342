import { TEST_PASSWORD } from '@meridian/postgres/testing'
import { deriveKeys } from '../../../packages/postgres-proxy/src/login/scram.ts'
import { rowOf, ServerConnection, statement } from '../../../packages/postgres-proxy/src/server-connection.ts'
import { NEVER } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { errorFields, Fields, SERVER } from '../../../packages/postgres-proxy/src/wire/messages.ts'

/** Longer than the proxies of the test hold a statement, ms. */
const ANSWER_MS = 70_000

/** A value that stands for the last generated id that the session has seen. Each database generates other ids. */
export const LAST_ID = '999999999999'

export interface Answer {
  /** The letter of its message; `closed` or `silent` in place of one. */
  readonly type: string
  /** What must be equal on both sides. Of an error, its code. */
  readonly text: string
  /** Of an error. */
  readonly message?: string | undefined
  readonly hint?: string | undefined
}

/** One session, which tells its answers in a form that does not depend on the database. */
export class Client {
  /** The proxy has said that a region lacks the global rows of a commit. */
  isWarned = false
  readonly #connection: ServerConnection
  /** The types of users, as the session has learned them at its login: by the four bytes of each OID. */
  readonly #types: ReadonlyMap<string, string>
  /** Generated ids, in the order in which the session saw them. */
  readonly #ids: string[] = []

  private constructor(connection: ServerConnection, types: ReadonlyMap<string, string>) {
    this.#connection = connection
    this.#types = types
  }

  static async open(port: number, startup: Readonly<Record<string, string>>): Promise<Client> {
    const login = {
      parameters: new Map(Object.entries({ user: 'app', timezone: 'UTC', ...startup })),
      keysFor: deriveKeys.bind(undefined, TEST_PASSWORD),
      wayTo: () => Promise.resolve({}),
    }
    const connection = await ServerConnection.open(`127.0.0.1:${port}`, login, NEVER)
    const rows = await connection.ask([statement(`select oid, typname from pg_type where typname ~ 'mood'`, [])], NEVER)
    const bytesOf = (oid = ''): string =>
      Buffer.from(Number(oid).toString(16).padStart(8, '0'), 'hex').toString('latin1')
    return new Client(connection, new Map(rows.map(([oid, name = '']) => [bytesOf(oid), name])))
  }

  /** As the session was told. */
  get timeZone(): string | undefined {
    return this.#connection.parameters.get('TimeZone')
  }

  send(bytes: Buffer): void {
    const id = (/\d+/.exec(this.#ids.at(-1) ?? '')?.[0] ?? '').padStart(LAST_ID.length, '0')
    this.#connection.peer.socket.write(bytes.toString('latin1').replaceAll(LAST_ID, id), 'latin1')
  }

  /** Up to an answer with one of these letters, or the end of the session. */
  async until(letters: string): Promise<Answer[]> {
    const answers: Answer[] = []
    const signal = AbortSignal.timeout(ANSWER_MS)
    for (;;) {
      const whole = await this.#connection.peer.next(Infinity, signal).catch(() => undefined)
      if (whole === undefined) return [...answers, { type: signal.aborted ? 'silent' : 'closed', text: '' }]
      const type = whole.toString('latin1', 0, 1)
      if (whole[0] === SERVER.parameter) this.#connection.noteParameter(whole)
      else if (whole[0] === SERVER.notice)
        this.isWarned ||= errorFields(whole).get('M')?.startsWith('meridian') === true
      else answers.push({ type, ...this.#contentOf(whole) })
      if (letters.includes(type)) return answers
    }
  }

  forgetIds(): void {
    this.#ids.length = 0
  }

  cancel(): Promise<void> {
    return this.#connection.cancel(NEVER)
  }

  close(): void {
    this.#connection.close()
  }

  #contentOf(whole: Buffer): Omit<Answer, 'type'> {
    const fields = new Fields(whole)
    const column = (): string => {
      const [name, rest] = [fields.string(), fields.bytes(18)]
      return `${name} ${this.#named(rest.toString('latin1', 6, 10))} ${rest.readInt16BE(16)}`
    }
    switch (whole[0]) {
      case SERVER.error:
        return {
          text: errorFields(whole).get('C') ?? '',
          message: errorFields(whole).get('M'),
          hint: errorFields(whole).get('H'),
        }
      case SERVER.dataRow:
        return { text: JSON.stringify(rowOf(whole).map((value) => value && this.#valueOf(value))) }
      case SERVER.rowDescription:
        return { text: JSON.stringify(Array.from({ length: fields.int16() }, column)) }
      default:
        return { text: this.#named(fields.rest().toString('latin1')).replace(/\0$/, '') }
    }
  }

  #valueOf(value: string): string {
    // A number may equal an OID. Arrays and records are longer.
    if (!value.startsWith('id ')) return value.length > 8 ? this.#named(value) : value
    if (!this.#ids.includes(value)) this.#ids.push(value)
    return `id #${this.#ids.indexOf(value)}`
  }

  #named(bytes: string): string {
    return this.#types.entries().reduce((text, [oid, name]) => text.replaceAll(oid, name), bytes)
  }
}
