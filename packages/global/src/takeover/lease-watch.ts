import type { Store } from '@meridian/store'
import { UnreadableRecords, waitMsOf } from '@meridian/topology'
import type { RegionId, Revision } from '@meridian/topology'
import { decodeRegionLease, REGION_LEASE_PREFIX, usualLeaseMsOf } from '../region-lease/region-lease.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'

/** A region's lease as a linearizable read of G showed it. */
export interface LeaseSeen {
  readonly record: RegionLeaseRecord
  readonly modRevision: Revision
}

/** What one look at G returned. */
export interface LeaseLook {
  readonly raftTerm: bigint
  /** Without leases that this version cannot read: such a region neither loses nor gets ranges. */
  readonly leases: ReadonlyMap<RegionId, LeaseSeen>
}

export interface LeaseWatch extends LeaseSeen {
  /** Own clock when a look first showed this write, or when the wait last started over. */
  readonly sinceMs: number
  /** Own clock when a look first showed the last renewal. Every lease and budget counts from before that. */
  readonly renewedMs: number
  /** Own clock at the last look that showed a new renewal; undefined before the first one. */
  readonly movedMs: number | undefined
}

/** What this server knows of the region leases, and how long they have not changed. */
export interface LeaseWatches {
  /** Own clock at the last look, undefined if it failed or there was none. */
  readonly provenMs: number | undefined
  readonly raftTerm: bigint | undefined
  readonly watches: ReadonlyMap<RegionId, LeaseWatch>
}

export const NOTHING_WATCHED: LeaseWatches = { provenMs: undefined, raftTerm: undefined, watches: new Map() }

/** @throws MeridianError those of `list`. Then set `provenMs` to undefined. */
export async function lookAtLeases(store: Store, signal: AbortSignal): Promise<LeaseLook> {
  const { records, raftTerm } = await store.list(REGION_LEASE_PREFIX, { consistency: 'linearizable', signal })
  const unreadable = new UnreadableRecords()
  const leases = records.flatMap(({ key, value, modRevision }) => {
    const record = unreadable.read(key, value, decodeRegionLease)
    const region = key.slice(REGION_LEASE_PREFIX.length) as RegionId
    return record === undefined ? [] : [[region, { record, modRevision }] as const]
  })
  return { raftTerm, leases: new Map(leases) }
}

/**
 * Silence of a region counts only while G works: after a failed look, a gap between looks or an election in G, the wait for
 * a live lease starts over (SPEC G3). The watch of a lease whose wait goes on is the same object as before.
 */
export function watchLeases(
  before: LeaseWatches,
  { raftTerm, leases }: LeaseLook,
  nowMs: number,
  provenGapMsMax: number,
): LeaseWatches {
  const { provenMs } = before
  const restart = provenMs === undefined || nowMs - provenMs > provenGapMsMax || before.raftTerm !== raftTerm
  const watches = new Map<RegionId, LeaseWatch>()
  for (const [region, lease] of leases) {
    const watch = before.watches.get(region)
    const same = watch?.modRevision === lease.modRevision
    // If the authority was taken, the wait goes on: the lost term cannot come back while G is unavailable.
    const goesOn = same && !(restart && lease.record.status === 'live')
    const movedMs = watch === undefined || same ? watch?.movedMs : nowMs
    // A silence or a bar renews nothing. So a person who decides late does not wait all over again.
    const isUnrenewed = same || (lease.record.status !== 'live' && lease.record.counter === watch?.record.counter)
    const renewedMs = isUnrenewed ? watch.renewedMs : nowMs
    watches.set(region, goesOn ? watch : { ...lease, sinceMs: nowMs, renewedMs, movedMs })
  }
  return { provenMs: nowMs, raftTerm, watches }
}

/** What happens to a region. It follows from the state of its lease, and from how long the lease has been in it. */
export const REGION_VERDICTS = ['renewing', 'late', 'overdue', 'silent', 'barred', 'gone'] as const
export type RegionVerdict = (typeof REGION_VERDICTS)[number]

/**
 * - `renewing`: nothing happens.
 * - `late`: no renewal for half of the usual W_R, also in a planned stop. The region gets no ranges.
 * - `overdue`: no renewal for W_R. Its authority is taken, unless the brake holds.
 * - `silent`: some server waited W_R and took its authority. Its ranges are taken.
 * - `barred`: an operator took its authority, and its leases may still run.
 * - `gone`: barred and without a renewal for W_R, or attested to be off. Treated as silent.
 */
export function verdictOf({ record, sinceMs, renewedMs }: LeaseWatch, nowMs: number): RegionVerdict {
  const stillMs = nowMs - sinceMs
  // The length that the holder recorded counts, not the one that this server would grant.
  const waitMs = waitMsOf(record.leaseMs)
  switch (record.status) {
    case 'live':
      return stillMs >= waitMs ? 'overdue' : stillMs >= waitMsOf(usualLeaseMsOf(record)) / 2 ? 'late' : 'renewing'
    case 'silent':
      return 'silent'
    case 'barred':
      return record.bar?.poweredOff === true || nowMs - renewedMs >= waitMs ? 'gone' : 'barred'
  }
}

/** A look may be faster than the one before it. If it ended too early, the takeover would wait for a whole other one. */
const LOOK_SHARE = 0.9

/**
 * The pause after which the next look, or the one after it, ends just behind the wait for this lease.
 *
 * @param lookMs what the last look took
 * @returns undefined unless the wait is about to end
 */
export function pauseBeforeDue(
  { record, sinceMs }: LeaseWatch,
  nowMs: number,
  everyMs: number,
  lookMs: number,
): number | undefined {
  const [leftMs, roundMs] = [sinceMs + waitMsOf(record.leaseMs) - nowMs, everyMs + lookMs]
  if (record.status !== 'live' || leftMs <= 0 || leftMs > roundMs + lookMs) return undefined
  return Math.ceil(Math.max(0, leftMs - (leftMs > roundMs ? 2 : LOOK_SHARE) * lookMs))
}
