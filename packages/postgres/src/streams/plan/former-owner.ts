import { clip, keysOf, overlapping } from '../../db/key-sets.ts'
import { slotReaching, stillKnows, usableSlot } from '../../stored/state-queries.ts'
import type { Position, Ownership } from '../../stored/state.ts'
import { fallsShort, isKnownToWriter, isOpenEnded, RESTORED } from './last-copy.ts'
import { ownershipsIn, waitForPeers } from './step.ts'
import type { ActionOf, Facts, Planned } from './step.ts'

type Loss = Pick<ActionOf<'list-lost'>, 'from' | 'unchanged' | 'gap'>

const NO_SLOT =
  'the replication slot that had them is gone, or has passed them: it reached the limit of WAL, or one of the databases was promoted or restored'
const DOUBTED =
  'the copy of the new owner may lack earlier transactions: its stream had a hole, it lacked a table, or its database was promoted'
const MERGED = 'the copy of the new owner is older than a merge of these ranges'

/** Compares a retired ownership with the ownerships that have its keys now. It does not matter whether this node follows them. */
export function planList(facts: Facts, copy: Ownership): Planned[] {
  const isNewest = (ownership: Ownership): boolean =>
    ownership.position.generation > copy.position.generation &&
    overlapping(facts.assignments, ownership).every(({ generation }) => generation <= ownership.position.generation)
  const successors = ownershipsIn(facts, copy).filter(isNewest)
  if (successors.length === 0) return [waitForPeers(facts, copy, 'the new owner has not begun')]
  return successors.map((successor) => {
    const part = clip(copy, successor)
    const list = { kind: 'list-lost', on: part, copy: part, successor } as const
    const taken = successor.history[facts.self]
    if (taken === undefined || stillKnows(facts.local, taken) !== false)
      return { ...list, ...lossOf(facts, part, successor) }
    // This is a backup. Unless it has taken writes since, the successor has all its rows.
    const isOlder = copy.position.wallMs <= taken.wallMs && !taken.doubted
    if (!isOlder || !isOpenEnded(taken))
      return { ...list, from: undefined, unchanged: undefined, gap: isOlder ? undefined : RESTORED }
    const voided = { ...keysOf(part), state: 'void', shard: successor.shard, was: taken } as const
    return { kind: 'note-unlisted', on: part, copy: voided, successor, why: RESTORED, keeps: false }
  })
}

const isInOwnership = (at: Position, { since }: Ownership): boolean =>
  at.node === since.node && at.generation >= since.generation && at.n >= since.n

/** The list begins where the successor's history leaves this database, or else with the ownership. */
function lossOf(facts: Facts, ownership: Ownership, successor: Ownership): Loss {
  const after = (at: Position, unchanged: Position | undefined, gap: string | undefined): Loss => {
    const slot = slotReaching(facts.local, at)
    // The slot of the stream that has ended there has passed no row that the copy lacks.
    const own = usableSlot(facts.local, at.slot)
    const from =
      slot && at.lsn !== undefined
        ? { slot: slot.name, lsn: at.lsn }
        : own && { slot: own.name, lsn: Math.max(at.lsn ?? 0, own.confirmed ?? 0) }
    return from === undefined ? { from, unchanged: undefined, gap: NO_SLOT } : { from, unchanged, gap }
  }
  const taken = successor.history[facts.self]
  const doubt = taken?.doubted ? DOUBTED : undefined
  if (taken !== undefined && isInOwnership(taken, ownership)) {
    if (taken.barrier !== ownership.position.barrier) return after(taken, taken, doubt)
    return { from: undefined, unchanged: ownership.position, gap: doubt }
  }
  if (ownership.isMerged) return after(ownership.since, undefined, MERGED)
  const lacked = Object.values(ownership.history).find((had) => had !== undefined && lacks(facts, successor, had))
  const gap = lacked && `the new owner also lacks transactions that this database had received from ${lacked.node}`
  return after(ownership.since, ownership.base, doubt ?? gap)
}

function lacks(facts: Facts, successor: Ownership, had: Position): boolean {
  if (isInOwnership(had, successor)) return isKnownToWriter(facts, had) === false
  const has = successor.history[had.node]
  if (has === undefined || has.doubted || fallsShort(has, had)) return true
  // That database has begun anew since, perhaps with rows that lacked its own earlier writes.
  if (has.generation > had.generation && has.term !== had.term && isOpenEnded(had)) return true
  // A restored database counts its marks a second time.
  return has.boot !== had.boot && isKnownToWriter(facts, had) === false
}
