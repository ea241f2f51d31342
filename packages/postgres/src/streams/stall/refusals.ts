import { getOrInsert } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import type { Peer } from '../../stored/peers.ts'
import { filterFor, ledIn } from '../../stored/state-queries.ts'
import type { DatabaseState, RefusedCopy } from '../../stored/state.ts'
import { refusedCopies } from '../plan/copy-index.ts'
import { schemaMismatchOf } from '../plan/streams.ts'
import { afterPause, PAUSE, withSides } from './examiner.ts'
import type { Examiner } from './examiner.ts'
import { readmit } from './readmit.ts'
import type { BadRow } from './trial.ts'

/** A tenant that is set aside again within this time waits twice as long for its first trial, ms. */
const RELAPSE_MS = 600_000

/**
 * Schedules the retries of tenants that are set aside. A standby sets a tenant aside, and skips its changes, when it
 * cannot apply one of its rows. A retry is a trial: the owner's current rows are inserted and rolled back. If that
 * succeeds, the tenant is copied again. One trial runs at a time, for the tenants of one owning database.
 */
export class Refusals {
  /** The records of the tenants that are set aside, and of which this database is still an assigned standby. */
  copies: readonly RefusedCopy[] = []
  readonly #examiner: Examiner
  /** The last row that failed, by tenant. */
  readonly #badRows = new Map<string, BadRow>()
  /** When the next trial is due, and the delay before the first one, by tenant. */
  readonly #times = new Map<string, { dueMs: number; readonly waitMs: number }>()
  #trial: { readonly copies: readonly RefusedCopy[]; readonly outdated: AbortController } | undefined

  constructor(examiner: Examiner) {
    this.#examiner = examiner
  }

  /** Schedules the first trial for the tenant of this row, which is being set aside. */
  add(bad: BadRow): void {
    const waitMs = Math.min(PAUSE.msMax, 2 * (this.#times.get(bad.tenant)?.waitMs ?? PAUSE.msMin / 2))
    this.#times.set(bad.tenant, { waitMs, dueMs: this.#examiner.clock.nowMs() + waitMs })
    this.#badRows.set(bad.tenant, bad)
  }

  /** Starts a trial if one is due. Call it with each new state of the database. */
  poll(local: DatabaseState): void {
    const { assignments, peers, clock } = this.#examiner
    const nowMs = clock.nowMs()
    this.copies = refusedCopies(local.copies).filter((copy) =>
      overlapping(assignments() ?? [], copy).some(({ role }) => role === 'standby'),
    )
    const aside = new Set(this.copies.map(({ refusal }) => refusal.tenant))
    for (const [tenant, { dueMs }] of this.#times)
      if (!aside.has(tenant) && nowMs - dueMs > RELAPSE_MS)
        for (const map of [this.#times, this.#badRows]) map.delete(tenant)
    if (this.#trial !== undefined) {
      // Cancel the trial if this database may have taken a tenant over: its locks would block that tenant's writes.
      if (this.#trial.copies.some(({ refusal }) => !aside.has(refusal.tenant))) this.#trial.outdated.abort()
      return
    }
    for (const peer of peers.values()) {
      // With `differs`, a new copy would delete a row that exists only here. An operator must ask for that.
      const copies = this.copies.filter((copy) => !copy.refusal.differs && this.#isSentBy(peer, local, copy))
      if (copies.some((copy) => this.#timesOf(copy).dueMs <= nowMs)) return void this.#runTrial(local, peer, copies)
    }
  }

  #timesOf({ refusal }: RefusedCopy): { dueMs: number } {
    return getOrInsert(this.#times, refusal.tenant, () => ({
      waitMs: PAUSE.msMin,
      dueMs: this.#examiner.clock.nowMs() + PAUSE.msMin,
    }))
  }

  /**
   * Whether the peer is reachable, has passed its check for a restore (`resumed`), has the same schema, owns the tenant,
   * and publishes it to this database.
   */
  #isSentBy({ state }: Peer, local: DatabaseState, copy: RefusedCopy): boolean {
    if (typeof state !== 'object' || state.standing !== 'resumed' || schemaMismatchOf(local, state) !== undefined)
      return false
    return holds(ledIn(state, copy), copy) && holds(filterFor(state, this.#examiner.self)?.keys ?? [], copy)
  }

  async #runTrial(local: DatabaseState, peer: Peer, copies: readonly RefusedCopy[]): Promise<void> {
    const { self, clock, log } = this.#examiner
    const [begunMs, outdated] = [clock.nowMs(), new AbortController()]
    this.#trial = { copies, outdated }
    const tenants = await withSides(this.#examiner, peer, outdated.signal, (sides) =>
      readmit({ ...sides, self, local, badRows: this.#badRows }, copies),
    )
    if (tenants?.length) log.info({ tenants }, 'tenants that were set aside are copied again')
    for (const copy of copies) {
      this.#timesOf(copy).dueMs = afterPause(clock, begunMs)
      // The trial did not finish. Forget the row, because its table may have been altered.
      if (tenants === undefined) this.#badRows.delete(copy.refusal.tenant)
    }
    this.#trial = undefined
  }
}
