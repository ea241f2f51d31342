import { settingsIn } from '@meridian/deploy'
import { GLOBAL_MIRROR_PREFIXES, GlobalView, openSettings, RegionAgent, registerRegion } from '@meridian/global'
import type { Moratorium, OperationMeter } from '@meridian/global'
import { backoffMs, LoopScope } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import { REGION_VIEW_PREFIXES, RegionView } from '@meridian/region'
import type { FaultGate } from '@meridian/rpc'
import type { Auditor } from '@meridian/store'
import { Mirror } from '@meridian/store/mirror'
import {
  checkRelease,
  decodeStamp,
  FIRST_CLUSTER_VERSION,
  GLOBAL_PUBLISHED_PREFIXES,
  GLOBAL_STREAM,
  isMeridianError,
  REGION_PUBLISHED_PREFIXES,
  regionStream,
  RELEASE,
  STAMP_KEY,
} from '@meridian/topology'
import type { ErrorCode, Incarnation, SharedSettings, StoreIdentity } from '@meridian/topology'
import type { ClockKeeper } from '../clock/clock-keeper.ts'
import { openClockKeeper } from '../clock/open-clock-keeper.ts'
import { stampOrLast } from '../clock/stamp-or-last.ts'
import { gatedStore } from '../faults/gated-ports.ts'
import { TierStream } from '../map/tier-stream.ts'
import { raiseOldCluster } from '../migrate/raise-old-cluster.ts'
import { GlobalStore } from '../payloads/global-store.ts'
import type { RegionServerPorts } from '../ports.ts'
import type { RegionServerOptions } from '../region-server.ts'
import { untilAdmitted } from './membership.ts'
import { ProvenStore } from './proven-store.ts'
import { openGlobalTier, openRegionStore } from './region-store.ts'
import type { RegionStoreOptions } from './region-store.ts'
import type { ServerClocks } from './server-clocks.ts'
import { checkSettings } from './settings-check.ts'

/** Errors after which a tier may recover. */
const PASSING: readonly ErrorCode[] = ['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'STORE_FULL']
const START_BACKOFF = { delayMsMin: 100, delayMsMax: 2000 }

/** Both tiers as this server follows them, and the region lease. */
export interface Tiers {
  readonly globalStore: GlobalStore
  readonly regionStore: ProvenStore
  readonly clockKeeper: ClockKeeper
  readonly identity: StoreIdentity
  readonly globalView: GlobalView
  readonly regionView: RegionView
  readonly regionMirror: Mirror
  readonly globalIncarnation: Incarnation
  readonly globalStream: TierStream
  readonly regionStream: TierStream
  readonly agent: RegionAgent
  readonly faultGate: FaultGate
  /**
   * `meter` and `moratorium` are told of renewals of the region lease. While `hasStopped`, there are none. They are added
   * once they exist.
   */
  readonly hearers: { meter?: OperationMeter; moratorium?: Moratorium; hasStopped?: () => boolean }
  readonly begunWith: SharedSettings
  /** The current settings. */
  readonly settings: () => SharedSettings
}

export interface StartProgress {
  readonly isServing: () => boolean
  /** Called with what the start waits for, in words. */
  readonly waitFor: (what: string) => void
}

/**
 * Resolves once both tiers have answered and the region has a store that G knows. What it opens is disposed by
 * `running`.
 */
export async function openTiers(
  options: RegionServerOptions,
  clocks: ServerClocks,
  gate: FaultGate,
  running: AsyncDisposableStack,
  { isServing, waitFor }: StartProgress,
  signal: AbortSignal,
): Promise<Tiers> {
  const { config, place, ports, log, release = RELEASE } = options
  const { region } = config
  const { clock, physical, random } = ports
  const { hlc } = clocks
  const answered = <T>(ask: () => Promise<T>): Promise<T> => untilAnswered(ask, ports, log, signal)

  let joinedView: GlobalView | undefined
  let joinedMirror: Mirror | undefined
  const auditor = (known: Auditor['known']): Auditor => ({ server: place.id, known, stamp: () => stampOrLast(hlc) })
  const [globalAuditor, regionalAuditor] = [
    auditor((key) => joinedView?.record(key)),
    auditor((key) => joinedMirror?.get(key)),
  ]
  const gated = gatedStore(await ports.openStore('global'), gate, clock)
  const globalStore = running.use(new GlobalStore(clock, gated, hlc, globalAuditor, ports.giveWay))
  const regional = await ports.openStore('regional')
  const regionStore = running.use(new ProvenStore(clock, regional, hlc, regionalAuditor, ports.giveWay))
  const stores = { global: globalStore, regional: regionStore }
  const clockKeeper = openClockKeeper(options, clocks, stores, () => joinedView?.regions, running)
  const opening: RegionStoreOptions = {
    region,
    globalStore,
    regionStore,
    clock,
    wallMs: () => Math.round(physical.nowMs()),
    random,
    log,
    answered,
    waitFor,
  }
  const [globalAt, regionalAt] = [config.global, config.regional].map(({ endpoints }) => endpoints.join(', '))
  waitFor(`the global tier at ${globalAt} and the regional tier at ${regionalAt}`)
  const globalIncarnation = await openGlobalTier(opening, signal)
  const first = { ...settingsIn(config), clusterVersion: release.format }
  const found = await answered(() => openSettings(globalStore, first, signal))
  // A server whose file is wrong must not end the way back to the old release.
  checkSettings(config, found, log)
  const begunWith = await raiseOldCluster(opening, found, signal)
  // Check this before reading records that this release may not understand.
  checkRelease(release, begunWith.clusterVersion ?? FIRST_CLUSTER_VERSION)
  // Until here, the clocks used the value from the file.
  hlc.changeMaxOffset(begunWith.maxClockOffsetMs)
  await untilAdmitted(opening, signal)
  // This comes before the region lease. A region without its store cannot order writes, and must not prevent a
  // takeover.
  const identity = await openRegionStore(opening, globalIncarnation, signal)

  const mirrorOptions = { clock, log, random }
  const globalMirror = running.use(
    await Mirror.open(globalStore, { ...mirrorOptions, prefixes: GLOBAL_MIRROR_PREFIXES }, signal),
  )
  const globalView = running.use(new GlobalView(globalMirror))
  joinedView = globalView

  // Start this before anything that takes long: if a region is silent for too long, others take over its ranges. It
  // stops after everything that is opened below.
  const hearers: Tiers['hearers'] = {}
  const agent = leaseAgent(options, clocks, { globalStore, globalView, hearers, begunWith }, gate, isServing)
  running.use(new LoopScope(log, options.onFailure)).start('region lease', (abort) => agent.run(abort))

  for (const tier of [globalStore, regionStore]) {
    const stamp = await answered(() => tier.get(STAMP_KEY, { signal }))
    if (stamp !== undefined) hlc.observeCommitted(decodeStamp(stamp.value))
  }

  const regionMirror = running.use(
    await Mirror.open(regionStore, { ...mirrorOptions, prefixes: REGION_VIEW_PREFIXES }, signal),
  )
  joinedMirror = regionMirror
  running.use(globalView.followPayloads(regionMirror))
  const regionView = running.use(await RegionView.open(regionMirror, clock))
  const globalTier = running.use(
    new TierStream(GLOBAL_STREAM, globalIncarnation, globalMirror, GLOBAL_PUBLISHED_PREFIXES),
  )
  const regionalTier = running.use(
    new TierStream(regionStream(region), identity.incarnation, regionMirror, REGION_PUBLISHED_PREFIXES),
  )

  await clockKeeper.settle(signal)

  const own = config.regions.find((each) => each.id === region)
  const servers = own?.servers ?? [place.advertise]
  const { displayName, latitude, longitude, site } = config
  const record = { region, displayName, servers, latitude, longitude, site }
  const joined = await answered(() => registerRegion(globalStore, record, signal, { server: place.advertise, release }))
  // Otherwise the first requests could be told that this server's own region has not joined.
  if (!globalView.regions.has(region)) await globalMirror.waitFor(joined, signal)
  return {
    globalStore,
    regionStore,
    clockKeeper,
    identity,
    globalView,
    regionView,
    regionMirror,
    globalIncarnation,
    globalStream: globalTier,
    regionStream: regionalTier,
    agent,
    faultGate: gate,
    hearers,
    begunWith,
    settings: () => globalView.settings ?? begunWith,
  }
}

function leaseAgent(
  { config, ports, log }: RegionServerOptions,
  clocks: ServerClocks,
  { globalStore, globalView, hearers, begunWith }: Pick<Tiers, 'globalStore' | 'globalView' | 'hearers' | 'begunWith'>,
  gate: FaultGate,
  isServing: () => boolean,
): RegionAgent {
  const { guard, hlc } = clocks
  const agent = new RegionAgent({
    region: config.region,
    store: globalStore,
    view: globalView,
    clock: ports.clock,
    wallMs: () => ports.physical.nowMs(),
    log: log.child({ component: 'agent' }),
    leaseMs: begunWith.regionLeaseMs,
    renewEveryMs: config.timing.regionRenewMs,
    serving: () => isServing() && hearers.hasStopped?.() !== true,
    leasesFromMs: () => gate.leasesFromMs,
    guard: {
      get jumps() {
        return guard.jumps
      },
      cleared: (jumps) => {
        const quiet = guard.cleared(jumps)
        if (quiet) hlc.resume()
        return quiet
      },
    },
    meter: (...measured) => hearers.meter?.(...measured),
    moratorium: {
      remainingMs: () => hearers.moratorium?.remainingMs() ?? 0,
      renewed: (untilMs) => hearers.moratorium?.renewed(untilMs),
      revoked: () => hearers.moratorium?.revoked(),
    },
  })
  // If the clocks disagree, the region lease and the right to stamp end, because both rely on the clocks. The next
  // committed renewal of the lease restores them. Where none is allowed, a read of the lease restores the right to stamp.
  clocks.onSuspect = (why) => {
    hlc.suspend(why)
    agent.clockJumped()
  }
  return agent
}

/** Repeats the request until the store answers. An error that is not in `PASSING` ends the start. */
async function untilAnswered<T>(
  ask: () => Promise<T>,
  { clock, random }: RegionServerPorts,
  log: Logger,
  signal: AbortSignal,
): Promise<T> {
  for (let attempt = 0; ; attempt += 1) {
    signal.throwIfAborted()
    try {
      return await ask()
    } catch (error) {
      signal.throwIfAborted()
      if (!isMeridianError(error) || !PASSING.includes(error.code)) throw error
      log.debug({ err: error, attempt }, 'tier not ready')
    }
    await clock.sleep(backoffMs(START_BACKOFF, attempt, random), signal)
  }
}
