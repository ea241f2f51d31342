import type { KeyRange, ShardId } from '@meridian/topology'
import type { Assignment } from '../../src/streams/plan/step.ts'
import { GLOBAL, isIn } from './database.ts'
import type { Database, Row } from './database.ts'
import { Violation } from './ledger.ts'
import type { Ledger } from './ledger.ts'
import { TENANTS } from './ranges.ts'

/**
 * Checks the simulation's rules for global rows, which belong to no tenant and are written by one region, the home. No
 * database may serve tenants without them, and the target of a move must have those that the source had. The checks
 * rely on what was done to the tables, never on the agents' records.
 */
export class HomeLedger {
  /** The global rows that the owner of each shard had when it last stopped writes for a move. */
  readonly #atBarrier = new Map<ShardId, readonly Row[]>()

  /** Notes that a database has loaded a complete set of global rows, or has become the home. */
  filled({ disk }: Database): void {
    disk.isHomeWhole = true
  }

  emptied({ disk }: Database): void {
    disk.isHomeWhole = false
  }

  checkServed(db: Database): void {
    const tenant = db.hasGlobalRows && !db.disk.isHomeWhole && TENANTS.find((each) => db.admits(each))
    if (tenant) throw new Violation('global rows are there', `${db.node} serves ${tenant} without them`)
  }

  frozen(db: Database, { shard }: Assignment): void {
    this.#atBarrier.set(
      shard,
      [...db.disk.rows].filter((row) => row.startsWith(GLOBAL)),
    )
  }

  /**
   * Checks that a move's target has the global rows that its source had, except those that a takeover of the home has
   * lost.
   */
  checkReached(target: Database, range: KeyRange & { readonly shard: ShardId }, ledger: Ledger): void {
    if (isIn(range, GLOBAL)) return
    const lacked = this.#atBarrier
      .get(range.shard)
      ?.filter((row) => !target.disk.rows.has(row) && !ledger.wasTakenOver(row))
    if (lacked?.length)
      throw new Violation('home before tenant', `${target.node} gets ${range.shard} without ${lacked.join()}`)
  }
}
