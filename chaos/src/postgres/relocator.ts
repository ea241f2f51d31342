import { OpenLoopWriter } from '@meridian/drill/workload/open-loop-writer'
import { SESSIONS_MAX, SqlSessions } from '@meridian/drill/workload/postgres/sql-sessions'
import type { Outcome } from '@meridian/drill/workload/postgres/sql-sessions'
import type { Recorder } from '@meridian/history'
import type { Clock } from '@meridian/loop'
import type { DatabaseAddress } from '@meridian/postgres'
import { relocate } from './census.ts'
import type { Tenant } from './census.ts'

/** Residents move between the largest places, which never run out of them. */
const PLACES_MAX = 50

export interface RelocatorOptions {
  /** Unique in the run. The ids of its transactions begin with it. */
  readonly name: string
  /** Leads to the owner of the tenant. */
  readonly address: DatabaseAddress
  /** It needs at least two places. */
  readonly tenant: Tenant
  readonly perSecond: number
  readonly recorder: Recorder
  readonly clock: Clock
  readonly random: () => number
  readonly signal: AbortSignal
}

/** An application with a pool of node-postgres sessions. It sends relocations at a fixed rate, repeats none, and records each outcome. */
export class Relocator implements AsyncDisposable {
  readonly name: string
  readonly #options: RelocatorOptions
  readonly #places: readonly number[]
  readonly #writer: OpenLoopWriter
  readonly #sessions: SqlSessions

  constructor(options: RelocatorOptions) {
    const { name, tenant, perSecond, clock, signal } = options
    this.name = name
    this.#options = options
    this.#sessions = new SqlSessions(options.address, name)
    this.#places = tenant.places
      .toSorted((a, b) => b.population - a.population)
      .slice(0, PLACES_MAX)
      .map(({ id }) => id)
    if (this.#places.length < 2) throw new Error(`assertion: ${tenant.country} has fewer than two places`)
    const write = async (number: number): Promise<Outcome[]> => [await this.#send(`${name}-${number}`)]
    this.#writer = new OpenLoopWriter({ write, writesPerS: perSecond, outstandingMax: SESSIONS_MAX, clock, signal })
    this.#writer.start()
  }

  get acknowledged(): number {
    return this.#writer.acknowledged
  }

  /** Transactions that ended without an acknowledgement. */
  get errors(): number {
    return this.#writer.failed + this.#writer.unknown
  }

  /** Sends no more, and waits for the answers. */
  stop(): Promise<void> {
    return this.#writer.stop()
  }

  /** Closes the sessions without waiting for answers. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#sessions[Symbol.dispose]()
    await this.stop()
  }

  async #send(id: string): Promise<Outcome> {
    const { tenant, recorder, random } = this.#options
    const count = this.#places.length
    const from = Math.floor(random() * count)
    const to = (from + 1 + Math.floor(random() * (count - 1))) % count
    const relocation = { country: tenant.country, id, origin: this.#places[from] ?? 0, target: this.#places[to] ?? 0 }
    const t0 = recorder.now()
    const outcome = await this.#sessions.run((db) => relocate(db, relocation))
    if (!this.#options.signal.aborted)
      recorder.record({ kind: 'txn', client: this.name, t0, tenant: tenant.country, id, ...outcome })
    return outcome
  }
}
