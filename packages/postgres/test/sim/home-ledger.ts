import type { KeyRange, ShardId } from '@meridian/topology'
import type { Assignment } from '../../src/streams/plan/step.ts'
import { GLOBAL, isIn } from './database.ts'
import type { Database, Row } from './database.ts'
import { Violation } from './ledger.ts'
import type { Ledger } from './ledger.ts'
import { TENANTS } from './ranges.ts'

/** The rules for global rows. It judges by what was done to the tables, never by the agents' records. */
export class HomeLedger {
  /** The global rows that the owner of each shard had at its last barrier. */
  readonly #atBarrier = new Map<ShardId, readonly Row[]>()

  /** It has got all global rows of some moment, or is their first home. */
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

  /** The target has these rows, unless a later home has begun without them. */
  checkReached(target: Database, range: KeyRange & { readonly shard: ShardId }, ledger: Ledger): void {
    if (isIn(range, GLOBAL)) return
    const lacked = this.#atBarrier
      .get(range.shard)
      ?.filter((row) => !target.disk.rows.has(row) && !ledger.wasTakenOver(row))
    if (lacked?.length)
      throw new Violation('home before tenant', `${target.node} gets ${range.shard} without ${lacked.join()}`)
  }
}
