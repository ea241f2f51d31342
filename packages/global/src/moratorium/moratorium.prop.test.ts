import { LoopScope, silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { coordinate } from '@meridian/store'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { seededRandom, seedOf } from '@meridian/testkit'
import { EMPTY_KEY, regionId } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { Authority, AUTHORITY_ROLE } from '../takeover/authority.ts'
import type { TakeGate } from '../takeover/authority.ts'
import { PromiseKeeper } from './promise-keeper.ts'
import { RegionAgent } from '../region-lease/region-agent.ts'
import { Moratorium } from './moratorium.ts'
import { TAKEOVER_TIMING } from '../takeover/takeover-core.ts'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'

const SOUTH = regionId('ap-southeast')
const REGIONS = [EAST, WEST, SOUTH]
const LEASE_MS = 9000
const PROMISE_MS = 20_000
const seed = seedOf('moratorium')

interface Naughty {
  /** A region that is not asked for a promise. */
  readonly unasked?: RegionId
  /** Failover controllers take ranges although their region promised not to. */
  readonly faithless?: boolean
}

/**
 * Three regions. Each has an agent that may go on by promises, a keeper of promises on its own E, and a failover
 * controller. G fails for all or for some regions, links between regions break, servers restart, and the E of a region
 * fails. The check: when a range is taken, no confirmation of it to its old owner may still run.
 */
async function run(number: number, naughty: Naughty = {}, outages = true) {
  const random = seededRandom((seed + number) >>> 0)
  const clock = new ManualClock()
  const cluster = new MemoryCluster({ clock })
  await using stack = new AsyncDisposableStack()
  const errors: unknown[] = []
  const violations: string[] = []
  const vouchedMs = new Map<string, number>()
  let takes = 0
  let stoodMs = 0

  const sides = await Promise.all(
    REGIONS.map(async (region) => {
      const g = stack.use(await openGlobalServer(cluster, region, undefined, { clock }))
      const regional = new MemoryCluster({ clock })
      return { region, g, regional, eStore: new MemoryStore(regional), provenMs: 0, cutFrom: new Set<RegionId>() }
    }),
  )
  type Side = (typeof sides)[number]
  const [east] = sides
  if (east === undefined) throw new Error('three sides')
  for (const { region } of sides) {
    const value = Buffer.from(JSON.stringify({ region, displayName: region, servers: [] }))
    await east.g.store.txn(
      { guards: [], operations: [{ kind: 'put', key: `/member/${region}`, value }] },
      east.g.signal,
    )
  }
  const create = { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [WEST, SOUTH] } as const
  await east.g.service.mutate(nextOperation(), create, east.g.signal)
  for (const { g } of sides) await g.service.catchUp(g.signal)

  const scope = stack.use(new LoopScope(silentLogger, (_, error) => errors.push(error)))
  const keepers = new Map<RegionId, PromiseKeeper>()
  const openKeeper = async (side: Side) => {
    await keepers.get(side.region)?.[Symbol.asyncDispose]()
    keepers.delete(side.region)
    side.eStore = new MemoryStore(side.regional)
    const keeper = await PromiseKeeper.open(
      {
        region: side.region,
        store: side.eStore,
        globalWorks: () => clock.nowMs() - side.provenMs < 3000,
        members: () => REGIONS,
        promiseMs: () => PROMISE_MS,
        clock,
        log: silentLogger,
        random: () => random.next(),
      },
      side.g.signal,
    )
    keepers.set(side.region, keeper)
  }
  for (const side of sides) await openKeeper(side)
  stack.defer(async () => {
    for (const keeper of keepers.values()) await keeper[Symbol.asyncDispose]()
  })

  const agents = new Map<RegionId, RegionAgent>()
  for (const side of sides) {
    const { region, g } = side
    scope.start(`proof ${region}`, async (signal) => {
      while (!signal.aborted) {
        const proven = await g.store.get('/inc', { signal }).then(
          () => true,
          () => false,
        )
        if (proven) side.provenMs = clock.nowMs()
        await clock.sleep(500, signal).catch(() => {})
      }
    })
    const moratorium = new Moratorium({
      region,
      members: () => REGIONS.filter((each) => each !== naughty.unasked),
      ask: async (other, signal) => {
        await clock.sleep(random.next() * 200, signal)
        const keeper = keepers.get(other)
        if (keeper === undefined || side.cutFrom.has(other)) throw new Error('no way there')
        const promise = await keeper.promise(region, signal)
        await clock.sleep(random.next() * 200, signal)
        return { ...promise, members: promise.members.filter((each) => each !== naughty.unasked) }
      },
      askBelowMs: () => LEASE_MS - 3000,
      askEveryMs: 1000,
      clock,
      log: silentLogger,
    })
    const agent = new RegionAgent({
      region,
      store: g.store,
      view: g.view,
      clock,
      log: silentLogger,
      leaseMs: LEASE_MS,
      renewEveryMs: 2000,
      guard: { jumps: 0, cleared: () => true },
      moratorium,
    })
    agents.set(region, agent)
    scope.start(`moratorium ${region}`, (signal) => moratorium.run(signal))
    scope.start(`agent ${region}`, (signal) => agent.run(signal))
    const gate: TakeGate = {
      acquire: async (from, revision, signal) => {
        if (naughty.faithless === true) return undefined
        const keeper = keepers.get(region)
        return keeper === undefined ? 'the keeper is away' : keeper.acquire(from, revision, signal)
      },
      returned: (from, revision) => keepers.get(region)?.returned(from, revision),
    }
    const authority = new Authority({
      region,
      store: g.store,
      view: g.view,
      ownership: g.service,
      address: `${region}:1`,
      timing: { ...TAKEOVER_TIMING, coolDownMs: 1000 },
      standbyFacts: () => ({ hasPage: true }),
      gate,
      clock,
      wallMs: () => 1_800_000_000_000 + clock.nowMs(),
      log: silentLogger,
    })
    scope.start(`lease watch ${region}`, (signal) => authority.watch(signal))
    const candidate = { role: AUTHORITY_ROLE, value: region, ttlMs: 3000, clock, log: silentLogger }
    scope.start(`authority ${region}`, (signal) =>
      coordinate(g.store, { ...candidate, signal, random: () => random.next() }, [
        (...leading) => authority.lead(...leading),
      ]),
    )
  }

  const pairOf = (view: (typeof east)['g']['view']) => {
    const range = view.ranges.find(CITIES, EMPTY_KEY)
    if (range === undefined) throw new Error('one range')
    return { rangeId: range.rangeId, generation: range.generation, owner: range.owner }
  }
  const judge = await openGlobalServer(cluster, 'judge')
  stack.use(judge)
  let before = pairOf(judge.view)
  const ask = (region: RegionId, pair: { rangeId: typeof before.rangeId; generation: typeof before.generation }) => {
    const leftMs = agents.get(region)?.confirm([pair]).confirmed[0]?.remainingMs ?? 0
    const key = `${pair.rangeId}/${pair.generation}`
    if (leftMs > 0) vouchedMs.set(key, Math.max(vouchedMs.get(key) ?? 0, clock.nowMs() + leftMs))
    return leftMs
  }
  judge.view.subscribe(() => {
    const now = pairOf(judge.view)
    if (now.generation === before.generation) return
    takes += 1
    ask(before.owner, before)
    const lateMs = (vouchedMs.get(`${before.rangeId}/${before.generation}`) ?? 0) - clock.nowMs()
    if (lateMs > 0) violations.push(`${clock.nowMs()} ms: taken from ${before.owner} ${Math.round(lateMs)} ms early`)
    before = now
  })

  const healMs = new Map<() => void, number>()
  const forAWhile = (ms: number, act: () => void, heal: () => void) => {
    act()
    healMs.set(heal, clock.nowMs() + ms)
  }
  for (let at = 0; at < 1600; at += 1) {
    await clock.advance(100)
    for (const [heal, untilMs] of healMs) {
      if (clock.nowMs() < untilMs) continue
      healMs.delete(heal)
      heal()
    }
    const { owner, ...pair } = before
    const agent = agents.get(owner)
    if (ask(owner, pair) > 0 && (agent?.remainingMs() ?? 0) === 0) stoodMs += 100
    if (!outages || at < 250 || random.next() > 0.02) continue
    const dice = random.next()
    const side = random.pick(sides)
    const away = (each: Side) => each.g.store.faults.isolate('unavailable')
    const back = (each: Side) => each.g.store.faults.heal()
    if (dice < 0.35) {
      // G often returns last to the owner, which goes on by promises while the others can take its range.
      const allMs = random.next() * 40_000
      const lateMs = Math.max(0, random.next() * 40_000 - 10_000)
      for (const each of sides)
        forAWhile(
          allMs + (each.region === owner ? lateMs : 0),
          () => away(each),
          () => back(each),
        )
    } else if (dice < 0.6)
      forAWhile(
        random.next() * 30_000,
        () => away(side),
        () => back(side),
      )
    else if (dice < 0.7) {
      const other = random.pick(REGIONS)
      forAWhile(
        random.next() * 20_000,
        () => side.cutFrom.add(other),
        () => side.cutFrom.delete(other),
      )
    } else if (dice < 0.85) await openKeeper(side)
    else {
      const { eStore } = side
      forAWhile(
        random.next() * 10_000,
        () => eStore.faults.isolate('unknown-after'),
        () => eStore.faults.heal(),
      )
    }
  }
  if (errors.length > 0) throw new AggregateError(errors, 'loops failed')
  return { violations: violations.map((each) => `seed ${seed} + ${number}: ${each}`), takes, stoodMs }
}

test('G11: no range is taken over while its region continues by promises, whichever servers fail or restart', async () => {
  let takes = 0
  let stoodMs = 0
  // Most worlds have no take, so the first ten may have none.
  for (let number = 0; number < 10 || (takes === 0 && number < 60); number += 1) {
    const result = await run(number)
    expect(result.violations).toEqual([])
    takes += result.takes
    stoodMs += result.stoodMs
  }
  // If no range was taken, or no region ever went on by promises, the test would prove nothing.
  expect(takes).toBeGreaterThan(0)
  expect(stoodMs).toBeGreaterThan(10_000)
})

test.each<[string, Naughty]>([
  ['a region that was not asked for its promise', { unasked: SOUTH }],
  ['failover controllers that ignore promises', { faithless: true }],
])(
  'the checker notices %s',
  async (_, naughty) => {
    const found: string[] = []
    for (let number = 0; number < 120 && found.length === 0; number += 1)
      found.push(...(await run(number, naughty)).violations)
    expect(found.length).toBeGreaterThan(0)
  },
  300_000,
)
