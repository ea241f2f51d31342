import { formatDuration } from '@meridian/topology'
import { z } from 'zod'
import { durationField } from './config-fields.ts'

/**
 * Durations in ms. The leases here are only the first values of a new cluster: processes use the record in the global tier (see
 * `shared-settings.ts`). The wait of a takeover follows from the lease.
 */
export interface Timing {
  readonly regionLeaseMs: number
  readonly regionRenewMs: number
  readonly nodeLeaseMs: number
  /** Lease of the election keys; etcd grants at least 1.5 x its election timeout. */
  readonly electionTtlMs: number
  /** A peer's clock may be ahead by at most this much. */
  readonly maxClockOffsetMs: number
  /** How long a region that can write to none of its shards keeps its ranges. Default: a minute. `Infinity`: for ever. */
  readonly failoverAfterMs?: number
  /** See `RegionTiming.replaceAfterMs`, which has the default. */
  readonly replaceAfterMs?: number
  /** See `DataNodeConfig.deleteAfterMs`. */
  readonly deleteAfterMs?: number
  /** See `RegionTiming.balanceAfterMs`, which has the default. `Infinity`: never. */
  readonly balanceAfterMs?: number
  /** See `RegionTiming.measureEveryMs`, which has the default. `Infinity`: never. */
  readonly measureEveryMs?: number
  /** See `RegionTiming.admissionsPerS`, which has the default. */
  readonly admissionsPerS?: number
}

/** Instead of a duration: what the timer starts is switched off. */
export const NEVER = 'never'

const durationOrNever = z
  .literal(NEVER)
  .transform(() => Infinity)
  .or(durationField)

const timingFields = z.strictObject({
  regionLease: durationField.default(9000),
  regionRenew: durationField.default(2000),
  nodeLease: durationField.default(6000),
  electionTtl: durationField.default(5000),
  maxClockOffset: durationField.default(500),
  failoverAfter: durationOrNever.optional(),
  replaceAfter: durationField.optional(),
  deleteAfter: durationField.optional(),
  balanceAfter: durationOrNever.optional(),
  measureEvery: durationOrNever.optional(),
  admissionsPerSecond: z.int().min(100).optional(),
})

export const timingField = timingFields.transform((texts, context): Timing => {
  const timing: Timing = {
    regionLeaseMs: texts.regionLease,
    regionRenewMs: texts.regionRenew,
    nodeLeaseMs: texts.nodeLease,
    electionTtlMs: texts.electionTtl,
    maxClockOffsetMs: texts.maxClockOffset,
    ...(texts.failoverAfter === undefined ? {} : { failoverAfterMs: texts.failoverAfter }),
    ...(texts.replaceAfter === undefined ? {} : { replaceAfterMs: texts.replaceAfter }),
    ...(texts.deleteAfter === undefined ? {} : { deleteAfterMs: texts.deleteAfter }),
    ...(texts.balanceAfter === undefined ? {} : { balanceAfterMs: texts.balanceAfter }),
    ...(texts.measureEvery === undefined ? {} : { measureEveryMs: texts.measureEvery }),
    ...(texts.admissionsPerSecond === undefined ? {} : { admissionsPerS: texts.admissionsPerSecond }),
  }
  const message = renewalComplaint(timing)
  if (message !== undefined) context.issues.push({ code: 'custom', message, path: ['regionRenew'], input: texts })
  return timing
})

/** A lease must survive one lost renewal. */
const RENEWALS_PER_LEASE_MIN = 2

type RegionTimes = Pick<Timing, 'regionLeaseMs' | 'regionRenewMs'>

/** Timing of the takeover moratorium: a region asks all others for a promise while G is unavailable. Milliseconds. */
export interface MoratoriumTiming {
  /** D: how long a promise is valid, from the moment of the request. */
  readonly promiseMs: number
  /** A region asks when less than this is left of its lease. */
  readonly askBelowMs: number
  readonly askEveryMs: number
  /** A region gives promises after this long without an answer of G. */
  readonly globalSilentMs: number
}

const ASK_EVERY_MS = 1000
/** Timeout of one request. */
const ANSWER_MS_MAX = 2000
const GLOBAL_SILENT_MS = 3000
/** Number of failed renewals before a region asks, so that a short failure has no effect. */
const RENEWALS_MISSED = 2.5

/**
 * A promise lasts as long as a region lease. So a region that gave one waits no longer than for a silent region.
 * Defaults: D = 9 s, asked 9 - 2.5 x 2 = 4 s before the lease ends.
 */
export function moratoriumTimingOf({ regionLeaseMs, regionRenewMs }: RegionTimes): MoratoriumTiming {
  return {
    promiseMs: regionLeaseMs,
    askBelowMs: regionLeaseMs - RENEWALS_MISSED * regionRenewMs,
    askEveryMs: ASK_EVERY_MS,
    globalSilentMs: GLOBAL_SILENT_MS,
  }
}

/**
 * Why the moratorium cannot work with this timing. G may fail up to one renewal interval after this region's last
 * successful renewal. Other regions give promises only 3 s after the last answer of G. One request and its answer must
 * fit into the rest of the lease.
 *
 * Defaults: 9 - max(2.5 x 2, 2 + 3) = 4 s are left, 1 + 2 = 3 s are needed.
 */
export function moratoriumComplaint({ regionLeaseMs, regionRenewMs }: RegionTimes): string | undefined {
  const goneMs = Math.max(RENEWALS_MISSED * regionRenewMs, regionRenewMs + GLOBAL_SILENT_MS)
  const neededMs = ASK_EVERY_MS + ANSWER_MS_MAX
  if (regionLeaseMs - goneMs >= neededMs) return undefined
  return `the region lease of ${formatDuration(regionLeaseMs)}, renewed every ${formatDuration(regionRenewMs)}, would end before all regions can give their promise: regionLease must be at least ${formatDuration(goneMs + neededMs)}`
}

function renewalComplaint({ regionRenewMs, regionLeaseMs }: Timing): string | undefined {
  if (regionRenewMs * RENEWALS_PER_LEASE_MIN <= regionLeaseMs) return undefined
  return `${formatDuration(regionRenewMs)} is more than half of the lease of ${formatDuration(regionLeaseMs)}: the lease would end after one lost renewal`
}

export const DEFAULT_TIMING: Timing = timingField.parse({})
