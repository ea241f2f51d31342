import { expect, it } from 'vitest'
import { repairGoals } from './repair-goals.ts'

it('a goal is met only if it was measured and is within its bound', () => {
  const goals = repairGoals({
    bench: 'repair',
    shards: 1000,
    megabytes: 2000,
    linkMBps: 1000,
    repair: { replicas: 500, megabytes: 1000, fromKillMs: 30_000, copyMs: 20_000, linkMs: 1000, moves: 510 },
    withoutWrites: { replicas: 500, megabytes: 1000, fromKillMs: 19_000, copyMs: 9000, linkMs: 1000, moves: 500 },
    calmMs: { count: 100, p50: 10, p99: 20, max: 20 },
    duringMs: { count: 100, p50: 12, p99: 25, max: 25 },
    unanswered: 0,
  })
  expect(goals.map((line) => line.split(':')[0])).toEqual([
    'MISSED',
    'met',
    'met',
    'not measured',
    'not measured',
    'no goal',
    'no goal',
  ])
})
