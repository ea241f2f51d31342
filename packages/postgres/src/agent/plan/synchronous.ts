import { streamName, tagOf } from '../names.ts'
import { ledTerms, markOf, usableSlot } from '../state.ts'
import type { DatabaseState, Term } from '../state.ts'
import { peerState } from './step.ts'
import type { Duty, Facts, Step } from './step.ts'

/** A standby that lacks more marks is still catching up. Commits would wait for all of that. */
const MARKS_BEHIND_MAX = 10

/** Whether the agent may set `synchronous_standby_names`, and nobody else uses it. It holds for the whole server. */
export const canSynchronize = ({ maySynchronize, synchronousNames, terms }: DatabaseState): boolean =>
  maySynchronize && (synchronousNames === '' || terms.some(({ id }) => synchronousNames.includes(id)))

/**
 * PostgreSQL cannot tell which stream has the rows of a commit. So each commit waits for all streams to the synchronous
 * standby. A stream leaves that list at its barrier, when no commit of its shard waits any more.
 */
export function planSynchronous(facts: Facts): Step[] {
  const { local, synchronousStandby: standby } = facts
  if (!canSynchronize(local)) {
    return ledTerms(local)
      .filter(({ id, synchronous }) => synchronous && !local.synchronousNames.includes(id))
      .map((term) => ({ kind: 'set-synchronous', on: `term ${term.id}`, term, synchronous: false }))
  }
  const steps: Step[] = []
  const streams: string[] = []
  for (const term of ledTerms(local)) {
    const duty = facts.duties.find(({ shard, generation }) => shard === term.shard && generation === term.generation)
    const opens = duty?.role === 'leader' && duty.freeze === undefined
    if (standby === undefined || (markOf(local, term.id)?.barrier && !opens)) continue
    const stream = streamName(term.id, tagOf(standby))
    if (term.synchronous) streams.push(stream)
    if (opens) steps.push(...planChange(facts, duty, term, stream))
  }
  const names = streams.length === 0 ? '' : `ANY ${streams.length} (${streams.toSorted().join(', ')})`
  if (names === local.synchronousNames) return steps
  return [...steps, { kind: 'synchronize', on: 'synchronous_standby_names', names }]
}

function planChange(facts: Facts, duty: Duty, term: Term, stream: string): Step[] {
  const { local, synchronousStandby: standby, limits } = facts
  const slot = usableSlot(local, stream)
  const set = { kind: 'set-synchronous', on: `term ${term.id}`, term, synchronous: !term.synchronous } as const
  if (term.synchronous) {
    // Without the lease, the standby may be the owner by now. Then a commit that waits must never be acknowledged.
    if (!duty.leased) return []
    const isGone = slot === undefined && local.nowMs - term.beganMs > limits.synchronousWaitMs
    // The shard stays closed until the setting names its stream, so that wait has a limit too.
    const progress = local.synchronousNames.includes(stream) ? (slot?.confirmed ?? 0) : 0
    return [isGone ? set : { ...set, afterMs: limits.synchronousWaitMs, progress }]
  }
  const theirs = standby && peerState(facts, standby)
  const applied = theirs && markOf(theirs, term.id)?.n
  const isClose = applied !== undefined && (markOf(local, term.id)?.n ?? Infinity) - applied <= MARKS_BEHIND_MAX
  return slot?.active === true && isClose ? [set] : []
}
