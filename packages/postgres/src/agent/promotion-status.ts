import type { ShardPosition } from '@meridian/protocol'
import type { DatabaseState } from '../stored/state.ts'
import { positionsOf } from '../streams/positions.ts'
import type { AgentRun } from './agent-run.ts'

// Tells operators that a physical standby has become the primary, as in a failover of Patroni. The streams between the regions
// must then be set up again, and some writes wait for that.

/** After this time, trouble with replication is no longer put down to the promotion, ms. */
const RECENT_MS = 15 * 60_000
/** In the first moments of a session, the streams of the former primary may still seem to be current, ms. */
const SETTLE_MS = 5_000
const BEHIND_MS_MAX = 5_000

/** If the present run of the server began with a promotion, returns when the former primary last wrote. */
export function promotedWallMs({ boots }: DatabaseState): number | undefined {
  const last = boots.toSorted((a, b) => (a.endedMs ?? 0) - (b.endedMs ?? 0)).at(-1)
  return last?.endedByPromotion === true ? (last.endedMs ?? undefined) : undefined
}

function replicates({ role, replicas, installing, obstacle, behindMs = Infinity }: ShardPosition): boolean {
  if (role === 'follower') return !installing && obstacle === undefined && behindMs <= BEHIND_MS_MAX
  return role === 'none' || (role === 'serving' && replicas.every(({ state }) => state === 'in-sync'))
}

/** Like {@link promotedWallMs}, but only until all streams to and from the database work again. */
export function unfinishedPromotion(run: AgentRun): number | undefined {
  const { state } = run.session
  const wallMs = promotedWallMs(state)
  if (wallMs === undefined || state.nowMs - wallMs > RECENT_MS) return undefined
  const isKnown = run.assignments !== undefined && run.ageMs > SETTLE_MS
  return isKnown && positionsOf(run.reported()).every(replicates) ? undefined : wallMs
}
