import { getOrInsert } from '@meridian/topology'
import { holds, overlapping } from '../../db/key-sets.ts'
import type { Peer } from '../../stored/peers.ts'
import { filterFor, ledIn } from '../../stored/state-queries.ts'
import type { DatabaseState, RefusedCopy } from '../../stored/state.ts'
import { refusedCopies } from '../plan/copy-index.ts'
import { otherForm } from '../plan/streams.ts'
import { afterPause, PAUSE, withSides } from './examiner.ts'
import type { Examiner } from './examiner.ts'
import { readmit } from './readmit.ts'
import type { BadRow } from './trial.ts'

/** A tenant that is set aside again within this time waits twice as long for its first trial, ms. */
const RELAPSE_MS = 600_000

/** Tries the tenants that are set aside again and again, those of one owner at a time. */
export class Refusals {
  /** Those that this database is to follow. */
  copies: readonly RefusedCopy[] = []
  readonly #examiner: Examiner
  /** This and the next are by tenant. */
  readonly #badRows = new Map<string, BadRow>()
  readonly #times = new Map<string, { dueMs: number; readonly waitMs: number }>()
  #trial: { readonly copies: readonly RefusedCopy[]; readonly outdated: AbortController } | undefined

  constructor(examiner: Examiner) {
    this.#examiner = examiner
  }

  /** Its tenant is being set aside. */
  add(bad: BadRow): void {
    const waitMs = Math.min(PAUSE.msMax, 2 * (this.#times.get(bad.tenant)?.waitMs ?? PAUSE.msMin / 2))
    this.#times.set(bad.tenant, { waitMs, dueMs: this.#examiner.clock.nowMs() + waitMs })
    this.#badRows.set(bad.tenant, bad)
  }

  look(local: DatabaseState): void {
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
      // After a takeover, its locks would keep writes waiting.
      if (this.#trial.copies.some(({ refusal }) => !aside.has(refusal.tenant))) this.#trial.outdated.abort()
      return
    }
    for (const peer of peers.values()) {
      const copies = this.copies.filter((copy) => !copy.refusal.differs && this.#isSentBy(peer, local, copy))
      if (copies.some((copy) => this.#timesOf(copy).dueMs <= nowMs)) return void this.#try(local, peer, copies)
    }
  }

  #timesOf({ refusal }: RefusedCopy): { dueMs: number } {
    return getOrInsert(this.#times, refusal.tenant, () => ({
      waitMs: PAUSE.msMin,
      dueMs: this.#examiner.clock.nowMs() + PAUSE.msMin,
    }))
  }

  #isSentBy({ state }: Peer, local: DatabaseState, copy: RefusedCopy): boolean {
    if (typeof state !== 'object' || state.standing !== 'resumed' || otherForm(local, state) !== undefined) return false
    return holds(ledIn(state, copy), copy) && holds(filterFor(state, this.#examiner.self)?.keys ?? [], copy)
  }

  async #try(local: DatabaseState, peer: Peer, copies: readonly RefusedCopy[]): Promise<void> {
    const { self, clock, log } = this.#examiner
    const [begunMs, outdated] = [clock.nowMs(), new AbortController()]
    this.#trial = { copies, outdated }
    const tenants = await withSides(this.#examiner, peer, outdated.signal, (sides) =>
      readmit({ ...sides, self, local, badRows: this.#badRows }, copies),
    )
    if (tenants?.length) log.info({ tenants }, 'tenants that were set aside are copied again')
    for (const copy of copies) {
      this.#timesOf(copy).dueMs = afterPause(clock, begunMs)
      // Its table may have another form by now.
      if (tenants === undefined) this.#badRows.delete(copy.refusal.tenant)
    }
    this.#trial = undefined
  }
}
