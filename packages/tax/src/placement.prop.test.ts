import fc from 'fast-check'
import { describe, expect, test } from 'vitest'

import type { Objective, PlacementWorld, VoterHealth } from './candidates.ts'
import { candidates } from './candidates.ts'
import { AWS_REGIONS, awsRttMs } from '../test/aws.ts'
import { awsWorld, seededRandom } from '../test/worlds.ts'
import { checkPlacement, naiveCost } from './placement-checker.ts'
import type { PlacementRecord } from './placement-checker.ts'
import { initialPlacement, PLACEMENT_DEFAULTS, step } from './placement.ts'
import type { PlacementOptions } from './placement.ts'

const HEALTHS: readonly VoterHealth[] = ['lagging', 'draining', 'suspect', 'missing']
const OBJECTIVES: readonly Objective[] = [
  { kind: 'mean' },
  { kind: 'worst' },
  { kind: 'fixed', region: 'us-east' },
  { kind: 'fixed', region: 'us-west' },
]
const OBSERVATIONS = 600

/**
 * A run with all kinds of events: voters become unhealthy and recover, elections move the leader, demand shifts,
 * distances change, round trips are lost, and operators change their preference. Attempts succeed, fail, or are never
 * reported.
 */
function adversity(seed: number, options: Partial<PlacementOptions>): PlacementRecord[] {
  const random = seededRandom(seed)
  const pick = <T>(items: readonly T[]): T => {
    const item = items[Math.floor(random() * items.length)]
    if (item === undefined) throw new Error('assertion: nothing to pick from')
    return item
  }
  const chance = (share: number): boolean => random() < share
  const regions = AWS_REGIONS.slice(0, pick([1, 3, 4, 5]))
  const calm = random() * 0.05
  const health = new Map<string, VoterHealth>(regions.map((region) => [region, 'healthy']))
  const demand = new Map<string, number>()
  let leader: string | undefined = pick(regions)
  let preferred: string | undefined
  let objective = pick(OBJECTIVES)
  let stretch = 1
  let lost: string | undefined
  let attempt: { readonly target: string; readonly endMs: number; readonly answer: string } | undefined
  let state = initialPlacement(options)
  let atMs = 0
  const history: PlacementRecord[] = []

  for (let i = 0; i < OBSERVATIONS; i++) {
    atMs += chance(0.01) ? 20_000 : 1000 + random() * 3000
    if (attempt !== undefined && atMs >= attempt.endMs) {
      if (attempt.answer !== 'failed') leader = attempt.target
      if (attempt.answer !== 'silent') {
        const moved = attempt.answer === 'moved'
        ;[state] = step(state, { kind: 'ended', atMs, moved })
      }
      attempt = undefined
    }
    if (chance(calm)) health.set(pick(regions), chance(0.6) ? 'healthy' : pick(HEALTHS))
    if (chance(0.02)) for (const region of regions) health.set(region, 'healthy')
    if (chance(calm)) demand.set(pick(AWS_REGIONS), chance(0.3) ? 0 : random() * 10)
    if (chance(calm / 4)) leader = chance(0.2) ? undefined : pick(regions)
    if (leader === undefined && chance(0.2)) leader = pick(regions)
    if (chance(calm / 4)) preferred = chance(0.5) ? undefined : pick(AWS_REGIONS)
    if (chance(calm / 8)) objective = pick(OBJECTIVES)
    if (chance(calm)) stretch = 0.5 + random() * 2
    if (chance(calm)) lost = chance(0.5) ? undefined : pick(AWS_REGIONS)

    const [nowStretch, nowLost] = [stretch, lost]
    const rtt: PlacementWorld['rtt'] = (a, b) => {
      if (a === b) return 0
      if (a === nowLost || b === nowLost) return undefined
      return awsRttMs(a, b) * ([a, b].includes('us-east') ? nowStretch : 1)
    }
    const world = { voters: new Map(health), leader, demand: new Map(demand), rtt, objective, preferred }
    const [next, moves] = step(state, { kind: 'observed', atMs, world })
    state = next
    expect(moves.length).toBeLessThanOrEqual(1)
    expect(state.reason).not.toBe('')
    const [move] = moves
    if (move !== undefined) {
      if (attempt !== undefined && attempt.answer !== 'silent') throw new Error('P6: two attempts at a time')
      attempt = {
        target: move.target,
        endMs: atMs + random() * 5000,
        answer: pick(['moved', 'moved', 'moved', 'failed', 'silent']),
      }
    }
    history.push({ atMs, world, move })
  }
  return history
}

test('P1 to P6 hold in every history', () => {
  fc.assert(
    fc.property(fc.integer(), (seed) => {
      expect(checkPlacement(adversity(seed, {}), PLACEMENT_DEFAULTS)).toEqual([])
    }),
    // This example once failed: a hold for a requested region counted as a hold for a saving.
    { examples: [[790638130]] },
  )
})

describe('the checker notices a core', () => {
  test.each([
    ['without hysteresis', { hysteresisShare: 0, hysteresisMs: 0 }, 'P1'],
    ['without a hold', { holdMs: 0 }, 'P2'],
    ['that does not mind gaps', { gapMsMax: 1e9 }, 'P2'],
    ['without a cool-down', { cooldownMs: 0 }, 'P3'],
    ['that retries at once', { retryMs: 0 }, 'P6'],
  ])('%s', (_, options, name) => {
    const finds = (seed: number): boolean =>
      checkPlacement(adversity(seed, options), PLACEMENT_DEFAULTS).some((text) => text.startsWith(name))
    expect(Array.from({ length: 100 }, (__, seed) => seed).some(finds)).toBe(true)
  })

  test('that moves with unknown round trips, or to an unsafe target', () => {
    const move = { kind: 'move', source: 'us-east', target: 'eu-west', reason: 'made up' } as const
    const [unknown, unsafe] = [
      awsWorld(3, 'us-east', { rtt: () => undefined }),
      awsWorld(3, 'us-east', { health: { 'eu-west': 'suspect' } }),
    ]
    expect(checkPlacement([{ atMs: 0, world: unknown, move }], PLACEMENT_DEFAULTS)[0]).toContain('P4')
    expect(checkPlacement([{ atMs: 0, world: unsafe, move }], PLACEMENT_DEFAULTS)[0]).toContain('P5')
  })
})

test('P9: costs equal those of a second implementation that tries every majority', () => {
  fc.assert(
    fc.property(
      fc.constantFrom(1, 2, 3, 4, 5),
      fc.dictionary(fc.constantFrom(...AWS_REGIONS), fc.double({ min: 0.1, max: 10, noNaN: true })),
      fc.constantFrom<Objective>({ kind: 'mean' }, { kind: 'worst' }),
      fc.subarray([...AWS_REGIONS], { maxLength: 2 }),
      (count, demand, objective, missing) => {
        const health = Object.fromEntries(missing.map((region) => [region, 'missing'] as const))
        const world = awsWorld(count, undefined, { demand, objective, health })
        for (const { region, costMs } of candidates(world)) {
          if (costMs !== undefined) expect(costMs).toBeCloseTo(naiveCost(world, region), 9)
          else expect(Number.isFinite(naiveCost(world, region))).toBe(false)
        }
      },
    ),
    // This example once failed: with no clients at all, the simple implementation returned a negative worst case.
    { examples: [[1, {}, { kind: 'worst' }, ['us-east']]] },
  )
})
