import type { KeyRange } from '@meridian/topology'
import { holds, keysOf, minus, overlapping, within } from '../../db/key-sets.ts'
import { hasHome } from '../../stored/home-keys.ts'
import { hasStream, isAtRest, isKept, isTerm } from '../../stored/state-queries.ts'
import type { Copy, DatabaseState, StillCopy, Term } from '../../stored/state.ts'
import { lacksGlobalRows, whyNoStandbyOfHome } from '../home/home-copy.ts'
import { planFetch } from './fetch.ts'
import { isSent } from './filters.ts'
import { planLastCopy, waitForPerson } from './last-copy.ts'
import { reachable, waitForPeers } from './step.ts'
import type { Duty, Facts, Planned, Step } from './step.ts'
import { mayOpen, whyClosed } from './synchronous.ts'

const isTermOf = (copy: Copy, duty: Duty): copy is Term =>
  copy.state === 'leading' && copy.shard === duty.shard && copy.position.generation === duty.generation

/** Whether the standbys were told that it takes writes under the token of the duty. */
export const isRunningFor = (copy: Copy, duty: Duty): boolean =>
  isTermOf(copy, duty) && copy.position.epoch === duty.epoch && copy.position.barrier === undefined

export const isOpenFor = ({ open }: Pick<DatabaseState, 'open'>, duty: Duty): boolean =>
  open[duty.shard] === `g${duty.generation}.e${duty.epoch}`

/** Undefined unless all its keys have begun. */
export function termsOf({ copies }: DatabaseState, duty: Duty): Term[] | undefined {
  const terms = within(copies, duty).filter((copy) => isTermOf(copy, duty))
  return holds(terms, duty) ? terms : undefined
}

export const isFrozenFor = (terms: readonly Term[], duty: Duty): boolean =>
  terms.every(({ position }) => position.barrier !== undefined && position.epoch === duty.epoch)

/** Whether a new duty must not be judged by earlier readings of the other databases: only they can tell who has its rows. */
export function needsPeers({ copies, standing }: DatabaseState, duty: Duty): boolean {
  const complete = overlapping(copies, duty).filter((copy) => isAtRest(copy) || copy.state === 'following')
  return duty.role !== 'standby' && (standing !== 'resumed' || !holds(complete, duty))
}

/** The next steps for a shard that this node leads. */
export function planLead(facts: Facts, duty: Duty): Planned[] {
  const { local, limits } = facts
  const parts = termsOf(local, duty)
  const isHeld = !mayOpen(facts)
  const opens = duty.freeze === undefined && !local.schema.isPaused && duty.leased && !isHeld
  if (parts === undefined) return planBegin(facts, duty, opens)
  if (duty.freeze !== undefined) return isFrozenFor(parts, duty) ? [] : [{ kind: 'freeze', on: duty, duty, parts }]
  if (!isOpenFor(local, duty) || !parts.every((part) => isRunningFor(part, duty))) {
    if (opens) return [{ kind: 'open', on: duty, duty, parts, opens }]
    return [{ kind: 'wait', on: duty, ...(isHeld && { obstacle: whyClosed(facts) }) }]
  }
  return parts.length > 1 && isSettled(facts, duty)
    ? [{ kind: 'merge', on: duty, duty, parts, afterMs: limits.idleMs }]
    : []
}

/** Whether all other databases follow the shard as it is now, or have none of its rows. */
function isSettled(facts: Facts, duty: Duty): boolean {
  const follows = (copy: Copy): boolean => copy.state === 'following' && copy.position.generation === duty.generation
  const settled = reachable(facts).filter(({ copies }) => overlapping(copies, duty).every(follows))
  return settled.length === facts.peers.size
}

function planBegin(facts: Facts, duty: Duty, opens: boolean): Planned[] {
  const copies = within(facts.local.copies, duty)
  if (copies.some((each) => each.state !== 'void' && each.position.generation > duty.generation))
    return [{ kind: 'wait', on: duty, obstacle: 'this database has rows of a later generation than its region' }]
  const first = [
    ...copies.flatMap((copy) => planPart(facts, duty, copy)),
    ...minus([keysOf(duty)], copies).flatMap((keys) => planUnknown(facts, duty, keys)),
  ]
  if (first.length > 0) return first
  const parts: (Term | StillCopy)[] = copies.filter(isAtRest)
  // Tenants that it serves already stay open through a split.
  const isServed = holds(
    parts.filter(({ state }) => state === 'leading'),
    duty,
  )
  if (lacksGlobalRows(facts.local) && !hasHome(facts.local.keyType, duty) && !isServed) {
    const why = whyNoStandbyOfHome(facts) ?? 'it opens when the home has sent them'
    return [{ kind: 'wait', on: duty, obstacle: `the range stays closed without the global rows: ${why}` }]
  }
  // A standby whose filter is not ready misses the term, and copies everything again.
  const isEarly = parts.some((part) => !isTerm(part) && !isSent(facts, part))
  return [{ kind: 'begin', on: duty, duty, parts, opens, ...(isEarly && settling(facts)) }]
}

/** On a busy machine, the agent's own steps take longer than `settleMs`. They get this many times as long. */
const OWN_STEPS_FACTOR = 5

/** How long a term waits for its filters. Only a transaction of an application, which may never end, cuts that short. */
function settling({ local, limits: { settleMs } }: Facts): Pick<Step, 'afterMs' | 'soonerMs'> {
  const isHeldUp = local.writers.some(({ isHere, ageMs }) => isHere && ageMs >= settleMs)
  return { afterMs: OWN_STEPS_FACTOR * settleMs, ...(isHeldUp && { soonerMs: settleMs }) }
}

/** Nothing, if a term can begin with these rows. An incomplete copy never opens: the former owner would delete what it lacks. */
function planPart(facts: Facts, duty: Duty, copy: Copy): Planned[] {
  if (hasStream(copy)) {
    if (copy.state === 'following') return [{ kind: 'seal', on: copy, copy }]
    if (copy.state === 'copying') return [{ kind: 'abandon', on: copy, copy, why: 'it is not complete' }]
    return [waitForPeers(facts, copy, 'the range stays closed until its rows are copied')]
  }
  if (copy.state !== 'void') return []
  if (isKept(copy)) return [waitForPerson(copy)]
  const first = planLastCopy(facts, copy, undefined)
  return first.length > 0 ? first : planFetch(facts, duty, copy)
}

/** No rows here may also mean a takeover that came before the first copy began. Only the other databases can tell. */
function planUnknown(facts: Facts, duty: Duty, keys: KeyRange): Planned[] {
  const peers = reachable(facts)
  const adopted = peers.find(({ unclaimed }) => overlapping(unclaimed, keys).length > 0)
  if (adopted !== undefined) {
    const obstacle = `the database of ${adopted.node ?? 'another region'} was adopted with these keys, so its region must own them first`
    return [{ kind: 'wait', on: keys, obstacle }]
  }
  if (peers.some(({ copies }) => overlapping(copies, keys).length > 0)) return claim(facts, duty, keys)
  const isKnown = [...facts.peers.values()].every(
    (state) => typeof state === 'object' || (state !== undefined && duty.generation === 1),
  )
  return isKnown ? [] : [waitForPeers(facts, keys, 'another database may have the rows of this range')]
}

/** Takes keys of which this database knows nothing. The step fails if it has rows there. */
export function claim({ local }: Facts, { shard }: Duty, keys: KeyRange): Planned[] {
  if (overlapping(local.unclaimed, keys).length === 0) return [{ kind: 'claim', on: keys, shard, keys }]
  const obstacle = 'this database was adopted with these keys, and another one has them too. Only one may be adopted'
  return [{ kind: 'wait', on: keys, obstacle }]
}
