import { GLOBAL } from './database.ts'
import type { Database, Row, Transaction } from './database.ts'
import { Violation } from './ledger.ts'
import { TENANTS } from './ranges.ts'
import type { World } from './world.ts'

/**
 * Simulates the clients. They insert unique rows into whichever database accepts writes for a tenant, and report each
 * commit and acknowledgement to the ledger, which checks that no row is lost. While `isBusy` is set, they write in
 * every tick.
 */
export class Applications {
  isBusy = false
  readonly #world: World
  #rows = 0

  constructor(world: World) {
    this.#world = world
  }

  /**
   * Inserts one row. With `isLong`, the transaction stays open for some ticks, and inserts more rows before it commits.
   */
  write(tenant: string, isLong = false): void {
    const db = this.#world.databases.find((each) => each.admits(tenant))
    if (db === undefined) return
    const transaction = { inserted: [this.#rowOf(tenant)], publications: db.disk.publications, sinceMs: db.clock.nowMs }
    db.transactions.add(transaction)
    if (!isLong) this.#commit(db, transaction)
  }

  act(): void {
    const { random, databases, clock } = this.#world
    if (this.isBusy && databases.some(({ hasGlobalRows }) => hasGlobalRows)) this.write(GLOBAL, random.int(4) === 0)
    if (this.isBusy) this.write(random.pick(TENANTS), random.int(4) === 0)
    // Long transactions commit during one second of every four.
    const isDue = clock.nowMs % 4_000 < 1_000
    for (const db of databases) {
      for (const transaction of db.transactions) {
        if (transaction.lsn !== undefined || !isDue) continue
        transaction.inserted.push(...TENANTS.filter((it) => db.admits(it)).map((it) => this.#rowOf(it)))
        this.#commit(db, transaction)
      }
    }
  }

  /** Acknowledges the commits that no longer have to wait for a synchronous standby. */
  acknowledge(db: Database): void {
    const { synchronousNames, slots } = db.disk
    for (const transaction of db.transactions) {
      const { lsn, inserted } = transaction
      if (lsn === undefined) continue
      const isConfirmed =
        synchronousNames !== '' && [...slots].some(([name, at]) => at > lsn && synchronousNames.includes(name))
      if (synchronousNames !== '' && !isConfirmed) continue
      if (this.#world.isStrict && !isConfirmed)
        throw new Violation('strict', `${db.node} acknowledges ${inserted.join()} alone`)
      db.transactions.delete(transaction)
      this.#world.ledger.acknowledged(inserted, this.#world.synchronousStandbyOf(db.node))
    }
  }

  #rowOf(tenant: string): Row {
    return `${tenant}${++this.#rows}`
  }

  #commit(db: Database, transaction: Transaction): void {
    if (!transaction.inserted.every((row) => db.admits(row))) return void db.transactions.delete(transaction)
    transaction.lsn = db.disk.wal.length
    db.commit(transaction)
    this.#world.ledger.committed(db, transaction.inserted)
    this.acknowledge(db)
  }
}
