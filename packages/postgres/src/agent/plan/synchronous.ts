import { holds, overlapping } from '../../key-sets.ts'
import { signatureOf } from '../names.ts'
import { markOf, steadyFrom, usableSlot } from '../state-queries.ts'
import type { Overview } from '../state.ts'
import { awaitedWithOld } from '../upgrade/old-synchronous.ts'
import { ownTerms } from './copy-index.ts'
import { peerState } from './step.ts'
import type { Facts, Step } from './step.ts'

/** A standby whose last mark is older is still catching up. Commits would wait for all of that, ms. */
const BEHIND_MS_MAX = 2_000

/** Whether commits wait for a standby that this agent has named. */
export const isSynchronous = ({ node, synchronousNames }: Overview): boolean =>
  node !== null && synchronousNames.includes(signatureOf(node))

/** Whether the agent may set `synchronous_standby_names`, and nobody else uses it. It holds for the whole server. */
export const canSynchronize = (local: Overview): boolean =>
  local.maySynchronize && (local.synchronousNames === '' || isSynchronous(local))

/** Commits wait for the steady stream to the synchronous standby. Ranges that come and go change nothing in that. */
export function planSynchronous(facts: Facts): Step[] {
  const { local, self, synchronousStandby, limits } = facts
  if (!canSynchronize(local)) return []
  const set = (names: string): Step => ({ kind: 'synchronize', on: 'synchronous_standby_names', names })
  if (synchronousStandby === undefined) return isSynchronous(local) ? [set('')] : []
  if (isSynchronous(local) && !mayRelease(facts)) return []
  const theirs = peerState(facts, synchronousStandby)
  const stream = theirs && steadyFrom(theirs, self)?.name
  const isClose = theirs !== undefined && local.nowMs - (markOf(theirs, stream)?.wallMs ?? -Infinity) <= BEHIND_MS_MAX
  const joins = isClose && usableSlot(local, stream)?.active
  const old = awaitedWithOld(facts, joins ? stream : undefined)
  const names = old?.names ?? `ANY 1 (${stream}, ${signatureOf(self)})`
  if ((old || joins) && names !== local.synchronousNames) return [set(names)]
  if (!isSynchronous(local)) return []
  // No commit of a range waits yet. After a takeover from that standby, the first ones would.
  if (ownTerms(local.copies).length === 0 && typeof facts.peers.get(synchronousStandby) === 'string') return [set('')]
  const slot = local.slots.find(({ name, lost }) => !lost && local.synchronousNames.includes(name))
  const isGone = slot === undefined || (theirs !== undefined && !theirs.streams.some(({ name }) => name === slot.name))
  return [
    isGone
      ? set('')
      : { ...set(''), afterMs: limits.synchronousWaitMs, progress: old?.confirmed ?? slot.confirmed ?? 0 },
  ]
}

/** Without the lease, the standby may be the owner by now. Then a commit that waits must never be acknowledged. */
const mayRelease = ({ local, duties }: Facts): boolean =>
  ownTerms(local.copies).every((term) => {
    const leased = overlapping(duties, term).filter((duty) => duty.role === 'leader' && duty.leased)
    return term.position.barrier !== undefined || holds(leased, term)
  })
