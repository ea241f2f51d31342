import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { holds, minus, overlapping } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { isBefore, isDoubted, positionOf, stillKnows } from '../../stored/state-queries.ts'
import type { Position } from '../../stored/state.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Assignment, Facts, Planned } from './step.ts'

interface Ahead {
  readonly node: NodeId | null
  readonly position: Position
  /** The shard that it follows with a complete copy of all the keys. */
  readonly follows: ShardId | undefined
}

const ACCEPT = 'run `meridian postgres rejoin URL --accept-loss`'

/** The database with the most writes to these keys that this one once made, and has no more. */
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
    .filter(({ position }) => position.node === facts.self && stillKnows(facts.local, position) === false)
    .reduce<Ahead | undefined>((a, b) => (a === undefined || isBefore(a.position, b.position) ? b : a), undefined)
}

const owned = memo((assignments: readonly Assignment[]): Assignment[] =>
  assignments.filter(({ role }) => role !== 'standby'),
)

/** The shards of its region that a database leaves alone until its boot is resumed. */
export const heldAssignments = ({ local, assignments }: Facts): Assignment[] =>
  local.standing === 'resumed' ? [] : owned(assignments)

/** Any start of a server may be that of a backup. Only the other databases can tell. */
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
  // A plain restart must not depend on another region.
  if (held.length > 0 && local.standing === 'restored' && reachable(facts).length < peers.size) {
    const what = `this database was restored, and stays closed while another may have later rows. To open it as it is, ${ACCEPT}`
    return held.map((assignment) => waitForPeers(facts, assignment, what))
  }
  // An ownership that has gone to another region ends before it gets a new mark.
  const isEnding = minus(local.copies, held).some(({ state }) => state === 'leading')
  return isEnding ? [] : [{ kind: 'set-standing', on: 'boot', standing: 'resumed' }]
}

function whyClosed(assignment: Assignment, ahead: Ahead | undefined): string {
  const what = 'this database was restored to an earlier state, and stays closed'
  if (ahead === undefined) return `${what}. No standby that answers has later rows of this range. To open it, ${ACCEPT}`
  const how =
    ahead.follows === assignment.shard
      ? 'To keep them, run `meridian range transfer` to that region'
      : 'No transfer can use that copy, so it keeps them until `meridian quarantine drop`'
  const upTo = new Date(ahead.position.wallMs).toISOString()
  return `${what}. ${ahead.node} has its writes up to ${upTo}. ${how}. To go on without them, ${ACCEPT}`
}
