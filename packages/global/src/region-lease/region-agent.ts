import { withTimeLimit } from '@meridian/loop'
import type { Clock, Logger } from '@meridian/loop'
import type { Store, StoreRecord } from '@meridian/store'
import {
  budgetOf,
  decodeSettings,
  isHomeOnly,
  isLostRange,
  MeridianError,
  regionLeaseKey,
  SAFE_DEFAULTS_VERSION,
  SETTINGS_KEY,
  UnreadableRecords,
} from '@meridian/topology'
import type { Generation, Grant, KeyspaceSchema, RangeId, RegionId, Revision } from '@meridian/topology'
import type { GlobalView } from '../global-view.ts'
import { unmetered } from '../ownership/operation-meter.ts'
import type { OperationMeter } from '../ownership/operation-meter.ts'
import { lastLowering } from './budget-hold.ts'
import { PlannedStops } from './planned-stops.ts'
import type { StopChange } from './planned-stops.ts'
import { decodeRegionLease, encodeRegionLease, RegionLease, renewed } from './region-lease.ts'
import type { PlannedStop, RegionLeaseRecord } from './region-lease.ts'
import type { Moratorium } from '../moratorium/moratorium.ts'

/**
 * How often in a row a renewal is tried again because another agent of the region came first. Each attempt is one
 * commit.
 */
const SIBLING_ATTEMPTS_MAX = 4
/**
 * How long a renewal waits for its answer, as a share of the lease. The first wait is short, because the member of G
 * that was asked may have lost the leader without knowing it. The next renewal asks another member. Later waits leave
 * time for a slow network.
 */
const FIRST_WAIT_SHARE = 1 / 6
const LATER_WAIT_SHARE = 1 / 3
/** How long the last renewal of a server that stops may take, ms. */
const LAST_WAIT_MS = 1000
/** Time from the start of a failed renewal to the next one, as a share of the usual pause. */
const RETRY_SHARE = 0.25
/** With this, even a short lease survives two lost renewals. */
const RENEWALS_PER_LEASE_MIN = 3

export interface RegionAgentOptions {
  readonly region: RegionId
  readonly store: Store
  readonly view: GlobalView
  readonly clock: Clock
  /** For `renewedWallMs`. */
  readonly wallMs?: () => number
  readonly log: Logger
  /** L_R, ms, while G has no settings that can be read. */
  readonly leaseMs: number
  readonly renewEveryMs: number
  /** Checks the clocks on which the lease is counted. */
  readonly guard: ClockProof
  /** Gets the duration of each renewal's commit. */
  readonly meter?: OperationMeter
  /** Whether the server serves. False while it starts, and while the region cannot write. Default: always true. */
  readonly serving?: () => boolean
  /** Nothing is confirmed before a renewal that was sent at this time or later. For the silence of a drill. */
  readonly leasesFromMs?: () => number
  /** Lets the region go on while G answers no region. Default: its leases run out. */
  readonly moratorium?: Pick<Moratorium, 'remainingMs' | 'renewed' | 'revoked'>
}

/** What a renewal proves about the clocks. It proves nothing if they jumped after it was sent. */
export interface ClockProof {
  /** Number of jumps so far. */
  readonly jumps: number
  /**
   * Call it when consensus has answered a request sent at this count of `jumps`. Returns false if the clocks have
   * jumped since.
   */
  cleared(jumps: number): boolean
}

/** The length that renewals grant, and the settings that it comes from. */
interface Granting {
  readonly leaseMs: number
  /** 0: G holds no settings. */
  readonly modRevision: Revision
  /**
   * When this server first knew these settings. Infinity: there are none that can be read, and others may grant longer
   * leases.
   */
  readonly sinceMs: number
}

const NONE = 0n as Revision

export interface RangeGeneration {
  readonly rangeId: RangeId
  readonly generation: Generation
}

export interface ConfirmedRange extends RangeGeneration {
  /**
   * Time left for this range, ms from now. Longer than the lease if the range has a budget or the region has promises.
   */
  readonly remainingMs: number
  readonly minSchema?: KeyspaceSchema
}

export interface Confirmation {
  /** Time left of the lease, ms from now. 0: it has run out. */
  readonly remainingMs: number
  readonly confirmed: readonly ConfirmedRange[]
  /** See `ConfirmRangesResponse`. */
  readonly viewRevision?: Revision
  readonly loweredRevision?: Revision
}

/**
 * Renews the region's lease at G, and answers the nodes' question whether they may go on. All agents of a region renew,
 * and none is elected: an election could take longer than the lease lasts. An agent goes on without the region's own
 * etcd.
 *
 * There is one lease for all ranges, but authority is confirmed range by range. A node names its ranges. A range is
 * confirmed only if G still showed it as this region's, at that generation, at or after the revision of the renewal.
 */
export class RegionAgent {
  readonly #options: RegionAgentOptions
  readonly #lease: RegionLease
  readonly #stops = new PlannedStops()
  #term: bigint | undefined
  /** Mod revision of the newest stored lease in the view whose term was checked. */
  #heeded = 0n as Revision
  #answeredMs: number
  /** Whether the last renewal got no answer. */
  #unanswered = false
  /** When this process committed its first renewal. */
  #firstMs: number | undefined
  /** When the last renewal was sent that granted a lease. */
  #grantedMs = -Infinity
  #known: { readonly record: RegionLeaseRecord; readonly modRevision: Revision } | undefined
  #granting: Granting

  constructor(options: RegionAgentOptions) {
    this.#options = options
    this.#lease = new RegionLease()
    this.#granting = { leaseMs: options.leaseMs, modRevision: NONE, sinceMs: Infinity }
    this.#answeredMs = options.clock.nowMs()
    // The view serves as well as a read: if its record is old, the renewal is refused, and the answer has the new
    // record.
    this.#adopt(options.view.record(regionLeaseKey(options.region)))
  }

  /** Milliseconds left of the newest acknowledged renewal. */
  remainingMs(): number {
    return this.#lease.remainingMs(this.#options.clock.nowMs())
  }

  /**
   * Time since G last answered a renewal, with yes or no, ms. Such an answer needs a majority of the voters. A watch
   * proves less: a single voter that is cut off keeps it alive.
   */
  globalAgeMs(): number {
    return this.#options.clock.nowMs() - this.#answeredMs
  }

  /** Term and counter as last seen in G. */
  get record(): RegionLeaseRecord | undefined {
    return this.#known?.record
  }

  /** As this server's view of G shows them. */
  get plannedStops(): readonly PlannedStop[] {
    const stored = this.#options.view.record(regionLeaseKey(this.#options.region))
    return (stored && decodeRegionLease(stored.value).plannedStops) ?? []
  }

  /**
   * Commits the change with a renewal, and resolves when the view includes it. So what `confirm` confirms after a stop has
   * begun stays with the region for the lease of that stop.
   *
   * @throws MeridianError as `renew`; OVERLOADED
   */
  async changeStops(change: StopChange, signal: AbortSignal): Promise<void> {
    const revision = await this.#renew(signal, change)
    if (revision === undefined)
      throw new MeridianError('UNAVAILABLE', 'this server could not renew the region lease; try again')
    await this.#options.view.mirror.waitFor(revision, signal)
  }

  /** A clock is wrong, so no lease that was counted on it is valid any more. The next renewal grants a new one. */
  clockJumped(): void {
    this.#granting = { ...this.#granting, sinceMs: Math.max(this.#granting.sinceMs, this.#options.clock.nowMs()) }
    this.#stops.clockJumped()
    this.#revoke()
  }

  #revoke(): void {
    this.#lease.revoked()
    this.#options.moratorium?.revoked()
  }

  confirm(pairs: readonly RangeGeneration[]): Confirmation {
    const { view, clock, region, moratorium, leasesFromMs } = this.#options
    if (view.isRestoring || this.#grantedMs < (leasesFromMs?.() ?? -Infinity)) return { remainingMs: 0, confirmed: [] }
    this.#heed()
    const nowMs = clock.nowMs()
    const remainingMs = this.#lease.remainingAtMs(nowMs, view.revision)
    // The promises cover only what the region owned at its last renewal.
    const promisedMs = this.#lease.isIncluded(view.revision) ? (moratorium?.remainingMs() ?? 0) : 0
    const store = view.regionStores.get(region)
    const confirmed: ConfirmedRange[] = []
    for (const pair of pairs) {
      const range = view.range(pair.rangeId)
      if (range?.owner !== region || range.generation !== pair.generation) continue
      // The store that named the leaders of this range is lost. An operator may give up the range's data, so its
      // leaders must stop.
      if (isLostRange(store, range)) continue
      // No region takes such a range before its budget has run out since a renewal (SPEC G5).
      // Global rows in a range of their own have none, because a reader takes them over by itself (SPEC G19).
      const budgetMs = isHomeOnly(range) && view.readers(range.keyspace) !== undefined ? 0 : budgetOf(range)
      const ownMs = this.#lease.remainingAtMs(nowMs, view.revision, budgetMs)
      const leftMs = Math.max(promisedMs, ownMs)
      const schema = range.minSchema && { minSchema: { keyspace: range.keyspace, ...range.minSchema } }
      if (leftMs > 0)
        confirmed.push({ rangeId: pair.rangeId, generation: pair.generation, remainingMs: leftMs, ...schema })
    }
    if (view.clusterVersion < SAFE_DEFAULTS_VERSION) return { remainingMs, confirmed }
    const loweredRevision = lastLowering(view)
    return { remainingMs, confirmed, viewRevision: view.revision, ...(loweredRevision > 0n && { loweredRevision }) }
  }

  /** Checks the view for a new term. It may show one before the next renewal is refused for it. */
  #heed(): void {
    const { view, region } = this.#options
    const stored = view.record(regionLeaseKey(region))
    if (stored === undefined || stored.modRevision <= this.#heeded) return
    this.#heeded = stored.modRevision
    const { term } = decodeRegionLease(stored.value)
    if (this.#term === undefined || term <= this.#term) return
    this.#adopt(stored)
  }

  /**
   * Renews until `signal` aborts, and then once more. So a server that stops on purpose leaves the lease as long as
   * possible, and the next server finds that the region still owns its ranges.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    while (!signal.aborted) {
      const startedMs = clock.nowMs()
      let everyMs = Math.min(this.#options.renewEveryMs, this.#granting.leaseMs / RENEWALS_PER_LEASE_MIN)
      try {
        await this.renew(signal)
      } catch (error) {
        if (signal.aborted) break
        log.warn({ err: error, remainingMs: Math.round(this.remainingMs()) }, 'region lease not renewed')
        // This renewal has waited long enough for its answer. So the next one goes to another member at once.
        everyMs *= RETRY_SHARE
      }
      await clock.sleep(Math.max(0, everyMs - (clock.nowMs() - startedMs)), signal).catch(() => {})
    }
    await withTimeLimit(clock, LAST_WAIT_MS, (late) => this.#renew(late)).catch((error: unknown) =>
      log.info({ err: error }, 'region lease not renewed before the end'),
    )
  }

  /**
   * One renewal. It is committed or given up well before the lease ends. It may be repeated through another member at
   * once: both compare the same revision, so at most one is committed.
   *
   * @throws MeridianError UNAVAILABLE, OUTCOME_UNKNOWN, STORE_FULL, NO_REGION_LEASE when barred; the reason of `signal`
   */
  async renew(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options
    const waitMs = this.#granting.leaseMs * (this.#unanswered ? LATER_WAIT_SHARE : FIRST_WAIT_SHARE)
    this.#unanswered = true
    await withTimeLimit(clock, waitMs, (late) => this.#renew(late), signal)
    this.#unanswered = false
  }

  /** @returns the revision of its commit; undefined if there was none */
  async #renew(signal: AbortSignal, change?: StopChange): Promise<Revision | undefined> {
    const { store, clock, log, region, guard, moratorium, meter = unmetered, serving } = this.#options
    const key = regionLeaseKey(region)
    if (this.#known === undefined) await this.#read(signal)
    if (serving?.() === false && !this.#mayStart()) {
      log.info({}, 'region lease not renewed until this server serves')
      // It shows that G answers, and whether the authority was taken.
      await this.#read(signal)
      return undefined
    }
    for (let attempt = 0; attempt < SIBLING_ATTEMPTS_MAX; attempt += 1) {
      this.#learnSettings(this.#options.view.record(SETTINGS_KEY))
      const { leaseMs, modRevision, sinceMs } = this.#granting
      const sentMs = clock.nowMs()
      const usual = this.#next({ leaseMs, knownForMs: sentMs - sinceMs })
      const next = this.#stops.carry(this.#known?.record, usual, sentMs, change)
      const { jumps } = guard
      // Without an answer, `#known` stays as it is. If this renewal was committed, the next one is refused and gets the
      // new record.
      const outcome = await store.txn(
        {
          guards: [
            { kind: 'mod-revision', key, equals: this.#known?.modRevision ?? NONE },
            // All agents of the region grant the same length. So after some time, a shorter length holds for all
            // leases.
            { kind: 'mod-revision', key: SETTINGS_KEY, equals: modRevision },
          ],
          operations: [{ kind: 'put', key, value: encodeRegionLease(next) }],
          onRefusalRead: [key, SETTINGS_KEY],
        },
        signal,
      )
      this.#answeredMs = clock.nowMs()
      if (outcome.committed) {
        this.#known = { record: next, modRevision: outcome.revision }
        this.#term = next.term
        this.#firstMs ??= clock.nowMs()
        if (guard.cleared(jumps)) {
          this.#lease.renewed({ sentMs, revision: outcome.revision, leaseMs })
          this.#grantedMs = sentMs
          moratorium?.renewed(sentMs + leaseMs)
        }
        meter('renew-region-lease', clock.nowMs() - sentMs)
        return outcome.revision
      }
      this.#adopt(outcome.records.find((record) => record.key === key))
      const settings = outcome.records.find((record) => record.key === SETTINGS_KEY)
      if (settings === undefined) this.#granting = { leaseMs, modRevision: NONE, sinceMs: Infinity }
      else this.#learnSettings(settings)
    }
    return undefined
  }

  /**
   * Reads the lease through consensus. That grants none, but ends the suspicion after a jump of the clocks: a region that may
   * not renew still needs stamps, to register its nodes and to become a standby.
   */
  async #read(signal: AbortSignal): Promise<void> {
    const { store, clock, region, guard } = this.#options
    const { jumps } = guard
    this.#adopt(await store.get(regionLeaseKey(region), { signal }))
    this.#answeredMs = clock.nowMs()
    guard.cleared(jumps)
  }

  /**
   * Whether a server that does not serve yet may renew. It may for one lease, and not if the last renewal came from
   * another server that never served. Otherwise a server that hangs, or restarts again and again, would keep ranges
   * that it never serves.
   */
  #mayStart(): boolean {
    if (this.#firstMs === undefined) return this.#known?.record.starting !== true
    return this.#options.clock.nowMs() - this.#firstMs < this.#granting.leaseMs
  }

  #next(grant: Grant): RegionLeaseRecord {
    try {
      const { serving, wallMs } = this.#options
      const next = renewed(this.#known?.record, grant, serving?.() ?? true)
      return wallMs === undefined ? next : { ...next, renewedWallMs: Math.round(wallMs()) }
    } catch (error) {
      // The bar may be lifted at any time, so read the lease again before the next renewal.
      this.#known = undefined
      throw error
    }
  }

  /** Called with settings from a refused renewal and from the view. The newest ones count. */
  #learnSettings(stored: StoreRecord | undefined): void {
    if (stored === undefined || stored.modRevision <= this.#granting.modRevision) return
    const settings = new UnreadableRecords().read(SETTINGS_KEY, stored.value, decodeSettings)
    const { modRevision } = stored
    this.#granting =
      settings === undefined
        ? { leaseMs: this.#granting.leaseMs, modRevision, sinceMs: Infinity }
        : { leaseMs: settings.regionLeaseMs, modRevision, sinceMs: this.#options.clock.nowMs() }
  }

  #adopt(stored: StoreRecord | undefined): void {
    const record = stored === undefined ? undefined : decodeRegionLease(stored.value)
    if (record !== undefined) {
      // The term is kept apart from `#known`, which is cleared while the region is barred.
      if (this.#term !== undefined && record.term !== this.#term) {
        const { term, status, bar } = record
        this.#options.log.warn({ term, before: this.#term, status, bar }, 'the lease of this region was revoked')
        this.#revoke()
      }
      this.#term = record.term
    }
    this.#known = stored === undefined || record === undefined ? undefined : { record, modRevision: stored.modRevision }
  }
}
