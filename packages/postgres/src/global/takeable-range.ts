import type { Clock, Logger } from '@meridian/loop'
import { rows, value } from '../db/connection.ts'
import type { Database } from '../db/connection.ts'
import { holds } from '../db/key-sets.ts'
import { homeTenant } from '../db/keys.ts'
import { quoteName, quoteTable, quoteText } from '../db/quoting.ts'
import { homeKeys } from '../stored/home-keys.ts'
import { readInstallation } from '../stored/installation.ts'
import { HOME_LEASE_END } from '../stored/sql/readers-sql.ts'
import { atHome } from '../streams/home/home-copy.ts'
import { isOpenFor } from '../streams/plan/owner.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'

// Finds out at the home whether a listed reader could take the first range over without a loss, and after the region's plain
// lease. That needs a range with nothing but global rows, because the home does not wait for the readers after a tenant's write.

/** The lowest tenant may get its first row at any time. A table without an index on the tenant makes that search slow. */
const RECHECK = { msMin: 30_000, factor: 100 }

interface TakeableParts {
  readonly session: Session
  readonly assignments: () => readonly Assignment[] | undefined
  /** Resolves when the fence has the agent's present leases. */
  readonly passOnLeases: () => Promise<void>
  readonly onChange: () => void
  readonly clock: Clock
  readonly log: Logger
}

/** Whether a tenant has the lowest key, under which the global rows are kept. */
async function hasLowestTenant(db: Database): Promise<boolean> {
  const { tables, keyType } = await readInstallation(db)
  const lowest = `${quoteText(homeTenant(keyType))}::${keyType}`
  const selects = tables.map((table) => `select from ${quoteTable(table)} where ${quoteName(table.column)} = ${lowest}`)
  return selects.length > 0 && (await rows(db, `${selects.join(' union all ')} limit 1`)).length > 0
}

export class TakeableRange {
  readonly #parts: TakeableParts
  /** The generation that was last found takeable. */
  #takeable: number | undefined
  /** The generation of the last check, and when the next one is due. That is never while one runs. */
  #checked: { readonly generation: number; dueMs: number } | undefined

  constructor(parts: TakeableParts) {
    this.#parts = parts
  }

  /**
   * The generation of the first range if it is takeable, and otherwise 0. Checks run in the background.
   *
   * @param leaseMs how long a takeover waits after the last renewal of the region's lease
   */
  generation(leaseMs: number): bigint {
    const { session, assignments, clock } = this.#parts
    const { state } = session
    const first = atHome(state, assignments() ?? [])
    if (first === undefined || !holds([homeKeys(state.keyType)], first)) return 0n
    const isDue = this.#checked?.generation !== first.generation || clock.nowMs() >= this.#checked.dueMs
    if (isDue && first.role === 'leader' && first.leased && isOpenFor(state, first))
      void this.#check(first.generation, leaseMs)
    return this.#takeable === first.generation ? BigInt(first.generation) : 0n
  }

  async #check(generation: number, leaseMs: number): Promise<void> {
    const { session, passOnLeases, onChange, clock, log } = this.#parts
    const [checked, begunMs] = [(this.#checked = { generation, dueMs: Infinity }), clock.nowMs()]
    try {
      if (this.#takeable !== generation) {
        // Before the range was cut off, its keys had the lease of the tenants' budget.
        await passOnLeases()
        const leftMs = await session.forSteps.use((db) => value(db, `select ${HOME_LEASE_END} - meridian.now_ms()`))
        if (!(Number(leftMs) <= leaseMs)) throw new Error('its lease is still too long')
      }
      this.#takeable = (await session.forSteps.use(hasLowestTenant)) ? undefined : generation
      checked.dueMs = clock.nowMs() + Math.max(RECHECK.msMin, RECHECK.factor * (clock.nowMs() - begunMs))
      onChange()
    } catch (error) {
      log.debug({ err: error }, 'cannot check the range of the global rows')
      checked.dueMs = -Infinity
    }
  }
}
