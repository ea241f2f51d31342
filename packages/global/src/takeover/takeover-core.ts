import { formatMs, isPartition, waitMsOf } from '@meridian/topology'
import type { OperationId, RangeDescriptor, RangeId, RegionId, Revision, SiteOf } from '@meridian/topology'
import { isHeld } from '../region-lease/budget-hold.ts'
import type { BudgetHold } from '../region-lease/budget-hold.ts'
import { hasEnded, takeoverOperation } from '../journal/journal.ts'
import type { JournalEntry, TakeoverEntry, TakeoverPhase } from '../journal/journal.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'
import { passedOn, usualLeaseMsOf } from '../region-lease/region-lease.ts'
import { NOTHING_WATCHED, verdictOf, watchLeases } from './lease-watch.ts'
import type { LeaseLook, LeaseSeen, LeaseWatch, LeaseWatches } from './lease-watch.ts'
import { planTakes } from './takeover-plan.ts'
import type { Batch, StandbyFacts, TakePlan, TakeRight, TakeWorld } from './takeover-plan.ts'

export interface TakeoverTiming {
  readonly lookEveryMs: number
  /** Silence counts only while G answered linearizable reads with smaller gaps than this. */
  readonly provenGapMsMax: number
  /** How long other standbys are preferred to a region that came back. */
  readonly coolDownMs: number
}

export const TAKEOVER_TIMING: TakeoverTiming = { lookEveryMs: 500, provenGapMsMax: 2000, coolDownMs: 60_000 }

/** What this server has applied of G and knows of the standbys. */
export interface TakeoverWorld {
  readonly viewRevision: Revision
  readonly ranges: readonly RangeDescriptor[]
  readonly drained: ReadonlySet<RegionId>
  /** Regions that an operator removed from the world. Their leases are still there, and nobody waits for them. */
  readonly removed: ReadonlySet<RegionId>
  /** Default: each region is a site of its own. */
  readonly siteOf?: SiteOf
  readonly holds: ReadonlyMap<OperationId, BudgetHold>
  /** Whether the owner of the range has ended the leases that this hold waits for. Default: never. */
  readonly isShortened?: (hold: OperationId, range: RangeDescriptor) => boolean
  /** Default: the newest. */
  readonly clusterVersion?: number
  /** Keys of budget holds that cannot be read. Each may allow some owner to go on writing. */
  readonly unreadableHolds: readonly string[]
  readonly journal: ReadonlyMap<OperationId, JournalEntry>
  /** Present while automatic takeovers are paused; for people. */
  readonly pause?: string | undefined
  readonly standbyFacts: (range: RangeId, region: RegionId) => StandbyFacts
  readonly importance: (range: RangeId) => number
}

export interface TakeoverState extends LeaseWatches {
  readonly timing: TakeoverTiming
  /** This server leads. The others watch too, so that a new leader does not have to wait first. */
  readonly acting: boolean
  /** When this server saw that a region renews again after it had lost its authority. */
  readonly returnedMs: ReadonlyMap<RegionId, number>
  readonly holdsSinceMs: ReadonlyMap<OperationId, number>
  /** Regions with an effect that has not ended. */
  readonly busy: ReadonlySet<RegionId>
  /** An older view does not show the last takes from the region. */
  readonly awaited: ReadonlyMap<RegionId, Revision>
  /** The last journal entry of each region, so that nothing is written twice. */
  readonly told: ReadonlyMap<RegionId, string>
}

export type TakeoverEvent =
  | { readonly kind: 'elected' }
  | { readonly kind: 'deposed' }
  | (LeaseLook & {
      readonly kind: 'observed'
      readonly nowMs: number
      readonly wallMs: number
      readonly world: TakeoverWorld
    })
  /** This server has committed `declare`. That shows the lease as well as a look would, a round trip later. */
  | {
      readonly kind: 'declared'
      readonly region: RegionId
      readonly lease: LeaseSeen
      readonly nowMs: number
      readonly world: TakeoverWorld
    }
  /** A read of G failed. Silence until now proves nothing. */
  | { readonly kind: 'troubled' }
  /** An effect has ended, with or without success. `revision` is that of its last commit. */
  | { readonly kind: 'settled'; readonly region: RegionId; readonly revision: Revision | undefined }

interface OnRegion {
  readonly region: RegionId
  /** Revision of the lease that led to this effect. After a renewal the transaction is refused. */
  readonly modRevision: Revision
  readonly counter: bigint
  readonly term: bigint
  readonly waitedMs: number
  readonly forced: boolean
  /** The reason, for people. */
  readonly note: string
  /** Which regions get ranges, which ranges stay, and why; for people. Absent if that did not change. */
  readonly plan?: string
  /** See `TakePlan.forPerson`. */
  readonly forPerson?: number
}

export type TakeoverEffect =
  /** The wait for this counter begins. */
  | { readonly kind: 'wait-started'; readonly region: RegionId; readonly term: bigint; readonly counter: bigint }
  /** One transaction, which ends the authority of the region's term unless a renewal was committed meanwhile. */
  | (OnRegion & { readonly kind: 'declare'; readonly next: RegionLeaseRecord })
  /** One transaction per batch, as long as the lease is not renewed. */
  | (OnRegion & {
      readonly kind: 'take'
      readonly batches: readonly Batch[]
      readonly left: number
      readonly plannedAt: Revision
    })
  /** Writes only the journal. */
  | (OnRegion & { readonly kind: 'tell'; readonly phase: TakeoverPhase; readonly left: number })
  /** Deletes holds of lowered budgets that have surely run out. */
  | { readonly kind: 'release'; readonly operations: readonly OperationId[] }

export function initialTakeover(timing: TakeoverTiming): TakeoverState {
  return {
    timing,
    acting: false,
    ...NOTHING_WATCHED,
    returnedMs: new Map(),
    holdsSinceMs: new Map(),
    busy: new Set(),
    awaited: new Map(),
    told: new Map(),
  }
}

/** Decides for the failover controller. Pure: it returns what is to be done as effects. */
export function step(state: TakeoverState, event: TakeoverEvent): readonly [TakeoverState, readonly TakeoverEffect[]] {
  switch (event.kind) {
    case 'elected':
      return [{ ...state, acting: true, busy: new Set(), told: new Map() }, []]
    case 'deposed':
      return [{ ...state, acting: false, busy: new Set(), told: new Map() }, []]
    case 'troubled':
      return [{ ...state, provenMs: undefined }, []]
    case 'settled': {
      const busy = new Set(state.busy)
      busy.delete(event.region)
      const awaited = new Map(state.awaited)
      const told = new Map(state.told)
      if (event.revision === undefined) told.delete(event.region)
      else awaited.set(event.region, event.revision)
      return [{ ...state, busy, awaited, told }, []]
    }
    case 'observed':
      return observed(state, event)
    case 'declared': {
      const { region, lease, nowMs } = event
      const renewedMs = state.watches.get(region)?.renewedMs ?? nowMs
      // The state keeps its watch: a look that is on its way may still show the live lease, which would count as a renewal.
      const watches = new Map(state.watches).set(region, { ...lease, sinceMs: nowMs, renewedMs, movedMs: nowMs })
      const effect = decide({ ...state, watches }, region, event)
      if (effect?.kind === 'take') return [state, [effect]]
      return step(state, { kind: 'settled', region, revision: lease.modRevision })
    }
  }
}

type Observed = Extract<TakeoverEvent, { kind: 'observed' }>

function observed(before: TakeoverState, event: Observed): readonly [TakeoverState, readonly TakeoverEffect[]] {
  const { nowMs, world } = event
  const leases = watchLeases(before, event, nowMs, before.timing.provenGapMsMax)
  const effects: TakeoverEffect[] = []
  const returnedMs = new Map(before.returnedMs)
  for (const [region, watch] of leases.watches) {
    const { term, counter, status } = watch.record
    const earlier = before.watches.get(region)
    if (watch !== earlier) effects.push({ kind: 'wait-started', region, term, counter })
    if (status !== 'live') returnedMs.delete(region)
    else if (earlier !== undefined && earlier.record.status !== 'live') returnedMs.set(region, nowMs)
    else if (earlier === undefined) {
      const agoMs = returnedAgoMs(world.journal, region, term, event.wallMs)
      if (agoMs !== undefined) returnedMs.set(region, nowMs - agoMs)
    }
  }
  const holdsSinceMs = new Map(
    [...world.holds.keys()].map((operation) => [operation, before.holdsSinceMs.get(operation) ?? nowMs]),
  )
  const seen: TakeoverState = { ...before, ...leases, returnedMs, holdsSinceMs }
  if (!seen.acting) return [seen, effects]

  const told = new Map(seen.told)
  const busy = new Set(seen.busy)
  for (const region of leases.watches.keys()) {
    if (busy.has(region)) continue
    const effect = decide(seen, region, event)
    if (effect === undefined) continue
    const text = `${effect.kind} ${effect.term} ${effect.kind === 'tell' ? effect.phase : ''} ${effect.note} ${effect.plan ?? ''}`
    if (effect.kind === 'tell' && told.get(region) === text) continue
    told.set(region, text)
    busy.add(region)
    effects.push(effect)
  }
  const over = [...world.holds].flatMap(([operation, hold]) =>
    isOver(seen, operation, hold, event) ? [operation] : [],
  )
  if (over.length > 0) effects.push({ kind: 'release', operations: over })
  return [{ ...seen, told, busy }, effects]
}

/** While the owner is gone, a hold stays: it tells for how long that owner may have written. */
function isOver(state: TakeoverState, operation: OperationId, hold: BudgetHold, { nowMs, world }: Observed): boolean {
  const isWaited = nowMs - (state.holdsSinceMs.get(operation) ?? nowMs) >= waitMsOf(hold.budgetMs)
  return world.ranges.every((range) => {
    if (!isHeld(hold, range) || world.isShortened?.(operation, range) === true) return true
    const watch = state.watches.get(range.owner)
    return isWaited && (watch === undefined || verdictOf(watch, nowMs) === 'renewing')
  })
}

/** A server that has just started did not see when a region came back. The journal has the time of its last entry. */
function returnedAgoMs(
  journal: TakeoverWorld['journal'],
  region: RegionId,
  term: bigint,
  wallMs: number,
): number | undefined {
  const entry = journal.get(takeoverOperation(region, term))
  return entry === undefined ? undefined : Math.max(0, wallMs - entry.updatedWallMs)
}

export type RegionEffect = Extract<TakeoverEffect, OnRegion>

function decide(
  state: TakeoverState,
  region: RegionId,
  event: Pick<Observed, 'nowMs' | 'world'>,
): RegionEffect | undefined {
  const { nowMs, world } = event
  const watch = state.watches.get(region)
  if (watch === undefined) return undefined
  const { record, modRevision } = watch
  const { term, counter } = record
  const waitedMs = Math.floor(nowMs - (record.status === 'barred' ? watch.renewedMs : watch.sinceMs))
  const on = { region, modRevision, counter, waitedMs, forced: record.status === 'barred' }
  const verdict = verdictOf(watch, nowMs)
  const entry = (ofTerm: bigint): TakeoverEntry | undefined => {
    const found = world.journal.get(takeoverOperation(region, ofTerm))
    return found?.kind === 'takeover' ? found : undefined
  }
  const owned = (): number => world.ranges.filter(({ owner }) => owner === region).length
  const over = endedBy(state, watch, region, world.journal, nowMs)
  if (over !== undefined) {
    const note = `${region} renewed its lease and keeps the ranges that it still owned`
    return { ...on, kind: 'tell', term: over.term, phase: 'stopped', left: owned(), note }
  }
  switch (verdict) {
    case 'renewing':
    case 'late':
      return undefined
    case 'barred': {
      const known = entry(term)
      const plan = `waits for the lease of ${region} to end, ${formatMs(waitMsOf(record.leaseMs))} after its last renewal`
      if (known === undefined || known.plan === plan) return undefined
      return { ...on, kind: 'tell', term, phase: 'taking', left: owned(), note: known.note, plan }
    }
    case 'overdue': {
      const brake = world.pause ?? brakeOf(state, world, nowMs)
      if (brake !== undefined) {
        return { ...on, kind: 'tell', term: term + 1n, phase: 'braked', left: owned(), note: brake }
      }
      const note =
        `${region} did not renew its lease (counter ${counter}) for ${waitedMs} ms of this server's clock, ` +
        'while the global tier answered every read and kept its leader'
      return {
        ...on,
        kind: 'declare',
        term: term + 1n,
        next: passedOn(record, { term: term + 1n, status: 'silent' }),
        note,
      }
    }
    case 'silent':
    case 'gone': {
      if (world.viewRevision < (state.awaited.get(region) ?? 0n) || world.viewRevision < modRevision) return undefined
      const right = rightTo(region, watch, nowMs)
      const plan = planTakes(right, takeWorldOf(state, world, nowMs))
      const unreadable = unreadableHold(right, world)
      if (unreadable !== undefined && owned() > 0) {
        return { ...on, kind: 'tell', term, phase: 'braked', left: owned(), note: unreadable }
      }
      const known = entry(term)
      const note = known?.note ?? (on.forced ? 'an operator revoked its lease' : '')
      if (plan.batches.length > 0) {
        if (world.pause !== undefined && !on.forced) {
          return { ...on, kind: 'tell', term, phase: 'braked', left: owned(), note, plan: world.pause }
        }
        const { batches, left } = plan
        return { ...on, kind: 'take', term, batches, left, plannedAt: world.viewRevision, note, plan: plan.note }
      }
      const phase = plan.forPerson > 0 ? 'braked' : plan.settled ? 'done' : 'taking'
      if (known === undefined && plan.left === 0) return undefined
      if (known?.phase === phase && known.left === plan.left && (plan.left === 0 || known.plan === plan.note)) {
        return undefined
      }
      const news = plan.left === 0 ? {} : { plan: plan.note, ...(plan.forPerson > 0 && { forPerson: plan.forPerson }) }
      return { ...on, kind: 'tell', term, phase, left: plan.left, note, ...news }
    }
  }
}

function rightTo(region: RegionId, { record, renewedMs }: LeaseWatch, nowMs: number): TakeRight {
  const goneMs = Math.floor(nowMs - renewedMs)
  return {
    region,
    forced: record.status === 'barred',
    poweredOff: record.bar?.poweredOff === true,
    goneMs,
    target: record.bar?.target,
  }
}

function takeWorldOf(state: TakeoverState, world: TakeoverWorld, nowMs: number): TakeWorld {
  return {
    ...world,
    holds: [...world.holds].map(([operation, hold]) => ({
      ...hold,
      operation,
      knownMs: nowMs - (state.holdsSinceMs.get(operation) ?? nowMs),
    })),
    objection: (candidate) => objectionTo(state, candidate, world.drained, nowMs),
    doubt: (candidate) => doubtAbout(state, candidate, nowMs),
  }
}

/** Why no range may be taken because of a budget hold, or undefined. */
function unreadableHold(
  { poweredOff }: TakeRight,
  { unreadableHolds: [unreadable] }: TakeoverWorld,
): string | undefined {
  if (unreadable === undefined || poweredOff) return undefined
  return `no range is taken over: ${unreadable} cannot be read, and may allow an owner to continue; delete it if it does not`
}

/** What the failover controller would do if a region was lost now. */
export interface LossForecast {
  /** Until the authority of the region is taken, ms. */
  readonly waitMs: number
  /** Why nothing would be taken over then. Undefined: nothing prevents it. */
  readonly brake: string | undefined
  /** See `TakeRight.goneMs`. */
  readonly goneMs: number
  readonly plan: TakePlan
  /** What would be taken over after an operator has attested that nothing of the region runs. */
  readonly byHand: TakePlan
}

/** Undefined if the region never had a lease. */
export function forecastLoss(
  state: TakeoverState,
  region: RegionId,
  world: TakeoverWorld,
  nowMs: number,
): LossForecast | undefined {
  const watch = state.watches.get(region)
  if (watch === undefined) return undefined
  const { record } = watch
  const waitMs = waitMsOf(record.leaseMs)
  const right = rightTo(region, watch, nowMs)
  // As if it had not renewed for as long as that takes.
  const silent = { ...watch, sinceMs: nowMs - waitMs }
  const lost: TakeoverState = { ...state, watches: new Map(state.watches).set(region, silent) }
  const brake = record.status === 'live' ? brakeOf(lost, world, nowMs) : undefined
  const takes = takeWorldOf(state, world, nowMs)
  const stillMs = right.forced ? right.goneMs : Math.floor(nowMs - watch.sinceMs)
  return {
    waitMs: record.status === 'silent' || right.poweredOff ? 0 : Math.max(0, waitMs - stillMs),
    brake: (right.forced ? undefined : world.pause) ?? brake ?? unreadableHold(right, world),
    goneMs: right.goneMs,
    plan: planTakes(right, takes),
    byHand: planTakes({ ...right, forced: true, poweredOff: true }, takes),
  }
}

/** An open journal entry of the region that is over, because the region renews or its lease has a later term. */
function endedBy(
  state: TakeoverState,
  watch: LeaseWatch,
  region: RegionId,
  journal: TakeoverWorld['journal'],
  nowMs: number,
): TakeoverEntry | undefined {
  const renews = watch.record.status === 'live' && hasRenewed(watch, nowMs)
  for (const entry of journal.values()) {
    if (entry.kind !== 'takeover' || entry.region !== region || hasEnded(entry)) continue
    if (renews || entry.term < watch.record.term) return entry
  }
  return undefined
}

/** Uses `movedMs`, because `sinceMs` also changes when the wait starts over. */
function hasRenewed({ movedMs, record }: LeaseWatch, nowMs: number): boolean {
  return movedMs !== undefined && nowMs - movedMs < waitMsOf(usualLeaseMsOf(record)) / 2
}

/** Why nothing may be taken now, or undefined. */
function brakeOf(
  { watches }: TakeoverState,
  { removed, siteOf = String }: TakeoverWorld,
  nowMs: number,
): string | undefined {
  const regions = [...watches].filter(([region]) => !removed.has(region))
  const doubtful = regions.filter(([, watch]) => verdictOf(watch, nowMs) !== 'renewing').map(([region]) => region)
  if (!isPartition(doubtful.length, regions.length)) return undefined
  // One failure explains the silence of all regions at a site, however many they are.
  const sites = new Set(regions.map(([region]) => siteOf(region)))
  if (!isPartition(new Set(doubtful.map(siteOf)).size, sites.size)) return undefined
  return (
    `${doubtful.length} of ${regions.length} regions do not renew (${doubtful.join(', ')}): this looks like a partition, ` +
    'not like the loss of a region, so nothing is taken over; you can fail over by hand'
  )
}

/** Why a region may not get ranges, or undefined. */
function objectionTo(
  state: TakeoverState,
  region: RegionId,
  drained: ReadonlySet<RegionId>,
  nowMs: number,
): string | undefined {
  const watch = state.watches.get(region)
  if (watch === undefined) return 'has no lease'
  if (watch.record.status !== 'live') return `is ${watch.record.status} itself`
  if (!hasRenewed(watch, nowMs)) return 'has not renewed its lease lately'
  return drained.has(region) ? 'is drained' : undefined
}

/** A region that was lost a moment ago may soon be lost again: others are preferred to it. */
export function doubtAbout(state: TakeoverState, region: RegionId, nowMs: number): string | undefined {
  const returnedMs = state.returnedMs.get(region)
  return returnedMs !== undefined && nowMs - returnedMs < state.timing.coolDownMs ? 'has only just returned' : undefined
}
