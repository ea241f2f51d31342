import { eventsOf } from '@meridian/history'
import { expect, it } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import { brokenOf } from './outcome.ts'
import { runSeed } from './run-seed.ts'

it('a region that stores only late nodes declares a silent one dead, and replaces its replicas', async () => {
  const kill = { kind: 'kill', target: 'us-east-n1', atMs: 1000, forMs: 16_000, amount: 1 } as const
  const calm = { regions: 2, pauseMs: 1000, operatorPauseMs: 3_600_000, replicaCounts: [3], moratorium: false }
  const run = await runSeed(
    3,
    { ...PROFILES.limits, ...calm, faultyMs: 17_000, healedMs: 2000 },
    {
      faults: [kill],
    },
  )
  expect(brokenOf(run)).toEqual([])
  expect(eventsOf(run.history, 'take.commit')).toContainEqual(
    expect.objectContaining({ what: `node:${kill.target}`, counter: 'unlisted' }),
  )
  // The record had no counter of a node that renewed in time.
  expect(new Set(eventsOf(run.history, 'nl.ack').map(({ counter }) => counter))).toEqual(new Set(['0']))
  const last = eventsOf(run.history, 'e.commit').findLast(({ shard, page }) => shard === '1.0' && page === 'owner')
  expect(last?.replicas).toHaveLength(3)
  expect(last?.replicas).not.toContain(kill.target)
}, 300_000)
