import { eventsOf } from '@meridian/history'
import { expect, it, vi } from 'vitest'
import { PROFILES, regionsOf } from './cluster/plan.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { cutNodes } from './faults/losses.ts'
import { runSeed } from './run-seed.ts'
import type { SimRun } from './run-seed.ts'
import type { AftermathStep } from './workload/aftermath.ts'

// A run takes seconds of CPU time, and a busy machine may be ten times slower.
vi.setConfig({ testTimeout: 300_000 })

const PROFILE = {
  ...PROFILES.losses,
  operatorPauseMs: 3_600_000,
  workersPerRegion: 3,
  faultyMs: 32_000,
  healedMs: 14_000,
}
const [EAST, WEST, ASIA] = regionsOf(PROFILE)

const isolate = (target: string, atMs: number, untilMs: number): FaultStep => ({
  kind: 'isolate',
  target,
  atMs,
  forMs: untilMs - atMs,
  amount: 0,
})

const problemsOf = ({ failures, verdicts }: SimRun): string[] => [
  ...failures,
  ...verdicts.filter(({ verdict }) => verdict === 'invalid').map(({ name, why }) => `${name}: ${why}`),
]

it.each<[readonly AftermathStep[], string]>([
  [[], 'valid'],
  [['spare', 'merge', 'transfer'], 'valid'],
  [['remove', 'cut', 'merge', 'readmit'], 'unknown'],
])('a region that returns lists the writes that it lost, after: %j', async (steps, sentAgain) => {
  // Clients of other regions get no answers, so they send writes again that the lost region has.
  const unanswered = (EAST?.nodes ?? []).flatMap((node) =>
    [WEST, ASIA].map((plan): FaultStep => ({
      kind: 'cut-one-way',
      target: `${node}>${plan?.client}`,
      atMs: 2500,
      forMs: 4000,
      amount: 0,
    })),
  )
  const faults = [...cutNodes(EAST, WEST, 200, 8000), ...unanswered, isolate('us-east', 5000, PROFILE.faultyMs)]
  const run = await runSeed(1, { ...PROFILE, aftermaths: [steps] }, { faults })
  expect(problemsOf(run)).toEqual([])
  expect(run.counts['aftermathSteps']).toBe(steps.length)
  expect(run.verdicts.find(({ name }) => name === 'quarantine')?.counts['missing']).toBeGreaterThan(0)
  expect(run.verdicts.find(({ name }) => name === 'sent-again')?.verdict).toBe(sentAgain)
})

it('a standby that has not got its first copy does not take over', async () => {
  // The heir gets the third region as its only standby, cannot reach its nodes, and is then cut off itself.
  const faults = [
    isolate('us-east', 1000, 18_000),
    ...cutNodes(WEST, ASIA, 8000, 32_000),
    isolate('eu-west', 22_000, 40_000),
  ]
  const run = await runSeed(1, { ...PROFILE, faultyMs: 40_000, aftermaths: [['remove']] }, { faults })
  expect(problemsOf(run)).toEqual([])
  expect(run.counts['aftermathSteps']).toBe(1)
  const owners = (range: number): string[] => [
    ...new Set(eventsOf(run.history, 'g.commit').flatMap((commit) => (commit.range === range ? [commit.owner] : []))),
  ]
  expect(owners(1)).toEqual(['us-east', 'eu-west'])
  expect(owners(2).at(-1)).toBe('ap-southeast')
})
