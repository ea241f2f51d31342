import {
  chainOf,
  intersection,
  keysOf,
  ledTerms,
  markOf,
  overlapping,
  spareReaches,
  stillKnows,
  usableSlot,
} from '../state.ts'
import type { Position, StillCopy, Term } from '../state.ts'
import { fallsShort, isKnownToWriter, isOpenEnded, RESTORED } from './last-copy.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Action, Facts, Planned } from './step.ts'

type Loss = Pick<Extract<Action, { kind: 'list' }>, 'from' | 'unchanged' | 'gap'>

/** Compares a retired copy with the terms that have its keys now. It does not matter whether this node follows them. */
export function planList(facts: Facts, copy: StillCopy): Planned[] {
  const isNewest = (term: Term): boolean =>
    term.generation > copy.position.generation &&
    overlapping(facts.duties, term).every(({ generation }) => generation <= term.generation)
  const successors = overlapping(reachable(facts).flatMap(ledTerms), copy)
    .filter(isNewest)
    .toSorted((a, b) => b.generation - a.generation)
  if (successors.length === 0) {
    const isOwn = overlapping(facts.duties, copy).some(({ role }) => role !== 'standby')
    return isOwn ? [] : [waitForPeers(facts, copy, 'the new owner has not begun')]
  }
  return successors.map((successor) => {
    const part = { ...copy, ...intersection(copy, successor) }
    const list = { kind: 'list', on: part, copy: part, successor } as const
    const taken = successor.history[copy.position.node]
    if (taken === undefined || stillKnows(facts.local, taken) !== false)
      return { ...list, ...lossOf(facts, part, successor) }
    // This is a backup. Unless it has taken writes since, the successor has all its rows.
    const isOlder = copy.position.wallMs <= taken.wallMs && !taken.doubted
    if (!isOlder || !isOpenEnded(taken))
      return { ...list, from: undefined, unchanged: undefined, gap: isOlder ? undefined : RESTORED }
    const voided = { ...keysOf(part), state: 'void', shard: successor.shard, was: taken } as const
    return { kind: 'unlisted', on: part, copy: voided, successor, why: RESTORED, keeps: false }
  })
}

/** The list begins where the successor's history leaves this database. That may be before a split that it has missed. */
function lossOf(facts: Facts, copy: StillCopy, successor: Term): Loss {
  const { local } = facts
  const chain = chainOf(local, copy.position.term)
  const taken = successor.history[copy.position.node]
  const at = chain.findIndex(({ id }) => id === taken?.term)
  const [last, next] = [chain[at], chain[at + 1]]
  const doubt = taken?.doubted
    ? 'the copy of the new owner may lack earlier transactions: its stream had a hole, it lacked a table, or its database was promoted'
    : undefined
  if (taken !== undefined && last !== undefined && (isOpenEnded(taken) || taken.epoch < last.openedEpoch)) {
    const isThere = taken.slot === undefined ? false : usableSlot(local, taken.slot) !== undefined
    if (!isThere) return { from: undefined, unchanged: undefined, gap: NO_SLOT }
    const marks = { term: last, count: (markOf(local, last.id)?.n ?? 0) - taken.n }
    return { from: { slot: taken.slot, lsn: taken.lsn ?? last.lsn, marks }, unchanged: taken, gap: doubt }
  }
  if (next === undefined) {
    // An agent that restarts does not change a barrier. A promoted database may, and then its rows may differ.
    if (last !== undefined) return { from: undefined, unchanged: copy.position, gap: doubt }
    return { from: undefined, unchanged: undefined, gap: NO_SLOT }
  }
  if (!spareReaches(local, next.lsn)) return { from: undefined, unchanged: undefined, gap: NO_SLOT }
  const lacked = Object.values(next.history).find((had) => had !== undefined && lacks(facts, successor, had))
  const gap = lacked && `the new owner also lacks transactions that this database had received from ${lacked.node}`
  return { from: { slot: undefined, lsn: next.lsn }, unchanged: next.base, gap: doubt ?? gap }
}

const NO_SLOT =
  'the replication slot that had them is gone: it reached the limit of WAL, or this database was promoted or restored'

function lacks(facts: Facts, { history }: Term, had: Position): boolean {
  const has = history[had.node]
  if (has === undefined || fallsShort(has, had)) return true
  // A restored database counts its marks a second time.
  return has.boot !== had.boot && isKnownToWriter(facts, had) === false
}
