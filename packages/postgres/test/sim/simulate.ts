import { overlapping } from '../../src/db/key-sets.ts'
import { isOwnership } from '../../src/stored/state-queries.ts'
import { whyNoStandbyOfHome } from '../../src/streams/home/home-copy.ts'
import type { Planned } from '../../src/streams/plan/step.ts'
import { isIn } from './database.ts'
import { play } from './events.ts'
import { Violation } from './ledger.ts'
import type { Mutant } from './mutants.ts'
import type { Trace } from './traces.ts'
import { isClosedByRestore } from './unrecoverable.ts'
import { World } from './world.ts'

// Runs one scenario (a trace) of the agents' simulation: plays its faults, ends them, and checks that replication
// recovers and that every acknowledged row is accounted for. A failing trace is shortened for the report.

const ROUNDS_MAX = 40

/** Whether a step is periodic or a pending timeout, and so is planned even when all is well. */
const isAlwaysPlanned = (step: Planned): boolean =>
  step.kind === 'advance-retention-slot' ||
  (step.kind !== 'wait' && step.on === 'synchronous_standby_names' && !!step.afterMs)

/**
 * The first sign that recovery is unfinished. Undefined if all ranges are open, all standbys are in sync, and nothing
 * is left over.
 */
function whyNotRecovered(world: World): string | undefined {
  for (const [node, { planned }] of world.agents) {
    const step = planned.find((it) => !isAlwaysPlanned(it))
    if (step) return `${node} plans ${step.kind} ${'obstacle' in step ? step.obstacle : ''}`
    const facts = world.agents.get(node)?.facts()
    if (facts && whyNoStandbyOfHome(facts)) return `${node} is no standby of the home`
    const { disk, transactions } = world.database(node)
    if (transactions.size > 0) return `a commit of ${node} waits`
    if (disk.slots.size > world.databases.length)
      return `${node} has more slots than one for each reader, and the retention slot`
  }
  for (const range of world.ranges.all) {
    if (world.transfers.has(range) || world.position(range.owner, range)?.role !== 'serving')
      return `${range.shard} is closed`
    for (const db of world.databases.filter(({ node }) => ![range.owner, ...range.standbys].includes(node))) {
      const filters = world.databases.flatMap(({ disk }) => disk.filters).filter(({ reader }) => reader === db.node)
      if (overlapping(db.copies, range).some(isOwnership)) continue
      if (db.rowsOf(range).length > 0) return `${db.node} still has rows of ${range.shard}`
      if (filters.some(({ keys }) => overlapping(keys, range).length > 0)) return `${db.node} still gets ${range.shard}`
    }
    for (const node of [range.owner, ...range.standbys]) {
      const { installing, losses, behindMs = 0 } = world.position(node, range) ?? {}
      if (installing !== false || losses?.debt || behindMs > 3_000) return `${node} is not in sync`
      const differing = world.database(node).disk.rows.symmetricDifference(world.database(range.owner).disk.rows)
      if (differing.values().some((row) => isIn(range, row))) return `${node} has other rows than the owner`
    }
  }
  return undefined
}

/** Ends all faults, and lets the operator act until nothing is left to do. */
function finish(world: World, { isUnattended = false }: Trace): void {
  for (const { node } of world.databases) play(world, `start ${node}`)
  for (const agent of world.agents.values()) Object.assign(agent, { isSlow: false, slowKind: undefined })
  world.run(10)
  world.applications.isBusy = false
  for (let round = 0; whyNotRecovered(world) !== undefined; round++) {
    if (round === ROUNDS_MAX && isClosedByRestore(world)) return
    if (round === ROUNDS_MAX) throw new Violation('planning ends', whyNotRecovered(world) ?? '')
    for (const { node } of isUnattended ? [] : world.databases) play(world, `advice ${node}`)
    world.run(6)
  }
  for (const range of world.ranges.all) world.ledger.checkAccounted(world.database(range.owner), range)
}

export function simulate(trace: Trace, mutant?: Mutant): { world: World; violation?: Violation } {
  const world = new World(trace, mutant)
  world.applications.isBusy = true
  try {
    for (const event of trace.events) play(world, event)
    finish(world, trace)
    return { world }
  } catch (error) {
    if (error instanceof Violation) return { world, violation: error }
    throw error
  }
}

/** A failing trace without the events that the failure does not need. */
function shrink(whole: Trace, mutant?: Mutant): Trace {
  let trace = whole
  const rule = simulate(trace, mutant).violation?.rule
  for (let at = trace.events.length - 1; at > 0; at--) {
    const shorter = { ...trace, events: trace.events.toSpliced(at, 1) }
    if (simulate(shorter, mutant).violation?.rule === rule) trace = shorter
  }
  return trace
}

/**
 * A report of the trace's failure: the log of its shortened form, and that form as JSON in the last line. Undefined if
 * the trace keeps every rule.
 */
export function failureOf(trace: Trace, mutant?: Mutant): string | undefined {
  if (simulate(trace, mutant).violation === undefined) return undefined
  const story = shrink(trace, mutant)
  const { world, violation } = simulate(story, mutant)
  const advice = 'With the fix, add this story to packages/postgres/test/sim/past-failures.json:'
  return [
    `seed ${trace.seed}: ${violation?.message}`,
    ...world.log,
    advice,
    JSON.stringify({ why: '', ...story }),
  ].join('\n')
}
