import type { Permission } from '@meridian/protocol'
import { identityText, MeridianError } from '@meridian/topology'
import type { Authorize } from './access-control.ts'

/** Calls to one process at once, and per second from then on. */
interface Rate {
  readonly burst: number
  readonly perS: number
}

/**
 * For each person or application. Renewals and fencing come before all of these: only processes call them, and those have
 * no limit.
 */
export const LIMITS = {
  'calls for a failover': { burst: 1000, perS: 100 },
  changes: { burst: 500, perS: 50 },
  'reads of state': { burst: 1000, perS: 100 },
  /** A router reports once a second, and a thousand of them may have one certificate. */
  'calls about the map': { burst: 10_000, perS: 2000 },
  /** Two thirds of what one core of a data node can do. Many keys fit into one call. */
  'reads and writes of data': { burst: 10_000, perS: 2000 },
} as const satisfies Record<string, Rate>

type Kind = keyof typeof LIMITS

/** For the changes and reads of state of all callers together. */
export const SHARED_LIMIT: Rate = { burst: 4000, perS: 500 }
/** How many calls of the shared limit each kind leaves to more urgent ones. The other kinds do not count there. */
const RESERVED: Partial<Record<Kind, number>> = { changes: 0, 'reads of state': SHARED_LIMIT.burst / 2 }

/** Refuses calls of somebody who makes too many. If all together make too many, it refuses reads first, then changes. */
export function withLimits(authorize: Authorize, nowMs: () => number): Authorize {
  const buckets = new Map<string, { left: number; readonly atMs: number }>()
  const filled = (name: string, { burst, perS }: Rate) => {
    const now = nowMs()
    const { left, atMs } = buckets.get(name) ?? { left: burst, atMs: now }
    const bucket = { left: Math.min(burst, left + ((now - atMs) / 1000) * perS), atMs: now }
    buckets.set(name, bucket)
    return bucket
  }
  return async (client, permission, metadata) => {
    const caller = await authorize(client, permission, metadata)
    if (typeof caller === 'string') return caller
    const [kind, who] = [kindOf(permission), identityText(caller)]
    const own = filled(`${kind} ${who}`, LIMITS[kind])
    if (own.left < 1)
      throw new MeridianError('OVERLOADED', `${who} makes more than ${LIMITS[kind].perS} ${kind} per second`)
    const reserved = RESERVED[kind]
    if (reserved !== undefined) {
      const shared = filled('all', SHARED_LIMIT)
      if (shared.left < reserved + 1)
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
  if (permission === 'map:read') return 'calls about the map'
  // A backup reads and writes data too.
  if (/^(data|backup):/.test(permission)) return 'reads and writes of data'
  return permission.endsWith(':read') ? 'reads of state' : 'changes'
}
