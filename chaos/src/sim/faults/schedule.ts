import type { SimRandom } from '../kernel/random.ts'
import type { SimCluster } from '../cluster/sim-cluster.ts'
import type { CommonFault, FaultStep } from './fault-step.ts'
import { drawOrdeal, goesWith } from './ordeal.ts'

/** Relative frequency of each kind. */
const WEIGHTS: Readonly<Record<CommonFault, number>> = {
  kill: 6,
  pause: 6,
  'cut-one-way': 4,
  cut: 5,
  isolate: 4,
  'slow-link': 2,
  'lossy-link': 4,
  'clock-jump': 2,
  'clock-rate': 2,
  'clock-freeze': 1,
  'store-down': 4,
  compaction: 2,
  'disk-slow': 2,
  'disk-back': 0,
  storm: 1,
  'region-down': 1,
  'store-lost': 0,
  'region-replaced': 0,
  setting: 0,
  upgrade: 0,
  forge: 0,
}

/** Share of runs in which every region is upgraded, one after the other. */
const UPGRADE_SHARE = 0.25

/** Mean time between two faults, ms. */
const GAP_MS = [1500, 5000] as const

/**
 * Draws faults of all kinds from the seed, within the failure model. Clocks drift within the bound, and every fault
 * ends. At most one node of a region is down or without its disk at a time, except when all nodes are killed. Most runs
 * have one long fault among them.
 */
export function drawSchedule(sim: SimCluster, random: SimRandom): FaultStep[] {
  const { faultyMs } = sim.profile
  const ordeal = drawOrdeal(sim, random)
  const steps: FaultStep[] = ordeal === undefined ? [] : [ordeal.fault]
  const gapMs = random.between(...GAP_MS)
  // Each run uses only some kinds: a few kinds at a time find bugs that many kinds would hide.
  const kinds = (Object.entries(WEIGHTS) as [CommonFault, number][]).flatMap(([kind, weight]) =>
    random.chance(0.6) ? Array.from({ length: weight }, () => kind) : [],
  )
  if (kinds.length === 0) kinds.push('kill', 'pause')
  for (let atMs = random.between(0, gapMs); atMs < faultyMs; atMs += random.between(0.2, 1.8) * gapMs) {
    const drawn = stepOf(sim, random, random.pick(kinds), Math.round(atMs))
    const step = { ...drawn, forMs: Math.min(drawn.forMs, Math.round(faultyMs - atMs)) }
    if (ordeal === undefined || goesWith(ordeal, step, sim)) steps.push(step)
  }
  return steps
}

/** The upgrades of a run: of every region, or of none. */
export const drawUpgrades = (sim: SimCluster, random: SimRandom): FaultStep[] =>
  random.chance(UPGRADE_SHARE) ? upgrades(sim, random) : []

/** In half of the runs, somebody tries to block one node after the other with forged tokens. */
export const drawForgeries = (sim: SimCluster, random: SimRandom): FaultStep[] =>
  random.chance(0.5) ? forgeries(sim, random) : []

/** In a third of the runs, some live nodes look dead to their servers. */
export function drawRejections({ plans, profile: { faultyMs } }: SimCluster, random: SimRandom): FaultStep[] {
  if (!random.chance(1 / 3)) return []
  return [0, 1, 2].map(() => {
    const atMs = Math.round(random.between(0, faultyMs))
    const forMs = Math.min(Math.round(random.between(1000, 9000)), faultyMs - atMs)
    return { kind: 'reject', target: random.pick(plans.flatMap(({ nodes }) => nodes)), atMs, forMs, amount: 0 }
  })
}

export function forgeries({ plans, profile: { faultyMs } }: SimCluster, random: SimRandom): FaultStep[] {
  const nodes = plans.flatMap((plan) => plan.nodes)
  return nodes.map((target) => {
    const atMs = Math.round(random.between(0, 0.8) * faultyMs)
    return { kind: 'forge', target, atMs, forMs: Math.round(faultyMs / 5), amount: 0 }
  })
}

/** Every region is upgraded, one in each part of the time. The first one goes back once. */
export function upgrades({ plans, profile: { faultyMs } }: SimCluster, random: SimRandom): FaultStep[] {
  const partMs = faultyMs / plans.length
  const first = random.int(plans.length)
  const step = (target: string, part: number, amount: number): FaultStep => {
    const forMs = Math.round(random.between(0.02, 0.2) * partMs)
    return { kind: 'upgrade', atMs: Math.round(part * partMs), forMs, target, amount }
  }
  return plans.flatMap(({ region }, at) => {
    const part = (at + first) % plans.length
    if (part > 0) return [step(region, part + random.between(0, 0.8), 1)]
    return [step(region, 0, 1), step(region, random.between(0.3, 0.5), 0), step(region, 0.8, 1)]
  })
}

function stepOf(sim: SimCluster, random: SimRandom, kind: CommonFault, atMs: number): FaultStep {
  const regions = sim.plans.map(({ region }) => region)
  const processes = [...sim.processes.values()]
  const nodes = processes.filter((process) => process.kind === 'node').map(({ name }) => name)
  const running = processes.filter((process) => process.kind !== 'client').map(({ name }) => name)
  const span = (min: number, max: number): number => Math.round(random.between(min, max))
  const pair = (): string => {
    const from = random.pick(regions)
    return `${from}>${random.pick(regions.filter((region) => region !== from))}`
  }
  switch (kind) {
    case 'kill':
      return { kind, atMs, forMs: span(300, 12_000), target: random.pick(running), amount: random.next() }
    case 'pause':
      return { kind, atMs, forMs: span(200, 12_000), target: random.pick(running), amount: 0 }
    case 'cut-one-way':
      return { kind, atMs, forMs: span(500, 14_000), target: pair(), amount: 0 }
    case 'cut': {
      const [a, b] = random.chance(0.5) ? pair().split('>') : [random.pick(running), random.pick(running)]
      return { kind, atMs, forMs: span(500, 14_000), target: `${a}>${b}`, amount: 0 }
    }
    case 'isolate': {
      const target = random.chance(0.25) ? random.pick(regions) : random.pick(running)
      return { kind, atMs, forMs: span(500, 14_000), target, amount: 0 }
    }
    case 'slow-link':
      return { kind, atMs, forMs: span(1000, 12_000), target: pair(), amount: span(50, 1500) }
    case 'lossy-link': {
      const inside = random.chance(0.5) ? random.pick(regions) : undefined
      const target = inside === undefined ? pair() : `${inside}>${inside}`
      return { kind, atMs, forMs: span(1000, 15_000), target, amount: random.between(0.02, 0.25) }
    }
    case 'clock-jump': {
      const sign = random.chance(0.5) ? 1 : -1
      return { kind, atMs, forMs: span(500, 9000), target: random.pick(running), amount: sign * span(50, 8000) }
    }
    case 'clock-rate':
      return {
        kind,
        atMs,
        forMs: span(5000, 30_000),
        target: random.pick(running),
        amount: random.between(0.991, 1.009),
      }
    case 'clock-freeze':
      return { kind, atMs, forMs: span(500, 9000), target: random.pick(nodes), amount: random.int(2) }
    case 'store-down':
      return {
        kind,
        atMs,
        forMs: span(500, 12_000),
        target: random.pick(['g', ...regions]),
        amount: random.chance(0.3) ? 1 : 0,
      }
    case 'compaction':
      return { kind, atMs, forMs: 0, target: random.pick(['g', ...regions]), amount: 0 }
    case 'disk-slow':
      return { kind, atMs, forMs: span(1000, 10_000), target: random.pick(nodes), amount: span(50, 2500) }
    case 'disk-back':
      return { kind, atMs, forMs: span(500, 4000), target: random.pick(nodes), amount: 0 }
    case 'store-lost':
    case 'region-replaced':
    case 'region-down':
      // Sometimes long enough for a takeover.
      return { kind, atMs, forMs: span(4000, 26_000), target: random.pick(regions), amount: random.next() }
    case 'upgrade':
      return { kind, atMs, forMs: span(300, 3000), target: random.pick(regions), amount: 1 }
    case 'forge':
      return { kind, atMs, forMs: span(1000, 10_000), target: random.pick(nodes), amount: 0 }
    case 'setting': {
      const target = random.pick(['regionLeaseMs', 'nodeLeaseMs'])
      return { kind, atMs, forMs: span(3000, 30_000), target, amount: span(3000, 20_000) }
    }
    case 'storm':
      return { kind, atMs, forMs: span(500, 5000), target: random.pick(regions), amount: random.next() }
  }
}
