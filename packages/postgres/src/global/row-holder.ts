import type { Database } from '../db/connection.ts'
import { commitOnArrival, hasArrived } from './owner-calls.ts'

// Keeps the global rows that one transaction has deleted locked in one other database (see `reference-checker.ts`).
//
// Example: a transaction deletes user 1, asks for a check, deletes user 2, and asks again. Both checks run in the same
// transaction of the holder, so the second cannot wait for a lock of the first. Each has a savepoint, because the deleting
// transaction may roll back the second delete alone.

/** Runs `work` on a pooled connection, and closes that connection if `work` fails. */
export type UseConnection = (work: (db: Database) => Promise<void>) => Promise<void>

interface Borrowed {
  readonly db: Database
  /** Resolving this gives the connection back to its pool, and rejecting it closes the connection. */
  readonly end: PromiseWithResolvers<void>
}

/** One transaction in one database. Its methods run in the order of their calls, and only `add` can fail. */
export class RowHolder {
  readonly #use: UseConnection
  readonly #onLoss: (error: unknown) => void
  /** The tickets of the checks whose rows are locked, oldest first. */
  #tickets: number[] = []
  #borrowed: Borrowed | undefined
  #lastCall: Promise<unknown> = Promise.resolve()
  #callCount = 0

  /** @param onLoss is called if locks end early, as when the connection breaks */
  constructor(use: UseConnection, onLoss: (error: unknown) => void) {
    this.#use = use
    this.#onLoss = onLoss
  }

  /** Runs a check under a savepoint. Its locks are kept if it returns true. */
  add(ticket: number, check: (db: Database) => Promise<boolean>): Promise<void> {
    return this.#inTurn(async () => {
      const { db } = (this.#borrowed ??= await this.#borrow())
      const savepoint = `${this.#tickets.length === 0 ? 'begin; ' : ''}savepoint check_${ticket}`
      let isKept = false
      try {
        ;[, isKept] = await Promise.all([db.query(savepoint), check(db)])
      } finally {
        if (isKept) this.#tickets.push(ticket)
        else await this.#rollBackTo(ticket)
      }
    })
  }

  /** Releases the locks of the latest check, if it has this ticket. */
  undo(ticket: number): void {
    void this.#inTurn(async () => {
      if (this.#tickets.at(-1) !== ticket) return
      this.#tickets.pop()
      await this.#rollBackTo(ticket)
    })
  }

  /** Whether a change of a locked row has arrived from the home. It does not wait for a running call, and is false then. */
  async hasArrived(): Promise<boolean> {
    return this.#callCount === 0 && (await this.#inTurn(() => this.#run(hasArrived))) === true
  }

  /** Ends the transaction as the deleting transaction has ended. */
  end(isCommitted: boolean): Promise<void> {
    return this.#inTurn(() => this.#end(isCommitted))
  }

  #inTurn<T>(call: () => Promise<T>): Promise<T> {
    this.#callCount += 1
    const result = this.#lastCall.then(call).finally(() => (this.#callCount -= 1))
    this.#lastCall = result.catch(() => {})
    return result
  }

  #borrow(): Promise<Borrowed> {
    return new Promise((resolve, reject) => {
      const end = Promise.withResolvers<void>()
      this.#use((db) => (resolve({ db, end }), end.promise)).catch(reject)
    })
  }

  async #rollBackTo(ticket: number): Promise<void> {
    if (this.#tickets.length === 0) return await this.#end(false)
    await this.#run((db) => db.query(`rollback to check_${ticket}; release check_${ticket}`))
  }

  async #end(isCommitted: boolean): Promise<void> {
    await this.#run<unknown>((db) => (isCommitted ? commitOnArrival(db) : db.query('rollback')))
    this.#borrowed?.end.resolve()
    this.#borrowed = undefined
    this.#tickets = []
  }

  /** Runs `work` if a transaction is open. A failure ends that transaction. */
  async #run<T>(work: (db: Database) => Promise<T>): Promise<T | undefined> {
    try {
      return this.#borrowed && (await work(this.#borrowed.db))
    } catch (error) {
      if (this.#tickets.length > 0) this.#onLoss(error)
      this.#borrowed?.end.reject(error)
      this.#borrowed = undefined
      this.#tickets = []
      return undefined
    }
  }
}
