import type { GlobalView } from '@meridian/global'
import { LoopScope } from '@meridian/loop'
import type { Clock, DutyReport, Logger } from '@meridian/loop'
import { EventServiceDefinition } from '@meridian/protocol'
import type { CopyEventsRequest, CopyEventsResponse } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import type { ChannelPool } from '@meridian/rpc'
import { MeridianError, regionalLogName } from '@meridian/topology'
import type { RegionId } from '@meridian/topology'
import { anyServer } from '../any-server.ts'
import { copiedStates, statesFor } from '../webhooks/state-copies.ts'
import type { WebhookNames } from '../webhooks/webhook-records.ts'
import type { Changes } from './changes.ts'
import { copiedEvents, pageFor } from './event-copies.ts'
import type { EventLog } from './event-log.ts'
import { Cursor } from './event-position.ts'
import { isSender } from './sender-choice.ts'

/** A request waits so long for news, and its answer may take so much longer, ms. */
const [HOLD_MS, ANSWER_MS] = [5000, 3000]
/** A region counts as absent once requests have failed for so long, ms. */
const ABSENT_AFTER_MS = 3000
/** Pause after an answer, and after a failure, ms. */
const [PACE_MS, RETRY_MS] = [20, 1000]

export interface ExchangeOptions {
  readonly region: RegionId
  readonly globalView: Pick<GlobalView, 'regions'>
  readonly confinement: { has(region: string): boolean }
  readonly events: EventLog
  readonly names: Pick<WebhookNames, 'all'>
  readonly changes: Changes
  readonly pool: ChannelPool
  readonly clock: Clock
  readonly log: Logger
}

type Standing = Pick<CopyEventsResponse, 'fit' | 'sends' | 'hasOldEvents'>

/**
 * The controllers of all regions copy events and the state of deliveries from each other. So each region can answer readers and
 * call webhooks when another one, or the global tier, is lost.
 */
export class EventExchange {
  readonly #options: ExchangeOptions
  /** What each region last said. None for a region whose events are still to be copied. */
  readonly #peers = new Map<RegionId, Standing | 'absent'>()
  #own: Standing = { fit: false, sends: false, hasOldEvents: false }
  #reachesGlobalTier = true
  #isRunning = false

  constructor(options: ExchangeOptions) {
    this.#options = options
  }

  /** This region has the events of all that answer. */
  get isCurrent(): boolean {
    return this.#isRunning && this.#others().every((region) => this.#peers.has(region))
  }

  get sends(): boolean {
    return this.#own.sends
  }

  get actsForGlobalTier(): boolean {
    return this.sends && this.#reachesGlobalTier && !this.#options.confinement.has(this.#options.region)
  }

  get allHaveOldEvents(): boolean {
    const all = [this.#own, ...this.#others().map((region) => this.#peers.get(region))]
    return all.every((each) => each !== 'absent' && each?.hasOldEvents === true)
  }

  noteOldEvents(): void {
    this.#own = { ...this.#own, hasOldEvents: true }
    this.#options.changes.tell()
  }

  noteGlobalTier(isReached: boolean): void {
    const isNews = isReached !== this.#reachesGlobalTier
    this.#reachesGlobalTier = isReached
    this.#choose(isNews)
  }

  /** For the controller of the region. */
  async run(signal: AbortSignal, report: DutyReport): Promise<void> {
    const { changes, log } = this.#options
    this.#isRunning = true
    try {
      for (;;) {
        const others = this.#others()
        await using loops = new LoopScope(log)
        for (const region of others) loops.start(`events of ${region}`, (end) => this.#follow(region, end, report))
        this.#choose(true)
        await changes.until(() => this.#others().join() !== others.join(), signal)
      }
    } finally {
      this.#isRunning = false
      this.#peers.clear()
      this.#choose(true)
    }
  }

  /** @throws MeridianError NOT_CONTROLLER */
  async answer({ after, only, version }: CopyEventsRequest, signal: AbortSignal): Promise<CopyEventsResponse> {
    const { events, names, changes, region } = this.#options
    await changes.until(() => !this.#isRunning || BigInt(changes.count) !== version, signal, HOLD_MS)
    if (!this.#isRunning) throw new MeridianError('NOT_CONTROLLER', `this server does not copy the events of ${region}`)
    return {
      ...pageFor(events, Cursor.parse(after) ?? Cursor.BEGINNING, only),
      ...this.#own,
      states: statesFor(events.store, names.all),
      version: BigInt(changes.count),
    }
  }

  async #follow(region: RegionId, signal: AbortSignal, report: DutyReport): Promise<void> {
    const { events, names, globalView, confinement, pool, clock, log } = this.#options
    let last: { readonly address: string; readonly page: CopyEventsResponse } | undefined
    for (let failedMs = Infinity; ; await clock.sleep(last === undefined ? RETRY_MS : PACE_MS, signal)) {
      const only = confinement.has(region) ? regionalLogName(region) : ''
      const version = last?.page.more === false ? last.page.version : 0n
      const request = { after: new Cursor(events.all).id, only, version }
      const call = { timeoutMs: ANSWER_MS + (version === 0n ? 0 : HOLD_MS), signal, isPeriodic: version !== 0n }
      const servers = last === undefined ? (globalView.regions.get(region)?.servers ?? []) : [last.address]
      last = undefined
      try {
        last = await anyServer(region, servers, async (address) => ({
          address,
          page: await clientOf(EventServiceDefinition, pool.channel(address)).copyEvents(request, call),
        }))
        const { page } = last
        // A sender that has to give way does so before it gets events that the other one is delivering.
        if (this.sends) this.#note(region, page)
        const copy = () => [...copiedEvents(events, page, only), ...copiedStates(events.store, names.all, page, only)]
        await events.store.commit(copy, signal)
        if (failedMs < Infinity) report.worked()
        failedMs = Infinity
        // Nobody waits for a confined region: its pages might never end.
        this.#note(region, page.more && only === '' ? undefined : page)
      } catch (error) {
        signal.throwIfAborted()
        log.debug({ err: error, region }, 'events not copied')
        if (last !== undefined) report.failed(error)
        failedMs = Math.min(failedMs, clock.nowMs())
        // A region that answers is there, even if its page cannot be stored.
        if (clock.nowMs() - failedMs >= ABSENT_AFTER_MS) this.#note(region, last?.page ?? 'absent')
        last = undefined
      }
    }
  }

  #note(region: RegionId, standing: Standing | 'absent' | undefined): void {
    const [wasCurrent, hadOldEvents] = [this.isCurrent, this.allHaveOldEvents]
    if (standing === undefined) this.#peers.delete(region)
    else this.#peers.set(region, standing)
    this.#choose(this.isCurrent !== wasCurrent || this.allHaveOldEvents !== hadOldEvents)
  }

  /** Tells only real changes: each one ends the waiting requests of all regions. */
  #choose(isNews: boolean): void {
    const { region, confinement, events, changes } = this.#options
    const candidate = (of: RegionId, said: Standing) => ({ ...said, region: of, isConfined: confinement.has(of) })
    const others = this.#others().flatMap((of) => {
      const said = this.#peers.get(of) ?? 'absent'
      return said === 'absent' ? [] : candidate(of, said)
    })
    const before = this.#own
    const fit = this.#reachesGlobalTier && !events.store.isFailing
    const maySend = before.sends ? this.#isRunning : this.isCurrent
    const sends = maySend && isSender(candidate(region, { ...before, fit }), others)
    this.#own = { ...before, fit, sends }
    if (isNews || fit !== before.fit || sends !== before.sends) changes.tell()
  }

  #others(): RegionId[] {
    const { globalView, region } = this.#options
    return [...globalView.regions.keys()].filter((each) => each !== region).toSorted()
  }
}
