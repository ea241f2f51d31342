import {
  DrillServiceDefinition,
  NodeOperationServiceDefinition,
  OwnershipServiceDefinition,
  RegionServiceDefinition,
  StatusServiceDefinition,
  TakeoverServiceDefinition,
} from '@meridian/protocol'
import { ChannelPool, clientOf } from '@meridian/rpc'
import { messageOf } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { addressOf, KEYSPACE, PROFILES, regionsOf } from './cluster/plan.ts'
import type { Profile } from './cluster/plan.ts'
import type { SimCluster } from './cluster/sim-cluster.ts'
import type { FaultStep } from './faults/fault-step.ts'
import { transportOf } from './net/transport.ts'
import { runSeed } from './run-seed.ts'

// A run takes seconds of CPU time, and a busy machine may be ten times slower.
vi.setConfig({ testTimeout: 300_000 })

const PROFILE: Profile = {
  ...PROFILES.small,
  operatorPauseMs: 3_600_000,
  workersPerRegion: 1,
  pauseMs: 800,
  faultyMs: 36_000,
  healedMs: 5000,
}
const [EAST, , SOUTH] = regionsOf(PROFILE)
const limits = { timeoutMs: 30_000 }

/** Pauses at a server of us-east for 26 s, and looks from another region shortly before and after the end. */
async function play(sim: SimCluster) {
  const life = sim.process(SOUTH?.client ?? '').life
  if (life === undefined) throw new Error('assertion: no client runs')
  const pool = new ChannelPool({ transport: transportOf(sim.network, life) })
  const [east, south] = [EAST, SOUTH].map((plan) => pool.channel(addressOf(plan?.servers[0] ?? '')))
  if (east === undefined || south === undefined) throw new Error('assertion: no servers')
  const look = async () => {
    const request = { keyspace: KEYSPACE, local: false, limit: 0, after: undefined }
    const { ranges } = await clientOf(OwnershipServiceDefinition, south).listRanges(request, limits)
    const { rangeId = 0 } = ranges.find(({ owner }) => owner === SOUTH?.region) ?? {}
    const about = { rangeId, shardId: '', nodeId: '' }
    const { findings } = await clientOf(NodeOperationServiceDefinition, south).explain(about, limits)
    const loss = await clientOf(RegionServiceDefinition, south).predictRegionLoss({ region: 'us-east' }, limits)
    return {
      eastOwns: ranges.some(({ owner }) => owner === 'us-east'),
      status: (await clientOf(StatusServiceDefinition, south).getStatus({}, limits)).takeoverPause?.reason,
      explain: findings.some(({ says }) => says.includes('paused')),
      whatIf: loss.brake.includes('paused'),
    }
  }
  const drills = clientOf(DrillServiceDefinition, south)
  const pause = { reason: 'cables', forMs: 26_000, operation: '', validateOnly: false }
  await clientOf(TakeoverServiceDefinition, east).pauseTakeovers(pause, limits)
  const [before, after] = [life.clock.sleep(23_000), life.clock.sleep(31_000)]
  await drills.allowDrills({ allowed: true }, limits)
  const order = { operation: '', name: '', region: '', otherRegions: [], digest: '', acceptLoss: false, faults: [] }
  const asked = drills.beginDrill({ ...order, reason: '', requester: '', dryRun: true }, limits)
  return {
    drill: await asked.then(() => '', messageOf),
    during: await before.then(look),
    after: await after.then(look),
  }
}

const LOST: FaultStep = { kind: 'region-down', target: 'us-east', atMs: 3000, forMs: 33_000, amount: 1 }

it('during a pause a lost region keeps its ranges; the pause ends without its setter, and they are taken over', async () => {
  const told: ReturnType<typeof play>[] = []
  const run = await runSeed(1, PROFILE, {
    faults: [LOST],
    trace: (sim) => {
      const { tap } = sim.network
      if (tap === undefined) throw new Error('assertion: calls are not recorded')
      sim.network.tap = {
        ...tap,
        handled: (call) => {
          if (told.length === 0 && call.method === 'DataService/Write') told.push(play(sim))
          tap.handled(call)
        },
      }
    },
  })
  // The checkers of liveness do not know of pauses.
  const broken = run.verdicts.filter(({ verdict, invariant }) => verdict === 'invalid' && !invariant.startsWith('J'))
  expect([...run.failures, ...broken.map(({ name, why }) => `${name}: ${why}`)]).toEqual([])
  expect(await Promise.race([...told, Promise.reject(new Error('the play has not ended'))])).toEqual({
    drill: expect.stringContaining('no drill begins while automatic takeovers are paused'),
    during: { eastOwns: true, status: 'cables', explain: true, whatIf: true },
    after: { eastOwns: false, status: undefined, explain: false, whatIf: false },
  })
  expect(run.counts['regionTakeovers']).toBe(1)
})
