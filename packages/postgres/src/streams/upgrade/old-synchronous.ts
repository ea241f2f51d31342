import { isReadBy, signatureOf } from '../../stored/names.ts'
import { markOf, steadyFrom } from '../../stored/state-queries.ts'
import { copiesOn } from '../plan/copy-index.ts'
import { peerState } from '../plan/step.ts'
import type { Facts } from '../plan/step.ts'
import { isOldSlot } from './old-streams.ts'

// Keeps synchronous replication safe during the upgrade from release 0.4.0, in which each range had its own
// subscription. A handover moves each range to the `steady` stream, the one subscription that all ranges now share.
//
// Until then the steady stream skips that range's rows, but still confirms them. If commits waited for it alone, they
// could be acknowledged without being at the standby. So commits wait for an old stream until its handover is complete,
// and also for the steady stream from before the handover begins.

/**
 * The value for `synchronous_standby_names`, and the LSN that all its slots have confirmed. Undefined if no old stream
 * is needed.
 *
 * @param joining a steady stream that has caught up, and is to be added
 */
export function awaitedWithOld(facts: Facts, joining?: string): Facts['awaited'] {
  const { local, self, synchronousStandby: standby } = facts
  if (standby === undefined) return undefined
  const standbyState = peerState(facts, standby)
  // An old stream is over when its range has left this owner, or when the standby no longer replicates any range by it.
  const isOver = (name: string): boolean =>
    markOf(local, name)?.oldTerm?.ended === true ||
    (standbyState !== undefined &&
      steadyFrom(standbyState, self)?.name !== name &&
      copiesOn(standbyState, name).length === 0)
  const slots = local.slots
    .filter(({ name }) => name === joining || local.synchronousNames.includes(name))
    .filter(({ name, lost }) => isReadBy(name, standby) && !lost && !isOver(name))
  if (!slots.some((slot) => isOldSlot(local, slot))) return undefined
  // The signature matches no standby, and only identifies the setting as this agent's. So `ANY` waits for all the slots.
  const names = [...slots.map(({ name }) => name).toSorted(), signatureOf(self)]
  return {
    names: `ANY ${slots.length} (${names.join(', ')})`,
    confirmed: Math.min(...slots.map(({ confirmed }) => confirmed ?? 0)),
  }
}

/**
 * Whether a handover may stop the old stream `name`. If commits wait for that stream, the setting must be up to date
 * first, so that the commits which waited for the previous handover go on before the next one.
 */
export const mayStop = (facts: Facts, name: string, steady: string | undefined): boolean =>
  !facts.local.synchronousNames.includes(name) || awaitedWithOld(facts, steady)?.names === facts.local.synchronousNames
