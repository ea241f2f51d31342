import { parseCopySlotName, parseStreamName, streamName, tagOf } from '../names.ts'
import { chainOf, overlapping, spareReaches, termOf, usableSlot } from '../state.ts'
import type { Slot, Term } from '../state.ts'
import { reachable } from './step.ts'
import type { Facts, Step } from './step.ts'

const SPARE = 'spare slot'
/** Each advance writes lines into PostgreSQL's log, so a spare slot with little WAL waits longer. */
const ADVANCE = { bytes: 16 * 2 ** 20, aboveMs: 10_000, belowMs: 60_000 }
/** The standbys of a new term may be unknown for so long, ms. */
const YOUNG_MS = 60_000

interface Needs {
  readonly slots: ReadonlySet<string>
  /** Terms whose start a standby, or the list of lost transactions, may still need. */
  readonly starts: readonly Term[]
}

/** Drops slots that nobody will read or that hold too much WAL, and moves the spare slot on. */
export function planSlots(facts: Facts): Step[] {
  const { local, limits } = facts
  const { spare } = local
  const needs = needsOf(facts)
  const steps = local.slots.flatMap((slot) => planSlot(facts, slot, needs))
  if (spare === null) return [...steps, { kind: 'create-spare', on: SPARE }]
  if (spare.lost) return [...steps, { ...drop(spare, 'PostgreSQL has removed its WAL', true), on: SPARE }]
  const held = needs.starts.filter(({ lsn }) => spareReaches(local, lsn) && local.lsn - lsn <= limits.slotBytesMax)
  const lsn = Math.min(local.lsn, ...held.map((term) => term.lsn))
  if (spare.confirmed === null || lsn <= spare.confirmed) return steps
  const afterMs =
    spare.retainedBytes > ADVANCE.bytes && lsn - spare.confirmed > ADVANCE.bytes / 16
      ? ADVANCE.aboveMs
      : ADVANCE.belowMs
  return [...steps, { kind: 'advance-spare', on: SPARE, lsn, afterMs }]
}

const drop = ({ name }: Slot, why: string, overLimit = false): Step => ({
  kind: 'drop-slot',
  on: name,
  name,
  why,
  overLimit,
})

function planSlot(facts: Facts, slot: Slot, needs: Needs): Step[] {
  const { slotBytesMax, idleMs } = facts.limits
  const copied = parseCopySlotName(slot.name)
  if (copied === undefined && parseStreamName(slot.name) === undefined) return []
  // That of a first copy may belong to somebody else's subscription.
  if (slot.retainedBytes > slotBytesMax && (copied === undefined || !slot.active))
    return [drop(slot, `it holds ${slot.retainedBytes} bytes of WAL, and the limit is ${slotBytesMax}`, true)]
  if (slot.lost && copied === undefined) return [drop(slot, 'PostgreSQL has removed its WAL', true)]
  // Its agent ends the stream of a former standby. Without this, a database whose agent is down would go on getting rows.
  if (slot.active && isDismissed(facts, slot))
    return [{ ...drop(slot, 'its reader is no standby of these keys any more'), afterMs: facts.limits.deleteAfterMs }]
  const isUnused = copied === undefined ? !needs.slots.has(slot.name) : isOrphan(facts, copied)
  // A standby may still read up to the barrier.
  return isUnused && !slot.active ? [{ ...drop(slot, 'nobody will read it'), afterMs: idleMs }] : []
}

/** Whether the stream carries keys that this node leads, and that its reader does not follow. */
function isDismissed({ local, duties }: Facts, slot: Slot): boolean {
  const stream = parseStreamName(slot.name)
  const term = stream && termOf(local, stream.term)
  if (stream === undefined || term === undefined) return false
  return overlapping(duties, term).some(
    ({ role, learners }) => role === 'leader' && !learners.some((learner) => tagOf(learner) === stream.tag),
  )
}

/** Whether the slot of a first copy is from a standby of the pool that has dropped its subscription. */
function isOrphan(facts: Facts, { system, oid }: { readonly system: string; readonly oid: number }): boolean {
  const peers = reachable(facts)
  const suspects = peers.filter((peer) => peer.system === system)
  const isUsed = suspects.some(({ subscriptions }) => subscriptions.some((each) => each.oid === oid))
  return peers.length === facts.peers.size && suspects.length > 0 && !isUsed
}

/** A standby may take over at any time. Then everything after its position must be there to be listed. */
function needsOf({ local, duties }: Facts): Needs {
  const slots = new Set<string>()
  const starts: Term[] = []
  const streams = local.slots.flatMap(({ name }) => parseStreamName(name) ?? [])
  for (const copy of local.copies) {
    if (copy.state !== 'leading' && copy.state !== 'retired') continue
    const chain = chainOf(local, copy.position.term)
    const followers = streams.filter(({ term }) => chain.some(({ id }) => id === term)).map(({ tag }) => tag)
    const learners = overlapping(duties, copy).flatMap((duty) => duty.learners.map(tagOf))
    for (const tag of new Set([...followers, ...learners])) {
      const reads = ({ id, lsn }: Term): boolean => (usableSlot(local, streamName(id, tag))?.confirmed ?? 0) > lsn
      const at = chain.findLastIndex(reads)
      for (const { id } of chain.slice(Math.max(0, at))) slots.add(streamName(id, tag))
      starts.push(...chain.slice(at + 1))
    }
    starts.push(...chain.filter(({ beganMs }) => copy.state === 'retired' || local.nowMs - beganMs < YOUNG_MS))
  }
  return { slots, starts }
}
