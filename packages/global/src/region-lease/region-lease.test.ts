import { silentLogger } from '@meridian/loop'
import { ManualClock } from '@meridian/loop/testing'
import { MemoryCluster } from '@meridian/store/memory'
import { generation, keyOfText, regionLeaseKey, waitMsOf } from '@meridian/topology'
import type { Revision } from '@meridian/topology'
import { describe, expect, it, test, vi } from 'vitest'
import { RegionAgent } from './region-agent.ts'
import { decodeRegionLease, encodeRegionLease, passedOn, RegionLease, renewed } from './region-lease.ts'
import type { RegionLeaseRecord } from './region-lease.ts'
import { openSettings, readSettings, writeSettings } from '../settings/settings-store.ts'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'

const revision = (value: number) => BigInt(value) as Revision

describe('RegionLease', () => {
  it('counts from the time when the acknowledged renewal was sent', () => {
    const lease = new RegionLease()
    expect(lease.remainingMs(0)).toBe(0)
    lease.renewed({ sentMs: 1000, revision: revision(5), leaseMs: 9000 })
    // However long the answer took, the lease ends 9 s after the renewal was sent.
    expect([3000, 9999, 10_000, 20_000].map((now) => lease.remainingMs(now))).toEqual([7000, 1, 0, 0])
  })

  it('is confirmed for a view only up to the newest renewal that the view includes', () => {
    const lease = new RegionLease()
    lease.renewed({ sentMs: 0, revision: revision(10), leaseMs: 9000 })
    lease.renewed({ sentMs: 2000, revision: revision(20), leaseMs: 9000 })
    expect([9, 10, 19, 20, 99].map((view) => lease.remainingAtMs(3000, revision(view)))).toEqual([
      0, 6000, 6000, 8000, 8000,
    ])
  })
})

test('a stored lease is read as it was written, and damaged ones are refused', () => {
  const records: RegionLeaseRecord[] = [
    { term: 1n, counter: 2n, status: 'live', leaseMs: 9000 },
    { term: 1n, counter: 2n, status: 'live', leaseMs: 9000, starting: true },
    { term: 3n, counter: 2n, status: 'silent', leaseMs: 9000 },
    { term: 4n, counter: 2n, status: 'barred', leaseMs: 9000, bar: { reason: 'fire', poweredOff: true } },
  ]
  for (const record of records) expect(decodeRegionLease(encodeRegionLease(record))).toEqual(record)
  for (const text of ['{}', 'null', '{"term":"1","counter":"2"}', '{"term":"1","counter":"2","status":"barred"}']) {
    expect(() => decodeRegionLease(Buffer.from(text)), text).toThrow(/cannot be read/)
  }
})

test("a renewal drops fields of a newer version; a takeover of the region's authority keeps them", () => {
  const text = '{"term":"1","counter":"2","status":"live","leaseMs":9000,"starting":true,"nightLeaseMs":70000}'
  const record = decodeRegionLease(Buffer.from(text))
  const next = renewed(record, { leaseMs: 9000, knownForMs: 0 }, true)
  expect(Buffer.from(encodeRegionLease(next)).toString()).toBe(
    '{"term":"1","counter":"3","status":"live","leaseMs":9000}',
  )
  // The mark `starting` of one server says nothing about the next.
  expect(Buffer.from(encodeRegionLease(passedOn(record, { term: 2n, status: 'silent' }))).toString()).toBe(
    '{"term":"2","counter":"2","status":"silent","leaseMs":9000,"nightLeaseMs":70000}',
  )
})

describe('RegionAgent', () => {
  async function world() {
    const cluster = new MemoryCluster()
    const s = await openGlobalServer(cluster, 'a')
    const clock = new ManualClock()
    const guard = { jumps: 0, cleared: (jumps: number) => jumps === guard.jumps }
    const agent = (serving?: () => boolean) =>
      new RegionAgent({
        ...(serving === undefined ? {} : { serving }),
        region: EAST,
        store: s.store,
        view: s.view,
        clock,
        log: silentLogger,
        leaseMs: 9000,
        guard,
        renewEveryMs: 2000,
      })
    await s.service.mutate(
      nextOperation(),
      { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [WEST] },
      s.signal,
    )
    const putLease = async (record: RegionLeaseRecord) => {
      const value = encodeRegionLease(record)
      const put = { kind: 'put', key: regionLeaseKey(EAST), value } as const
      await s.store.txn({ guards: [], operations: [put] }, s.signal)
      await s.service.catchUp(s.signal)
    }
    const pair = (key = 'x') => {
      const { rangeId, generation: gen } = s.service.lookupLocal(CITIES, keyOfText(key))
      return { rangeId, generation: gen }
    }
    return { s, clock, guard, agent, putLease, pair, [Symbol.asyncDispose]: () => s[Symbol.asyncDispose]() }
  }

  it('confirms only ranges that G showed as its own at or after the renewal', async () => {
    await using w = await world()
    const agent = w.agent()
    await agent.renew(w.s.signal)
    await w.s.service.catchUp(w.s.signal)
    const range = w.s.service.lookupLocal(CITIES, keyOfText('x'))
    const pair = { rangeId: range.rangeId, generation: range.generation }
    const older = { ...pair, generation: generation(range.generation - 1n) }
    expect(agent.confirm([pair, older])).toEqual({ remainingMs: 9000, confirmed: [{ ...pair, remainingMs: 9000 }] })
    await w.s.service.mutate(
      nextOperation(),
      { kind: 'assign', keyspace: CITIES, assignments: [{ start: range.start, owner: WEST, standbys: [] }] },
      w.s.signal,
    )
    await w.s.service.catchUp(w.s.signal)
    // The lease of the region goes on, but the authority over this range has ended.
    expect(agent.confirm([pair])).toEqual({ remainingMs: 9000, confirmed: [] })
  })

  it('shares the region lease with other agents, and a renewal without an answer extends nothing', async () => {
    await using w = await world()
    const [first, second] = [w.agent(), w.agent()]
    await first.renew(w.s.signal)
    await second.renew(w.s.signal)
    await first.renew(w.s.signal)
    expect(first.record).toEqual({ term: 1n, counter: 3n, status: 'live', leaseMs: 9000 })
    await second.renew(w.s.signal)
    await w.clock.advance(8000)
    w.s.store.faults.next('unknown-after')
    await expect(second.renew(w.s.signal)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(second.remainingMs()).toBe(1000)
    await second.renew(w.s.signal)
    expect({ left: second.remainingMs(), record: second.record }).toEqual({
      left: 9000,
      record: { term: 1n, counter: 6n, status: 'live', leaseMs: 9000 },
    })
  })

  it('does not renew while the region cannot write, knows that G answers, and goes on when it can again', async () => {
    await using w = await world()
    let canWrite = true
    const agent = w.agent(() => canWrite)
    await agent.renew(w.s.signal)
    canWrite = false
    await w.clock.advance(9000)
    await agent.renew(w.s.signal)
    expect([agent.remainingMs(), agent.globalAgeMs(), agent.record?.counter]).toEqual([0, 0, 1n])
    await w.putLease({ term: 2n, counter: 1n, status: 'silent', leaseMs: 9000 })
    await agent.renew(w.s.signal)
    canWrite = true
    await agent.renew(w.s.signal)
    expect([agent.remainingMs(), agent.record]).toEqual([
      9000,
      { term: 2n, counter: 2n, status: 'live', leaseMs: 9000 },
    ])
  })

  it('renews once more when it stops, so that a takeover waits from then', async () => {
    await using w = await world()
    const agent = w.agent()
    const stop = new AbortController()
    const running = agent.run(stop.signal)
    await w.clock.advance(1900)
    const { counter } = agent.record ?? { counter: 0n }
    stop.abort()
    await running
    expect([agent.record?.counter, agent.remainingMs()]).toEqual([counter + 1n, 9000])
  })

  it('renews while its server starts, but not if the server before it never came to serve', async () => {
    await using w = await world()
    await w.agent().renew(w.s.signal)
    let serves = false
    const first = w.agent(() => serves)
    await first.renew(w.s.signal)
    await first.renew(w.s.signal)
    expect(first.record).toEqual({ term: 1n, counter: 3n, status: 'live', leaseMs: 9000, starting: true })
    // A server that hangs renews for one lease only.
    await w.clock.advance(9000)
    await first.renew(w.s.signal)
    expect([first.record?.counter, first.remainingMs()]).toEqual([3n, 0])
    // This server stopped before it served. If the next one renewed as well, no region could ever take over.
    const second = w.agent(() => serves)
    await second.renew(w.s.signal)
    expect(second.remainingMs()).toBe(0)
    serves = true
    await second.renew(w.s.signal)
    expect([second.remainingMs(), second.record]).toEqual([
      9000,
      { term: 1n, counter: 4n, status: 'live', leaseMs: 9000 },
    ])
  })

  it('measures the silence of G from the last answered renewal, even if its watch still gets events', async () => {
    await using w = await world()
    const agent = w.agent()
    await agent.renew(w.s.signal)
    await w.clock.advance(2000)
    w.s.store.faults.next('unavailable')
    await expect(agent.renew(w.s.signal)).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await w.s.service.catchUp(w.s.signal)
    expect(agent.globalAgeMs()).toBe(2000)
    await w.putLease({
      term: 2n,
      counter: 1n,
      status: 'barred',
      leaseMs: 9000,
      bar: { reason: 'fire', poweredOff: false },
    })
    await expect(agent.renew(w.s.signal)).rejects.toMatchObject({ code: 'NO_REGION_LEASE' })
    // A refusal is an answer as well.
    expect(agent.globalAgeMs()).toBe(0)
  })

  it('confirms nothing after somebody else raised the term of the region', async () => {
    await using w = await world()
    const agent = w.agent()
    await agent.renew(w.s.signal)
    const value = encodeRegionLease({ term: 2n, counter: 1n, status: 'silent', leaseMs: 9000 })
    await w.s.store.txn({ guards: [], operations: [{ kind: 'put', key: regionLeaseKey(EAST), value }] }, w.s.signal)
    w.s.store.faults.next('unavailable')
    await agent.renew(w.s.signal).catch(() => {})
    expect(agent.remainingMs()).toBe(9000)
    // The first renewal finds the new term and is refused. That ends the leases of the old term. The second renewal is
    // lost.
    let renewals = 0
    w.s.store.faults.decide = ({ kind }) => (kind === 'txn' && ++renewals === 2 ? 'unknown-before' : undefined)
    await expect(agent.renew(w.s.signal)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
    expect(agent.remainingMs()).toBe(0)
    await agent.renew(w.s.signal)
    expect(agent.record).toEqual({ term: 2n, counter: 2n, status: 'live', leaseMs: 9000 })
  })

  it('stops confirming ranges when its view shows a new term, even before the next renewal', async () => {
    await using w = await world()
    const agent = w.agent()
    await agent.renew(w.s.signal)
    await w.s.service.catchUp(w.s.signal)
    const pair = w.pair()
    expect(agent.confirm([pair]).confirmed).toHaveLength(1)
    await w.putLease({ term: 2n, counter: 1n, status: 'silent', leaseMs: 9000 })
    expect(agent.confirm([pair])).toEqual({ remainingMs: 0, confirmed: [] })
  })

  it('does not renew while the region is barred, and renews again after the bar is lifted', async () => {
    await using w = await world()
    const agent = w.agent()
    await agent.renew(w.s.signal)
    await w.putLease({
      term: 2n,
      counter: 1n,
      status: 'barred',
      leaseMs: 9000,
      bar: { reason: 'fire drill', poweredOff: false },
    })
    for (let i = 0; i < 2; i += 1) {
      await expect(agent.renew(w.s.signal)).rejects.toMatchObject({
        code: 'NO_REGION_LEASE',
        message: 'an operator has fenced the region: fire drill',
      })
    }
    expect(agent.remainingMs()).toBe(0)
    await w.putLease({ term: 2n, counter: 2n, status: 'live', leaseMs: 9000 })
    await agent.renew(w.s.signal)
    expect(agent.record).toEqual({ term: 2n, counter: 3n, status: 'live', leaseMs: 9000 })
    expect(agent.remainingMs()).toBe(9000)
  })

  it('confirms a range for the length of its budget, and only that range (G5)', async () => {
    await using w = await world()
    const agent = w.agent()
    const split = { kind: 'split', keyspace: CITIES, at: [keyOfText('M')] } as const
    await w.s.service.mutate(nextOperation(), split, w.s.signal)
    const policy = { kind: 'set-policy', keyspace: CITIES, start: keyOfText('M'), failover: 'manual' } as const
    await w.s.service.mutate(nextOperation(), { ...policy, budgetMs: 60_000 }, w.s.signal)
    await agent.renew(w.s.signal)
    await w.s.service.catchUp(w.s.signal)
    const [cheap, bought] = [w.pair('A'), w.pair('Z')]
    await w.clock.advance(5000)
    expect(agent.confirm([cheap, bought])).toEqual({
      remainingMs: 4000,
      confirmed: [
        { ...cheap, remainingMs: 4000 },
        { ...bought, remainingMs: 55_000 },
      ],
    })
    await w.clock.advance(5000)
    expect(agent.confirm([cheap, bought])).toEqual({ remainingMs: 0, confirmed: [{ ...bought, remainingMs: 50_000 }] })
    await w.clock.advance(50_000)
    expect(agent.confirm([cheap, bought])).toEqual({ remainingMs: 0, confirmed: [] })
  })

  it('uses a new lease length from the commit that changed it, and records the longest lease that may still run', async () => {
    await using w = await world()
    const [first, second] = [w.agent(), w.agent()]
    const told = { regionLeaseMs: 9000, nodeLeaseMs: 6000, maxClockOffsetMs: 500, moratorium: false }
    await openSettings(w.s.store, told, w.s.signal)
    const before = await readSettings(w.s.store, w.s.signal)
    await first.renew(w.s.signal)
    const longer = await writeSettings(w.s.store, before, { regionLeaseMs: 60_000 }, w.s.signal)
    // The view does not show the new settings yet, so the renewal is refused and gets them.
    await first.renew(w.s.signal)
    expect([first.remainingMs(), first.record?.leaseMs]).toEqual([60_000, 60_000])
    await writeSettings(w.s.store, longer, { regionLeaseMs: 5000 }, w.s.signal)
    await second.renew(w.s.signal)
    expect([second.remainingMs(), second.record?.leaseMs]).toEqual([5000, 60_000])
    await w.clock.advance(waitMsOf(60_000) - 1)
    await second.renew(w.s.signal)
    expect(second.record?.leaseMs).toBe(60_000)
    await w.clock.advance(1)
    await second.renew(w.s.signal)
    expect(second.record?.leaseMs).toBe(5000)
  })

  it.each<[string, Partial<RegionLeaseRecord>]>([
    ['is fenced', { status: 'barred', bar: { reason: 'fire', poweredOff: true } }],
    ['cannot write', { starting: true }],
  ])('ends the suspicion after a jump without a lease, if its region %s', async (_, state) => {
    await using w = await world()
    await w.putLease({ term: 2n, counter: 1n, status: 'live', leaseMs: 9000, ...state })
    const agent = w.agent(() => state.starting !== true)
    const renew = () => agent.renew(w.s.signal).catch(() => {})
    await renew()
    const cleared = vi.spyOn(w.guard, 'cleared')
    const sentBefore = renew()
    w.guard.jumps += 1
    await sentBefore
    expect(cleared).not.toHaveReturnedWith(true)
    await renew()
    expect(cleared).toHaveReturnedWith(true)
    expect(agent.remainingMs()).toBe(0)
  })

  it('gets no lease from a renewal that was sent before a clock jumped', async () => {
    await using w = await world()
    const agent = w.agent()
    await agent.renew(w.s.signal)
    expect(agent.remainingMs()).toBe(9000)
    agent.clockJumped()
    expect(agent.remainingMs()).toBe(0)
    const sentBefore = agent.renew(w.s.signal)
    w.guard.jumps += 1
    await sentBefore
    expect(agent.remainingMs()).toBe(0)
    await agent.renew(w.s.signal)
    expect(agent.remainingMs()).toBe(9000)
  })
})
