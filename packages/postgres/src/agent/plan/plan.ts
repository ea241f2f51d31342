import { ALL_ROWS } from '../agent-sql.ts'
import { parseStreamName, publicationName } from '../names.ts'
import { chainOf, hasStream, isKept, ledTerms, overlapping, termOf } from '../state.ts'
import type { Copy } from '../state.ts'
import { planList } from './former-owner.ts'
import { planLastCopy, planSaved } from './last-copy.ts'
import { planLead, planTerm } from './owner.ts'
import { heldDuties, planBoot } from './restored.ts'
import { planSlots } from './slots.ts'
import { planFollow } from './standby.ts'
import { peerState, reachable, waitForPeers } from './step.ts'
import type { Facts, Planned, Step } from './step.ts'
import { planSynchronous } from './synchronous.ts'

/** What is to be done next, the most urgent first. Pure. Of two steps on the same keys, the first one counts. */
export function plan(facts: Facts): Planned[] {
  const { duties, local } = facts
  const held = heldDuties(facts)
  return [
    ...planBoot(facts),
    ...duties.flatMap((duty) => (duty.role === 'leader' && held.length === 0 ? planLead(facts, duty) : [])),
    ...local.copies.flatMap((copy) => (overlapping(held, copy).length === 0 ? planCopy(facts, copy) : [])),
    ...planSynchronous(facts),
    // An installation that runs may have only a part of its tables.
    ...(local.installed ? planPublications(facts) : []),
    ...duties.flatMap((duty) => (duty.role === 'standby' && local.installed ? planFollow(facts, duty) : [])),
    ...planSaved(facts),
    ...planSlots(facts),
    ...planTidy(facts),
  ]
}

function planCopy(facts: Facts, copy: Copy): Planned[] {
  if (copy.state === 'leading') {
    const term = termOf(facts.local, copy.position.term)
    return term === undefined ? [] : planTerm(facts, copy, term)
  }
  if (copy.state === 'retired') return planList(facts, copy)
  if (isKept(copy)) {
    const obstacle =
      'not all lost transactions can be listed, so the old rows are kept. Save what you need, ' +
      `then run \`meridian quarantine drop ${copy.shard}\``
    return [{ kind: 'wait', on: copy, obstacle }]
  }
  const { deleteAfterMs, idleMs } = facts.limits
  const terms = overlapping(reachable(facts).flatMap(ledTerms), copy).toSorted((a, b) => b.generation - a.generation)
  const duties = overlapping(facts.duties, copy)
  // Nothing more will come. An owner without rows waits until all copies stand still.
  const isOver =
    copy.state === 'following' && terms.length === 0 && peerState(facts, copy.source)?.standing === 'resumed'
  if (isOver && duties.every(({ role }) => role === 'standby'))
    return [{ kind: 'seal', on: copy, copy, afterMs: idleMs }]
  if (duties.length > 0) return []
  if (copy.state === 'void') {
    if (copy.was && terms.length === 0 && reachable(facts).length < facts.peers.size)
      return [waitForPeers(facts, copy, 'the rows stay until their owner is seen')]
    const first = planLastCopy(facts, copy, terms[0])
    return first.length > 0 ? first : [{ kind: 'forget', on: copy, copy }]
  }
  const release = { kind: 'release', on: copy, copy, afterMs: deleteAfterMs } as const
  return hasStream(copy) ? [{ kind: 'unfollow', on: copy, copy, afterMs: idleMs }, release] : [release]
}

/** A standby has the publication of its shard too, so that it is settled when the standby becomes the owner. */
function planPublications({ duties, local, limits }: Facts): Step[] {
  const wanted = [{ name: ALL_ROWS }, ...duties.map((duty) => ({ name: publicationName(duty), duty }))]
  const used = new Set([...wanted.map(({ name }) => name), ...local.terms.map(publicationName)])
  const isFetched = local.slots.some(({ name }) => {
    const stream = parseStreamName(name)
    return stream !== undefined && termOf(local, stream.term) === undefined
  })
  return [
    ...wanted
      .filter((each) => !local.publications.some(({ name, current }) => name === each.name && current))
      .map((each): Step => ({ kind: 'publish', on: each.name, ...each })),
    ...local.publications
      .filter(({ name }) => !used.has(name) && !isFetched)
      .map(({ name }): Step => ({ kind: 'unpublish', on: name, name, afterMs: limits.idleMs })),
  ]
}

function planTidy({ local, limits }: Facts): Step[] {
  const used = new Set([
    ...local.slots.map(({ name }) => parseStreamName(name)?.term),
    ...local.copies.flatMap((copy) =>
      copy.state === 'void' ? [] : [copy.position.term, ...chainOf(local, copy.position.term).map(({ id }) => id)],
    ),
  ])
  const terms = local.terms.map(({ id }) => id).filter((id) => !used.has(id) && !local.synchronousNames.includes(id))
  const marks = local.marks.map(({ term }) => term).filter((id) => !used.has(id))
  return terms.length + marks.length === 0 ? [] : [{ kind: 'tidy', on: 'terms', terms, marks, afterMs: limits.idleMs }]
}
