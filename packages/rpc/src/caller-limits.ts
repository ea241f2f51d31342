import type { Permission } from '@meridian/protocol'
import { getOrInsert, identityText, MeridianError } from '@meridian/topology'
import type { Identity } from '@meridian/topology'
import type { Authorize } from './access-control.ts'

/** Calls to one process at once, and per second from then on. */
interface Rate {
  readonly burst: number
  readonly perS: number
}

/** For each person or application, unless `CallRates` say otherwise. Calls of processes come before all of these: see `PROCESS_LIMITS`. */
export const LIMITS = {
  'calls for a failover': { burst: 1000, perS: 100 },
  changes: { burst: 500, perS: 50 },
  'reads of state': { burst: 1000, perS: 100 },
  /** A router reports once a second, and a thousand of them may have one certificate. */
  'calls about the map': { burst: 10_000, perS: 2000 },
  /** Many keys fit into one call. */
  'calls to a router': { burst: 100_000, perS: 20_000 },
  /** Two thirds of what one core of a data node can do. Many keys fit into one call. */
  'reads and writes of data': { burst: 10_000, perS: 2000 },
} as const satisfies Record<string, Rate>

type Kind = keyof typeof LIMITS

/** For the changes and reads of state of all callers together. */
export const SHARED_LIMIT: Rate = { burst: 4000, perS: 500 }
/** The part of the shared burst that each kind leaves to more urgent ones. The other kinds do not count there. */
const RESERVED: Partial<Record<Kind, number>> = { changes: 0, 'reads of state': 1 / 2 }

/** The name of each kind in settings. */
const SETTINGS = {
  'calls for a failover': 'failover',
  changes: 'changes',
  'reads of state': 'reads',
  'calls about the map': 'map',
  'calls to a router': 'router',
  'reads and writes of data': 'data',
} as const satisfies Record<Kind, string>

/** Calls per second instead of the defaults; `total` is the shared limit. A burst lasts as many seconds as by default. */
export type CallRates = { readonly [Name in (typeof SETTINGS)[Kind] | 'total']?: number | undefined }

const scaled = (rate: Rate, perS = rate.perS): Rate => ({ burst: (rate.burst * perS) / rate.perS, perS })

/**
 * Refuses calls of somebody who makes too many. If all together make too many, it refuses reads first, then changes.
 *
 * @param only the kind of all calls. Default: it follows from the permission.
 */
export function withLimits(authorize: Authorize, nowMs: () => number, only?: Kind, rates: CallRates = {}): Authorize {
  const filled = tokenBuckets(nowMs)
  const total = scaled(SHARED_LIMIT, rates.total)
  return async (client, permission, metadata) => {
    const caller = await authorize(client, permission, metadata)
    if (typeof caller === 'string') return caller
    const [kind, who] = [only ?? kindOf(permission), identityText(caller)]
    const rate = scaled(LIMITS[kind], rates[SETTINGS[kind]])
    const own = filled(`${kind} ${who}`, rate)
    if (own.left < 1) throw new MeridianError('OVERLOADED', `${who} makes more than ${rate.perS} ${kind} per second`)
    const reserved = RESERVED[kind]
    if (reserved !== undefined) {
      const shared = filled('all', total)
      if (shared.left < reserved * total.burst + 1)
        throw new MeridianError('OVERLOADED', `this process gets too many calls, and refuses ${kind}: try again later`)
      shared.left -= 1
    }
    own.left -= 1
    return caller
  }
}

function kindOf(permission: Permission): Kind {
  // A second person approves a failover with `identity:read`.
  if (permission === 'region:failover' || permission === 'identity:read') return 'calls for a failover'
  if (permission === 'map:read' || permission === 'usage:report') return 'calls about the map'
  // A backup reads and writes data too.
  if (/^(data|backup):/.test(permission)) return 'reads and writes of data'
  return permission.endsWith(':read') ? 'reads of state' : 'changes'
}

/**
 * For each process, by its certificate. There is no limit for all together, so the size of a region does not matter, and each
 * kind has its own, so no other call can delay a renewal or a seal.
 */
export const PROCESS_LIMITS = {
  renewals: { burst: 2000, perS: 200 },
  /** A node seals all shards that it gets at once. */
  seals: { burst: 50_000, perS: 5000 },
  /** Each write and each quorum read needs one. More than one core of a node can send, so it never slows them. */
  'calls for reads and writes': { burst: 100_000, perS: 10_000 },
  'calls about replicas': { burst: 20_000, perS: 2000 },
  /** A server makes them for thousands of nodes. */
  'calls for nodes': { burst: 20_000, perS: 2000 },
  'other calls': { burst: 2000, perS: 200 },
} as const satisfies Record<string, Rate>

/** The result takes the path of a gRPC method. It throws MeridianError OVERLOADED if that process makes too many such calls. */
export function processLimits(nowMs: () => number): (caller: Identity, path: string) => void {
  const filled = tokenBuckets(nowMs)
  return (caller, path) => {
    const [kind, who] = [processKindOf(path), identityText(caller)]
    const own = filled(`${kind} ${who}`, PROCESS_LIMITS[kind])
    if (own.left < 1)
      throw new MeridianError('OVERLOADED', `${who} makes more than ${PROCESS_LIMITS[kind].perS} ${kind} per second`)
    own.left -= 1
  }
}

function processKindOf(path: string): keyof typeof PROCESS_LIMITS {
  switch (path.slice(path.lastIndexOf('/') + 1)) {
    case 'RenewNode':
    case 'Relay':
    case 'StandStill':
      return 'renewals'
    case 'Seal':
      return 'seals'
    case 'Append':
    case 'ConfirmToken':
    case 'ConfirmRanges':
      return 'calls for reads and writes'
    default:
      if (/\.(OrderRelay|NodeQuestion)Service\//.test(path)) return 'calls for nodes'
      return /\.(Replica|Shard)Service\//.test(path) ? 'calls about replicas' : 'other calls'
  }
}

/** The result tells how many calls are left to a name now. The caller takes its own from them. */
function tokenBuckets(nowMs: () => number): (name: string, rate: Rate) => { left: number } {
  const buckets = new Map<string, { left: number; atMs: number }>()
  return (name, { burst, perS }) => {
    const now = nowMs()
    const bucket = getOrInsert(buckets, name, () => ({ left: burst, atMs: now }))
    bucket.left = Math.min(burst, bucket.left + ((now - bucket.atMs) / 1000) * perS)
    bucket.atMs = now
    return bucket
  }
}
