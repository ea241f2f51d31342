import { isReadBy, signatureOf } from '../../stored/names.ts'
import { markOf, steadyFrom } from '../../stored/state-queries.ts'
import { copiesOn } from '../plan/copy-index.ts'
import { peerState } from '../plan/step.ts'
import type { Facts } from '../plan/step.ts'
import { isOldSlot } from './old-streams.ts'

// A steady stream also confirms the rows that it skips. So commits wait for a stream of 0.4.0 until the standby has moved its
// copy, and for the steady one from before that.

/** Undefined: no commit needs a stream of 0.4.0. @param joining a steady stream that has caught up */
export function awaitedWithOld(facts: Facts, joining?: string): Facts['awaited'] {
  const { local, self, synchronousStandby: standby } = facts
  if (standby === undefined) return undefined
  const theirs = peerState(facts, standby)
  const isOver = (name: string): boolean =>
    markOf(local, name)?.oldTerm?.ended === true ||
    (theirs !== undefined && steadyFrom(theirs, self)?.name !== name && copiesOn(theirs, name).length === 0)
  const slots = local.slots
    .filter(({ name }) => name === joining || local.synchronousNames.includes(name))
    .filter(({ name, lost }) => isReadBy(name, standby) && !lost && !isOver(name))
  if (!slots.some((slot) => isOldSlot(local, slot))) return undefined
  const names = [...slots.map(({ name }) => name).toSorted(), signatureOf(self)]
  return {
    names: `ANY ${slots.length} (${names.join(', ')})`,
    confirmed: Math.min(...slots.map(({ confirmed }) => confirmed ?? 0)),
  }
}

/** A handover stops its stream. Commits that wait for that one go on before the next is stopped. */
export const mayStop = (facts: Facts, name: string, steady: string | undefined): boolean =>
  !facts.local.synchronousNames.includes(name) || awaitedWithOld(facts, steady)?.names === facts.local.synchronousNames
