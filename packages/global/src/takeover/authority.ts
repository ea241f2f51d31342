import { aborted, InterruptibleSleep, LoopScope, unlessAborted, withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import { guardedTxn, unchanged } from '@meridian/store'
import type { Leadership, Operation, Store } from '@meridian/store'
import { isMeridianError, memberKey, regionLeaseKey, sitesOf } from '@meridian/topology'
import type { RangeDescriptor, RangeId, RegionId, Revision } from '@meridian/topology'
import { BUDGET_HOLD_PREFIX, budgetHoldKey, haveShortened } from '../region-lease/budget-hold.ts'
import type { GlobalView } from '../global-view.ts'
import { encodeJournal, takeoverKey, takeoverOperation } from '../journal/journal.ts'
import type { TakeoverEntry, TakeoverPhase } from '../journal/journal.ts'
import type { OwnershipService } from '../ownership/ownership-service.ts'
import { encodeRegionLease } from '../region-lease/region-lease.ts'
import type { RegionLeaseRecord } from '../region-lease/region-lease.ts'
import { removedIn, wasRemoved } from '../region-lease/region-registry.ts'
import { NOT_PAUSED, pauseOf, pauseText } from '../takeover-pause/pause-record.ts'
import type { NodesOf } from '../upgrade/finalize-upgrade.ts'
import { lookAtLeases, pauseBeforeDue, verdictOf } from './lease-watch.ts'
import type { LeaseLook, LeaseWatch, RegionVerdict } from './lease-watch.ts'
import { secondRegion } from './second-region.ts'
import type { AskAboutSilence } from './second-region.ts'
import { takeBatches } from './take-batches.ts'
import { TakenRanges } from './taken-ranges.ts'
import { doubtAbout, forecastLoss, initialTakeover, step } from './takeover-core.ts'
import type {
  LossForecast,
  RegionEffect,
  TakeoverEffect,
  TakeoverEvent,
  TakeoverState,
  TakeoverTiming,
  TakeoverWorld,
} from './takeover-core.ts'
import type { StandbyFacts } from './takeover-plan.ts'

/**
 * The server that leads this role at G runs all duties of the global tier: takeovers, transfers, the placement of G's
 * leader and the deletion of old records.
 */
export const AUTHORITY_ROLE = 'authority'

/** What the failover controller saw and did, for recorded histories. Times are of its own monotonic clock. */
export interface TakeEvent {
  readonly kind: 'take.observe' | 'take.commit'
  readonly region: RegionId
  readonly term: bigint
  readonly counter: bigint
  readonly localMs: number
  /** For a commit: how long the controller had watched the counter. */
  readonly waitedMs: number
  readonly forced: boolean
}

/** Keeps the promises that this region gave to other regions: not to take over their ranges for a while. */
export interface TakeGate {
  /** Returns why nothing may be taken from the region yet. Undefined: it may, and no promise is given until `returned`. */
  acquire(region: RegionId, leaseRevision: Revision, signal: AbortSignal): Promise<string | undefined>
  /** The region's lease is live since `leaseRevision`. Takeovers that compare an older lease are over. */
  returned(region: RegionId, leaseRevision: Revision): void
}

export interface AuthorityOptions {
  /** Region of this server. */
  readonly region: RegionId
  readonly store: Store
  readonly view: GlobalView
  readonly ownership: OwnershipService
  /** Address of this server. */
  readonly address: string
  readonly timing: TakeoverTiming
  readonly standbyFacts: (range: RangeId, region: RegionId) => StandbyFacts
  /** Polls the standbys of these ranges, so that `standbyFacts` has their present positions. */
  readonly refreshCopies?: (ranges: readonly RangeDescriptor[], signal: AbortSignal) => Promise<void>
  /** Ranges with a higher value are taken first. Default: all are equal. */
  readonly importance?: (range: RangeId) => number
  /** Without it, a lowered budget is waited out. */
  readonly nodesOf?: NodesOf
  readonly gate?: TakeGate
  /** Absent: no other region is asked before a takeover. */
  readonly askAboutSilence?: AskAboutSilence
  readonly observer?: (event: TakeEvent) => void
  readonly clock: Clock
  readonly wallMs: () => number
  readonly log: Logger
}

/** A region as the failover controller sees it. */
export interface RegionSight {
  readonly region: RegionId
  readonly record: RegionLeaseRecord
  readonly verdict: RegionVerdict
  /** Time since its lease last changed or the wait last started over, ms. */
  readonly stillMs: number
  /** The verdict when G last answered. It does not count the time in which G elects a leader, and nobody can renew. */
  readonly provenVerdict: RegionVerdict
}

/**
 * Takes the ranges of silent regions. Every server watches the leases (`watch`); only the leader acts (`lead`). Safety does
 * not rest on the election: each transaction compares the election key, the lease, the pause and every range that it changes.
 */
export class Authority {
  readonly #options: AuthorityOptions
  #state: TakeoverState
  #acting: { readonly leadership: Leadership; readonly scope: LoopScope } | undefined
  readonly #pause: InterruptibleSleep
  /** When G last answered a look. */
  #lookedMs = 0
  #nextLook = Promise.withResolvers<void>()
  readonly #forcedTerms = new Set<string>()
  /** For each region, the revision of the lease for which its standbys were last polled. */
  readonly #polledFor = new Map<RegionId, Revision>()
  readonly #taken: TakenRanges
  /** What another region has said of a silence shortly before the end of its wait, and when it was asked. */
  readonly #early = new WeakMap<LeaseWatch, { readonly atMs: number; readonly evidence: Promise<string | undefined> }>()

  constructor(options: AuthorityOptions) {
    this.#options = options
    this.#state = initialTakeover(options.timing)
    this.#taken = new TakenRanges(options.view)
    this.#pause = new InterruptibleSleep(options.clock)
  }

  get isElected(): boolean {
    return this.#acting !== undefined
  }

  /** Every region with a lease, as of the last look. */
  regions(): readonly RegionSight[] {
    const nowMs = this.#options.clock.nowMs()
    return [...this.#state.watches].map(([region, watch]) => ({
      region,
      record: watch.record,
      verdict: verdictOf(watch, nowMs),
      stillMs: Math.floor(nowMs - watch.sinceMs),
      provenVerdict: verdictOf(watch, this.#lookedMs),
    }))
  }

  /**
   * Resolves when G has answered one more look. While G elects a leader, nobody can renew and every region seems late.
   * The next look starts the waits over.
   */
  async catchUp(signal: AbortSignal): Promise<void> {
    this.#pause.interrupt()
    await unlessAborted(this.#nextLook.promise, signal)
  }

  /** What would be taken over, and what not, if the region was lost now. Undefined if it never had a lease. */
  forecast(region: RegionId): LossForecast | undefined {
    return forecastLoss(this.#state, region, this.#world(this.#state.watches), this.#options.clock.nowMs())
  }

  /** Why an equally good standby is preferred to this region. Undefined: there is no reason. */
  doubtAbout(region: RegionId): string | undefined {
    return doubtAbout(this.#state, region, this.#options.clock.nowMs())
  }

  /** Takes ranges until `signal` aborts. See `Duty`. */
  async lead(leadership: Leadership, signal: AbortSignal): Promise<void> {
    await using scope = new LoopScope(this.#options.log, () => void leadership.resign())
    this.#acting = { leadership, scope }
    this.#dispatch({ kind: 'elected' })
    this.#pause.interrupt()
    await aborted(signal)
    this.#acting = undefined
    this.#dispatch({ kind: 'deposed' })
  }

  /** Looks at the leases until `signal` aborts. */
  async watch(signal: AbortSignal): Promise<void> {
    const { store, clock, wallMs, log, gate } = this.#options
    const { lookEveryMs } = this.#state.timing
    using _counting = this.#taken.follow()
    while (!signal.aborted) {
      const askedMs = clock.nowMs()
      try {
        const look = await lookAtLeases(store, signal)
        this.#lookedMs = clock.nowMs()
        this.#dispatch({
          kind: 'observed',
          nowMs: this.#lookedMs,
          wallMs: wallMs(),
          ...look,
          world: this.#world(look.leases),
        })
        for (const [region, { record, modRevision }] of look.leases) {
          if (record.status === 'live') gate?.returned(region, modRevision)
        }
        this.#nextLook.resolve()
        this.#nextLook = Promise.withResolvers()
      } catch (error) {
        if (signal.aborted) return
        if (!isMeridianError(error)) throw error
        log.debug({ err: error }, 'the region leases could not be read')
        this.#dispatch({ kind: 'troubled' })
      }
      // Other servers look only as often as their wait needs.
      const pauseMs = this.isElected ? this.#prepare(clock.nowMs() - askedMs, signal) : 2 * lookEveryMs
      await this.#pause.wait(pauseMs, signal).catch(() => {})
    }
  }

  /** Asks the other regions about waits that are about to end. @returns the pause before the next look */
  #prepare(lookMs: number, signal: AbortSignal): number {
    const { askAboutSilence, region: own, clock } = this.#options
    const [{ watches, timing, provenMs }, atMs] = [this.#state, clock.nowMs()]
    const pausesMs: number[] = []
    for (const [region, watch] of provenMs === undefined ? [] : watches) {
      const pauseMs = pauseBeforeDue(watch, atMs, timing.lookEveryMs, lookMs)
      if (pauseMs === undefined) continue
      pausesMs.push(pauseMs)
      if (askAboutSilence === undefined || this.#early.has(watch)) continue
      const silence = { region, counter: watch.record.counter }
      const evidence = secondRegion(askAboutSilence, own, this.regions(), silence, signal).catch(() => undefined)
      this.#early.set(watch, { atMs, evidence })
    }
    return pausesMs.length === 0 ? timing.lookEveryMs : Math.min(...pausesMs)
  }

  #world(leases: LeaseLook['leases']): TakeoverWorld {
    const { view, standbyFacts, nodesOf, importance = () => 0 } = this.#options
    const pause = pauseOf(view)
    return {
      viewRevision: view.revision,
      ranges: view.ranges.list(),
      drained: view.drained,
      removed: removedAmong(leases, view),
      siteOf: sitesOf(view.regions),
      clusterVersion: view.clusterVersion,
      holds: view.budgetHolds,
      isShortened: (hold, range) =>
        haveShortened(nodesOf?.(range.owner), range, view.record(budgetHoldKey(hold))?.modRevision),
      unreadableHolds: [...view.unreadable.keys()].filter((name) => name.startsWith(BUDGET_HOLD_PREFIX)),
      journal: view.journal,
      pause: pause && pauseText(pause),
      standbyFacts,
      importance,
    }
  }

  #dispatch(event: TakeoverEvent): void {
    const [state, effects] = step(this.#state, event)
    this.#state = state
    for (const effect of effects) this.#carryOut(effect)
  }

  #carryOut(effect: TakeoverEffect): void {
    const { observer, clock, store, view } = this.#options
    if (effect.kind === 'wait-started') {
      const { region, term, counter } = effect
      observer?.({ kind: 'take.observe', region, term, counter, localMs: clock.nowMs(), waitedMs: 0, forced: false })
      return
    }
    const acting = this.#acting
    if (acting === undefined) throw new Error(`assertion: ${effect.kind} without an election`)
    const { leadership, scope } = acting
    if (effect.kind === 'release') {
      scope.start('release', async (signal) => {
        const operations = effect.operations
          .filter((operation) => view.budgetHolds.has(operation))
          .slice(0, RELEASES_MAX)
          .map((operation): Operation => ({ kind: 'delete', key: budgetHoldKey(operation) }))
        if (operations.length > 0) await guardedTxn(store, leadership, { guards: [], operations }, signal).catch(unless)
      })
      return
    }
    scope.start(`${effect.kind} ${effect.region}`, async (ended) => {
      const signal = AbortSignal.any([ended, leadership.lost])
      let revision: Revision | undefined
      try {
        const due = effect.kind === 'declare' ? await this.#confirmed(effect, signal) : effect
        revision = due && (await this.#do(due, leadership, signal))
      } catch (error) {
        if (!signal.aborted) {
          unless(error)
          this.#options.log.warn({ err: error, region: effect.region }, `step of a takeover failed: ${effect.kind}`)
        }
      }
      const end = await this.#endOf(effect, revision, signal)
      if (this.#acting === acting) this.#dispatch(end)
    })
  }

  async #endOf(effect: RegionEffect, revision: Revision | undefined, signal: AbortSignal): Promise<TakeoverEvent> {
    const [{ view, clock }, { region }] = [this.#options, effect]
    if (effect.kind !== 'declare' || revision === undefined) return { kind: 'settled', region, revision }
    const applied = (late: AbortSignal): Promise<void> => view.mirror.waitFor(revision, late)
    // With an older view, nothing is taken before a later look.
    await withTimeLimit(clock, this.#state.timing.lookEveryMs, applied, signal).catch(() => {})
    this.#pause.interrupt()
    const lease = { record: effect.next, modRevision: revision }
    return { kind: 'declared', region, lease, nowMs: clock.nowMs(), world: this.#world(this.#state.watches) }
  }

  /** The same takeover with the word of another region in its note. Undefined if none has confirmed it yet. */
  async #confirmed(
    effect: TakeoverEffect & { kind: 'declare' },
    signal: AbortSignal,
  ): Promise<typeof effect | undefined> {
    const { askAboutSilence, region: own, clock, log } = this.#options
    if (askAboutSilence === undefined) return effect
    const { region, counter, note } = effect
    const watch = this.#state.watches.get(region)
    const early = watch && this.#early.get(watch)
    // A takeover that was braked has waited since.
    const isFresh = early !== undefined && clock.nowMs() - early.atMs < this.#state.timing.provenGapMsMax
    const evidence =
      (isFresh ? await early.evidence : undefined) ??
      (await secondRegion(askAboutSilence, own, this.regions(), { region, counter }, signal))
    if (evidence !== undefined) return { ...effect, note: `${note}; ${evidence}` }
    log.warn({ region }, 'no takeover yet: no other region confirms the silence')
    return undefined
  }

  /** @returns revision of the last commit; undefined if nothing was changed */
  async #do(effect: RegionEffect, leadership: Leadership, signal: AbortSignal): Promise<Revision | undefined> {
    const { gate, log, store, view, region: own } = this.#options
    const { region, term, note, modRevision } = effect
    // Nobody asks a removed region for promises to take nothing. So its servers must never take anything.
    if (removedIn(view, own)) return undefined
    const member = memberKey(own)
    const isMember = unchanged(member, view.record(member))
    if (effect.kind !== 'tell') {
      const promised = await gate?.acquire(region, modRevision, signal)
      if (promised !== undefined) {
        log.info({ region, promised }, 'the ranges of the region are not taken over')
        return undefined
      }
    }
    const key = regionLeaseKey(region)
    const guards = [{ kind: 'mod-revision', key, equals: modRevision } as const, isMember, NOT_PAUSED]
    switch (effect.kind) {
      case 'declare': {
        // The gate has just found that no promise of a moratorium runs.
        const next = { ...effect.next, endedWallMs: Math.round(this.#options.wallMs()) }
        const operations: Operation[] = [
          { kind: 'put', key, value: encodeRegionLease(next) },
          this.#journal(effect, leadership, { phase: 'taking', ranges: 0, left: this.#owned(region) }),
        ]
        const outcome = await guardedTxn(store, leadership, { guards, operations }, signal)
        if (!outcome.committed) {
          log.info({ region, note }, 'the region renewed its lease just in time, or takeovers were paused')
          return undefined
        }
        log.warn({ region, term, note }, 'lease of a silent region revoked')
        this.#committed(effect)
        return outcome.revision
      }
      case 'take': {
        if (effect.forced && (await this.#pollStandbys(effect, signal))) return undefined
        // For a silent region, `declare` was the takeover. For a barred one, it is the first change of a range.
        if (effect.forced && !this.#forcedTerms.has(`${region} ${term}`)) this.#committed(effect)
        this.#forcedTerms.add(`${region} ${term}`)
        const before = this.#taken.of(region, term)
        const { revision, moved } = await takeBatches(effect, {
          ...this.#options,
          leadership,
          isMember,
          signal,
          journal: (done, left) =>
            this.#journal(effect, leadership, { phase: 'taking', ranges: before + done, left: effect.left + left }),
        })
        log.warn({ region, term, moved, left: effect.left, plan: effect.plan }, 'ranges of a silent region taken')
        this.#pause.interrupt()
        return revision
      }
      case 'tell': {
        const { phase, left } = effect
        await this.#options.ownership.seeOwnChanges(signal)
        const ranges = this.#taken.of(region, term)
        const operations = [this.#journal(effect, leadership, { phase, ranges, left })]
        const outcome = await guardedTxn(store, leadership, { guards: [], operations }, signal)
        log.info({ region, term, phase, left, note, plan: effect.plan }, 'takeover')
        return outcome.revision
      }
    }
  }

  /**
   * Polls the standbys once for each failover by hand. With --powered-off there is no wait, so the last regular poll may be older
   * than the owner's last writes.
   *
   * @returns whether the standbys were polled, so that the takeover has to be planned again
   */
  async #pollStandbys({ region, modRevision }: RegionEffect, signal: AbortSignal): Promise<boolean> {
    const { view, refreshCopies } = this.#options
    if (refreshCopies === undefined || this.#polledFor.get(region) === modRevision) return false
    const ranges = view.ranges
      .list()
      .filter(({ owner, pool, standbys }) => owner === region && pool !== undefined && standbys.length > 1)
    if (ranges.length === 0) return false
    await refreshCopies(ranges, signal)
    this.#polledFor.set(region, modRevision)
    this.#pause.interrupt()
    return true
  }

  #owned(region: RegionId): number {
    return this.#options.view.ranges.list().filter(({ owner }) => owner === region).length
  }

  #entry(region: RegionId, term: bigint): TakeoverEntry | undefined {
    const entry = this.#options.view.journal.get(takeoverOperation(region, term))
    return entry?.kind === 'takeover' ? entry : undefined
  }

  #committed(effect: RegionEffect): void {
    const { region, term, counter, waitedMs, forced } = effect
    const { observer, clock } = this.#options
    observer?.({ kind: 'take.commit', region, term, counter, localMs: clock.nowMs(), waitedMs, forced })
  }

  #journal(
    effect: RegionEffect,
    leadership: Leadership,
    progress: { readonly phase: TakeoverPhase; readonly ranges: number; readonly left: number },
  ): Operation {
    const { address, wallMs } = this.#options
    const { region, term, counter, note, forced } = effect
    const { forPerson: _, ...known }: Partial<TakeoverEntry> = this.#entry(region, term) ?? {}
    const plan = effect.plan ?? known.plan
    const nowWallMs = Math.round(wallMs())
    const value = encodeJournal({
      // Keeps the fields that a newer version wrote.
      ...known,
      kind: 'takeover',
      operation: takeoverOperation(region, term),
      region,
      term,
      authority: address,
      elect: leadership.token,
      counter,
      waitedMs: effect.kind === 'declare' ? effect.waitedMs : (known.waitedMs ?? 0),
      forced: forced || (known.forced ?? false),
      observedWallMs: known.observedWallMs ?? nowWallMs - effect.waitedMs,
      updatedWallMs: nowWallMs,
      ...progress,
      note,
      ...(plan === undefined ? {} : { plan }),
      ...(effect.forPerson !== undefined && { forPerson: effect.forPerson }),
    })
    return { kind: 'put', key: takeoverKey(region, term), value }
  }
}

const RELEASES_MAX = 64

const removedAmong = (leases: LeaseLook['leases'], view: GlobalView): ReadonlySet<RegionId> =>
  new Set(
    [...leases].flatMap(([region, { record }]) => (wasRemoved(view.record(memberKey(region)), record) ? [region] : [])),
  )

/** The store may refuse or not answer. Any other error is a bug. */
function unless(error: unknown): void {
  if (!isMeridianError(error)) throw error
}
