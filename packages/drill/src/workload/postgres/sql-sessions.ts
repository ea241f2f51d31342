import type { TxnEvent } from '@meridian/history'
import { connect } from '@meridian/postgres'
import type { ConnectOptions, Database, DatabaseAddress } from '@meridian/postgres'
import { codeOf, messageOf } from '@meridian/topology'

/** Enough for 25 transactions per second while the owner is on another continent. */
export const SESSIONS_MAX = 8
/** Longer than the proxy holds a transaction or a login, ms. */
const ANSWER_MS_MAX = 30_000

type Session = Awaited<ReturnType<typeof connect>>
export type Outcome = Required<Pick<TxnEvent, 'status' | 'error' | 'code'>>

const SUCCESS: Outcome = { status: 'ok', error: '', code: '' }
const GIVEN_UP: Outcome = { status: 'failed', error: 'given up', code: '' }

/** Only an answer of a server has a severity. Errors of the operating system have a code too. */
const severityOf = (error: unknown): unknown =>
  error instanceof Error && 'severity' in error ? error.severity : undefined
const sqlstateOf = (error: unknown): string => (severityOf(error) === undefined ? '' : String(codeOf(error)))

/** Whether the server has refused a statement, and the session continues. */
export const isRefusal = (error: unknown): boolean => severityOf(error) === 'ERROR'

/** What the statement that commits has done, according to the manual. 57P03 means that it never ran. */
function failureOf(error: unknown): Outcome {
  const code = sqlstateOf(error)
  const hadNoEffect = ['40001', '57P03'].includes(code) || (isRefusal(error) && code !== '08007')
  return { status: hadNoEffect ? 'failed' : 'unknown', error: messageOf(error), code }
}

/** What a transaction of one statement did. Never throws. */
export const outcomeOf = (sent: Promise<unknown>): Promise<Outcome> => sent.then(() => SUCCESS, failureOf)

/**
 * A pool as an application has it: one session for each running transaction. It repeats none. It makes one login at a time,
 * because many would slow down a database that is slow already.
 */
export class SqlSessions implements Disposable {
  readonly #address: DatabaseAddress
  readonly #options: ConnectOptions
  readonly #open = new Set<Session>()
  readonly #idle: Session[] = []
  /** Running sessions that end with their transaction. */
  #retiring = new Set<Session>()
  /** Transactions without a session, oldest first. */
  readonly #waiting: ((session: Session | Outcome) => void)[] = []
  #isLoggingIn = false
  #isDisposed = false

  /** @param name shown in `pg_stat_activity` */
  constructor(address: DatabaseAddress, name: string, options: Pick<ConnectOptions, 'plain'> = {}) {
    this.#address = address
    const limits = { connectTimeoutMs: ANSWER_MS_MAX, statementTimeoutMs: ANSWER_MS_MAX }
    this.#options = { applicationName: name, ...limits, ...options }
  }

  /** Never throws. */
  async run(send: (db: Database) => Promise<unknown>): Promise<Outcome> {
    const session = await new Promise<Session | Outcome>((resolve) => {
      this.#waiting.push(resolve)
      this.#serve()
    })
    if ('status' in session) return session
    let outcome = SUCCESS
    let isUsable = true
    try {
      await send(session)
    } catch (error) {
      outcome = failureOf(error)
      isUsable = isRefusal(error)
    }
    if (isUsable && !this.#retiring.has(session)) this.#idle.push(session)
    else this.#close(session)
    this.#serve()
    return outcome
  }

  /** Later transactions log in again, as they must after a change of the password. */
  renew(): void {
    for (const session of this.#idle.splice(0)) this.#close(session)
    this.#retiring = new Set(this.#open)
  }

  /** Running transactions end at once. */
  [Symbol.dispose](): void {
    this.#isDisposed = true
    for (const session of this.#open) this.#close(session)
    this.#serve()
  }

  #serve(): void {
    while (this.#waiting.length > 0) {
      const session = this.#isDisposed ? GIVEN_UP : this.#idle.pop()
      if (session === undefined) return void this.#login()
      if ('status' in session || this.#open.has(session)) this.#waiting.shift()?.(session)
    }
  }

  async #login(): Promise<void> {
    if (this.#isLoggingIn) return
    this.#isLoggingIn = true
    try {
      const session = await connect(this.#address, this.#options)
      this.#open.add(session)
      this.#idle.push(session)
      session.on('error', () => this.#close(session))
      // A login cannot be interrupted.
      if (this.#isDisposed) this.#close(session)
    } catch (error) {
      const code = sqlstateOf(error instanceof Error ? error.cause : undefined)
      this.#waiting.shift()?.({ status: 'failed', error: messageOf(error), code })
    }
    this.#isLoggingIn = false
    this.#serve()
  }

  #close(session: Session): void {
    this.#open.delete(session)
    session.connection.stream.destroy()
  }
}
