import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { eventsOf } from '@meridian/history'
import { MAP_CHECKERS } from '@meridian/history/checkers'
import { waitFor } from '@meridian/testkit'
import { ZERO_TOKEN } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import type { FaultStep } from './faults/fault-step.ts'
import { mutantNamed } from './mutants/registry.ts'
import { brokenOf, outcomeOf } from './outcome.ts'
import { EXERCISED, runSeed } from './run-seed.ts'
import type { SimRun } from './run-seed.ts'
import { shrink } from './shrink.ts'
import { PROFILES } from './cluster/plan.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'

/** They are fixed, so that the result does not depend on the day. `meridian sim` tries more seeds. */
const SEEDS = [4, 5, 6, 7, 8, 9, 10, 11, 13]
/** These run twice. A second run costs as much as the first; `meridian sim --check-determinism` repeats every seed. */
const REPEATED = SEEDS.slice(0, 1)

// A run takes seconds of CPU time, and a busy machine may be ten times slower.
vi.setConfig({ testTimeout: 300_000 })

const traceHashes = new Map<number, string>()
const totals = new Map<string, number>()
const count = ({ counts }: SimRun): void => {
  for (const [what, number] of Object.entries(counts)) totals.set(what, (totals.get(what) ?? 0) + number)
}

const { stackTraceLimit } = Error
beforeAll(() => {
  Error.stackTraceLimit = 0
})
afterAll(() => {
  Error.stackTraceLimit = stackTraceLimit
})

describe('a cluster without faults', () => {
  it('violates no invariant', async () => {
    const run = await runSeed(1, PROFILES.small, { faults: [] })
    expect(brokenOf(run)).toEqual([])
    expect(run.counts['faults']).toBe(0)
    for (const { name } of MAP_CHECKERS)
      expect(run.verdicts.find((each) => each.name === name)).toMatchObject({ name, verdict: 'valid' })
  })
})

describe('a cluster with faults', () => {
  it.each(SEEDS)('violates no invariant with seed %i', async (seed) => {
    const run = await runSeed(seed, PROFILES.small)
    const broken = run.verdicts.filter(({ verdict }) => verdict === 'invalid').map(({ name, why }) => `${name}: ${why}`)
    expect([...run.failures, ...broken]).toEqual([])
    expect(outcomeOf(run)).toBe('pass')
    count(run)
    expect(run.faultCounts.size).toBeGreaterThan(0)
    traceHashes.set(seed, run.traceHash)
  })

  it.each(REPEATED)('does the same again with the same seed %i', async (seed) => {
    expect((await runSeed(seed, PROFILES.small)).traceHash).toBe(traceHashes.get(seed))
  })
})

describe('a cluster whose shards are cut in two while nodes and a region fail', () => {
  it('violates no invariant', async () => {
    const run = await runSeed(5, PROFILES.cuts)
    expect(brokenOf(run)).toEqual([])
    expect(run.counts['cuts']).toBeGreaterThan(5)
    expect(run.counts['regionTakeovers']).toBeGreaterThan(0)
  })
})

it('a cluster splits its busy shards by itself, and takes the leaders off a node with a slow disk', async () => {
  const slow = { kind: 'disk-slow', target: 'us-east-n1', atMs: 15_000, forMs: 15_000, amount: 800 } as const
  const profile = { ...PROFILES.load, operatorPauseMs: 3_600_000, faultyMs: 30_000, healedMs: 1000 }
  const run = await runSeed(1, profile, { faults: [slow] })
  expect(brokenOf(run)).toEqual([])
  const commits = eventsOf(run.history, 'e.commit').filter(
    ({ region, leader }) => region === 'us-east' && leader !== '',
  )
  expect(new Set(commits.map(({ range }) => range)).size).toBeGreaterThan(1)
  expect(commits.map(({ leader }) => leader)).toContain(slow.target)
  const lately = eventsOf(run.history, 'node.serve').slice(-100)
  expect(lately.map(({ proc }) => proc)).not.toContain(slow.target)
  expect(run.counts['nodeTakeovers']).toBe(0)
})

describe('a cluster whose shards are cut and merged', () => {
  it('violates no invariant with faults in the middle', async () => {
    const run = await runSeed(22, PROFILES.merges)
    expect(brokenOf(run)).toEqual([])
    expect(run.counts['merges']).toBeGreaterThan(3)
    expect(run.counts['faults']).toBeGreaterThan(0)
  })

  it('refuses no write without faults, and keeps no data of the shards that ended', async () => {
    const profile = { ...PROFILES.merges, aimedShare: 0, transferShare: 0, faultyMs: 10_000, healedMs: 10_000 }
    let leftovers: (() => unknown[]) | undefined
    const run = await runSeed(1, profile, {
      faults: [],
      trace: ({ disks }, processes) => {
        leftovers = () =>
          [...disks.keys()]
            .flatMap((name) => processes.node(name)?.status().shards ?? [])
            .filter(({ role, lastIndex }) => role === 'none' && lastIndex > 0)
      },
    })
    expect(brokenOf(run)).toEqual([])
    expect(run.counts).toMatchObject({ failed: 0, unknown: 0 })
    expect(run.counts['merges']).toBeGreaterThan(1)
    expect(leftovers?.()).toEqual([])
  })
})

it('a cluster merges its quiet shards by itself, if its ranges allow it', async () => {
  const calm = { operatorPauseMs: 3_600_000, pauseMs: 1000, faultyMs: 20_000, healedMs: 1000 }
  const merging = { loadPolicy: { mergeBytes: 2 ** 20 }, timing: { measureEveryMs: 200 } }
  const run = await runSeed(1, { ...PROFILES.small, ...calm, ...merging }, { faults: [] })
  expect(brokenOf(run)).toEqual([])
  const served = eventsOf(run.history, 'node.serve').map(({ shard }) => shard)
  // Six shards, and the three that they become.
  expect([new Set(served).size, new Set(served.slice(-20)).size]).toEqual([9, 3])
})

describe('a cluster in which a node of each region was down', () => {
  it('has even leaderships again', async () => {
    // This mutant differs only in its timing.
    const mutant = mutantNamed('never-balanced')
    const { timing = {} } = PROFILES.small
    const run = await runSeed(1, { ...PROFILES.small, ...mutant.profile, timing }, { mutant })
    expect(brokenOf(run)).toEqual([])
    expect(run.verdicts.find(({ name }) => name === 'balanced')).toMatchObject({ verdict: 'valid' })
  })
})

describe('a cluster whose lease lengths change while a region is cut off', () => {
  // The long lease is longer than the default, but short enough for the time bounds of a takeover.
  const [LONG_MS, SHORT_MS] = [12_000, 4000]
  const region = { kind: 'setting', target: 'regionLeaseMs' } as const
  const node = { kind: 'setting', target: 'nodeLeaseMs' } as const
  const cut = { kind: 'isolate', target: 'us-east', atMs: 6000, forMs: 22_000, amount: 0 } as const
  it.each<[string, FaultStep[]]>([
    ['longer, then as before', [{ ...region, atMs: 500, forMs: 8000, amount: LONG_MS }]],
    ['shorter, then as before', [{ ...region, atMs: 500, forMs: 8000, amount: SHORT_MS }]],
    [
      'longer, and those of nodes shorter',
      [
        { ...region, atMs: 500, forMs: 30_000, amount: LONG_MS },
        { ...node, atMs: 2000, forMs: 6000, amount: SHORT_MS },
        { kind: 'kill', target: 'eu-west-n1', atMs: 7000, forMs: 9000, amount: 1 },
      ],
    ],
  ])('violates no invariant if the leases become %s', async (_, changes) => {
    const run = await runSeed(1, { ...PROFILES.small, moratorium: false }, { faults: [...changes, cut] })
    expect(brokenOf(run)).toEqual([])
    expect(run.counts['regionTakeovers']).toBeGreaterThan(0)
    count(run)
  })
})

describe('a cluster that replaces nodes while ranges want other numbers of replicas', () => {
  const kill = (target: string, atMs: number) => ({ kind: 'kill', target, atMs, forMs: 22_000, amount: 1 }) as const
  const faults = ['us-east', 'eu-west', 'ap-southeast'].flatMap((region, at) => [
    kill(`${region}-n1`, 1000 + 2000 * at),
    kill(`${region}-n2`, 24_000 + 2000 * at),
  ])

  it('violates no invariant, and deletes what moved away', async () => {
    const timing = { ...PROFILES.small.timing, replaceAfterMs: 4000, deleteAfterMs: 6000 }
    const profile = {
      ...PROFILES.small,
      nodesPerRegion: 4,
      replicaCounts: [4, 3],
      transferShare: 0,
      moratorium: false,
      timing,
    }
    const seen: { disks?: SimCluster['disks'] } = {}
    const run = await runSeed(3, profile, { faults, trace: ({ disks }) => (seen.disks = disks) })
    expect(brokenOf(run)).toEqual([])
    expect(run.verdicts.find(({ name }) => name === 'replicated')).toMatchObject({ verdict: 'valid' })
    const forgotten = [...(seen.disks?.values() ?? [])].flatMap((disk) =>
      disk.shards.filter((shard) => {
        const { promised, base, entries } = disk.load(shard) ?? {
          promised: ZERO_TOKEN,
          base: { index: 0 },
          entries: [],
        }
        return promised.generation > 0n && base.index === 0 && entries.length === 0
      }),
    )
    expect(forgotten.length).toBeGreaterThan(0)
  })
})

it('a region whose nodes stay away loses its ranges, although its server works', async () => {
  const away = { kind: 'storm', target: 'us-east', atMs: 5000, forMs: 120_000, amount: 1 } as const
  const calm = { workersPerRegion: 1, pauseMs: 500, operatorPauseMs: 30_000, transferShare: 0, moratorium: false }
  const run = await runSeed(1, { ...PROFILES.small, ...calm, faultyMs: 126_000 }, { faults: [away] })
  expect(brokenOf(run)).toEqual([])
  expect(run.verdicts.find(({ name }) => name === 'region-authority')).toMatchObject({ verdict: 'valid' })
  expect(run.counts['regionTakeovers']).toBe(1)
})

it('timing.failoverAfter shortens that wait', async () => {
  const away = { kind: 'storm', target: 'us-east', atMs: 1000, forMs: 55_000, amount: 1 } as const
  const calm = { workersPerRegion: 1, pauseMs: 500, operatorPauseMs: 30_000, transferShare: 0, moratorium: false }
  const timing = { ...PROFILES.small.timing, failoverAfterMs: 3000 }
  const run = await runSeed(1, { ...PROFILES.small, ...calm, timing, faultyMs: 57_000 }, { faults: [away] })
  expect(brokenOf(run)).toEqual([])
  expect(run.counts['regionTakeovers']).toBe(1)
})

it('the memory of a cluster is freed after its run, so thousands can run in one process', async () => {
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const sim = await (async () => {
    const seen: { sim?: WeakRef<object> } = {}
    await runSeed(3, PROFILES.small, { trace: (each) => (seen.sim = new WeakRef(each)) })
    return seen.sim
  })()
  expect(sim).toBeDefined()
  // An object that `deref` has returned cannot be collected before the end of that turn.
  await waitFor('the cluster to be collected', () => {
    collect()
    return sim?.deref() === undefined
  })
})

it('each kind of event that faults should cause happened in at least one of these runs', () => {
  for (const what of EXERCISED) expect(totals.get(what), what).toBeGreaterThan(0)
})

describe('a failing schedule', () => {
  it('is reduced to the faults that the failure needs', async () => {
    const fault = (atMs: number) => ({ kind: 'pause', target: 'x', atMs, forMs: 1, amount: 0 }) as const
    const schedule = Array.from({ length: 20 }, (_, at) => fault(at))
    const needed = new Set([3, 11])
    let tries = 0
    const fails = (faults: readonly FaultStep[]): Promise<boolean> => {
      tries += 1
      return Promise.resolve([...needed].every((at) => faults.some(({ atMs }) => atMs === at)))
    }
    const smallest = await shrink(schedule, fails, new AbortController().signal)
    expect(smallest.length).toBeLessThan(schedule.length / 2)
    expect(smallest.filter(({ atMs }) => needed.has(atMs))).toHaveLength(2)
    expect(tries).toBeLessThanOrEqual(24)
  })
})
