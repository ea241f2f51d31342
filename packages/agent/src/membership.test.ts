import { aborted, silentLogger, unlessAborted } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import type { RenewNodeRequest } from '@meridian/protocol'
import { ChannelPool } from '@meridian/rpc'
import type { Channel, Transport, UnaryOptions } from '@meridian/rpc'
import { generation, MeridianError, nodeEpoch, nodeId, rangeId, RELEASE, zoneId } from '@meridian/topology'
import { describe, expect, test } from 'vitest'
import { LeaseClock, RegionLeases } from './fence/lease-clock.ts'
import { LagMeter } from './lag-meter.ts'
import { Membership } from './membership.ts'
import { RegionApi, serversFor } from './region-api.ts'

const SERVERS = ['s1:1', 's2:1', 's3:1']
const [HOME = '', SECOND = '', THIRD = ''] = serversFor('n1', SERVERS)
const LED = { rangeId: rangeId(1), generation: generation(1) }

/** A node that leads one range, and three servers that answer as the test says. */
function world(leasesOnDemand = false, keepsRegionLeases = false) {
  const clock = new ManualClock()
  const region = {
    silent: new Set<string>(),
    /** These accept connections, but finish no handshake. */
    starting: new Set<string>(),
    stopped: new Set<string>(),
    answerMs: 400,
    /** Until then, each server looks for a controller in vain. */
    electedMs: 0,
    hasController: true,
    isOlder: false,
    reconnectSpreadMs: undefined as number | undefined,
    /** Until when each channel opens no connection. */
    heldMs: new Map<string, number>(),
    /** The servers that got a call, or would have if they were up. */
    dialled: [] as string[],
    /** The servers that get a ping only while they are silent. */
    spared: [] as string[],
    /** The server of the last stream of assignments. */
    watched: '',
    leaseMs: 6000,
    /** Renewals of a node that has applied less are refused. */
    awaited: 0n,
    minSchema: undefined as object | undefined,
    calls: [] as string[],
    /** Whether the last renewal forwent its lease. */
    isForgone: undefined as boolean | undefined,
    assignments: Promise.withResolvers<bigint>(),
  }
  // The region renews its own lease of 9 s every 2 s.
  const confirmation = () => ({
    remainingMs: 8600 - (clock.nowMs() % 2000),
    confirmed: [{ ...LED, remainingMs: 0, minSchema: region.minSchema }],
  })
  function dials(server: string): boolean {
    return clock.nowMs() >= (region.heldMs.get(server) ?? 0) && region.dialled.push(server) > 0
  }
  async function unary(server: string, method: string, request: RenewNodeRequest, { signal, timeoutMs }: UnaryOptions) {
    region.calls.push(method)
    if (!dials(server)) throw new MeridianError('UNAVAILABLE', 'held off')
    if (region.stopped.has(server)) throw new MeridianError('UNAVAILABLE', 'connection refused')
    if (region.starting.has(server) || (method === 'RenewNode' && region.answerMs > timeoutMs)) {
      await clock.sleep(timeoutMs, signal)
      throw new MeridianError('OUTCOME_UNKNOWN', 'deadline exceeded')
    }
    if (region.silent.has(server) || (method === 'RenewNode' && !region.hasController)) {
      await clock.sleep(1500, signal)
      throw new MeridianError('UNAVAILABLE', 'no answer in time')
    }
    if (method !== 'RenewNode') return { nodeEpoch: 1n, ...confirmation() }
    region.isForgone = request.forgoesLease
    if (clock.nowMs() < region.electedMs) {
      await clock.sleep(Math.min(1200, region.electedMs - clock.nowMs()), signal)
      if (clock.nowMs() < region.electedMs) throw new MeridianError('NOT_CONTROLLER', 'no controller')
    }
    await clock.sleep(region.answerMs, signal)
    const { leaseMs, awaited, isOlder, reconnectSpreadMs } = region
    const details = { behind: String(awaited), leaseMs: String(leaseMs) }
    if (request.appliedRevision < awaited) throw new MeridianError('UNAVAILABLE', 'the node is behind', { details })
    return { leaseMs, reconnectSpreadMs, confirmation: isOlder ? undefined : confirmation() }
  }
  async function* stream(server: string, signal: AbortSignal) {
    region.watched = server
    const revision = await unlessAborted(region.assignments.promise, signal)
    if (region.starting.has(server)) await aborted(signal)
    if (region.stopped.has(server) || signal.aborted) return
    yield { complete: true, shards: [], removed: [], revision, digest: 0n, trace: '' }
    await aborted(signal)
    signal.throwIfAborted()
  }
  const connect = (address: string) =>
    ({
      address,
      unary: (_, { name }, request, options) => unary(address, name, request as RenewNodeRequest, options),
      stream: (_service, _method, _request, { signal }) => stream(address, signal),
      holdOff: (ms) => void region.heldMs.set(address, clock.nowMs() + ms),
      stopRedialling: () => void region.calls.push(`stop dialling ${address}`),
      sparePings: () => void region.spared.push(address),
      [Symbol.asyncDispose]: () => Promise.resolve(),
    }) as Channel
  const pool = new ChannelPool({ transport: { connect } as unknown as Transport })
  const [nodeLease, regionLeases, lag] = [new LeaseClock(), new RegionLeases(), new LagMeter(clock, Infinity)]
  const schemas = new Map()
  const membership = new Membership({
    nodeId: nodeId('n1'),
    zone: zoneId('a'),
    labels: {},
    address: 'n1:1',
    capacity: 1,
    release: RELEASE,
    api: () => new RegionApi(pool, SERVERS),
    clock,
    log: silentLogger,
    random: () => 0.9,
    newAttempt: () => 'first',
    lag,
    identity: () => ({ nodeEpoch: nodeEpoch(0), attempt: '' }),
    storeIdentity: () => Promise.resolve(),
    probe: () => Promise.resolve(),
    nodeLease,
    leasesOnDemand,
    keepsRegionLeases,
    regionLeases,
    guard: { jumps: 0, cleared: () => true },
    ledPairs: () => [LED],
    schemas: () => schemas,
    onLife: () => {},
    onLifeLost: () => {},
    onAssignments: () => false,
  })
  // It only waits for the manual clock, so it need not be stopped.
  void membership.run(new AbortController().signal)
  return {
    region,
    nodeLease,
    schemas,
    membership,
    clock,
    /** The calls in the next `ms`, and whether the region lease and the node lease held all the time. */
    pass: async (ms: number) => {
      region.calls = []
      await clock.advance(0)
      let [held, isLeased] = [true, true]
      for (let left = ms; left > 0; left -= 100) {
        await clock.advance(100)
        held &&= regionLeases.check(LED, clock.nowMs())
        isLeased &&= nodeLease.check(clock.nowMs())
      }
      const count = (method: string): number => region.calls.filter((each) => each === method).length
      return { held, isLeased, renewals: count('RenewNode'), confirms: count('ConfirmRanges') }
    },
  }
}

test('slow answers do not delay the next renewal', async () => {
  const { pass } = world()
  await pass(1000)
  // Each pause is 2,320 ms here, and each answer takes 400 ms of it.
  expect(await pass(23_200)).toMatchObject({ renewals: 10 })
})

test.each([
  ['small', 9000, undefined, 15, []],
  ['large', 6000, 5000, 15, SERVERS],
  ['large', 9000, 5000, 10, SERVERS],
  ['large', 60_000, 5000, 10, SERVERS],
])('a node of a %s region with a lease of %d ms', async (_, leaseMs, reconnectSpreadMs, renewals, spared) => {
  const { region, pass } = world()
  Object.assign(region, { leaseMs, reconnectSpreadMs })
  await pass(1000)
  // Each pause is 2,320 ms or 3,480 ms here.
  expect(await pass(34_800)).toMatchObject({ renewals, held: true, isLeased: true })
  expect(region.spared.toSorted()).toEqual(spared)
})

describe.each([0, 600, 1200, 1800])('the node lease holds, %d ms into a pause,', (ms) => {
  test.each([[[]], [[SECOND, THIRD]]])('if answers take 2.5 s while these servers start: %j', async (starting) => {
    const { region, pass } = world()
    await pass(5100 + ms)
    Object.assign(region, { answerMs: 2500, starting: new Set(starting) })
    expect(await pass(20_000)).toMatchObject({ isLeased: true })
  })

  test('if the controller changes while the other servers start', async () => {
    const { region, clock, pass } = world()
    await pass(5100 + ms)
    Object.assign(region, { electedMs: clock.nowMs() + 2000, starting: new Set([SECOND, THIRD]) })
    expect(await pass(20_000)).toMatchObject({ isLeased: true })
  })

  test('if its server stops, the next one starts, and a new controller waits for the assignments', async () => {
    const { region, pass } = world()
    await pass(5100 + ms)
    Object.assign(region, { awaited: 7n, stopped: new Set([HOME]), starting: new Set([SECOND]) })
    region.assignments.resolve(7n)
    expect(await pass(20_000)).toMatchObject({ isLeased: true })
  })
})

test('a node that has found another server stops dialling the one that is down', async () => {
  const { region, pass } = world()
  region.stopped.add(HOME)
  region.assignments.resolve(7n)
  await pass(1000)
  expect(region.calls).toContain(`stop dialling ${HOME}`)
  // It has tried to return there.
  await pass(45_000)
  expect(region.calls).toContain(`stop dialling ${HOME}`)
})

test.each([
  ['small', undefined, 2500],
  ['large', 5000, 5000],
])('a node of a %s region is back soon after a partition', async (_, reconnectSpreadMs, withinMs) => {
  const { region, nodeLease, clock, pass } = world()
  region.reconnectSpreadMs = reconnectSpreadMs
  await pass(1000)
  region.stopped = new Set(SERVERS)
  await pass(12_000)
  region.stopped.clear()
  await pass(withinMs)
  expect(nodeLease.check(clock.nowMs())).toBe(true)
})

test('a database in a large region keeps its region lease if the servers are back just in time', async () => {
  const { region, pass } = world(false, true)
  region.reconnectSpreadMs = 5000
  await pass(1000)
  region.stopped = new Set(SERVERS)
  expect(await pass(7000)).toMatchObject({ held: true, isLeased: false })
  region.stopped.clear()
  expect(await pass(5000)).toMatchObject({ held: true })
})

test.each([
  [[], [HOME]],
  [[HOME], [HOME, SECOND]],
])('a node of a large region dials seldom, and one server at a time, if these stay down: %j', async (down, dialled) => {
  const { region, pass } = world()
  region.reconnectSpreadMs = 5000
  await pass(1000)
  region.stopped = new Set(SERVERS)
  await pass(9000)
  region.dialled = []
  // Each pause is 4,500 ms here.
  await pass(9000)
  expect(region.dialled).toEqual([HOME, SECOND, THIRD, HOME, SECOND, THIRD])
  Object.assign(region, { stopped: new Set(down), dialled: [] })
  await pass(5000)
  expect([...new Set(region.dialled)]).toEqual(dialled)
  expect(await pass(20_000)).toMatchObject({ isLeased: true })
})

test.each([0, 700, 1400, 2100])(
  'the stream leaves a silent server before a ping is missed, %d ms into a pause',
  async (ms) => {
    const { region, pass } = world()
    region.assignments.resolve(7n)
    await pass(5000 + ms)
    region.starting.add(HOME)
    await pass(5100)
    expect(region.watched).toBe(SECOND)
  },
)

test('a node that is behind leaves a stream that brings nothing, but not at once', async () => {
  const { region, pass } = world()
  region.assignments.resolve(7n)
  await pass(5000)
  Object.assign(region, { awaited: 9n, assignments: Promise.withResolvers() })
  await pass(8000)
  expect(region.watched).toBe(HOME)
  await pass(5000)
  expect(region.watched).toBe(SECOND)
  region.assignments.resolve(9n)
  await pass(1000)
  expect(await pass(10_000)).toMatchObject({ isLeased: true })
})

test('the stream stays with a server that only lacks a controller', async () => {
  const { region, clock, pass } = world()
  region.assignments.resolve(7n)
  await pass(5000)
  region.electedMs = clock.nowMs() + 5000
  await pass(10_000)
  expect(region.watched).toBe(HOME)
})

test('a node at rest only renews, unless its server is too old to confirm with a renewal', async () => {
  const { region, pass } = world()
  await pass(1000)
  expect(await pass(30_000)).toMatchObject({ held: true, confirms: 0 })
  region.isOlder = true
  await pass(4000)
  expect(await pass(20_000)).toMatchObject({ held: true, confirms: 10 })
})

test.each([0, 700, 1400, 2100, 2800, 3500])(
  'the region lease holds if two servers fall silent after %d ms',
  async (ms) => {
    const { region, pass } = world()
    await pass(10_000 + ms)
    region.hasController = false
    region.silent = new Set(SERVERS.slice(0, 2))
    expect(await pass(15_000)).toMatchObject({ held: true })
  },
)

test.each([
  [6000, 4],
  [1500, 11],
])(
  'a node that is behind keeps the pause of a lease of %d ms, and renews when it has its shards',
  async (leaseMs, renewals) => {
    const { region, nodeLease, clock, pass } = world()
    Object.assign(region, { leaseMs, awaited: 7n })
    expect(await pass(10_000)).toMatchObject({ renewals })
    await pass(500)
    region.assignments.resolve(7n)
    await pass(1000)
    expect(nodeLease.check(clock.nowMs())).toBe(true)
  },
)

test('a node asks for a lease to read with only while it gets lease reads, and uses no other', async () => {
  const { region, membership, pass } = world(true)
  await pass(3000)
  expect(region.isForgone).toBe(true)
  expect(membership.mayReadLocally()).toBe(false)
  await pass(500)
  expect(region.isForgone).toBe(false)
  expect(membership.mayReadLocally()).toBe(true)
  membership.clockJumped()
  expect(membership.mayReadLocally()).toBe(false)
  await pass(16_000)
  expect(region.isForgone).toBe(true)
  expect(membership.mayReadLocally()).toBe(false)
})

test('a node that may rely on its lease at any time never forgoes it', async () => {
  const { region, pass } = world()
  await pass(3000)
  expect(region.isForgone).toBe(false)
})

test('a node has the region lease of a range only while it has the active schema version', async () => {
  const { region, schemas, membership, pass } = world()
  region.minSchema = { keyspace: 'shop', version: 2, digest: 'b' }
  for (const [version, digest, held] of [
    [1, 'a', false],
    [2, 'b', true],
    [2, 'rolled back', false],
    [3, 'c', true],
  ] as const) {
    schemas.set('shop', { version, digest })
    membership.schemasChanged()
    if (held) await pass(1000)
    expect((await pass(100)).held, digest).toBe(held)
    await pass(3000)
    expect((await pass(100)).held, digest).toBe(held)
  }
})
