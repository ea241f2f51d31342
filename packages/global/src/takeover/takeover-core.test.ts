import { regionId, waitMsOf } from '@meridian/topology'
import type { OperationId, RangeDescriptor, RegionId, Revision } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { describe, expect, it } from 'vitest'
import type { JournalEntry, TakeoverEntry } from '../journal/journal.ts'
import { takeoverOperation } from '../journal/journal.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'
import { forecastLoss, initialTakeover, step, TAKEOVER_TIMING } from './takeover-core.ts'
import type { TakeoverEffect, TakeoverState, TakeoverWorld } from './takeover-core.ts'

const LEASE_MS = 9000
const waitMs = waitMsOf(LEASE_MS)
const { coolDownMs } = TAKEOVER_TIMING
const [US, EU, AP] = ['us', 'eu', 'ap'].map(regionId) as [RegionId, RegionId, RegionId]
/** At the site of `us`. */
const US2 = regionId('us2')

const range = (id: number, owner: RegionId, ...standbys: RegionId[]): RangeDescriptor =>
  rangeSample(id, { owner, standbys })

/**
 * A G that the test drives step by step, with its failover controller. Every region of `alive` renews before each look.
 */
class Scene {
  state: TakeoverState = initialTakeover(TAKEOVER_TIMING)
  nowMs = 0
  raftTerm = 1n
  revision = 100n
  readonly alive: Set<RegionId>
  readonly leases = new Map<RegionId, { record: RegionLeaseRecord; modRevision: Revision }>()
  ranges: RangeDescriptor[] = [range(1, US, EU, AP), range(2, EU, AP), range(3, US, AP)]
  readonly drained = new Set<RegionId>()
  readonly removed = new Set<RegionId>()
  unreadableHolds: string[] = []
  readonly journal = new Map<OperationId, JournalEntry>()

  constructor(...regions: RegionId[]) {
    this.alive = new Set(regions)
    for (const region of regions) this.put(region, { term: 1n, counter: 1n, status: 'live', leaseMs: LEASE_MS })
  }

  put(region: RegionId, record: RegionLeaseRecord): void {
    this.revision += 1n
    this.leases.set(region, { record, modRevision: this.revision as Revision })
  }

  get world(): TakeoverWorld {
    return {
      viewRevision: this.revision as Revision,
      ranges: this.ranges,
      drained: this.drained,
      removed: this.removed,
      siteOf: (region) => (region === US2 ? US : region),
      holds: new Map(),
      unreadableHolds: this.unreadableHolds,
      journal: this.journal,
      standbyFacts: () => ({ hasPage: true }),
      importance: () => 0,
    }
  }

  /** One look. Its effects are returned, not carried out. */
  look(afterMs = 500): TakeoverEffect[] {
    this.nowMs += afterMs
    for (const region of this.alive) {
      const before = this.leases.get(region)?.record ?? { term: 1n, counter: 0n }
      this.put(region, { term: before.term, counter: before.counter + 1n, status: 'live', leaseMs: LEASE_MS })
    }
    const { nowMs, raftTerm, world } = this
    const leases = new Map(this.leases)
    return this.tell({ kind: 'observed', nowMs, wallMs: nowMs, raftTerm, leases, world })
  }

  tell(event: Parameters<typeof step>[1]): TakeoverEffect[] {
    const [state, effects] = step(this.state, event)
    this.state = state
    return effects.filter(({ kind }) => kind !== 'wait-started')
  }

  /** Looks again and again for `ms`. Stops at the first effect. */
  pass(ms: number): TakeoverEffect[] {
    for (const untilMs = this.nowMs + ms; this.nowMs < untilMs;) {
      const effects = this.look()
      if (effects.length > 0) return effects
    }
    return []
  }
}

function elected(...regions: RegionId[]): Scene {
  const scene = new Scene(...regions)
  scene.tell({ kind: 'elected' })
  expect(scene.pass(20_000)).toEqual([])
  return scene
}

/** `us` has stopped renewing, and its authority was taken. */
function taken(): Scene {
  const s = elected(US, EU, AP)
  s.alive.delete(US)
  expect(s.pass(waitMs + 500)).toMatchObject([{ kind: 'declare', region: US }])
  s.put(US, { term: 2n, counter: s.leases.get(US)?.record.counter ?? 0n, status: 'silent', leaseMs: LEASE_MS })
  s.tell({ kind: 'settled', region: US, revision: s.revision as Revision })
  return s
}

describe('the failover controller, when a region is silent', () => {
  it('ends the term of the region after W_R, and compares the last renewal that it watched', () => {
    const s = elected(US, EU, AP)
    s.alive.delete(US)
    const { modRevision, record } = s.leases.get(US) ?? {}
    // The last look saw the last renewal. Nothing happens until W_R after it.
    expect(s.pass(waitMs - 500)).toEqual([])
    const [effect] = s.pass(1000)
    const next = { term: 2n, counter: record?.counter, status: 'silent', leaseMs: LEASE_MS }
    expect(effect).toMatchObject({ kind: 'declare', region: US, modRevision, term: 2n, next })
    expect(s.look(), 'the controller requests this once').toEqual([])
    s.tell({ kind: 'settled', region: US, revision: undefined })
    expect(s.look(), 'the controller requests it again after the first attempt failed').toMatchObject([
      { kind: 'declare' },
    ])
  })

  it.each<[string, (s: Scene) => void]>([
    ['a failed read', (s) => s.tell({ kind: 'troubled' })],
    ['an election in etcd', (s) => void (s.raftTerm += 1n)],
    ['a gap between reads', (s) => void s.look(2001)],
    ['a renewal', (s) => s.put(US, { term: 1n, counter: 99n, status: 'live', leaseMs: LEASE_MS })],
  ])('starts its wait again after %s', (_, interrupt) => {
    const s = elected(US, EU, AP)
    s.alive.delete(US)
    s.pass(waitMs - 1500)
    interrupt(s)
    expect(s.pass(waitMs - 500)).toEqual([])
    expect(s.pass(3000)).toMatchObject([{ kind: 'declare', region: US }])
  })

  it('does not wait again after its own election, because it has watched the leases before', () => {
    const s = new Scene(US, EU, AP)
    s.pass(5000)
    s.alive.delete(US)
    expect(s.pass(waitMs + 1000), 'a server that is not elected does nothing').toEqual([])
    s.tell({ kind: 'elected' })
    expect(s.look()).toMatchObject([{ kind: 'declare', region: US }])
  })

  it('does not count regions that were removed for good', () => {
    const s = elected(US, EU, AP, regionId('sa'), regionId('af'))
    for (const gone of ['sa', 'af'].map(regionId)) {
      s.alive.delete(gone)
      s.put(gone, { term: 2n, counter: 1n, status: 'barred', leaseMs: LEASE_MS, bar: { reason: '', poweredOff: true } })
      s.removed.add(gone)
    }
    s.look()
    s.alive.delete(US)
    expect(s.pass(waitMs)).toMatchObject([{ kind: 'declare', region: US }])
  })

  it('takes nothing over if a second region is silent too, because the store may be the cause', () => {
    const s = elected(US, EU, AP)
    s.alive.delete(US)
    s.pass(2000)
    s.alive.delete(AP)
    expect(s.pass(waitMs)).toMatchObject([{ kind: 'tell', region: US, phase: 'braked', term: 2n }])
    s.tell({ kind: 'settled', region: US, revision: 1n as Revision })
    expect(s.pass(waitMs)).toMatchObject([{ kind: 'tell', region: AP, phase: 'braked' }])
    s.tell({ kind: 'settled', region: AP, revision: 1n as Revision })
    expect(s.pass(20_000), 'the reason is recorded once').toEqual([])
    s.alive.add(AP)
    expect(s.pass(1000), 'one silent region of three is taken over again').toMatchObject([
      { kind: 'declare', region: US },
    ])
  })
})

it('one silent region of two is taken over too', () => {
  const s = elected(US, EU)
  s.alive.delete(US)
  expect(s.pass(waitMs + 500)).toMatchObject([{ kind: 'declare', region: US }])
})

describe('the ranges of a silent region', () => {
  it('go to the first standby that can take them', () => {
    const [effect] = taken().look()
    expect(effect).toMatchObject({
      kind: 'take',
      region: US,
      term: 2n,
      forced: false,
      left: 0,
      batches: [
        {
          takes: [
            { rangeId: 1, target: EU },
            { rangeId: 3, target: AP },
          ],
        },
      ],
    })
  })

  it('are taken over by the next elected controller without another wait', () => {
    const s = taken()
    s.tell({ kind: 'deposed' })
    expect(s.pass(5000)).toEqual([])
    s.tell({ kind: 'elected' })
    s.raftTerm += 1n
    expect(s.look()).toMatchObject([{ kind: 'take', region: US }])
  })

  it('are not taken over twice if the view does not show the first takeover yet', () => {
    const s = taken()
    expect(s.look()).toMatchObject([{ kind: 'take' }])
    s.tell({ kind: 'settled', region: US, revision: (s.revision + 1000n) as Revision })
    expect(s.look()).toEqual([])
  })

  it('are not moved while every standby is drained or silent', () => {
    const s = taken()
    s.ranges = [range(1, US, EU, AP)]
    s.drained.add(EU)
    s.alive.delete(AP)
    s.put(AP, { term: 5n, counter: 7n, status: 'silent', leaseMs: LEASE_MS })
    expect(s.look()).toMatchObject([{ kind: 'tell', left: 1, plan: '1 left: eu is drained, ap is silent itself' }])
  })

  it('go to a standby that returned a short time ago only if there is no other one', () => {
    const s = taken()
    s.ranges = []
    s.alive.delete(EU)
    s.put(EU, { term: 5n, counter: 7n, status: 'silent', leaseMs: LEASE_MS })
    s.look()
    s.alive.add(EU)
    s.ranges = [range(1, US, EU), range(2, US, EU, AP)]
    const takes = (first: RegionId, second: RegionId) => [{ takes: [{ target: first }, { target: second }] }]
    expect(s.look()).toMatchObject([
      {
        kind: 'take',
        batches: takes(EU, AP),
        plan: '1 to eu, its first standby, although it has only just returned; 1 to ap, eu has only just returned',
      },
    ])
    s.tell({ kind: 'settled', region: US, revision: undefined })
    expect(s.look(coolDownMs)).toMatchObject([{ kind: 'take', batches: takes(EU, EU) }])
  })

  it('call for a person when only an operator can move the ranges that are left', () => {
    const s = taken()
    s.ranges = [{ ...range(1, US, EU), failover: 'manual' }]
    expect(s.look()).toMatchObject([
      { kind: 'tell', phase: 'braked', forPerson: 1, left: 1, plan: '1 left: fails over by hand only' },
    ])
  })

  it('are not moved while a budget hold cannot be read, because their owner may still use that budget', () => {
    const s = taken()
    s.unreadableHolds = ['/budget-hold/x']
    expect(s.look()).toMatchObject([{ kind: 'tell', phase: 'braked', note: expect.stringContaining('/budget-hold/x') }])
    s.tell({ kind: 'settled', region: US, revision: s.revision as Revision })
    s.unreadableHolds = []
    expect(s.look()).toMatchObject([{ kind: 'take', region: US }])
  })

  it('stay in the region if it returns before they are taken over', () => {
    const s = taken()
    s.journal.set(takeoverOperation(US, 2n), entry(US, 2n, 'taking'))
    s.alive.add(US)
    expect(s.look()).toMatchObject([{ kind: 'tell', region: US, term: 2n, phase: 'stopped', left: 2 }])
  })
})

describe('the forecast for a region that still renews', () => {
  const forecast = (s: Scene) => forecastLoss(s.state, US, s.world, s.nowMs)

  it('is what happens when it stops', () => {
    const s = elected(US, EU, AP)
    s.nowMs += 400
    const told = forecast(s)
    expect(told).toMatchObject({ waitMs: waitMs - 400, brake: undefined })
    s.alive.delete(US)
    expect(s.pass(waitMs + 500)).toMatchObject([{ kind: 'declare', region: US }])
    s.put(US, { term: 2n, counter: 1n, status: 'silent', leaseMs: LEASE_MS })
    s.tell({ kind: 'settled', region: US, revision: s.revision as Revision })
    expect(s.look()).toMatchObject([{ kind: 'take', batches: told?.plan.batches, plan: told?.plan.note }])
    expect(forecast(s)?.waitMs, 'its authority was taken').toBe(0)
  })

  it('is that the brake will hold while another region is silent', () => {
    const s = elected(US, EU, AP)
    s.alive.delete(AP)
    s.pass(waitMs / 2 + 500)
    expect(forecast(s)?.brake).toContain('2 of 3 regions do not renew (us, ap)')
    s.unreadableHolds = ['/budget-hold/x']
    s.alive.add(AP)
    s.look()
    expect(forecast(s)?.brake).toContain('/budget-hold/x')
  })

  it('tells what only an operator can have taken over', () => {
    const s = elected(US, EU, AP)
    s.ranges = [{ ...range(1, US, EU), failover: 'manual', budgetMs: 60_000 }]
    expect(forecast(s)).toMatchObject({ plan: { left: 1 }, byHand: { left: 0 } })
  })

  it('does not exist for a region that never had a lease', () => {
    const s = elected(US, EU)
    expect(forecastLoss(s.state, AP, s.world, s.nowMs)).toBeUndefined()
  })
})

describe('the ranges of a barred region', () => {
  const bar = (poweredOff: boolean): RegionLeaseRecord => ({
    term: 2n,
    counter: 50n,
    status: 'barred',
    leaseMs: LEASE_MS,
    bar: { reason: 'drill', poweredOff },
  })

  it('stay there for W_R, even if etcd has an election meanwhile, and are then taken over', () => {
    const s = elected(US, EU, AP)
    s.alive.delete(US)
    s.put(US, bar(false))
    expect(s.pass(waitMs / 2)).toEqual([])
    s.raftTerm += 1n
    expect(s.pass(waitMs / 2 - 500)).toEqual([])
    expect(s.pass(1500)).toMatchObject([{ kind: 'take', region: US, forced: true, term: 2n }])
  })

  it('are listed in the journal with the reason of the wait and its length', () => {
    const s = elected(US, EU, AP)
    s.alive.delete(US)
    s.ranges = [{ ...range(1, US, EU), failover: 'manual', budgetMs: 60_000 }]
    const known = { ...entry(US, 2n, 'taking'), left: 1, note: 'an operator revoked the lease of us' }
    s.journal.set(takeoverOperation(US, 2n), known)
    s.put(US, bar(false))
    const plan = 'waits for the lease of us to end, 9.4 s after its last renewal'
    expect(s.look()).toMatchObject([{ kind: 'tell', phase: 'taking', left: 1, note: known.note, plan }])
    s.tell({ kind: 'settled', region: US, revision: s.revision as Revision })
    s.journal.set(takeoverOperation(US, 2n), { ...known, plan })
    expect(s.pass(waitMs + 1000)).toMatchObject([
      {
        kind: 'tell',
        left: 1,
        plan: '1 left: waits for the budget of its owner to end, 61.5 s after its last renewal, or for --powered-off',
      },
    ])
  })

  it('are taken over at once if the region is attested to be off, also those with manual failover', () => {
    const s = elected(US, EU, AP)
    s.alive.delete(US)
    s.ranges = [{ ...range(1, US, EU), failover: 'manual', budgetMs: 3_600_000 }]
    s.put(US, bar(true))
    expect(s.look()).toMatchObject([{ kind: 'take', region: US, forced: true, left: 0 }])
  })
})

function entry(region: RegionId, term: bigint, phase: 'taking' | 'braked'): TakeoverEntry {
  return {
    kind: 'takeover',
    operation: takeoverOperation(region, term),
    region,
    term,
    authority: 'here:1',
    elect: 1n as Revision,
    counter: 1n,
    waitedMs: waitMs,
    forced: false,
    observedWallMs: 0,
    updatedWallMs: 0,
    ranges: 0,
    left: 0,
    phase,
    note: '',
  }
}

describe('the failover controller, when two regions share a site', () => {
  it('takes both over when the site is lost, although they are most of the regions', () => {
    const s = elected(US, US2, EU)
    for (const region of [US, US2]) s.alive.delete(region)
    expect(s.pass(waitMs + 500)).toMatchObject([US, US2].map((region) => ({ kind: 'declare', region })))
  })

  it('still suspects a partition when regions of two sites are silent', () => {
    const s = elected(US, US2, EU, AP)
    for (const region of [US2, EU]) s.alive.delete(region)
    expect(s.pass(waitMs + 500)).toMatchObject([{ phase: 'braked' }, { phase: 'braked' }])
  })
})
