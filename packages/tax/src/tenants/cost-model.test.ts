import { expect, it } from 'vitest'
import { costModel } from './cost-model.ts'
import type { CostWorld } from './cost-model.ts'
import { usageOf } from './usage.ts'
import type { Flow, Usage } from './usage.ts'

const RTTS = [
  ['us', 'eu', 70],
  ['us', 'ap', 200],
  ['eu', 'ap', 150],
] as const
const WORLD: CostWorld = {
  home: 'us',
  databases: [
    { region: 'us', standbyMs: 0, readersMs: 200 },
    { region: 'eu', standbyMs: 150, readersMs: 70 },
    { region: 'ap', standbyMs: undefined, readersMs: 200 },
  ],
  distances: RTTS.flatMap(([a, b, rttMs]) => [
    { source: a, target: b, rttMs },
    { source: b, target: a, rttMs },
  ]),
}
const flow = (clientRegion: string, owner: string, usage: Partial<Usage>): Flow => ({
  clientRegion,
  owner,
  usage: { ...usageOf(), ...usage },
})
const SIGNUP = { globalWrites: 1, globalRoundTrips: 3, globalEarlyRoundTrips: 2 }

it.each<[string, Flow[], string, number | undefined]>([
  ['reads at their owner', [flow('eu', 'us', { roundTrips: 4 })], 'eu', 0],
  ['reads far away', [flow('eu', 'eu', { roundTrips: 4 })], 'ap', 600],
  ['clients in two regions', [flow('eu', 'us', { roundTrips: 1 }), flow('ap', 'us', { roundTrips: 2 })], 'us', 470],
  ['before and after a move', [flow('eu', 'us', { roundTrips: 1 }), flow('eu', 'eu', { roundTrips: 2 })], 'us', 210],
  ["the candidate's standby", [flow('eu', 'us', { roundTrips: 4, commits: 2 })], 'eu', 300],
  ['an unknown standby', [flow('eu', 'us', { roundTrips: 4, commits: 2 })], 'ap', undefined],
  ['an unknown distance', [flow('sa', 'us', { roundTrips: 1 })], 'us', undefined],
  ['a hold', [flow('us', 'us', { roundTrips: 1, holdMs: 900 })], 'us', 0],
  ['a global write at the home', [flow('eu', 'eu', SIGNUP)], 'us', 3 * 70 + 200],
  ['a global write of one statement', [flow('eu', 'eu', { globalWrites: 1, globalRoundTrips: 1 })], 'us', 2 * 70 + 200],
  ['a global write that is led home', [flow('eu', 'us', SIGNUP)], 'eu', 2 * 70 + 200 + 70],
  ['a global write far from both', [flow('ap', 'us', SIGNUP)], 'eu', 4 * 150 + 2 * 200 + 70 + 70],
])('prices %s', (_, flows, owner, totalMs) => {
  expect(costModel(WORLD)(flows, owner)?.totalMs).toBe(totalMs)
})

it('predicts no round trip for the changes of tenant in a pool', () => {
  const own = flow('eu', 'us', { roundTrips: 30, switchRoundTrips: 20, tenantChanges: 10 })
  const predict = costModel(WORLD)
  expect(['us', 'eu', 'ap'].map((owner) => predict([own], owner)?.totalMs)).toEqual([10 * 70, 0, 10 * 150])
})
