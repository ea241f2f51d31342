import { eventsOf } from '@meridian/history'
import { OwnershipServiceDefinition, RegionServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { expect, it, vi } from 'vitest'
import { addressOf, KEYSPACE, PROFILES, regionsOf } from './cluster/plan.ts'
import type { Profile } from './cluster/plan.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { transportOf } from './net/transport.ts'
import { brokenOf } from './outcome.ts'
import { runSeed } from './run-seed.ts'

// A run takes seconds of CPU time, and a busy machine may be ten times slower.
vi.setConfig({ testTimeout: 300_000 })

const PROFILE: Profile = {
  ...PROFILES.small,
  isManual: true,
  operatorPauseMs: 3_600_000,
  workersPerRegion: 1,
  pauseMs: 800,
  faultyMs: 40_000,
  healedMs: 15_000,
}
const [, , SOUTH] = regionsOf(PROFILE)
const limits = { timeoutMs: 30_000 }
const cutAt = (atMs: number): FaultStep[] => [
  { kind: 'isolate', target: 'us-east', atMs, forMs: 40_000 - atMs, amount: 0 },
]

/** A person in a region that stays healthy. */
function personIn(sim: SimCluster) {
  const life = sim.process(SOUTH?.client ?? '').life
  if (life === undefined) throw new Error('assertion: no client runs')
  const channel = new ChannelPool({ transport: transportOf(sim.network, life) }).channel(
    addressOf(SOUTH?.servers[0] ?? ''),
  )
  const regions = clientOf(RegionServiceDefinition, channel)
  const policy = { operation: 'policy', keyspace: KEYSPACE, key: Buffer.alloc(0), wholeKeyspace: true }
  return {
    regions,
    sleep: (ms: number) => life.clock.sleep(ms),
    setPolicy: (failover: string, budgetMs: bigint, maxLagMs?: number) =>
      regions.setRangePolicy({ ...policy, failover, budgetMs, maxLagMs }, limits),
    eastOwns: async (): Promise<boolean> => {
      const request = { keyspace: KEYSPACE, local: false, limit: 0, after: undefined }
      const { ranges } = await clientOf(OwnershipServiceDefinition, channel).listRanges(request, limits)
      return ranges.some(({ owner }) => owner === 'us-east')
    },
  }
}

/** Runs `play` from when the faults begin. */
async function played<T>(faults: readonly FaultStep[], play: (person: ReturnType<typeof personIn>) => Promise<T>) {
  let seen: Promise<T> | undefined
  const run = await runSeed(1, PROFILE, { faults, onFaults: (sim) => void (seen = play(personIn(sim))) })
  expect([...run.failures, ...brokenOf(run)]).toEqual([])
  return { run, seen: await seen }
}

it('by default a region that is cut off keeps its ranges and its writes, and a person is told the command', async () => {
  const { run, seen } = await played(cutAt(3000), async ({ regions, sleep, eastOwns }) => {
    await sleep(35_000)
    const east = (await regions.listRegions({}, limits)).regions.find(({ region }) => region === 'us-east')
    return { eastOwns: await eastOwns(), impaired: east?.impaired[0] }
  })
  expect(seen).toEqual({ eastOwns: true, impaired: expect.stringContaining('meridian region failover us-east') })
  expect(run.counts['quarantined']).toBe(0)
  expect(eventsOf(run.history, 'g.commit').filter(({ op }) => op.startsWith('takeover:'))).toEqual([])
})

it('a stated loss takes effect once the owners have shortened their leases, long before the old budget ends', async () => {
  const { seen } = await played(cutAt(10_000), async ({ setPolicy, sleep, eastOwns }) => {
    const [{ heldMs }] = await Promise.all([setPolicy('auto', 0n, 0), sleep(35_000)])
    return { heldMs, eastOwns: await eastOwns() }
  })
  expect(seen).toEqual({ heldMs: undefined, eastOwns: false })
})

it('an owner that has not heard of a lower budget is not taken over', async () => {
  const { seen } = await played(cutAt(0), async ({ setPolicy, sleep, eastOwns }) => {
    const end = sleep(35_000)
    await sleep(10_000)
    const [{ heldMs }] = await Promise.all([setPolicy('auto', 0n, 0), end])
    return { heldMs, eastOwns: await eastOwns() }
  })
  expect(seen).toEqual({ heldMs: 300_000, eastOwns: true })
})

it('a failover by hand waits for the budget from the last renewal, and not from the command', async () => {
  const { seen } = await played(cutAt(8000), async ({ regions, setPolicy, sleep, eastOwns }) => {
    await Promise.all([setPolicy('manual', 22_000n), sleep(24_000)])
    const order = { region: 'us-east', reason: '', poweredOff: false, evenStranded: true, evenAlive: true }
    const { takes } = await regions.failOverRegion({ ...order, dryRun: true }, limits)
    const take = takes.find(({ range }) => range?.keyspace === KEYSPACE)
    await regions.failOverRegion({ ...order, dryRun: false }, limits)
    const before = await eastOwns()
    await sleep(13_000)
    return { writesForMs: take?.writesForMs, owns: [before, await eastOwns()] }
  })
  expect(seen?.owns).toEqual([true, false])
  expect(seen?.writesForMs).toBeLessThan(12_000)
})
