import { formatByteSize, keyOfBytes, loadPolicyOf } from '@meridian/topology'
import type { Key, LoadPolicy } from '@meridian/topology'
import { rateText, WINDOW } from './shard-load.ts'
import type { ShardLoad } from './shard-load.ts'

/** A shard is merged only after this many measurements. So the parts of a split stay apart for at least that long. */
const MERGE_AFTER = 10 * WINDOW

/** A shard that is above a limit of its range. */
export interface Excess {
  readonly by: 'requests' | 'size'
  readonly why: string
  /** Where to split. Undefined: the leader has named no key. */
  readonly key: Key | undefined
}

/** The limits that a shard is above. Requests count only if they were above the limit in each of the last measurements. */
export function excessOf({ counts, rates, requestsPerS }: ShardLoad, policy: LoadPolicy): Excess[] {
  const { splitBytes, splitRequests } = loadPolicyOf(policy)
  const found: Excess[] = []
  if (splitRequests > 0 && rates.length === WINDOW && Math.min(...rates) > splitRequests) {
    const why = `it has ${rateText(requestsPerS)}, and the limit is ${splitRequests}`
    found.push({ by: 'requests', why, key: counts.middleByRequests && keyOfBytes(counts.middleByRequests) })
  }
  if (splitBytes > 0 && counts.bytes > splitBytes) {
    const why = `it has ${formatByteSize(counts.bytes)}, and the limit is ${formatByteSize(splitBytes)}`
    found.push({ by: 'size', why, key: counts.middleBySize && keyOfBytes(counts.middleBySize) })
  }
  return found
}

/** A merged shard must be far below the limits for a split: less than half of the size, and at most a quarter of the requests. */
function mergeLimits(policy: LoadPolicy): { readonly bytes: number; readonly perS: number } {
  const { splitBytes, splitRequests, mergeBytes } = loadPolicyOf(policy)
  return {
    bytes: Math.min(mergeBytes, splitBytes / 2 || Infinity),
    perS: (splitRequests || loadPolicyOf({}).splitRequests) / 4,
  }
}

/** Why two neighbours become one shard. Undefined if they stay apart. */
export function mergeReason(left: ShardLoad, right: ShardLoad, policy: LoadPolicy): string | undefined {
  const limits = mergeLimits(policy)
  const bytes = left.counts.bytes + right.counts.bytes
  const peakPerS = left.peakPerS + right.peakPerS
  if (Math.min(left.measurements, right.measurements) < MERGE_AFTER) return undefined
  if (bytes >= limits.bytes || peakPerS > limits.perS) return undefined
  return `together they have ${formatByteSize(bytes)} and at most ${rateText(peakPerS)}`
}

/** What `mergeReason` asks for, in words. */
export function mergeRule(policy: LoadPolicy): string {
  const { bytes, perS } = mergeLimits(policy)
  if (bytes === 0) return 'never by itself'
  const why = bytes < loadPolicyOf(policy).mergeBytes ? ' (half of the size for a split)' : ''
  return `neighbours that together have less than ${formatByteSize(bytes)}${why} and at most ${rateText(perS)}, after ${MERGE_AFTER} measurements`
}
