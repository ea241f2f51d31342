import type { ShardPosition } from '@meridian/protocol'
import { overlapping } from '../../db/key-sets.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { hasStream, isDoubted, isOwnership, positionOf, subscriptionOf } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, HomeProgress } from '../../stored/state.ts'
import { peerState } from '../plan/step.ts'
import type { Assignment, Facts } from '../plan/step.ts'
import { atHome, whyNoStandbyOfHome } from './home-copy.ts'

// A tenant's rows may refer to all global rows that its owner had. So a transfer waits until the target has those. Pure.

/** With a stream of the home that is further behind, writes would pause for long, ms. */
const BEHIND_MS_MAX = 1_000

/** @param state read after the tenants' last commit @param n of the mark that is being written */
export function homeProgressOf(state: DatabaseState, n: number): HomeProgress | undefined {
  const copy = state.hasGlobalRows ? atHome(state, state.copies) : undefined
  const at = copy?.state === 'void' ? copy.was : copy && positionOf(state, copy)
  if (copy === undefined || at === undefined) return undefined
  const { node, generation } = at
  if (at.barrier !== undefined) return { node, generation, n: at.n }
  if (isOwnership(copy)) return { node, generation, n }
  const lsn = copy.state === 'following' ? subscriptionOf(state, copy.stream)?.receivedLsn : undefined
  return { node, generation, n: at.n + 1, lsn: lsn ?? undefined }
}

function hasReached(local: DatabaseState, copy: Copy, wanted: HomeProgress): boolean {
  if (copy.state === 'void') return false
  const at = positionOf(local, copy)
  if (at.generation < wanted.generation) return false
  // A later home has begun with all that is not lost.
  if (at.node !== wanted.node || isOwnership(copy)) return true
  const passed = hasStream(copy) ? subscriptionOf(local, copy.stream)?.passedLsn : undefined
  return at.n >= wanted.n || (passed ?? 0) >= (wanted.lsn ?? Infinity)
}

/** The home may be frozen for a transfer of its own. */
function isCurrent(local: DatabaseState, copy: Copy): boolean {
  if (copy.state === 'void' || isDoubted(local, copy) || copy.refusal !== undefined) return false
  return copy.state === 'sealed' ? copy.position.barrier !== undefined : ['following', 'leading'].includes(copy.state)
}

/** Before the freeze. The measure is the owner's copy and not the clock, because tenants may move while the home is lost. */
function isFarBehind(facts: Facts, assignment: Assignment, home: Copy): boolean {
  const [tenants] = overlapping(facts.local.copies, assignment)
  const owner = tenants && hasStream(tenants) ? peerState(facts, tenants.source) : undefined
  const theirs = owner && atHome(owner, owner.copies)
  if (owner === undefined || theirs === undefined || theirs.state === 'void' || !hasStream(home)) return false
  const [ahead, own] = [positionOf(owner, theirs), positionOf(facts.local, home)]
  // If the owner is the home, both come by one stream, and the transfer knows its lag.
  return ahead.node === own.node && own.node !== owner.node && ahead.wallMs - own.wallMs > BEHIND_MS_MAX
}

/** What a transfer to this database gets in place of its position, as long as the global rows keep it from going on. */
export function heldForHome(facts: Facts, assignment: Assignment, position: ShardPosition): ShardPosition | undefined {
  const { local } = facts
  if (!local.hasGlobalRows || assignment.role !== 'standby' || hasHome(local.keyType, assignment)) return undefined
  const refusal = whyNoStandbyOfHome(facts)
  if (refusal !== undefined) return { ...position, comparison: 'different', obstacle: refusal }
  const home = atHome(local, local.copies)
  const wanted = overlapping(local.copies, assignment).flatMap(
    (copy) => (copy.state === 'sealed' && copy.position.home) || [],
  )
  if (home === undefined || !isCurrent(local, home)) {
    const why = home?.refusal?.text ?? 'See `meridian replication list`'
    const obstacle =
      position.obstacle ?? `its copy of the global rows is not complete, or does not follow the home. ${why}`
    return { ...position, installing: position.installing || home?.state !== 'sealed', obstacle }
  }
  if (wanted.every((each) => hasReached(local, home, each)) && !isFarBehind(facts, assignment, home)) return undefined
  const obstacle = position.obstacle ?? "the home's stream has not brought all global rows that the owner has"
  return { ...position, obstacle }
}
