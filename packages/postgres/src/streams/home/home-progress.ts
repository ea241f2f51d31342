import type { GlobalRowsPosition, ShardPosition } from '@meridian/protocol'
import { overlapping } from '../../db/key-sets.ts'
import { hasHome, homeKeys } from '../../stored/home-keys.ts'
import { bootOf, hasStream, isDoubted, isOwnership, positionOf, subscriptionOf } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, HomeProgress, Position } from '../../stored/state.ts'
import { obstacleFinder } from '../obstacles.ts'
import type { Obstacle } from '../obstacles.ts'
import { peerState } from '../plan/step.ts'
import type { Assignment, Facts } from '../plan/step.ts'
import { atHome, lacksGlobalRows, whyNoStandbyOfHome } from './home-copy.ts'

// Prevents a tenant from moving to a database that lacks global rows which the tenant refers to. Global rows, such as
// users, belong to no tenant. One region, the home, writes them, and replicates them to all others.
//
// Example: the home us-east inserts a user, and a tenant in eu-west inserts an order of that user. If the tenant moved to
// ap-south before the user arrived there, its foreign key would be broken. So the barrier, the position at which the old
// owner stopped writes, records how far its global rows had come, and the transfer waits until the target has reached that
// point.
//
// Progress is counted in LSNs and in marks: numbered heartbeat rows in the replication stream. All functions are pure. A
// copy is a database's record of its rows of a key range: written here (`leading`), replicated (`following`), unchanging
// (`sealed`), or given up (`void`).

/** If the target's global rows lag by more than this, the transfer does not freeze writes yet: the pause would be long. */
const BEHIND_MS_MAX = 1_000
/** Global rows whose last mark is older than this are not reported as following the home. */
const FOLLOWING_MS_MAX = 3_000

/**
 * An upper bound of the global rows that this database has, for the barrier of a transfer.
 *
 * @param state must have been read after the tenants' last commit
 * @param n the number of the mark that is being written
 */
export function homeProgressOf(state: DatabaseState, n: number): HomeProgress | undefined {
  const copy = state.hasGlobalRows ? atHome(state, state.copies) : undefined
  const at = lastPositionOf(state, copy)
  if (copy === undefined || at === undefined) return undefined
  const { node, generation } = at
  // The home had stopped writes at this mark, so no global row is later.
  if (at.barrier !== undefined) return { node, generation, n: at.n }
  // This database is the home, so the mark being written follows all its global rows.
  if (isOwnership(copy)) return { node, generation, n }
  // A subscriber may have rows from after its last mark. Both the next mark and the received LSN are upper bounds.
  const lsn = copy.state === 'following' ? subscriptionOf(state, copy.stream)?.receivedLsn : undefined
  return { node, generation, n: at.n + 1, lsn: lsn ?? undefined }
}

/** How current the global rows here are, for the choice of a standby in a takeover. Undefined if the keyspace has none. */
export function globalRowsPosition(state: DatabaseState): GlobalRowsPosition | undefined {
  if (!state.hasGlobalRows) return undefined
  if (lacksGlobalRows(state)) return { missing: true }
  return { missing: false, wallMs: lastPositionOf(state, atHome(state, state.copies))?.wallMs, boot: bootOf(state) }
}

/** Whether the global rows here follow the home. They can, although another tenant of their range is set aside. */
export function followsHome(state: DatabaseState, obstacles: readonly Obstacle[]): boolean {
  const copy = atHome(state, state.copies)
  return (
    copy?.state === 'following' &&
    isCurrent(state, copy) &&
    state.nowMs - positionOf(state, copy).wallMs <= FOLLOWING_MS_MAX &&
    obstacleFinder(obstacles, state)(homeKeys(state.keyType)) === undefined
  )
}

/**
 * How far another database has the global rows of this home: the present run of its server, and the home's last mark there.
 * Undefined unless its copy is sound, and keeps up.
 */
export function followingOf(
  home: DatabaseState,
  reader: DatabaseState | string | undefined,
): { boot: string; n: number } | undefined {
  if (typeof reader !== 'object') return undefined
  const [own, copy, boot] = [atHome(home, home.copies), atHome(reader, reader.copies), bootOf(reader)]
  if (own?.state !== 'leading' || copy?.state !== 'following' || boot === undefined) return undefined
  const at = positionOf(reader, copy)
  const isOfHome = at.term === own.position.term && at.boot === bootOf(home)
  return isOfHome && followsHome(reader, []) ? { boot, n: at.n } : undefined
}

/** The position of a copy of the global rows. A void copy keeps its rows until a new one replaces them. */
const lastPositionOf = (state: DatabaseState, copy: Copy | undefined): Position | undefined =>
  copy?.state === 'void' ? copy.was : copy && positionOf(state, copy)

function hasReached(local: DatabaseState, copy: Copy, wanted: HomeProgress): boolean {
  if (copy.state === 'void') return false
  const at = positionOf(local, copy)
  if (at.generation < wanted.generation) return false
  // The home has moved since. The new home began with all rows of the old one that were not lost.
  if (at.node !== wanted.node || isOwnership(copy)) return true
  const passed = hasStream(copy) ? subscriptionOf(local, copy.stream)?.passedLsn : undefined
  return at.n >= wanted.n || (passed ?? 0) >= (wanted.lsn ?? Infinity)
}

/** Whether the copy of the global rows is usable. One sealed at a barrier is: the home is frozen for its own transfer. */
function isCurrent(local: DatabaseState, copy: Copy): boolean {
  if (copy.state === 'void' || isDoubted(local, copy) || copy.refusal !== undefined) return false
  return copy.state === 'sealed' ? copy.position.barrier !== undefined : ['following', 'leading'].includes(copy.state)
}

/**
 * Whether the global rows here lag too much to freeze the tenant. The lag is measured against the copy at the tenant's
 * owner and not against the clock, because tenants may move while the home is unreachable.
 */
function isFarBehind(facts: Facts, assignment: Assignment, home: Copy): boolean {
  const [tenants] = overlapping(facts.local.copies, assignment)
  const owner = tenants && hasStream(tenants) ? peerState(facts, tenants.source) : undefined
  const theirs = owner && atHome(owner, owner.copies)
  if (owner === undefined || theirs === undefined || theirs.state === 'void' || !hasStream(home)) return false
  const [ahead, own] = [positionOf(owner, theirs), positionOf(facts.local, home)]
  // If the owner is the home, tenant and global rows share one stream, whose lag the transfer checks already.
  return ahead.node === own.node && own.node !== owner.node && ahead.wallMs - own.wallMs > BEHIND_MS_MAX
}

/** The position, with an obstacle, to report to a transfer that must wait for global rows. Undefined if it need not wait. */
export function heldForHome(facts: Facts, assignment: Assignment, position: ShardPosition): ShardPosition | undefined {
  const { local } = facts
  if (!local.hasGlobalRows || assignment.role !== 'standby' || hasHome(local.keyType, assignment)) return undefined
  const refusal = whyNoStandbyOfHome(facts)
  // The global rows will never arrive. `different` aborts the transfer.
  if (refusal !== undefined) return { ...position, comparison: 'different', obstacle: refusal }
  const home = atHome(local, local.copies)
  // What the tenants' barriers demand. The list is empty until a barrier has arrived.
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
