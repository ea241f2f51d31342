import fc from 'fast-check'
import { describe, expect, test } from 'vitest'

import { rankVoterSets } from './best-sets.ts'
import { AWS_REGIONS, awsRttMs } from '../test/aws.ts'
import { planVoters } from './plan.ts'
import type { PlanObjective, PlanWorld } from './plan.ts'

const aws: PlanWorld = { regions: AWS_REGIONS, rtt: awsRttMs, demand: new Map() }

describe('sets of voters', () => {
  test('have a best and a worst choice for all five clients', () => {
    const { best, worst } = rankVoterSets(aws, 3, 'mean')
    // The mean of its round trips to all five clients, plus the 72.5 ms to us-east.
    expect(best[0]).toEqual({ voters: ['us-west', 'us-east', 'eu-west'], costMs: expect.closeTo(463.4 / 5 + 72.5, 6) })
    expect(best.map(({ voters }) => voters[0])).toHaveLength(5)
    expect(worst?.voters[0]).toBe('ap-southeast')
  })

  test('clients in one place have their leader there', () => {
    const { best } = rankVoterSets({ ...aws, demand: new Map([['ap-northeast', 1]]) }, 3, 'mean')
    expect(best[0]).toEqual({ voters: ['ap-northeast', 'ap-southeast', 'us-west'], costMs: 77 })
  })

  test('an unknown round trip excludes only the sets that need it', () => {
    const rtt = (a: string, b: string): number | undefined =>
      [a, b].includes('us-west') && [a, b].includes('us-east') ? undefined : awsRttMs(a, b)
    const { best } = rankVoterSets({ ...aws, rtt }, 3, 'mean')
    expect(best.map(({ voters }) => voters[0])).not.toContain('us-west')
    expect(best[0]?.voters[0]).toBe('ap-northeast')
  })

  test('an impossible size is refused', () => {
    expect(() => rankVoterSets(aws, 6, 'mean')).toThrow('6 voters need 6 regions, not 5: ask for fewer with --best')
  })

  test('the farthest of two hundred clients counts, although each has less than a hundredth of the demand', () => {
    const regions = Array.from({ length: 200 }, (_, index) => `r${index}`)
    const rtt = (a: string, b: string): number => Math.abs(Number(a.slice(1)) - Number(b.slice(1)))
    const world = { regions, rtt, demand: new Map() }
    // In the middle: 100 ms to the farthest client, and 1 ms to the next voter.
    expect(rankVoterSets(world, 3, 'worst').best[0]?.costMs).toBe(101)
    expect(planVoters({ ...world, voters: ['r0', 'r1', 'r2'] }).leaders.map(({ worstMs }) => worstMs)).toEqual([
      198, 199, 200,
    ])
  })

  test('fifty regions and seven voters take little time', () => {
    const regions = Array.from({ length: 54 }, (_, index) => `r${index}`)
    const rtt = (a: string, b: string): number => Math.abs(Number(a.slice(1)) - Number(b.slice(1)))
    const startedMs = performance.now()
    expect(rankVoterSets({ regions, rtt, demand: new Map() }, 7, 'mean').best[0]?.voters).toHaveLength(7)
    // A search of all 177 million sets would take hours.
    expect(performance.now() - startedMs).toBeLessThan(60_000)
  })
})

test('no set of that size is better, and none is worse', () => {
  const names = ['a', 'b', 'c', 'd', 'e', 'f']
  const sets = (items: readonly string[], size: number): string[][] =>
    size === 0 ? [[]] : items.flatMap((item, at) => sets(items.slice(at + 1), size - 1).map((set) => [item, ...set]))
  fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 1, max: 300 }), { minLength: 15, maxLength: 15 }),
      fc.array(fc.integer({ min: 0, max: 3 }), { minLength: 6, maxLength: 6 }),
      fc.integer({ min: 1, max: 5 }),
      fc.constantFrom<PlanObjective>('mean', 'worst'),
      (rtts, weights, size, objective) => {
        const rtt = (a: string, b: string): number => {
          const [low = 0, high = 0] = [names.indexOf(a), names.indexOf(b)].toSorted((x, y) => x - y)
          return low === high ? 0 : (rtts[(high * (high - 1)) / 2 + low] ?? 0)
        }
        const demand = new Map(names.map((name, at) => [name, weights[at] ?? 0]))
        const world: PlanWorld = {
          regions: names,
          rtt,
          demand: weights.every((weight) => weight === 0) ? new Map() : demand,
        }
        const costs = sets(names, size).flatMap((voters) =>
          planVoters({ ...world, voters }).leaders.map(({ meanMs, worstMs }) =>
            objective === 'mean' ? meanMs : worstMs,
          ),
        )
        const { best, worst } = rankVoterSets(world, size, objective)
        expect(best[0]?.costMs).toBeCloseTo(Math.min(...costs), 6)
        expect(worst?.costMs).toBeCloseTo(Math.max(...costs), 6)
      },
    ),
    { numRuns: 60 },
  )
})
