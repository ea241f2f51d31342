import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { holds, minus, overlapping } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { isBefore, isDoubted, positionOf, hasInItsPast } from '../../stored/state-queries.ts'
import type { Position } from '../../stored/state.ts'
import { isLostInPromotion } from './promotion.ts'
import { allAnswer, reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned } from './step.ts'

// Prevents a database that was restored from a backup from taking writes as if nothing were missing.
//
// Example: us-east is restored to 11:00, while its standby eu-west has its writes up to 12:00. If us-east opened, the
// two would diverge. So us-east stays closed until the operator moves its ranges to eu-west, or accepts the loss.
//
// A restored disk can look like a plain restart, so each boot (one run of the server) is checked. Its standing begins
// as `started`, or as `restored` if the replication slots are gone. It becomes `behind` if another database has writes
// that this one has lost, and otherwise `resumed`. Only a resumed database opens its ranges.

/** Another database that has writes which this database has lost, and how far its copy has come. */
interface Ahead {
  readonly node: NodeId | null
  readonly position: Position
  /**
   * Set if that database has a complete and trusted copy of all the keys, to which the range can be moved: the shard of
   * that copy.
   */
  readonly follows: ShardId | undefined
}

const ACCEPT = 'run `meridian postgres rejoin URL --accept-loss`, which deletes no row'

/**
 * The database that has the most of those writes to these keys that this database has lost in a restore. Undefined if
 * none that answers has any. What a promotion has lost does not count, because the standbys put it into the quarantine.
 */
export function furthestAhead(facts: Facts, keys: KeyRange): Ahead | undefined {
  return reachable(facts)
    .flatMap((state) => {
      const copies = overlapping(state.copies, keys)
      const shard = copies[0]?.shard
      const sound = copies.filter((it) => it.state === 'following' && it.shard === shard && !isDoubted(state, it))
      const follows = holds(sound, keys) ? shard : undefined
      return copies.flatMap((copy) =>
        copy.state === 'void' ? [] : [{ node: state.node, position: positionOf(state, copy), follows }],
      )
    })
    .filter(({ position }) => position.node === facts.self && hasInItsPast(facts.local, position) === false)
    .filter(({ position }) => !isLostInPromotion(facts.local, position))
    .reduce<Ahead | undefined>((a, b) => (a === undefined || isBefore(a.position, b.position) ? b : a), undefined)
}

const owned = memo((assignments: readonly Assignment[]): Assignment[] =>
  assignments.filter(({ role }) => role !== 'standby'),
)

/** The shards that this database is assigned to own, but must not open until its standing is `resumed`. */
export const heldAssignments = ({ local, assignments }: Facts): Assignment[] =>
  local.standing === 'resumed' ? [] : owned(assignments)

/**
 * Decides the standing after a start of the server, by comparing this database's past with the positions of the other
 * databases' copies.
 */
export function planBoot(facts: Facts): Planned[] {
  const { local, peers } = facts
  if (local.standing === 'resumed') return []
  const held = heldAssignments(facts)
  if (local.standing === 'behind' && held.length > 0)
    return held.map((assignment) => ({
      kind: 'wait',
      on: assignment,
      obstacle: whyClosed(assignment, furthestAhead(facts, assignment)),
    }))
  if (held.some((assignment) => furthestAhead(facts, assignment)))
    return [{ kind: 'set-standing', on: 'boot', standing: 'behind' }]
  const states = [...peers.values()]
  if (held.length > 0 && states.includes(undefined)) return held.map((assignment) => ({ kind: 'wait', on: assignment }))
  // Only a database that shows signs of a restore waits for every answer. A plain restart must not depend on another
  // region.
  if (held.length > 0 && local.standing === 'restored' && !allAnswer(facts)) {
    const what = `this database was restored, and stays closed while another may have later rows. To open it as it is, ${ACCEPT}`
    return held.map((assignment) => waitForPeers(facts, assignment, what))
  }
  // A range that another region has taken is retired first. After resuming, new heartbeats would make its old rows seem
  // recent.
  const isEnding = minus(local.copies, held).some(({ state }) => state === 'leading')
  return isEnding ? [] : [{ kind: 'set-standing', on: 'boot', standing: 'resumed' }]
}

/**
 * Advances the sequences of a restored database past the ids in the other databases. No ownership begins or opens before
 * that. A database that does not answer is checked when it returns.
 */
export function planUsedIds({ local: { idsChecked }, peers }: Facts): Planned[] {
  if (!idsChecked) return []
  return [...peers].flatMap(([peer, state]): Planned[] => {
    if (idsChecked.includes(peer) || typeof state === 'string') return []
    const on = 'the sequences'
    return [state === undefined ? { kind: 'wait', on } : { kind: 'skip-used-ids', on, peer, peers: [...peers.keys()] }]
  })
}

/** Explains to the operator why a range of a restored database takes no writes, and how to open it. */
function whyClosed(assignment: Assignment, ahead: Ahead | undefined): string {
  const what = 'this database was restored to an earlier state, and stays closed'
  if (ahead === undefined) return `${what}. No standby that answers has later rows of this range. To open it, ${ACCEPT}`
  const how =
    ahead.follows === assignment.shard
      ? 'To keep them, run `meridian range transfer` to that region'
      : 'No transfer can use that copy, so it keeps them until `meridian quarantine drop`, which deletes their last copy'
  const upTo = new Date(ahead.position.wallMs).toISOString()
  return `${what}. ${ahead.node} has its writes up to ${upTo}. ${how}. To go on without them, ${ACCEPT}`
}
