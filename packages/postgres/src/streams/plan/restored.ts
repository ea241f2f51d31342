import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { holds, minus, overlapping } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import {
  hasInItsPast,
  isBefore,
  isDoubted,
  markOf,
  ownMark,
  positionOf,
  steadyFrom,
} from '../../stored/state-queries.ts'
import type { Position } from '../../stored/state.ts'
import { isLostInPromotion } from './promotion.ts'
import { allAnswer, peerState, reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned } from './step.ts'

// Prevents a database that was restored from a backup from taking writes as if nothing were missing.
//
// Example: us-east is restored to 11:00, while its standby eu-west has its writes up to 12:00. If us-east opened, the
// two would diverge. So us-east stays closed until the operator moves its ranges to eu-west, or accepts the loss.
//
// A restored disk can look like a plain restart, so each boot (one run of the server) is checked. Its standing begins
// as `started`, or as `restored` if the replication slots are gone. It becomes `behind` if this database is known
// to have lost writes, and otherwise `resumed`. Only a resumed database opens its ranges. Silence shows nothing, so without a
// proof that it has lost nothing, the database waits for a standby's answer.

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

/** The subject of the step without which no range opens after a loss of commits. */
export const THE_SEQUENCES = 'the sequences'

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

/** Whether another database has received a mark that this one has lost. That also shows the loss of a range without a standby. */
function hasLostMark(facts: Facts): boolean {
  const { local, self } = facts
  return reachable(facts).some((state) => {
    const mark = markOf(state, steadyFrom(state, self)?.name)
    // An older mark may be left from a loss that the operator has accepted.
    if (mark === undefined || mark.wallMs <= (ownMark(local)?.wallMs ?? 0)) return false
    return hasInItsPast(local, mark) === false && !isLostInPromotion(local, mark)
  })
}

const isBehind = (facts: Facts, held: readonly Assignment[]): boolean =>
  held.some((assignment) => furthestAhead(facts, assignment)) ||
  hasLostMark(facts) ||
  (facts.local.lostWrites === true && allAnswer(facts))

/** Whether the range has standbys, and none of them answers. The row filters stand in while the region knows of none. */
function hasOnlySilentStandbys(facts: Facts, assignment: Assignment): boolean {
  const readers = facts.local.filters.flatMap(({ reader, keys }) =>
    reader && overlapping(keys, assignment).length > 0 ? [reader] : [],
  )
  const standbys = (assignment.learners.length > 0 ? assignment.learners : readers).filter((node) =>
    facts.peers.has(node),
  )
  return standbys.length > 0 && standbys.every((node) => peerState(facts, node) === undefined)
}

/** Why the database needs an answer that has not come. A start that has provably lost nothing depends on no other region. */
function whyAnswerIsNeeded(facts: Facts, held: readonly Assignment[]): string | undefined {
  const { standing, lostWrites } = facts.local
  if (held.length === 0 || lostWrites === false || allAnswer(facts)) return undefined
  if (standing === 'restored') return 'this database was restored, and stays closed while another may have later rows'
  return held.some((assignment) => hasOnlySilentStandbys(facts, assignment))
    ? 'this database has crashed, or was started from a snapshot of its disk, and stays closed until a standby shows that no rows are missing'
    : undefined
}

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
  if (held.length > 0 && isBehind(facts, held)) return [{ kind: 'set-standing', on: 'boot', standing: 'behind' }]
  const states = [...peers.values()]
  if (held.length > 0 && states.includes(undefined)) return held.map((assignment) => ({ kind: 'wait', on: assignment }))
  const why = whyAnswerIsNeeded(facts, held)
  if (why !== undefined)
    return held.map((assignment) => waitForPeers(facts, assignment, `${why}. To open it as it is, ${ACCEPT}`))
  // A range that another region has taken is retired first. After resuming, new heartbeats would make its old rows seem
  // recent.
  const isEnding = minus(local.copies, held).some(({ state }) => state === 'leading')
  return isEnding ? [] : [{ kind: 'set-standing', on: 'boot', standing: 'resumed' }]
}

/**
 * After a restore or a lossy promotion, advances the sequences past the ids that the other databases know, and then past those
 * that nobody has seen. No ownership begins or opens before that. A database that does not answer is checked when it returns.
 */
export function planUsedIds({ local: { idsChecked, hasUnseenIds, standing }, peers }: Facts): Planned[] {
  const checks = [...peers].flatMap(([peer, state]): Planned[] => {
    if (!idsChecked || idsChecked.includes(peer) || typeof state === 'string') return []
    const on = `the ids that ${peer} knows`
    return [state === undefined ? { kind: 'wait', on } : { kind: 'skip-used-ids', on, peer, peers: [...peers.keys()] }]
  })
  const isDue = checks.length === 0 && hasUnseenIds === true && standing === 'resumed'
  return isDue ? [{ kind: 'skip-unseen-ids', on: THE_SEQUENCES }] : checks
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
