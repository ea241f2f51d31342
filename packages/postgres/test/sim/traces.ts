import { seededRandom } from '@meridian/testkit'
import { DAMAGES } from './events.ts'
import type { Event, Kind } from './events.ts'
import { TENANTS } from './ranges.ts'
import { NODES } from './world.ts'
import type { Setup } from './world.ts'

// Generates the random scenarios (traces) of the agents' simulation. A seed always gives the same traces. `events.ts`
// defines their events.

export interface Trace extends Setup {
  readonly events: readonly Event[]
}

const CALM: Kind[] = ['transfer', 'transfer', 'split', 'merge', 'freeze', 'abort']
const USUAL: Kind[] = ['transfer', 'takeover', 'takeover', 'seize', 'lag']
const RARE: Kind[] = [...CALM, 'merge', 'kill', 'stop', 'cut', 'sever', 'slow', 'deaf', 'gap', 'standby', 'standby']

/**
 * The main trace of a seed. Of five seeds, one has no faults, and two also damage databases and slots. Each omits some
 * kinds of events, so that the others coincide more often.
 */
export function traceOf(seed: number): Trace {
  const random = seededRandom(~seed)
  const [isCalm, isDamaging] = [seed % 5 === 0, seed % 5 > 2]
  const nodes = NODES.slice(0, random.pick([2, 3, 3, 3]))
  const some = <T>(all: readonly T[]) => all.filter(() => random.int(2) === 0)
  const all = (kind: Kind) => nodes.map((node): Event => `${kind} ${node}`)
  const pace = random.pick([2, 6, 12, 24])
  const wait = (): Event => `wait us ${random.pick([0, 1, 2, 3, 5, 8, pace, pace])}`
  const damages: Kind[] = isDamaging
    ? ['advice', 'back-up', ...some([...DAMAGES, ...DAMAGES, 'accept-loss' as const])]
    : []
  const kinds = isCalm ? CALM : [...USUAL, ...some(RARE), ...damages]
  const tenants = [...TENANTS, ...some(['b', 'b', 'b', 'b'])]
  const next = (): Event[] => {
    const kind = random.pick(kinds)
    const isForAll = kind === 'back-up' || kind === 'advice' || (kind.startsWith('restore') && random.int(6) === 0)
    const events: Event[] = isForAll ? all(kind) : [`${kind} ${random.pick(nodes)} ${random.pick(tenants)}`]
    return [...events, wait(), ...(!isCalm && random.int(3) > 0 ? [...all('start'), wait()] : [])]
  }
  const first: Event[] = isCalm
    ? ['wait us 90', 'calm us']
    : ['wait us 40', ...some<Event>(['split us b', 'split us c'])]
  const majors = random.pick([[17], [17], [15], [15, 17]])
  return {
    seed,
    majors: nodes.map(() => random.pick(majors)),
    isSynchronous: random.int(3) === 0,
    isStrict: seed % 7 < 2,
    standbys: nodes.slice(1, isCalm ? 3 : random.pick([2, 3, 3])),
    events: [...first, ...(isDamaging ? all('back-up') : []), wait(), ...Array.from({ length: 24 }, next).flat()],
  }
}

/** The main trace of a seed, with applications that also write global rows, which belong to no tenant. */
const globalTraceOf = (seed: number): Trace => ({ ...traceOf(seed), hasGlobalRows: true })

/** The first move to `ap` on a busy machine. Nothing fails, so the old owner must follow without a new copy. */
function busyTraceOf(seed: number): Trace {
  const random = seededRandom(~seed)
  const major = random.pick([15, 17])
  const delay = (): Event[] => [
    `${random.pick<Kind>(['slow', 'blind', 'mute', 'deaf'])} ${random.pick(NODES)}`,
    `wait us ${random.int(12)}`,
    'transfer ap c',
  ]
  return {
    seed,
    majors: NODES.map(() => major),
    standbys: [NODES[1]],
    events: ['wait us 60', 'split us c', 'wait us 20', 'keeps us', ...Array.from({ length: 16 }, delay).flat()],
  }
}

/** A trace that tests write leases: ranges often have no standby, and agents shut down gracefully. */
function leaseTraceOf(seed: number): Trace {
  const random = seededRandom(~seed)
  const kinds: Kind[] = [
    'standby',
    'standby',
    'standby',
    'leave',
    'kill',
    'deaf',
    'cut',
    'seize',
    'takeover',
    'transfer',
    'split',
  ]
  const nodes = NODES.slice(0, random.pick([2, 2, 3]))
  const next = (): Event[] => [
    `${random.pick(kinds)} ${random.pick(nodes)} ${random.pick(TENANTS)}`,
    `wait us ${random.pick([0, 1, 3, 8, 16, 30])}`,
    ...(random.int(2) === 0 ? nodes.map((node): Event => `start ${node}`) : []),
  ]
  const events: Event[] = ['wait us 20', ...Array.from({ length: 20 }, next).flat()]
  return { seed, majors: nodes.map(() => 17), standbys: [], hasGlobalRows: seed % 4 === 0, events }
}

/** A trace in which physical standbys are promoted, in any region and at any moment, and no operator ever acts. */
function promotionTraceOf(seed: number): Trace {
  const random = seededRandom(~seed)
  const nodes = NODES.slice(0, random.pick([2, 3, 3]))
  const others: Kind[] = [...CALM, 'takeover', 'lag', 'kill', 'stop', 'sever', 'slow', 'deaf']
  const kinds: Kind[] = ['promote', 'promote-behind', 'promote-behind', ...others.filter(() => random.int(2) === 0)]
  const wait = (): Event => `wait us ${random.pick([0, 2, 8, 20, 40])}`
  const next = (): Event[] => [
    `${random.pick(kinds)} ${random.pick(nodes)} ${random.pick(TENANTS)}`,
    wait(),
    ...nodes.map((node): Event => `start ${node}`),
    wait(),
  ]
  const major = random.pick([15, 17])
  return {
    seed,
    majors: nodes.map(() => major),
    isSynchronous: random.int(4) === 0,
    hasGlobalRows: random.int(2) === 0,
    isUnattended: true,
    events: ['wait us 60', 'split us b', 'transfer eu c', 'wait us 30', ...Array.from({ length: 10 }, next).flat()],
  }
}

export const tracesOf = (seed: number): Trace[] => [
  traceOf(seed),
  ...(seed % 3 === 0 ? [globalTraceOf(seed)] : []),
  ...(seed % 6 === 1 ? [busyTraceOf(seed)] : []),
  ...(seed % 6 === 2 ? [leaseTraceOf(seed)] : []),
  ...(seed % 6 === 4 ? [promotionTraceOf(seed)] : []),
]
