import { StopLeases } from '@meridian/agent'
import type { StopLeaseOptions } from '@meridian/agent'
import { RegionLeases } from '@meridian/agent/fence'
import type { RangeGeneration } from '@meridian/agent/fence'
import type { ClockGuardLoop } from '@meridian/hlc'
import { InterruptibleSleep } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { KeyRange, ShardId } from '@meridian/topology'
import { shared } from '../db/connections.ts'
import { overlapping } from '../db/key-sets.ts'
import { changing, readFence } from '../stored/fence/change.ts'
import { ENDLESS_MS } from '../stored/fence/endless.ts'
import { renewLeases } from '../stored/fence/fence.ts'
import type { FenceMirror, ShardRow } from '../stored/fence/mirror.ts'
import { digestOf, newId } from '../stored/names.ts'
import { ledPairs, pairOf, takesLease } from '../streams/assignments.ts'
import { FenceAssignments } from '../streams/fence-assignments.ts'
import type { Assignment, Facts } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'
import { SoleKeys } from '../streams/sole-keys.ts'

/** Only for a change that came while a shard was being opened: every other one wakes the loop. */
const RENEW_EVERY_MS = 1_000

interface LeaseParts extends Pick<StopLeaseOptions, 'nodeId' | 'pool' | 'servers' | 'log'> {
  readonly session: Session
  readonly guard: ClockGuardLoop
  readonly clock: Clock
  /** Those of an earlier life, until the region has told the present one. */
  readonly assignments: () => readonly Assignment[] | undefined
  /** With those assignments, and the last reading of each database. */
  readonly facts: () => Facts
  /** A lease was granted or dropped. */
  readonly onChange: () => void
}

const endlessRows = ({ shards, leases }: FenceMirror): ShardRow[] =>
  shards.filter(({ state, lease }) => state !== 'closed' && (leases[lease] ?? 0) >= ENDLESS_MS)

/**
 * The region leases of the agent. It copies them into the fence, which ends by itself when nobody does. There a shard gets
 * the longest of three: the ordinary lease, that of a planned stop, and an endless one if no other database has its keys.
 */
export class FenceLeases extends RegionLeases {
  readonly stops: StopLeases
  readonly #parts: LeaseParts
  readonly #sleep: InterruptibleSleep
  readonly #ofRows = new FenceAssignments()
  readonly #sole = new SoleKeys()
  /** One after the other, so that none overwrites a later one. */
  readonly #renew = shared(() => this.#renewNow())
  /** Until a lease is given up, a fence row whose range has not been confirmed keeps the lease of an earlier run. */
  #keepsEarlier = true
  #hasReadFence = false

  constructor(parts: LeaseParts) {
    super()
    const { session, assignments, clock } = parts
    this.#parts = parts
    this.#sleep = new InterruptibleSleep(clock)
    this.stops = new StopLeases({
      ...parts,
      epoch: () => session.identity.nodeEpoch,
      fence: digestOf(`${session.state.system} ${session.state.timeline}`),
      newId,
      ledPairs: () => ledPairs(assignments() ?? []),
      isLeased: () => assignments()?.every((it) => !takesLease(it) || this.check(pairOf(it), clock.nowMs())) ?? false,
      passOn: this.#renew,
    })
  }

  override confirmed(...grant: Parameters<RegionLeases['confirmed']>): void {
    super.confirmed(...grant)
    this.#changed()
  }

  override drop(): void {
    this.#sole.forget()
    this.clockJumped()
  }

  /** Drops the leases that were counted on a clock. */
  clockJumped(): void {
    super.drop()
    this.stops.drop()
    this.#keepsEarlier = false
    this.#changed()
  }

  override revoke(pair: RangeGeneration): void {
    super.revoke(pair)
    this.stops.drop(pair)
    this.#sole.forget()
    this.#keepsEarlier = false
  }

  async run(signal: AbortSignal): Promise<void> {
    for (; ; await this.#sleep.wait(RENEW_EVERY_MS, signal)) await this.#renew()
  }

  /** Resolves when the fence has the leases as they are now, and none for keys that the agent does not lead. */
  async passOn(): Promise<void> {
    await this.#renew()
  }

  /** The lease with which the fence of an assignment opens, ms. */
  forOpening(assignment: Assignment): number {
    this.#ofRows.opens(assignment)
    return this.#leftMs(assignment, assignment) ?? 0
  }

  /** Until the region has told a new life its assignments, the fence stays as it is. */
  leads(keys: KeyRange): boolean {
    const assignments = this.#parts.assignments()
    return assignments === undefined || overlapping(assignments, keys).some(takesLease)
  }

  /** Runs `publish` when the fence has no endless lease for these keys, and gives them none meanwhile. */
  async publishing(keys: readonly KeyRange[], publish: () => Promise<unknown>): Promise<void> {
    const { session } = this.#parts
    using _ = this.#sole.withhold(keys)
    if (!this.#hasReadFence || this.#sole.hasHadAny) await this.#shorten(keys)
    try {
      await publish()
    } finally {
      await session.observe()
    }
  }

  /** It goes by the fence, under its lock: a shard may be opening, or have the lease of an earlier run. */
  #shorten(keys: readonly KeyRange[]): Promise<void> {
    return this.#parts.session.forSteps.use((db) =>
      changing(db, async (fence) => {
        const rows = new Set(endlessRows(fence).flatMap((row) => (overlapping(keys, row).length > 0 ? row.id : [])))
        if (rows.size === 0) return
        const leftMs = await this.#leasesOfRows()
        await renewLeases(db, (shard) => (rows.has(shard) ? (leftMs(shard) ?? 0) : undefined))
      }),
    )
  }

  #changed(): void {
    this.#sleep.interrupt()
    this.#parts.onChange()
  }

  /** @returns false if a row has kept the lease of an earlier run */
  async #renewNow(): Promise<boolean> {
    const { session } = this.#parts
    const earlier = this.#hasReadFence ? undefined : await session.connections.use(readFence)
    const leftMs = await this.#leasesOfRows(earlier)
    let isWhole = true
    await session.connections.use((db) =>
      renewLeases(db, (shard) => {
        const ms = leftMs(shard)
        isWhole &&= ms !== undefined
        return ms
      }),
    )
    return isWhole
  }

  /** @param earlier the fence as this run has found it */
  async #leasesOfRows(earlier?: FenceMirror): Promise<(shard: ShardId) => number | undefined> {
    const { session, assignments, facts } = this.#parts
    const { fenceRows } = await session.observe()
    if (earlier !== undefined) {
      this.#sole.inherit(endlessRows(earlier))
      if (!this.#keepsEarlier) this.#sole.forget()
      this.#hasReadFence = true
    }
    this.#sole.look(facts())
    const byShard = this.#ofRows.of(fenceRows, assignments())
    const rows = new Map(fenceRows.map((row) => [row.shard, row]))
    return (shard) => {
      const assignment = byShard.get(shard)
      return assignment === null ? 0 : this.#leftMs(assignment, rows.get(shard))
    }
  }

  /** Undefined leaves the lease in the fence as it is. */
  #leftMs(assignment: Assignment | undefined, keys: KeyRange | undefined): number | undefined {
    const { session, guard, clock } = this.#parts
    guard.look()
    if (session.state.standing !== 'resumed' || (assignment !== undefined && !this.leads(assignment))) return 0
    if (keys !== undefined && this.#sole.has(keys)) return Infinity
    const pair = assignment && pairOf(assignment)
    const untilMs = pair === undefined ? -Infinity : Math.max(this.validUntil(pair), this.stops.validUntil(pair))
    return untilMs === -Infinity && this.#keepsEarlier ? undefined : Math.max(0, untilMs - clock.nowMs())
  }
}
