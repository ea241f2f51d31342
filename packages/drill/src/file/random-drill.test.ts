import { describe, expect, it } from 'vitest'
import { refusalsOf } from '../run/preflight.ts'
import type { Drill, Step } from './drill-file.ts'
import { EVENTS_MAX, randomDrill } from './random-drill.ts'
import { parseDrill } from './read-drill.ts'
import { isFault, isOperation, isWhole, stepText } from './step-kinds.ts'

const SEEDS = 300
const orders = Array.from({ length: SEEDS }, (_, seed) => ({
  seed,
  events: seed % 2 === 0 ? EVENTS_MAX : 1 + (seed % EVENTS_MAX),
  synchronous: seed % 5 === 0,
  maxLag: seed % 3 === 0 ? '1m' : undefined,
}))
const drills = orders.map((order) => parseDrill(randomDrill(order), `seed ${order.seed}`).drill)

/** Without the steps of the person, who switches a lost region off and fails it over. */
const eventsIn = (steps: readonly Step[]): Step[] =>
  steps.filter((step, at) => {
    const isSwitchingOff = steps[at + 1]?.name === 'fail-over'
    return (isFault(step.name) || isOperation(step)) && step.name !== 'fail-over' && !isSwitchingOff
  })
const staysLost = (step: Step): boolean => isWhole(step) && fieldOf(step, 'for') === 300_000
const isHealed = (step: Step | undefined): boolean => step?.name === 'until' && step.with === 'healed'
const fieldOf = (step: Step, key: string): unknown => new Map(Object.entries(step.with)).get(key)
const regionsOf = (step: Step): unknown[] => [fieldOf(step, 'region'), fieldOf(step, 'from')].filter(Boolean)
const endangersLease = (step: Step): boolean =>
  isWhole(step) || step.name === 'cut' || (step.name === 'kill' && step.with.process === 'server')

/** The steps between two healed states. */
function roundsOf({ steps }: Drill): Step[][] {
  const rounds: Step[][] = []
  for (const step of steps) {
    if (isHealed(step)) rounds.push([])
    else rounds.at(-1)?.push(step)
  }
  return rounds
}

describe('a random drill', () => {
  it('depends on its seed, and on nothing else', () => {
    const order = { seed: 7, events: 6, synchronous: false }
    expect(randomDrill(order)).toBe(randomDrill(order))
    const long = drills.filter((_, seed) => seed % 2 === 0)
    expect(new Set(long.map(({ steps }) => JSON.stringify(steps))).size).toBe(long.length)
  })

  it('has the events that were asked for, runs in a new lab, and begins and ends healed', () => {
    for (const [at, drill] of drills.entries()) {
      expect(eventsIn(drill.steps), drill.name).toHaveLength(orders[at]?.events ?? 0)
      expect(drill.lab.synchronous, drill.name).toBe(orders[at]?.synchronous)
      expect(refusalsOf(drill, { isLab: true, isOwnLab: true, acceptLoss: false }), drill.name).toEqual([])
      expect([drill.steps[0], drill.steps.at(-1)].map(isHealed), drill.name).toEqual([true, true])
    }
  })

  it('has only rounds that the cluster can survive', () => {
    for (const drill of drills) {
      const rounds = roundsOf(drill)
      for (const [at, round] of rounds.entries()) {
        const events = eventsIn(round)
        const says = `${drill.name}: ${events.map((step) => stepText(step)).join(' and ')}`
        const endangering = events.filter(endangersLease)
        const hit = events.filter(({ name }) => isFault(name)).flatMap(regionsOf)
        expect(events.length, says).toBeLessThanOrEqual(2)
        expect(endangering.length, says).toBeLessThanOrEqual(1)
        expect(new Set(hit).size, says).toBe(hit.length)
        const losesCopies = endangering.length > 0 || events.some((step) => fieldOf(step, 'process') === 'postgres')
        expect(losesCopies && events.some(({ name }) => name === 'promote'), says).toBe(false)
        const needsHeal = events.some((step) => staysLost(step) || step.name === 'evacuate')
        expect(round.findLast(({ name }) => name !== 'return')?.name === 'heal', says).toBe(needsHeal)
        const next = rounds[at + 1] ?? []
        const afterwards = [...round, ...(eventsIn(next).length === 0 ? next : [])]
        const returned = afterwards.flatMap((step) => (step.name === 'return' ? step.with : []))
        if (events.length > 0) expect(returned, says).toEqual(endangering.flatMap(regionsOf))
      }
    }
  })

  it('repeats an operation only beside another event, and transfers a range only to another region', () => {
    for (const drill of drills) {
      let owner = drill.region
      for (const events of roundsOf(drill).map(eventsIn)) {
        for (const step of events.filter(isOperation)) {
          expect(step.with.repeat, drill.name).toBe(events.length === 2)
          if (step.name !== 'transfer') continue
          expect(step.with.to, drill.name).not.toBe(owner)
          owner = step.with.to
        }
      }
    }
  })

  it('allows a loss that no step has accepted only within the lag that its policy states', () => {
    for (const { name, steps, lab, objectives, policy } of drills) {
      const mayLose = policy?.maxLag !== undefined && !lab.synchronous && steps.some(endangersLease)
      const expected = mayLose ? ['declared', 60_000] : ['accepted', undefined]
      expect([objectives.lostWrites, objectives.lostAge], name).toEqual(expected)
    }
  })

  it('keeps the default policy unless asked, and then fails a lost region over once it is switched off', () => {
    for (const [at, drill] of drills.entries()) {
      const isByHand = orders[at]?.synchronous === false && orders[at].maxLag === undefined
      expect(drill.policy === undefined, drill.name).toBe(isByHand)
      for (const round of roundsOf(drill)) {
        const lost = isByHand ? eventsIn(round).filter(staysLost).flatMap(regionsOf) : []
        expect(round.filter(({ name }) => name === 'fail-over').flatMap(regionsOf), drill.name).toEqual(lost)
        const before = round.slice(
          0,
          round.findIndex(({ name }) => name === 'fail-over'),
        )
        const killed = before.filter((step) => step.name === 'kill' && staysLost(step)).flatMap(regionsOf)
        if (lost.length > 0) expect(killed, drill.name).toEqual(lost)
      }
    }
  })

  it('plays every event alone, and beside another', () => {
    const rounds = drills.flatMap(roundsOf).map(eventsIn)
    const words = 'change-password cut evacuate kill migrate move-home pause promote restore-point stop transfer'.split(
      ' ',
    )
    for (const size of [1, 2]) {
      const played = rounds.filter(({ length }) => length === size).flatMap((round) => round.map(({ name }) => name))
      expect([...new Set(played)].toSorted()).toEqual(words)
    }
  })
})
