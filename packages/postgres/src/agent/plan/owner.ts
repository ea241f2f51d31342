import { publicationName, streamName, tagOf } from '../names.ts'
import { isPauseBarrier } from '../schema/pause.ts'
import {
  covers,
  intersection,
  isBefore,
  isKept,
  isSamePosition,
  markOf,
  overlapping,
  standsStill,
  subscriptionOf,
  termOf,
  usableSlot,
} from '../state.ts'
import type { DatabaseState, Mark, StillCopy, StreamCopy, Term } from '../state.ts'
import { isKnownToWriter, planLastCopy } from './last-copy.ts'
import { peerState, reachable, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned } from './step.ts'
import { canSynchronize } from './synchronous.ts'

const isSettled = (local: DatabaseState, duty: Duty): boolean =>
  local.publications.some(({ name, settled }) => name === publicationName(duty) && settled)

export const isDutyOf = (duty: Duty, term: Term): boolean =>
  duty.shard === term.shard && duty.generation === term.generation && duty.role !== 'standby'

export const isOpenFor = ({ open }: DatabaseState, duty: Duty): boolean =>
  open?.[duty.shard] === `g${duty.generation}.e${duty.epoch}`

export const isToFreeze = ({ schema }: DatabaseState, duty: Duty): boolean =>
  duty.freeze !== undefined || schema.isPaused

export const isFrozenFor = (mark: Mark | undefined, duty: Duty): boolean =>
  typeof mark?.barrier === 'string' &&
  mark.epoch === duty.epoch &&
  (duty.freeze === undefined || !isPauseBarrier(mark.barrier))

/** The next step for a term of this database. */
export function planTerm(facts: Facts, copy: StillCopy, term: Term): Planned[] {
  const { local, duties, limits, synchronousStandby } = facts
  const duty = duties.find((each) => isDutyOf(each, term))
  if (duty === undefined) {
    // The parts of a split need their publications first. Without them, their standbys copy everything again.
    const isEarly = overlapping(duties, copy).some((part) => part.role === 'leader' && !isSettled(local, part))
    return [{ kind: 'retire', on: copy, copy, ...(isEarly && { afterMs: limits.settleMs }) }]
  }
  if (duty.role === 'none') return local.open?.[duty.shard] === undefined ? [] : [{ kind: 'close', on: copy, copy }]
  const mark = markOf(local, term.id)
  if (isToFreeze(local, duty)) return isFrozenFor(mark, duty) ? [] : [{ kind: 'freeze', on: copy, duty, term }]
  if (isOpenFor(local, duty)) return []
  if (!duty.leased) return [{ kind: 'wait', on: copy }]
  if (term.synchronous && synchronousStandby !== undefined && canSynchronize(local)) {
    const stream = streamName(term.id, tagOf(synchronousStandby))
    if (!local.synchronousNames.includes(stream)) return [{ kind: 'wait', on: copy }]
  }
  return [{ kind: 'open', on: copy, duty, term }]
}

/** The next step towards a term for a shard that this node leads. */
export function planLead(facts: Facts, duty: Duty): Planned[] {
  const copies = overlapping(facts.local.copies, duty)
  const [copy] = copies
  if (copies.some(({ state }) => state === 'leading')) return []
  if (copy === undefined) return planBeginning(facts, duty)
  if (copies.some((each) => each.state !== 'void' && each.position.generation > duty.generation))
    return [{ kind: 'wait', on: duty, obstacle: 'this database has rows of a later generation than its region' }]
  if (covers(copy, duty)) {
    if (standsStill(copy)) return [begin(facts, duty, copy)]
    if (copy.state === 'following') return [{ kind: 'seal', on: copy, copy }]
    if (copy.state === 'fetching') return planFetching(facts, copy)
  }
  // An incomplete copy is never opened: the former owner would delete the rows that it lacks.
  const useless = copies.find((each) => each.state === 'copying' || each.state === 'fetching')
  if (useless !== undefined) return [{ kind: 'abandon', on: useless, copy: useless, why: 'it is not complete' }]
  if (copies.every((each) => each.state === 'void')) {
    const first = copies.flatMap((each) => planLastCopy(facts, each, undefined))
    return first.length > 0 || copies.some(isKept) ? first : planFetch(facts, duty)
  }
  return [{ kind: 'wait', on: duty, obstacle: 'this database has only a part of the shard' }]
}

function begin({ local, synchronousStandby }: Facts, duty: Duty, from?: StillCopy): Planned {
  const base = from?.position
  // After a planned change the standby is about to follow. No commit may come between.
  const inherits =
    base?.barrier !== undefined &&
    (termOf(local, base.term)?.synchronous ??
      (base.node === synchronousStandby && base.generation === duty.generation - 1))
  return {
    kind: 'begin',
    on: duty,
    duty,
    ...(from && { from }),
    continuable: isSettled(local, duty),
    synchronous: inherits && canSynchronize(local),
  }
}

/** No rows here may also mean a takeover that came before the first copy began. Only the other databases can tell. */
function planBeginning(facts: Facts, duty: Duty): Planned[] {
  const peers = reachable(facts)
  const adopted = peers.find(({ unclaimed }) => overlapping(unclaimed, duty).length > 0)
  if (adopted !== undefined) {
    const obstacle = `the database of ${adopted.node ?? 'another region'} was adopted with these keys, so its region must own them first`
    return [{ kind: 'wait', on: duty, obstacle }]
  }
  if (peers.some(({ copies }) => overlapping(copies, duty).length > 0)) return claim(facts, duty, duty)
  const isKnown = [...facts.peers.values()].every(
    (state) => typeof state === 'object' || (state !== undefined && duty.generation === 1),
  )
  if (isKnown) return [begin(facts, duty)]
  return [waitForPeers(facts, duty, 'another database may have the rows of this range')]
}

/** Takes keys of which this database knows nothing. The step fails if it has rows there. */
export function claim({ local }: Facts, { shard }: Duty, keys: Pick<Duty, 'start' | 'end'>): Planned[] {
  if (overlapping(local.unclaimed, keys).length === 0) return [{ kind: 'claim', on: keys, shard, keys }]
  const obstacle = 'this database was adopted with these keys, and another one has them too. Only one may be adopted'
  return [{ kind: 'wait', on: keys, obstacle }]
}

function planFetch(facts: Facts, duty: Duty): Planned[] {
  const held = reachable(facts).flatMap(({ node, copies, schema }) =>
    overlapping(copies, duty).flatMap((copy) => (node === null ? [] : [{ node, copy, schema }])),
  )
  const [best] = held
    .flatMap(({ copy, ...of }) => (standsStill(copy) && covers(copy, duty) ? [{ ...of, copy }] : []))
    .toSorted(
      (a, b) => Number(isBefore(a.copy.position, b.copy.position)) - Number(isBefore(b.copy.position, a.copy.position)),
    )
  const isMoving = held.some(
    ({ copy }) =>
      copy.state === 'leading' ||
      (copy.state === 'following' && copy.position.generation >= (best?.copy.position.generation ?? 0)),
  )
  const isNewest =
    best?.copy.position.generation === duty.generation - 1 || reachable(facts).length === facts.peers.size
  if (best !== undefined && isNewest && !isMoving && best.schema.freezes === facts.local.schema.freezes) {
    const own = overlapping(facts.local.copies, duty)
      .filter((copy) => copy.state === 'void')
      .find(({ was }) => was && isKnownToWriter(facts, was) === undefined)
    if (own === undefined) return [{ kind: 'fetch', on: duty, duty, peer: best.node, from: best.copy }]
    const copy = { ...own, ...intersection(own, duty), shard: duty.shard }
    return [{ kind: 'save', on: copy, copy, term: undefined, peer: best.node, at: own.was }]
  }
  const what = 'the range stays closed: this database has no complete copy, and waits for one that has'
  return [{ obstacle: what, ...waitForPeers(facts, duty, what) }]
}

function planFetching(facts: Facts, copy: StreamCopy): Planned[] {
  const subscription = subscriptionOf(facts.local, copy)
  const source = peerState(facts, copy.source)
  const isUseless =
    subscription === undefined ||
    subscription.missing > 0 ||
    copy.timeline !== facts.local.timeline ||
    [facts.local, source ?? facts.local].some(({ schema }) => schema.freezes !== (copy.freezes ?? 0)) ||
    (source !== undefined && (usableSlot(source, copy.stream) === undefined || !stillHas(source, copy)))
  if (isUseless) return [{ kind: 'abandon', on: copy, copy, why: 'its source has changed' }]
  if (!subscription.enabled) return [{ kind: 'start', on: copy, copy }]
  if (subscription.unready > 0) return [waitForPeers(facts, copy, 'the range stays closed until its rows are copied')]
  return [{ kind: 'fetched', on: copy, copy, peer: copy.source }]
}

/** Whether the rows at the source are still those that are fetched. */
export function stillHas(source: DatabaseState, copy: StreamCopy): boolean {
  const sure = (each: StillCopy | StreamCopy) => ({ ...each.position, doubted: false })
  return source.copies.some((each) => standsStill(each) && covers(each, copy) && isSamePosition(sure(each), sure(copy)))
}
