import type { TxnEvent } from '@meridian/history'
import { connect } from '@meridian/postgres'
import type { Database, DatabaseAddress } from '@meridian/postgres'
import { codeOf, messageOf } from '@meridian/topology'

/** Enough for 25 transactions per second while the owner is on another continent. */
export const SESSIONS_MAX = 8
/** Longer than the proxy holds a transaction or a login, ms. */
const ANSWER_MS_MAX = 30_000
/** The SQLSTATEs of the fence, of a deadlock, and of a proxy that has waited in vain for an owner. */
const WITHOUT_EFFECT: readonly unknown[] = ['40001', '40P01', '57P03']

type Session = Awaited<ReturnType<typeof connect>>
export type Outcome = Pick<TxnEvent, 'status' | 'error'>

const GIVEN_UP: Outcome = { status: 'failed', error: 'given up' }

/** What a transaction of one statement did. Never throws. */
export const outcomeOf = (sent: Promise<unknown>): Promise<Outcome> =>
  sent.then(
    () => ({ status: 'ok', error: '' }),
    (error: unknown) => ({
      status: WITHOUT_EFFECT.includes(codeOf(error)) ? 'failed' : 'unknown',
      error: messageOf(error),
    }),
  )

/**
 * A pool as an application has it: one session for each running transaction. It repeats none. It makes one login at a time,
 * because many would slow down a database that is slow already.
 */
export class SqlSessions implements Disposable {
  readonly #address: DatabaseAddress
  readonly #name: string
  readonly #open = new Set<Session>()
  readonly #idle: Session[] = []
  /** Transactions without a session, oldest first. */
  readonly #waiting: ((session: Session | Outcome) => void)[] = []
  #isLoggingIn = false
  #isDisposed = false

  /** @param name shown in `pg_stat_activity` */
  constructor(address: DatabaseAddress, name: string) {
    this.#address = address
    this.#name = name
  }

  /** Never throws. */
  async run(send: (db: Database) => Promise<unknown>): Promise<Outcome> {
    const session = await new Promise<Session | Outcome>((resolve) => {
      this.#waiting.push(resolve)
      this.#serve()
    })
    if ('status' in session) return session
    const outcome = await outcomeOf(send(session))
    if (outcome.status === 'unknown') this.#close(session)
    else this.#idle.push(session)
    this.#serve()
    return outcome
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
      const limits = { connectTimeoutMs: ANSWER_MS_MAX, statementTimeoutMs: ANSWER_MS_MAX }
      const session = await connect(this.#address, { applicationName: this.#name, ...limits })
      this.#open.add(session)
      this.#idle.push(session)
      session.on('error', () => this.#close(session))
      // A login cannot be interrupted.
      if (this.#isDisposed) this.#close(session)
    } catch (error) {
      this.#waiting.shift()?.({ status: 'failed', error: messageOf(error) })
    }
    this.#isLoggingIn = false
    this.#serve()
  }

  #close(session: Session): void {
    this.#open.delete(session)
    session.connection.stream.destroy()
  }
}
