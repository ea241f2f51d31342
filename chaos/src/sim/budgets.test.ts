import type { MeridianClient } from '@meridian/client'
import type { Txn } from '@meridian/store'
import { EMPTY_KEY, keyOfText, operationId, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { KEYSPACE, PROFILES } from './cluster/plan.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import { Processes } from './cluster/start.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { REGIONS, rttMs } from './net/geography.ts'
import { SimChannel } from './net/sim-channel.ts'
import { SimStore } from './store/sim-store.ts'
import { waitsOf } from './waits.ts'

// Counts in virtual time, which no load can change. Raise a budget only for work that is worth its time.

/** Transactions that are sent to the global tier, and to the regional ones. Renewals count only in the idle minute. */
const BUDGETS = {
  idleMinute: { global: 93, regional: 280, bytes: 45_000 },
  transfer: { global: 6, regional: 3 },
  takeover: { global: 3, regional: 1 },
}

/** Reads and status calls to both tiers, and calls between our processes that need a gRPC request of their own. */
const REQUESTS = {
  idleMinute: { store: 690, calls: 495 },
  transfer: { store: 50 },
}

/** The global leader is in the first. */
const [NEAR, MIDDLE, FAR] = REGIONS.slice(0, 3).map(regionId) as [RegionId, RegionId, RegionId]
const [TRIP_MS, COMMIT_MS] = [rttMs(NEAR, FAR), rttMs(NEAR, MIDDLE)]
const BOUND = keyOfText('m')
const WRITE_EVERY_MS = 20
/** For disks, calls inside regions, and the time between two writes. One more trip across the WAN does not fit. */
const LOCAL_MS = 50 + WRITE_EVERY_MS

/** A range of two shards in NEAR, with a standby in FAR. */
async function startCluster() {
  const sim = new SimCluster(1, { ...PROFILES.small, moratorium: false })
  const sent: { tier: string; txn: Txn }[] = []
  const decided = (store: string, txn: Txn) => void sent.push({ tier: store === 'g' ? 'global' : 'regional', txn })
  sim.storeTap = { decided, sent() {}, answered() {}, read() {} }
  const processes = new Processes(sim)
  processes.startAll()
  const clients = new Map(sim.plans.map((plan) => [plan.region, processes.startClient(plan, () => {})]))
  const clientIn = (region: RegionId) => clients.get(region) as MeridianClient
  const { pass, answer } = waitsOf(sim)
  const { control } = clientIn(NEAR)
  await pass(5000)
  await answer(control.createKeyspace(operationId('create'), KEYSPACE, NEAR, [FAR], { maxLagMs: 'any' }))
  await answer(control.open(operationId('open'), KEYSPACE, [{ start: EMPTY_KEY, shardBounds: [BOUND] }]))
  await pass(3000)

  /** The longest time in which a shard acknowledged nothing to a client in `region`, ms. */
  const pauseOf = async (region: RegionId, change: () => Promise<unknown>): Promise<number> => {
    const acknowledged = new Map<string, number>()
    const writes: Promise<string | undefined>[] = []
    let longestMs = 0
    const write = async (name: string): Promise<string | undefined> => {
      const [outcome] = await clientIn(region).write(KEYSPACE, [{ key: keyOfText(name), value: Buffer.from(name) }])
      longestMs = Math.max(longestMs, sim.nowMs - (acknowledged.get(name) ?? Infinity))
      acknowledged.set(name, sim.nowMs)
      return outcome?.status
    }
    const writeFor = async (ms: number): Promise<void> => {
      for (const untilMs = sim.nowMs + ms; sim.nowMs < untilMs; await pass(WRITE_EVERY_MS))
        writes.push(write('a'), write('x'))
    }
    await writeFor(500)
    const changed = change()
    await writeFor(3000)
    await answer(changed)
    expect(new Set(await answer(Promise.all(writes)))).toEqual(new Set(['ok']))
    return longestMs
  }
  let transfers = 0
  const transferPause = async (writer: RegionId, target: RegionId): Promise<number> => {
    const order = { keyspace: KEYSPACE, key: EMPTY_KEY, target, reason: 'test' }
    const id = operationId(`transfer-${(transfers += 1)}`)
    const pauseMs = await pauseOf(writer, () => clientIn(NEAR).operations.transfer(id, order))
    expect(clientIn(writer).router.route(KEYSPACE, BOUND)).toMatchObject({ route: { region: target } })
    return pauseMs
  }
  return {
    sim,
    sent,
    processes,
    pass,
    answer,
    clientIn,
    transferPause,
    mergePause: () => pauseOf(NEAR, () => control.mergeShards(KEYSPACE, BOUND, false)),
  }
}

it('a transfer or a merge pauses writes for two round trips and one global commit, in virtual time', async () => {
  using _ = forgettableSignals()
  const { transferPause, mergePause } = await startCluster()
  const mostMs = 2 * TRIP_MS + COMMIT_MS + LOCAL_MS
  expect(await transferPause(NEAR, FAR), 'away from the global leader').toBeLessThan(mostMs)
  expect(await transferPause(FAR, NEAR), 'towards the global leader').toBeLessThan(mostMs)
  expect(await transferPause(FAR, FAR), 'towards the client').toBeLessThan(TRIP_MS + COMMIT_MS + LOCAL_MS)
  expect(await transferPause(NEAR, NEAR), 'towards the leader and the client').toBeLessThan(COMMIT_MS + LOCAL_MS)
  expect(await mergePause(), 'a merge').toBeLessThan(mostMs)
})

it('an idle minute, a transfer and a takeover stay within their commits and requests', async () => {
  using _ = forgettableSignals()
  const { sim, sent, processes, pass, clientIn, transferPause } = await startCluster()
  const routine = new Set<string>()
  using get = vi.spyOn(SimStore.prototype, 'get')
  using list = vi.spyOn(SimStore.prototype, 'list')
  using status = vi.spyOn(SimStore.prototype, 'status')
  using members = vi.spyOn(SimStore.prototype, 'members')
  using unary = vi.spyOn(SimChannel.prototype, 'unary')
  const expectRequests = (name: keyof typeof REQUESTS): void => {
    const counts = {
      store: [get, list, status, members].flatMap(({ mock }) => mock.calls).length,
      calls: unary.mock.calls.filter(([, , , { isPeriodic }]) => isPeriodic !== true).length,
    }
    for (const [what, most] of Object.entries(REQUESTS[name]))
      expect.soft(counts[what], `${name}: ${what}`).toBeLessThanOrEqual(most)
    vi.clearAllMocks()
  }
  const expectWithin = (name: keyof typeof BUDGETS): void => {
    const all = sent.splice(0).filter(({ txn }) => txn.operations.some(({ key }) => !routine.has(key)))
    const writes = all.flatMap(({ txn }) => txn.operations)
    const bytes = writes.reduce((sum, each) => sum + each.key.length + (each.kind === 'put' ? each.value.length : 0), 0)
    const { global = [], regional = [] } = Object.groupBy(all, ({ tier }) => tier)
    const counts = { global: global.length, regional: regional.length, bytes }
    for (const [what, most] of Object.entries(BUDGETS[name])) {
      expect.soft(counts[what], `${name}: ${what}`).toBeGreaterThan(0)
      expect.soft(counts[what], `${name}: ${what}`).toBeLessThanOrEqual(most)
    }
    if (name === 'idleMinute') for (const { key } of writes) routine.add(key)
  }
  sent.length = 0
  await pass(60_000)
  expectWithin('idleMinute')
  expectRequests('idleMinute')
  await transferPause(NEAR, FAR)
  expectWithin('transfer')
  expectRequests('transfer')
  for (const { servers, nodes } of sim.plans.filter(({ region }) => region === FAR))
    for (const name of [...servers, ...nodes]) processes.kill(name)
  await pass(20_000)
  expect(clientIn(NEAR).router.route(KEYSPACE, BOUND)).toMatchObject({ route: { region: NEAR } })
  expectWithin('takeover')
})
