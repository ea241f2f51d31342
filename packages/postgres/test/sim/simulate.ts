import { seededRandom } from '@meridian/testkit'
import { overlapping } from '../../src/agent/state.ts'
import type { Planner } from './agent.ts'
import { play } from './events.ts'
import type { Event, Kind } from './events.ts'
import { Violation } from './ledger.ts'
import { TENANTS } from './ranges.ts'
import type { Range } from './ranges.ts'
import { NODES, World } from './world.ts'

const USUAL: Kind[] = ['transfer', 'takeover', 'takeover', 'start', 'advice', 'back-up']
const RARE: Kind[] = ['kill', 'stop', 'cut', 'lose-slots', 'clone', 'split', 'standby', 'accept-loss']
const RESTORES: Kind[] = ['restore', 'restore-disk', 'promote']
const ROUNDS_MAX = 40

const regionsOf = (seed: number): number => (seed % 4 === 0 ? 2 : 3)

/** Each seed leaves some kinds out, so that the others meet more often. */
export function traceOf(seed: number): Event[] {
  const random = seededRandom(~seed)
  const nodes = NODES.slice(0, regionsOf(seed))
  const all = (kind: Kind) => nodes.map((node): Event => `${kind} ${node}`)
  const pace = random.pick([6, 12, 30])
  const wait = (): Event => `wait us ${random.pick([0, 1, 2, 3, 5, 8, pace])}`
  const kinds = [...USUAL, ...[...RARE, ...RESTORES, ...RESTORES].filter(() => random.int(2) === 0)]
  const next = (): Event[] => {
    const kind = random.pick(kinds)
    const isForAll = kind === 'back-up' || kind === 'advice' || (kind.startsWith('restore') && random.int(6) === 0)
    const events: Event[] = isForAll ? all(kind) : [`${kind} ${random.pick(nodes)} ${random.pick(TENANTS)}`]
    return [...events, wait(), ...(random.int(2) === 0 ? [...all('start'), wait()] : [])]
  }
  return ['wait us 20', ...all('back-up'), wait(), ...Array.from({ length: 16 }, next).flat()]
}

/** Why the world is not at rest. */
function unrestOf(world: World): string | undefined {
  for (const [node, { planned }] of world.agents) {
    const step = planned.find(({ kind }) => kind !== 'advance-spare')
    if (step) return `${node} plans ${step.kind} ${'obstacle' in step ? step.obstacle : ''}`
  }
  for (const range of world.ranges.all) {
    if (world.transfers.has(range) || world.position(range.owner, range)?.role !== 'serving')
      return `${range.shard} is closed`
    for (const node of [range.owner, ...range.standbys]) {
      const { installing, losses, behindMs = 0 } = world.position(node, range) ?? {}
      if (installing !== false || losses?.debt || behindMs > 3_000) return `${node} is not in sync`
      const [own, owners] = [node, range.owner].map((each) => world.database(each).rowsOf(range).toSorted().join())
      if (own !== owners) return `${node} has other rows than the owner`
    }
  }
  return undefined
}

/** Ends all faults, and lets the operator act until nothing is left to do. */
function finish(world: World): void {
  for (const { node } of world.databases) play(world, `start ${node}`)
  world.run(10)
  world.isBusy = false
  const isNowhere = (range: Range) =>
    world.databases.every(({ disk }) =>
      overlapping(disk.copies, range).every(({ state }) => state === 'void' || state === 'copying'),
    )
  for (let round = 0; unrestOf(world) !== undefined; round++) {
    // A limit in restore.md: a restore has taken the last complete copy.
    if (round === ROUNDS_MAX && world.ledger.takenBack.size > 0 && world.ranges.all.some(isNowhere)) return
    if (round === ROUNDS_MAX) throw new Violation('planning ends', unrestOf(world) ?? '')
    for (const { node } of world.databases) play(world, `advice ${node}`)
    world.run(6)
  }
  for (const range of world.ranges.all) world.ledger.checkAccounted(world.database(range.owner), range)
}

/** The seed decides the order in which agents, streams and applications act. */
export function simulate(
  seed: number,
  planner: Planner,
  trace = traceOf(seed),
): { world: World; violation?: Violation } {
  const world = new World(seed, regionsOf(seed), planner)
  world.isBusy = true
  try {
    for (const event of trace) play(world, event)
    finish(world)
    return { world }
  } catch (error) {
    if (error instanceof Violation) return { world, violation: error }
    throw error
  }
}

/** The trace of a failing seed, without the events that the failure does not need. */
export function shrink(seed: number, planner: Planner): Event[] {
  let trace = traceOf(seed)
  const rule = simulate(seed, planner).violation?.rule
  for (let at = trace.length - 1; at > 0; at--) {
    const shorter = trace.toSpliced(at, 1)
    if (simulate(seed, planner, shorter).violation?.rule === rule) trace = shorter
  }
  return trace
}
