import { EndlessKeys, recordEndlessKeys, StopLeases } from '@meridian/agent'
import type { StopLeaseOptions } from '@meridian/agent'
import { RegionLeases } from '@meridian/agent/fence'
import type { RangeGeneration } from '@meridian/agent/fence'
import type { ClockGuardLoop } from '@meridian/hlc'
import { InterruptibleSleep } from '@meridian/loop'
import type { Clock } from '@meridian/loop'
import type { KeyRange, NodeEpoch, ShardId } from '@meridian/topology'
import { shared } from '../db/connections.ts'
import { overlapping, union } from '../db/key-sets.ts'
import { memo } from '../db/memo.ts'
import { lastFence, readFence } from '../stored/fence/change.ts'
import { ENDLESS_MS } from '../stored/fence/endless.ts'
import { fenceRowsOf, renewLeases } from '../stored/fence/fence.ts'
import type { FenceMirror, ShardRow } from '../stored/fence/mirror.ts'
import { digestOf, newId } from '../stored/names.ts'
import { ledPairs, pairOf, takesLease } from '../streams/assignments.ts'
import { FenceAssignments } from '../streams/fence-assignments.ts'
import type { Assignment } from '../streams/plan/step.ts'
import type { Session } from '../streams/session.ts'

// Prevents two regions from writing the same tenant. For example, us-east is cut off from the network and eu-west takes
// over: the database in us-east must have stopped by then, even if its agent hangs. So the right to write, the region
// lease, has a time limit, and the database enforces it in the fence: triggers that check each write against a table with
// one row for each shard (an interval of tenants). An assignment is the region's order to lead or to copy a shard.

/** The fallback interval, for a lease that changed while a shard was being opened. Other changes wake the loop. */
const RENEW_EVERY_MS = 1_000

interface LeaseParts extends Pick<StopLeaseOptions, 'nodeId' | 'pool' | 'servers' | 'log'> {
  readonly session: Session
  readonly guard: ClockGuardLoop
  readonly clock: Clock
  /** Returns the agent's assignments, or those of its previous registration until the region has sent new ones. */
  readonly assignments: () => readonly Assignment[] | undefined
  /** Called when a lease is granted or dropped. */
  readonly onChange: () => void
}

const endlessRows = ({ shards, leases }: FenceMirror): ShardRow[] =>
  shards.filter(({ state, lease }) => state !== 'closed' && (leases[lease] ?? 0) >= ENDLESS_MS)

const endlessById = memo(
  (fence: FenceMirror): ReadonlyMap<ShardId, ShardRow> => new Map(endlessRows(fence).map((row) => [row.id, row])),
)

/**
 * Holds the agent's region leases, and keeps copying them into the fence, where they otherwise expire. A shard gets the
 * longest of three: the ordinary lease, the lease for a planned stop, and an endless one if it has no standby that
 * could take over.
 */
export class FenceLeases extends RegionLeases {
  readonly stops: StopLeases
  readonly #parts: LeaseParts
  readonly #sleep: InterruptibleSleep
  readonly #rowAssignments = new FenceAssignments()
  readonly #endless = new EndlessKeys()
  /** Writes the leases into the fence. Renewals run one at a time, so that none overwrites a later one. */
  readonly #renew = shared(() => this.#renewNow())
  /** Until a lease is given up, a fence row whose range has not been confirmed keeps the lease of an earlier run. */
  #keepsInheritedLeases = true
  /**
   * Counts the leases given up since the last renewal. If any were, a shard keeps its endless lease only if it also has a
   * valid lease with a time limit.
   */
  #givenUp = 0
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

  override async shorten(untilMs: number): Promise<boolean> {
    await super.shorten(untilMs)
    return this.#renew()
  }

  override drop(): void {
    this.#givenUp += 1
    this.clockJumped()
  }

  /** Drops the leases that have a time limit, because the clock that measured them is no longer trusted. */
  clockJumped(): void {
    super.drop()
    this.stops.drop()
    this.#keepsInheritedLeases = false
    this.#changed()
  }

  override revoke(pair: RangeGeneration): void {
    super.revoke(pair)
    this.stops.drop(pair)
    this.#givenUp += 1
    this.#keepsInheritedLeases = false
  }

  async run(signal: AbortSignal): Promise<void> {
    for (; ; await this.#sleep.wait(RENEW_EVERY_MS, signal)) await this.#renew()
  }

  /**
   * The loop that records with the region which keys may have an endless lease, and shortens the leases of the others.
   */
  async recordEndless(signal: AbortSignal): Promise<void> {
    const { session } = this.#parts
    const shorten = async (): Promise<boolean> => {
      await this.#renew()
      return endlessRows(await session.connections.use(readFence)).every((row) => this.#endless.has(row))
    }
    // The first renewal finds the endless leases of an earlier run.
    await this.#renew()
    const epoch = (): NodeEpoch => session.identity.nodeEpoch
    await recordEndlessKeys(this.#endless, { ...this.#parts, epoch, keyspace: session.state.keyspace, shorten }, signal)
  }

  /** Resolves when the fence has the leases as they are now, and none for keys that the agent does not lead. */
  async passOn(): Promise<void> {
    await this.#renew()
  }

  /** Returns the duration of the lease with which an assigned shard opens for writes, in ms. */
  forOpening(assignment: Assignment): number {
    this.#rowAssignments.opens(assignment)
    return this.#leftMs(assignment, assignment) ?? 0
  }

  /** Whether the agent leads any of these keys. True while the assignments are unknown, so the fence stays as it is. */
  leads(keys: KeyRange): boolean {
    const assignments = this.#parts.assignments()
    return assignments === undefined || overlapping(assignments, keys).some(takesLease)
  }

  #changed(): void {
    this.#sleep.interrupt()
    this.#parts.onChange()
  }

  /** @returns false if a row has kept the lease of an earlier run */
  async #renewNow(): Promise<boolean> {
    const { session, assignments } = this.#parts
    if (!this.#hasReadFence) this.#endless.grant(union(endlessRows(await session.connections.use(readFence))))
    this.#hasReadFence = true
    // The rows are matched with the assignments once for each reading of the fence.
    const index = memo((fence: FenceMirror) => ({
      byShard: this.#rowAssignments.of(fenceRowsOf(fence), assignments()),
      rows: new Map(fence.shards.map((row) => [row.id, row])),
    }))
    const givenUp = this.#givenUp
    let areAllSet = true
    await session.connections.use(async (db) => {
      await renewLeases(db, (shard, fence) => {
        const { byShard, rows } = index(fence)
        const [assignment, endless] = [byShard.get(shard), endlessById(fence).get(shard)]
        const staysEndless = endless !== undefined && givenUp === 0
        // Null: the row must get no lease. Undefined: an earlier run of the agent opened it, and its range is not known
        // yet.
        const ms = assignment === null ? 0 : this.#leftMs(assignment, endless ?? rows.get(shard), staysEndless)
        areAllSet &&= ms !== undefined
        return ms
      })
      // A fence without open rows has asked for no lease, but its former rows must be forgotten too.
      const last = lastFence(db)
      if (last !== undefined) index(last)
    })
    this.#givenUp -= givenUp
    return areAllSet
  }

  /**
   * Returns how long a shard may still take writes, or undefined to leave its lease in the fence unchanged.
   *
   * @param isEndless the fence already has an endless lease for the shard
   */
  #leftMs(assignment: Assignment | undefined, keys: KeyRange | undefined, isEndless = false): number | undefined {
    const { session, guard, clock } = this.#parts
    // Check the clock first. If it has jumped, that drops the leases.
    guard.look()
    // The standing is `resumed` once the check for a restore from a backup has passed.
    if (session.state.standing !== 'resumed' || (assignment !== undefined && !this.leads(assignment))) return 0
    const pair = assignment && pairOf(assignment)
    // Leases are granted for a pair of range and generation. -Infinity means that this run has no lease for the pair.
    const untilMs = pair === undefined ? -Infinity : Math.max(this.validUntil(pair), this.stops.validUntil(pair))
    const leftMs = Math.max(0, untilMs - clock.nowMs())
    if ((isEndless || leftMs > 0) && keys !== undefined && this.#endless.has(keys)) return Infinity
    return untilMs === -Infinity && this.#keepsInheritedLeases ? undefined : leftMs
  }
}
