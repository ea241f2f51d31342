import type { KeyRange, NodeId, ShardId } from '@meridian/topology'
import { holds, minus, overlapping } from '../../db/key-sets.ts'
import { memo } from '../../db/memo.ts'
import { isBefore, isDoubted, positionOf, stillKnows } from '../../stored/state-queries.ts'
import type { Position } from '../../stored/state.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned } from './step.ts'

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

const owned = memo((duties: readonly Duty[]): Duty[] => duties.filter(({ role }) => role !== 'standby'))

/** The shards of its region that a database leaves alone until its boot is resumed. */
export const heldDuties = ({ local, duties }: Facts): Duty[] => (local.standing === 'resumed' ? [] : owned(duties))

/** Any start of a server may be that of a backup. Only the other databases can tell. */
export function planBoot(facts: Facts): Planned[] {
  const { local, peers } = facts
  if (local.standing === 'resumed') return []
  const held = heldDuties(facts)
  if (local.standing === 'behind' && held.length > 0)
    return held.map((duty) => ({ kind: 'wait', on: duty, obstacle: whyClosed(duty, furthestAhead(facts, duty)) }))
  if (held.some((duty) => furthestAhead(facts, duty))) return [{ kind: 'stand', on: 'boot', standing: 'behind' }]
  const states = [...peers.values()]
  if (held.length > 0 && states.includes(undefined)) return held.map((duty) => ({ kind: 'wait', on: duty }))
  // A plain restart must not depend on another region.
  if (held.length > 0 && local.standing === 'restored' && reachable(facts).length < peers.size) {
    const what = `this database was restored, and stays closed while another may have later rows. To open it as it is, ${ACCEPT}`
    return held.map((duty) => waitForPeers(facts, duty, what))
  }
  // A term that has gone to another region ends before it gets a new mark.
  const isEnding = minus(local.copies, held).some(({ state }) => state === 'leading')
  return isEnding ? [] : [{ kind: 'stand', on: 'boot', standing: 'resumed' }]
}

function whyClosed(duty: Duty, ahead: Ahead | undefined): string {
  const what = 'this database was restored to an earlier state, and stays closed'
  if (ahead === undefined) return `${what}. No standby that answers has later rows of this range. To open it, ${ACCEPT}`
  const how =
    ahead.follows === duty.shard
      ? 'To keep them, run `meridian range transfer` to that region'
      : 'No transfer can use that copy, so it keeps them until `meridian quarantine drop`'
  const upTo = new Date(ahead.position.wallMs).toISOString()
  return `${what}. ${ahead.node} has its writes up to ${upTo}. ${how}. To go on without them, ${ACCEPT}`
}
