import { silentLogger } from '@meridian/loop'
import { LoopScope } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { coordinate, electionPrefix } from '@meridian/store'
import { MemoryCluster } from '@meridian/store/memory'
import {
  keyOfText,
  MeridianError,
  memberKey,
  OWNERSHIP_BATCH_MAX,
  regionId,
  regionLeaseKey,
  waitMsOf,
} from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { describe, expect, it } from 'vitest'
import { Authority, AUTHORITY_ROLE } from './authority.ts'
import type { AuthorityOptions, TakeEvent } from './authority.ts'
import { takeoverOperation } from '../journal/journal.ts'
import { RegionAgent } from '../region-lease/region-agent.ts'
import { encodeRegionLease } from '../region-lease/region-lease.ts'
import { registerRegion } from '../region-lease/region-registry.ts'
import { TAKEOVER_TIMING } from './takeover-core.ts'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'

const SOUTH = regionId('ap-southeast')

/** Three regions with one agent each, one G, and servers that can be elected. */
async function world(ranges: number, owner = EAST, standbys = [WEST, SOUTH]) {
  const clock = new ManualClock()
  const cluster = new MemoryCluster({ clock })
  const stack = new AsyncDisposableStack()
  const fail = (_: string, error: unknown) => {
    throw error
  }
  const serve = async (name: string, more: Partial<AuthorityOptions> = {}) => {
    const server = stack.use(await openGlobalServer(cluster, name, undefined, { clock }))
    const events: TakeEvent[] = []
    const authority = new Authority({
      region: WEST,
      store: server.store,
      view: server.view,
      ownership: server.service,
      address: `${name}:1`,
      timing: TAKEOVER_TIMING,
      standbyFacts: () => ({ hasPage: true }),
      observer: (event) => void events.push(event),
      clock,
      wallMs: () => 1_800_000_000_000 + clock.nowMs(),
      log: silentLogger,
      ...more,
    })
    const scope = new LoopScope(silentLogger, fail)
    scope.start('lease watch', (signal) => authority.watch(signal))
    const candidate = { role: AUTHORITY_ROLE, value: name, ttlMs: 5000, clock, log: silentLogger, random: () => 0.5 }
    scope.start('authority', (signal) =>
      coordinate(server.store, { ...candidate, signal }, [(...leading) => authority.lead(...leading)]),
    )
    stack.defer(() => scope[Symbol.asyncDispose]())
    return { ...server, authority, events, stop: () => scope[Symbol.asyncDispose]() }
  }
  const first = await serve('a')
  const starts = Array.from({ length: ranges - 1 }, (_, index) => keyOfText(String(index).padStart(5, '0')))
  await first.service.mutate(
    nextOperation(),
    { kind: 'create-keyspace', keyspace: CITIES, owner, standbys },
    first.signal,
  )
  for (let at = 0; at < starts.length; at += OWNERSHIP_BATCH_MAX) {
    const points = starts.slice(at, at + OWNERSHIP_BATCH_MAX)
    await first.service.mutate(nextOperation(), { kind: 'split', keyspace: CITIES, at: points }, first.signal)
  }
  const alive = new Map<RegionId, RegionAgent>()
  const store = first.store
  for (const region of [EAST, WEST, SOUTH]) {
    const guard = { jumps: 0, cleared: () => true }
    const facts = { region, store, view: first.view, clock, log: silentLogger, guard }
    alive.set(region, new RegionAgent({ ...facts, leaseMs: 9000, renewEveryMs: 2000 }))
  }
  const seconds = async (count: number) => {
    for (let i = 0; i < count; i += 1) {
      if (i % 2 === 0) for (const agent of alive.values()) await agent.renew(first.signal)
      await clock.advance(1000)
    }
  }
  const owners = () => {
    const counts = new Map<RegionId, number>()
    for (const { owner: by } of first.view.ranges.list(CITIES)) counts.set(by, (counts.get(by) ?? 0) + 1)
    return Object.fromEntries(counts)
  }
  return { first, serve, clock, cluster, alive, seconds, owners, [Symbol.asyncDispose]: () => stack.disposeAsync() }
}

const taking = (term: bigint) => takeoverOperation(EAST, term)

describe('the failover controller', () => {
  it('takes nothing until another region confirms the silence, and records which one did', async () => {
    await using w = await world(1)
    await w.first.stop()
    let isConfirmed = false
    await w.serve('b', {
      askAboutSilence: () => (isConfirmed ? Promise.resolve() : Promise.reject(new MeridianError('REGION_BUSY', 'no'))),
    })
    await w.seconds(10)
    w.alive.delete(EAST)
    await w.seconds(20)
    expect(w.owners()).toEqual({ [EAST]: 1 })
    isConfirmed = true
    await w.seconds(2)
    expect(w.owners()).toEqual({ [WEST]: 1 })
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({
      note: expect.stringContaining(`${SOUTH} confirms it`),
    })
  })

  it.each([70, 150, 236, 330])(
    'takes 400 ranges two round trips of %d ms after the end of the wait',
    async (tripMs) => {
      await using w = await world(400)
      await w.first.stop()
      const trip = () => w.clock.sleep(tripMs)
      const { store, view, events } = await w.serve('b', { askAboutSilence: trip })
      const [txn, list] = [store.txn.bind(store), store.list.bind(store)]
      store.txn = (...all) => trip().then(() => txn(...all))
      store.list = (...all) => trip().then(() => list(...all))
      await w.seconds(10)
      w.alive.delete(EAST)
      let takenMs = 0
      view.subscribe((ranges) => void (ranges.length > 0 && (takenMs = w.clock.nowMs())))
      await w.seconds(14)
      Object.assign(store, { txn, list })
      await w.seconds(1)
      expect(w.owners()).not.toHaveProperty(EAST)
      const { localMs, waitedMs } = events.find(({ kind }) => kind === 'take.commit') ?? expect.unreachable()
      const began = events.findLast((each) => each.region === EAST && each.localMs <= localMs - waitedMs)
      expect(Math.floor((4 * (takenMs - (began?.localMs ?? 0) - waitMsOf(9000))) / tripMs) / 4).toBe(2)
    },
  )

  it('takes over the ranges of a silent region in batches, and records the reason in the journal', async () => {
    await using w = await world(100)
    await w.seconds(10)
    expect(w.first.authority.isElected).toBe(true)
    w.alive.delete(EAST)
    await w.seconds(7)
    expect(w.owners()).toEqual({ [EAST]: 100 })
    await w.seconds(4)
    expect(w.owners()).toEqual({ [WEST]: 100 })
    const range = w.first.service.lookupLocal(CITIES, keyOfText('x'))
    expect(range).toMatchObject({ generation: 5n, standbys: [SOUTH, EAST], status: 'vacant' })
    expect(range.operation).toMatch(/^takeover:us-east:2:/)
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({
      phase: 'done',
      authority: 'a:1',
      ranges: 100,
      left: 0,
      forced: false,
      note: expect.stringMatching(/^us-east did not renew its lease \(counter 5\) for 9\d{3} ms/),
      plan: '100 to eu-west, its first standby',
    })
    const [observed, committed] = ['take.observe', 'take.commit'].map((kind) =>
      w.first.events.findLast(
        (event) =>
          event.kind === kind && event.region === EAST && event.term === 1n + (kind === 'take.commit' ? 1n : 0n),
      ),
    )
    expect(committed?.counter).toBe(observed?.counter)
    expect((committed?.localMs ?? 0) - (observed?.localMs ?? 0)).toBeGreaterThanOrEqual(waitMsOf(9000))
  })

  it('gives a region that returns its new term and the ranges that were not taken over', async () => {
    await using w = await world(3, EAST, [])
    await w.seconds(6)
    const agent = w.alive.get(EAST)
    w.alive.delete(EAST)
    await w.seconds(14)
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({ phase: 'done', left: 3, ranges: 0 })
    if (agent === undefined) throw new Error('an agent')
    w.alive.set(EAST, agent)
    await w.seconds(2)
    const { rangeId, generation } = w.first.service.lookupLocal(CITIES, keyOfText('x'))
    expect(agent.record).toMatchObject({ term: 2n, status: 'live' })
    expect(agent.confirm([{ rangeId, generation }]).confirmed).toHaveLength(1)
  })

  it('is replaced by a server that has watched the leases too, so the takeover is not delayed', async () => {
    await using w = await world(5)
    const second = await w.serve('b')
    await w.seconds(6)
    w.alive.delete(EAST)
    await w.seconds(3)
    await w.first.stop()
    await w.seconds(9)
    expect(second.authority.isElected).toBe(true)
    expect(w.owners()).toEqual({ [WEST]: 5 })
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({ authority: 'b:1', phase: 'done' })
  })

  it('changes nothing after it lost its election, even if it does not know that yet', async () => {
    await using w = await world(5)
    await w.seconds(6)
    w.alive.delete(EAST)
    await w.seconds(6)
    let deposed: bigint | undefined
    w.first.store.faults.decide = (call) => {
      if (call.kind !== 'txn' || !call.txn.operations.some(({ key }) => key === '/region/us-east')) return undefined
      if (deposed !== undefined) return undefined
      // The election key is deleted while the transaction is in flight.
      const [key] = w.cluster.history.list(electionPrefix(AUTHORITY_ROLE), w.cluster.revision)
      if (key === undefined) throw new Error('nobody is elected')
      deposed = key.createRevision
      w.cluster.apply({ guards: [], operations: [{ kind: 'delete', key: key.key }] })
      return undefined
    }
    await w.seconds(6)
    const entry = w.first.view.journal.get(taking(2n))
    if (entry?.kind !== 'takeover') throw new Error('elected again it goes on')
    expect(entry.elect).toBeGreaterThan(deposed ?? entry.elect)
    expect(w.first.events.filter(({ kind }) => kind === 'take.commit')).toHaveLength(1)
    expect(w.owners()).toEqual({ [WEST]: 5 })
  })

  it('does not count a region as silent while G does not answer', async () => {
    await using w = await world(5)
    await w.seconds(6)
    w.first.store.faults.isolate('unavailable')
    const agents = new Map(w.alive)
    w.alive.clear()
    await w.seconds(60)
    w.first.store.faults.heal()
    for (const [region, agent] of agents) w.alive.set(region, agent)
    await w.seconds(30)
    expect(w.owners()).toEqual({ [EAST]: 5 })
    expect([...w.first.view.journal.values()]).toEqual([])
  })

  it('shows no region as late once it has caught up after a time without G', async () => {
    await using w = await world(1)
    const { authority, store, signal } = w.first
    const verdicts = () => authority.regions().map(({ verdict }) => verdict)
    await w.seconds(2)
    store.faults.isolate('unavailable')
    const caughtUp = authority.catchUp(signal).then(verdicts)
    await w.clock.advance(6000)
    expect(verdicts()).toEqual(['late', 'late', 'late'])
    expect(authority.regions().map(({ provenVerdict }) => provenVerdict)).toEqual(['renewing', 'renewing', 'renewing'])
    store.faults.heal()
    await w.clock.advance(1000)
    expect(await caughtUp).toEqual(['renewing', 'renewing', 'renewing'])
  })

  it('records why it takes nothing over when more than one region is silent', async () => {
    await using w = await world(5)
    await w.seconds(6)
    const agent = w.alive.get(SOUTH)
    w.alive.delete(EAST)
    w.alive.delete(SOUTH)
    await w.seconds(20)
    expect(w.owners()).toEqual({ [EAST]: 5 })
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({
      phase: 'braked',
      note: expect.stringContaining('2 of 3 regions do not renew (ap-southeast, us-east)'),
    })
    expect(w.first.authority.regions().find(({ region }) => region === EAST)).toMatchObject({ verdict: 'overdue' })
    if (agent !== undefined) w.alive.set(SOUTH, agent)
    await w.seconds(5)
    expect(w.owners()).toEqual({ [WEST]: 5 })
  })

  it('takes nothing over from the moment when its own region is removed', async () => {
    await using w = await world(5)
    const { store, signal } = w.first
    await registerRegion(store, { region: WEST, displayName: 'West', servers: [] }, signal)
    await w.seconds(6)
    w.alive.delete(EAST)
    let tried = 0
    store.faults.decide = (call) => {
      if (call.kind !== 'txn' || !call.txn.operations.some(({ key }) => key.startsWith('/journal/takeover')))
        return undefined
      tried += 1
      const bar = { reason: '', poweredOff: false }
      const barred = encodeRegionLease({ term: 2n, counter: 9n, status: 'barred', leaseMs: 9000, bar })
      const operations = [
        { kind: 'delete', key: memberKey(WEST) },
        { kind: 'put', key: regionLeaseKey(WEST), value: barred },
      ] as const
      w.cluster.apply({ guards: [], operations })
      w.alive.delete(WEST)
      return undefined
    }
    await w.seconds(40)
    expect(tried).toBe(1)
    expect(w.first.authority.regions().find(({ region }) => region === EAST)?.record.status).toBe('live')
    expect(w.owners()).toEqual({ [EAST]: 5 })
  })

  it('continues a takeover after a transaction with an unknown outcome', async () => {
    await using w = await world(5)
    await w.seconds(6)
    w.alive.delete(EAST)
    let lost = 0
    w.first.store.faults.decide = (call) => {
      if (call.kind !== 'txn' || !call.txn.operations.some(({ key }) => key.startsWith('/journal/takeover')))
        return undefined
      lost += 1
      return lost === 1 ? 'unknown-after' : lost === 2 ? 'unknown-before' : undefined
    }
    await w.seconds(20)
    expect(lost).toBeGreaterThan(2)
    expect(w.owners()).toEqual({ [WEST]: 5 })
  })

  it.each([
    { fate: 'commits but ends in an error', commits: true, by: 'a:1' },
    { fate: 'fails', commits: false, by: 'a:1' },
    { fate: 'fails, and another server goes on', commits: false, by: 'b:1' },
  ])('counts each range once if a batch $fate', async ({ commits, by }) => {
    await using w = await world(400)
    await w.seconds(6)
    await w.serve('b')
    const { service } = w.first
    const mutate = service.mutate.bind(service)
    let failing: string | undefined
    service.mutate = async (...call) => {
      if (call[0] !== (failing ??= call[0])) return mutate(...call)
      if (commits) await mutate(...call)
      await w.clock.sleep(100)
      if (by === 'a:1') service.mutate = mutate
      else void w.first.stop()
      throw new MeridianError('OUTCOME_UNKNOWN', 'no answer')
    }
    w.alive.delete(EAST)
    await w.seconds(20)
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({ phase: 'done', ranges: 400, left: 0, authority: by })
  })

  it.each(['started later', 'missed the commits'])('goes on from the stored count if it has %s', async (how) => {
    await using w = await world(400)
    await w.seconds(6)
    const cut = how === 'missed the commits' ? await w.serve('b') : undefined
    cut?.store.faults.isolate()
    const { service } = w.first
    const mutate = service.mutate.bind(service)
    let batches = 0
    service.mutate = async (...call) => {
      if ((batches += 1) === 1) return mutate(...call)
      await w.clock.sleep(100, call[2])
      throw new MeridianError('UNAVAILABLE', 'no answer')
    }
    w.alive.delete(EAST)
    await w.seconds(14)
    expect(Object.keys(w.owners())).toHaveLength(2)
    await w.first.stop()
    w.cluster.compact(w.cluster.revision)
    if (cut === undefined) await w.serve('b')
    else cut.store.faults.heal()
    await w.seconds(20)
    expect(w.first.view.journal.get(taking(2n))).toMatchObject({ phase: 'done', ranges: 400, authority: 'b:1' })
  })
})
