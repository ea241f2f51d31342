import { deploymentFaults } from '@meridian/drill/faults/deployment-faults'
import type { DeploymentFault, StartedFault } from '@meridian/drill/faults/fault'
import { DrillServiceDefinition, FaultServiceDefinition } from '@meridian/protocol'
import type { GetPositionsResponse } from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { messageOf, regionId } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import type { Bends } from './cluster/bends.ts'
import { addressOf, PROFILES, regionsOf } from './cluster/plan.ts'
import type { Profile } from './cluster/plan.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import type { Processes } from './cluster/start.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { cutNodes } from './faults/losses.ts'
import { transportOf } from './net/transport.ts'
import { runSeed } from './run-seed.ts'

// A run takes seconds of CPU time, and a busy machine may be ten times slower.
vi.setConfig({ testTimeout: 300_000 })

const DRILL = 'drill-0123abcd'
const PROFILE: Profile = {
  ...PROFILES.small,
  operatorPauseMs: 3_600_000,
  workersPerRegion: 2,
  pauseMs: 150,
  faultyMs: 19_000,
  healedMs: 5000,
}
const [EAST, WEST] = regionsOf(PROFILE)
const region = regionId('us-east')
/** The standby of us-east lacks two seconds of writes when a fault starts. */
const LAGGING = cutNodes(EAST, WEST, 500, 4000)
const START_MS = 2500
const limits = { timeoutMs: 30_000 }

interface Scene {
  readonly sim: SimCluster
  readonly processes: Processes
  readonly sleep: (ms: number) => Promise<void>
  /** Whether a node of us-east says that it is under a fault. */
  readonly isHit: () => boolean
  readonly start: (fault: DeploymentFault) => Promise<StartedFault>
  /** As by a runner that dies at once. */
  readonly startAndLeave: (kind: string) => Promise<unknown>
}

interface Setting {
  readonly seed?: number
  readonly faults?: readonly FaultStep[]
  readonly profile?: Partial<Profile>
  readonly bends?: Bends
}

const heal = (fault: StartedFault): Promise<void> => fault.end(new AbortController().signal)
const refusalOf = (start: Promise<unknown>): Promise<string> => start.then(() => 'started', messageOf)

/** Plays a drill from the client of the last region, while all clients write. */
async function drill<T>({ seed = 1, faults = [], profile, bends = {} }: Setting, play: (scene: Scene) => Promise<T>) {
  const told: Promise<T>[] = []
  const begin = async (sim: SimCluster, processes: Processes): Promise<T> => {
    const home = sim.plans.at(-1)
    const life = sim.process(home?.client ?? '').life
    if (life === undefined) throw new Error('assertion: no client runs')
    const { clock } = life
    const dialling = { transport: transportOf(sim.network, life) }
    const pool = new ChannelPool(dialling)
    const drills = clientOf(DrillServiceDefinition, pool.channel(addressOf(sim.plans[1]?.servers[0] ?? '')))
    const places = sim.plans.map((plan) => ({
      label: plan.region,
      displayName: '',
      nats: [],
      dialling,
      region: regionId(plan.region),
      servers: plan.servers.map(addressOf),
    }))
    const otherRegions = places.map((place) => place.region)
    const order = { operation: DRILL, name: 'test', region, otherRegions, digest: 'abcdef01', acceptLoss: true }
    const asked = { faults: ['silence', 'isolate', 'crash'], reason: '', requester: 'test', dryRun: false }
    const due = clock.sleep(START_MS)
    await drills.allowDrills({ allowed: true }, limits)
    await drills.beginDrill({ ...order, ...asked }, limits)
    void (async () => {
      for (;;) await clock.sleep(5000).then(() => drills.renewDrill({ operation: DRILL }, limits).catch(() => {}))
    })()
    await due
    const server = clientOf(FaultServiceDefinition, pool.channel(places[0]?.servers[0] ?? ''))
    const request = { fault: 'left', drill: DRILL, region, forMs: 600_000, process: '', zone: '', id: '' }
    const start = deploymentFaults({ clock, options: { reason: undefined } }, places, DRILL)
    return await play({
      sim,
      processes,
      isHit: () =>
        (EAST?.nodes ?? []).some((name) => /under a fault/.test(String(processes.node(name)?.readiness().notes))),
      sleep: (ms) => clock.sleep(ms),
      start: (fault) => start(fault, 600_000, new AbortController().signal),
      startAndLeave: (kind) => server.startFault({ ...request, kind }, limits),
    })
  }
  const run = await runSeed(
    seed,
    { ...PROFILE, ...profile },
    {
      faults,
      mutant: { name: 'bent', breaks: '', killedBy: [], seeds: 1, bends: () => bends },
      trace: (sim, processes) => {
        const { tap } = sim.network
        if (tap === undefined) throw new Error('assertion: calls are not recorded')
        sim.network.tap = {
          ...tap,
          handled: (call) => {
            if (told.length === 0 && call.method === 'DataService/Write') told.push(begin(sim, processes))
            tap.handled(call)
          },
        }
      },
    },
  )
  // The checkers of liveness do not know of these faults.
  const broken = run.verdicts.filter(({ verdict, invariant }) => verdict === 'invalid' && !invariant.startsWith('J'))
  expect([...run.failures, ...broken.map(({ name, why }) => `${name}: ${why}`)]).toEqual([])
  return {
    told: await Promise.race([...told, Promise.reject(new Error('the drill has not ended'))]),
    takeovers: run.counts['regionTakeovers'],
    lost: run.verdicts.find(({ name }) => name === 'quarantine')?.counts['missing'] ?? 0,
  }
}

const lose =
  (kind: 'silence' | 'isolate') =>
  async ({ start, sleep }: Scene): Promise<StartedFault> => {
    const fault = await start({ kind, region })
    await sleep(12_000)
    await heal(fault)
    return fault
  }

// With seed 6, the cut drops feed messages whose stamps are ahead of the server's clock.
it.each([1, 2, 6])('a silence is taken over and loses nothing, although the standby lags: seed %i', async (seed) => {
  const { told, takeovers, lost } = await drill({ seed, faults: LAGGING }, lose('silence'))
  expect({ takeovers, lost }).toEqual({ takeovers: 1, lost: 0 })
  expect(told.lag?.writes).toBeGreaterThan(0)
  expect(told.hit).toEqual([...(EAST?.nodes ?? []), ...(EAST?.servers ?? [])])
})

it('a silence that does not wait for the standby loses writes', async () => {
  const caughtUp = (response: unknown): GetPositionsResponse => {
    const { positions, withheld } = response as GetPositionsResponse
    const ahead = positions.map((each) => (each.role === 'follower' ? { ...each, lastIndex: 1n << 40n } : each))
    return { positions: ahead, withheld }
  }
  const received: Bends['received'] = ({ process }, method, response) =>
    process.region === region && method.endsWith('/GetPositions') ? caughtUp(response) : response
  const { takeovers, lost } = await drill(
    { faults: cutNodes(EAST, WEST, 500, 6000), bends: { received } },
    lose('silence'),
  )
  expect(takeovers).toBe(1)
  expect(lost).toBeGreaterThan(0)
})

it('an isolated region goes on with the writes of its own clients, and loses them', async () => {
  const { takeovers, lost } = await drill({}, lose('isolate'))
  expect(takeovers).toBe(1)
  expect(lost).toBeGreaterThan(3)
})

it('without renewals a silence ends by itself, and loses nothing in the moment of the takeover', async () => {
  const { told, lost } = await drill({ seed: 3, faults: LAGGING }, async ({ startAndLeave, sleep, isHit }) => {
    await startAndLeave('silence')
    await sleep(9000)
    const before = isHit()
    await sleep(1500)
    return [before, isHit()]
  })
  expect({ told, lost }).toEqual({ told: [true, false], lost: 0 })
})

it('a silence that is refused, healed early or ended by a restart leaves the region its ranges', async () => {
  const setting = {
    faults: cutNodes(EAST, WEST, 500, 8000),
    profile: { faultyMs: 24_000, healedMs: 2000, pauseMs: 400 },
  }
  const { told, takeovers } = await drill(setting, async ({ start, sleep, isHit, processes }) => {
    const refused = [await refusalOf(start({ kind: 'silence', region })), isHit()]
    await sleep(3000)
    const short = await start({ kind: 'silence', region })
    const second = await refusalOf(start({ kind: 'isolate', region }))
    await heal(short)
    const healed = isHit()
    await sleep(2000)
    const { lapsed } = await start({ kind: 'silence', region })
    processes.kill('us-east-n2')
    processes.start('us-east-n2')
    return { refused, second, healed, restarted: [await lapsed, isHit()] }
  })
  expect(takeovers).toBe(0)
  expect(told).toEqual({
    refused: [expect.stringMatching(/^eu-west-n\d has not caught up with shard/), false],
    second: expect.stringMatching(/under another fault \(silence\)/),
    healed: false,
    restarted: [expect.stringMatching(/us-east-n2: it has restarted/), false],
  })
})

it('the isolation of a node and a crash hit only what they name', async () => {
  const setting = { profile: { faultyMs: 17_000, healedMs: 2000, pauseMs: 400 } }
  const { told, takeovers, lost } = await drill(setting, async ({ sim, start, sleep, processes }) => {
    const leads = (name: string) =>
      processes
        .node(name)
        ?.status()
        .shards.some(({ role }) => role === 'serving')
    const id = EAST?.nodes.find(leads) ?? ''
    const isolated = await start({ kind: 'isolate', region, id })
    await sleep(8000)
    const serving = (EAST?.nodes ?? []).flatMap((name) =>
      name === id ? [] : (processes.node(name)?.status().shards ?? []),
    )
    await heal(isolated)
    await heal(await start({ kind: 'crash', region, process: 'server', id: addressOf('us-east-s1') }))
    const restarted = [...sim.processes.values()].filter(({ lives }) => lives > 1).map(({ name }) => name)
    return { ledByOthers: serving.filter(({ role }) => role === 'serving').length, restarted }
  })
  expect({ ...told, takeovers, lost }).toEqual({
    ledByOthers: PROFILE.shardsPerRange,
    restarted: ['us-east-s1'],
    takeovers: 0,
    lost: 0,
  })
})
