import { RegionLeases } from '@meridian/agent/fence'
import type { ClockGuardLoop } from '@meridian/hlc'
import { InterruptibleSleep } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { KeyRange } from '@meridian/topology'
import { shared } from '../db/connections.ts'
import { overlapping } from '../db/key-sets.ts'
import { renewLeases } from '../stored/fence/fence.ts'
import { pairOf, takesLease } from '../streams/assignments.ts'
import { FenceAssignments } from '../streams/fence-assignments.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'

/** Only for a change that came while a shard was being opened: every other one wakes the loop. */
const RENEW_EVERY_MS = 1_000

interface LeaseParts {
  readonly session: Session
  readonly guard: ClockGuardLoop
  readonly clock: Clock
  /** Those of an earlier life, until the region has told the present one. */
  readonly assignments: () => readonly Assignment[] | undefined
  /** A lease was granted or dropped. */
  readonly onChange: () => void
}

/** The region leases of the agent. It copies them into the fence, which ends by itself when nobody does. */
export class FenceLeases extends RegionLeases {
  readonly #parts: LeaseParts
  readonly #sleep: InterruptibleSleep
  readonly #ofRows = new FenceAssignments()
  /** One after the other, so that none overwrites a later one. */
  readonly #renew = shared(() => this.#renewNow())
  /** Until a lease is given up, a fence row whose range has not been confirmed keeps the lease of an earlier run. */
  #keepsEarlier = true

  constructor(parts: LeaseParts) {
    super()
    this.#parts = parts
    this.#sleep = new InterruptibleSleep(parts.clock)
  }

  override confirmed(...grant: Parameters<RegionLeases['confirmed']>): void {
    super.confirmed(...grant)
    this.#changed()
  }

  override drop(): void {
    super.drop()
    this.#keepsEarlier = false
    this.#changed()
  }

  override revoke(...pair: Parameters<RegionLeases['revoke']>): void {
    super.revoke(...pair)
    this.#keepsEarlier = false
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#sleep.wait(RENEW_EVERY_MS, signal)
      await this.#renew()
    }
  }

  /** Resolves when the fence has the leases as they are now, and none for keys that the agent does not lead. */
  passOn(): Promise<void> {
    return this.#renew()
  }

  /** The lease with which the fence of an assignment opens, ms. */
  forOpening(assignment: Assignment): number {
    this.#ofRows.opens(assignment)
    return this.#leftMs(assignment) ?? 0
  }

  /** Until the region has told a new life its assignments, the fence stays as it is. */
  leads(keys: KeyRange): boolean {
    const assignments = this.#parts.assignments()
    return assignments === undefined || overlapping(assignments, keys).some(takesLease)
  }

  #changed(): void {
    this.#sleep.interrupt()
    this.#parts.onChange()
  }

  async #renewNow(): Promise<void> {
    const { session, assignments } = this.#parts
    const byShard = this.#ofRows.of((await session.observe()).fenceRows, assignments())
    await session.connections.use((db) =>
      renewLeases(db, (shard) => {
        const assignment = byShard.get(shard)
        return assignment === null ? 0 : this.#leftMs(assignment)
      }),
    )
  }

  /** Undefined leaves the lease in the fence as it is. */
  #leftMs(assignment: Assignment | undefined): number | undefined {
    const { session, guard, clock } = this.#parts
    guard.look()
    if (session.state.standing !== 'resumed' || (assignment !== undefined && !this.leads(assignment))) return 0
    const untilMs = assignment === undefined ? -Infinity : this.validUntil(pairOf(assignment))
    return untilMs === -Infinity && this.#keepsEarlier ? undefined : Math.max(0, untilMs - clock.nowMs())
  }
}
