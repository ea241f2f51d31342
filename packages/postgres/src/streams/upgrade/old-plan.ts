import { isReadBy } from '../../stored/names.ts'
import { steadyFrom } from '../../stored/state-queries.ts'
import { plan } from '../plan/plan.ts'
import { UNREAD } from '../plan/slots.ts'
import { peerState } from '../plan/step.ts'
import type { Facts, Planned, Step } from '../plan/step.ts'
import { joiningStream } from '../plan/synchronous.ts'
import { isDismissed, isKeptForList, whyOldStreamEnds } from './old-streams.ts'
import { awaitedWithOld, mayStop } from './old-synchronous.ts'

/**
 * Plans the agent's next replication steps, allowing for streams (subscriptions with their slots) left by release
 * 0.4.0. The planner treats such a stream as a temporary one, whose ranges are to be handed over to the permanent
 * (`steady`) stream. This pure wrapper corrects the plan where the two kinds differ.
 */
export function planWithOldStreams(facts: Facts): Planned[] {
  const ends = oldStreamEnds(facts)
  const planned = plan({ ...facts, awaited: awaitedWithOld(facts, joiningStream(facts)) })
    .filter((step) => !ends.some(({ on }) => on === step.on))
    .flatMap((step) => corrected(facts, step))
  const drops = dismissals(facts).filter(
    ({ on }) => !planned.some((step) => step.kind === 'drop-slot' && step.on === on),
  )
  return [...planned, ...ends, ...drops]
}

/** Keeps an old slot that is needed to list lost transactions, and delays a handover that would block synchronous commits. */
function corrected(facts: Facts, step: Planned): Planned[] {
  if (step.kind === 'drop-slot' && step.why === UNREAD)
    return facts.local.slots.some((slot) => slot.name === step.name && isKeptForList(facts, slot)) ? [] : [step]
  if (step.kind !== 'hand-over-keys') return [step]
  const reader = facts.peers.keys().find((node) => isReadBy(step.stream, node))
  const theirs = reader && peerState(facts, reader)
  return mayStop(facts, step.stream, theirs && steadyFrom(theirs, facts.self)?.name)
    ? [step]
    : [{ kind: 'wait', on: step.stream }]
}

const oldStreamEnds = (facts: Facts): Step[] =>
  facts.local.streams.flatMap((stream) => {
    const why = whyOldStreamEnds(facts, stream)
    return why === undefined ? [] : [{ kind: 'drop-stream', on: stream.name, stream, why }]
  })

/** Steps that drop old slots whose subscriber is no longer a standby. Their row filters cannot be narrowed. */
function dismissals(facts: Facts): Step[] {
  const afterMs = Math.max(facts.limits.deleteAfterMs, facts.limits.idleMs)
  const drop = { kind: 'drop-slot', why: 'its reader is no standby of its keys', overLimit: false, afterMs } as const
  return facts.local.slots.filter((slot) => isDismissed(facts, slot)).map(({ name }) => ({ ...drop, on: name, name }))
}
