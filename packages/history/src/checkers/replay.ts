import type { HistoryEvent } from '../events/event.ts'
import { byRevision, sign, witnessesOf } from './witnessed.ts'

/** A position in a tier, or in its stream. */
export interface Place {
  readonly inc: bigint
  readonly rev: bigint
}

interface PlaceText {
  readonly inc: string
  readonly rev: string
}

export const placeIn = ({ inc, rev }: PlaceText): Place => ({ inc: BigInt(inc), rev: BigInt(rev) })

export const comparePlaces = (a: Place, b: Place): number => sign(a.inc - b.inc) || sign(a.rev - b.rev)

/**
 * Replays the commits of one tier.
 *
 * @param entryOf the name that a commit writes, and its value; undefined deletes it
 * @returns what the tier had at a position
 */
export function replay<E extends PlaceText, V>(
  commits: readonly E[],
  entryOf: (commit: E) => readonly [name: string, value: V | undefined],
): (at: Place) => ReadonlyMap<string, V> {
  const state = new Map<string, V>()
  const states = byRevision(commits).map(({ inc, rev, events }) => {
    for (const [name, value] of events.map(entryOf)) {
      if (value === undefined) state.delete(name)
      else state.set(name, value)
    }
    return { inc, rev, state: new Map(state) }
  })
  return (at) => states.findLast((each) => comparePlaces(each, at) <= 0)?.state ?? new Map()
}

/** Tells whether all commits of a tier up to a position are known. Routers go on for a moment after the witnesses have ended. */
export function witnessedIn(history: readonly HistoryEvent[]): (tier: string, at: Place) => boolean {
  const ends = new Map(witnessesOf(history).flatMap(({ tier, decodes, seenTo }) => (decodes ? [[tier, seenTo]] : [])))
  return (tier, { rev }) => rev <= (ends.get(tier) ?? -1n)
}
