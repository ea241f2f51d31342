import { isPauseBarrier } from '../schema/pause.ts'
import { chainOf, intersection, isBefore, ledTerms, overlapping, spareReaches, usableSlot } from '../state.ts'
import type { DatabaseState, Position, StillCopy, Term } from '../state.ts'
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
    return { kind: 'list', on: part, copy: part, successor, ...lossOf(facts.local, part, successor) }
  })
}

/** The list begins where the successor's history leaves this database. That may be before a split that it has missed. */
function lossOf(local: DatabaseState, copy: StillCopy, successor: Term): Loss {
  const chain = chainOf(local, copy.position.term)
  const taken = successor.history[copy.position.node]
  const at = chain.findIndex(({ id }) => id === taken?.term)
  const [last, next] = [chain[at], chain[at + 1]]
  const doubt = taken?.doubted
    ? 'the copy of the new owner may lack earlier transactions: its database was promoted, or lacked a table'
    : undefined
  const isOpenEnded = taken?.barrier === undefined || isPauseBarrier(taken.barrier)
  if (taken !== undefined && last !== undefined && (isOpenEnded || taken.epoch < last.openedEpoch)) {
    const isThere = taken.slot === undefined ? false : usableSlot(local, taken.slot) !== undefined
    if (!isThere) return { from: undefined, unchanged: undefined, gap: NO_SLOT }
    return { from: { slot: taken.slot, lsn: taken.lsn ?? last.lsn }, unchanged: taken, gap: doubt }
  }
  if (next === undefined) {
    // An agent that restarts does not change a barrier. A promoted database may, and then its rows may differ.
    if (last !== undefined) return { from: undefined, unchanged: copy.position, gap: doubt }
    return { from: undefined, unchanged: undefined, gap: NO_SLOT }
  }
  if (!spareReaches(local, next.lsn)) return { from: undefined, unchanged: undefined, gap: NO_SLOT }
  const lacked = Object.values(next.history).find((had) => had !== undefined && lacks(successor, had))
  const gap = lacked && `the new owner also lacks transactions that this database had received from ${lacked.node}`
  return { from: { slot: undefined, lsn: next.lsn }, unchanged: next.base, gap: doubt ?? gap }
}

const NO_SLOT = 'the replication slot that had them is gone: it reached the limit of WAL, or this database was promoted'

function lacks({ history }: Term, had: Position): boolean {
  const has = history[had.node]
  return has === undefined || isBefore(has, had)
}
