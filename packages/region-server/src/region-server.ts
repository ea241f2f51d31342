import { serversOfRegion, settingsComplaint } from '@meridian/deploy'
import type { ProcessConfig, ProcessPlace } from '@meridian/deploy'
import { authorizeBy, Confinement, globalHandlers, OwnershipService } from '@meridian/global'
import { keepCeiling } from '@meridian/hlc'
import { LoopScope, SideDuties } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import {
  Assignments,
  isLargeRegion,
  NodeRegistry,
  REGION_TIMING,
  regionalHandlers,
  RegionController,
} from '@meridian/region'
import type { LargeRegionLimits } from '@meridian/region'
import { ChannelPool, FaultGate, gated, withLimits } from '@meridian/rpc'
import type { Service } from '@meridian/rpc'
import { MeridianError } from '@meridian/topology'
import type { Release } from '@meridian/topology'
import { apiSources } from './api-sources.ts'
import type { OpenedApi } from './api-sources.ts'
import { openAudit } from './audit/open-audit.ts'
import { startDuties } from './duties.ts'
import type { Aside, Duties } from './duties.ts'
import { FEATURES } from './features/list.ts'
import { guardingHome } from './home/guarded-handlers.ts'
import { RangeBounds } from './bounds/range-bounds.ts'
import { Inventory } from './cluster/inventory.ts'
import { loadPorts } from './nodes/load-ports.ts'
import { openFeed } from './map/feed.ts'
import { whileMember } from './start/membership.ts'
import { openMoratorium } from './moratorium.ts'
import { nodeParts } from './nodes/node-parts.ts'
import { NodeQuestions } from './nodes/node-questions.ts'
import { askCopyProgress, leaderServes, nodePositions } from './nodes/node-positions.ts'
import { heirObjection } from './nodes/schema-gate.ts'
import { composeOperations } from './operations.ts'
import { ownedRanges } from './owned-ranges.ts'
import { announceStop } from './planned-stop.ts'
import type { OperationMetrics, RegionServerPorts } from './ports.ts'
import { readiness } from './region-health/handlers.ts'
import { currentPage, regionSights } from './region-sights.ts'
import { serverFacts } from './server-facts.ts'
import { openClocks } from './start/server-clocks.ts'
import type { ServerClocks } from './start/server-clocks.ts'
import type { ServerParts } from './server-parts.ts'
import { ShardMerger } from './shard-merge/shard-merger.ts'
import { SpaceKeeper } from './space-keeper.ts'
import { hasStopped } from './stopped-region.ts'
import { HAND_OVER, MeteredWriter } from './tax/control-meter.ts'
import { openDistance } from './tax/distance.ts'
import { openTiers } from './start/tiers.ts'
import type { StartProgress } from './start/tiers.ts'
import { openViews } from './view/view-parts.ts'

export interface RegionServerOptions {
  readonly config: ProcessConfig
  readonly place: ProcessPlace
  readonly ports: RegionServerPorts
  /** Folder of the proto module. If given, the server answers gRPC reflection. */
  readonly protoDir?: string
  /** Answered in addition to its own, from the beginning. */
  readonly services?: readonly Service[]
  /** Default: the release of this source. */
  readonly release?: Release
  /** Replaces defaults of `REGION_TIMING` that have no configuration key. Simulations and tests lower them. */
  readonly limits?: (LargeRegionLimits & { readonly unfollowGraceMs?: number }) | undefined
  readonly log: Logger
  /** Called when a loop failed without which the server is unsafe. The process should then end and be started again. */
  readonly onFailure: (loop: string, error: unknown) => void
  /** Asked when the server ends. If so, it first lets its nodes begin planned stops. Default: no. */
  readonly isStopPlanned?: () => boolean
  /** Called when a side duty has thrown. The server goes on. A simulation takes it for a bug. */
  readonly onSideFailure?: (duty: string, error: unknown) => void
  /** Called when it serves. A simulation plays a job with these parts. */
  readonly onOpen?: (parts: ServerParts) => void
}

/**
 * Starts a region server. It renews the region lease, serves snapshots and the API, and campaigns for the duties of
 * both tiers.
 *
 * It listens at once. Until both tiers have answered, it answers UNAVAILABLE and says what it waits for: regions may
 * start minutes apart, and a single voter of the global tier has no leader.
 */
export async function startRegionServer(given: RegionServerOptions): Promise<AsyncDisposable> {
  const { config, place, log, protoDir } = given
  const { clock, transport, crash } = given.ports
  const gate = new FaultGate({ clock, log, crash })
  const ports = { ...given.ports, transport: gated(transport, gate, clock) }
  const options = { ...given, ports }
  const clocks = await openClocks(ports, place.id, config.timing, log)
  // Disposed in reverse order: the notice of a stop, the elections, so that others lead at once, the nodes, the API, the loops, then what they use.
  await using started = new AsyncDisposableStack()
  started.use(gate)
  // Streams of assignments never end by themselves, so the server ends them when it stops.
  const closing = new AbortController()
  let parts: ServerParts | undefined
  let api: OpenedApi | undefined
  let waitingFor = 'the global tier'
  const startingWords = (): string => `the server is starting: it waits for ${waitingFor}`
  const metrics = started.use(
    await ports.openMetrics({
      readiness: () => {
        if (closing.signal.aborted) return { isReady: false, notes: ['the server is shutting down'] }
        if (parts === undefined) return { isReady: false, notes: [startingWords()] }
        const { isReady, notes } = readiness(parts)
        const more = [
          ...FEATURES.map((each) => each.notes?.(present()) ?? []),
          parts.sideDuties.notes(),
          gate.notes(),
          api?.notes() ?? [],
        ]
        return { isReady, notes: [...notes, ...more.flat()] }
      },
      facts: () => (parts === undefined ? undefined : serverFacts(parts)),
    }),
  )
  const running = started.use(new AsyncDisposableStack())
  const scope = started.use(new LoopScope(log, options.onFailure))
  const present = (): ServerParts => {
    if (parts !== undefined) return parts
    throw new MeridianError('UNAVAILABLE', startingWords())
  }
  const global = guardingHome(present, globalHandlers(present))
  const regional = regionalHandlers(present, global.node.confirmRanges)
  const services = FEATURES.flatMap((each) => each.services?.(present, { global, regional }, options) ?? [])
  const server = started.use(
    await ports.transport.serve({
      listen: place.listen,
      log,
      hlc: clocks.hlc,
      ...(protoDir === undefined ? {} : { protoDir }),
      services: [...services, ...(options.services ?? [])],
      authorize: withLimits(
        authorizeBy(() => present().globalView.access),
        () => clock.nowMs(),
        undefined,
        config.callsPerSecond,
      ),
    }),
  )
  if (server.gate !== undefined && ports.openApi !== undefined) {
    const pool = started.use(new ChannelPool({ hosts: config.hosts, transport: ports.transport, hlc: clocks.hlc }))
    api = started.use(await ports.openApi(apiSources(server.gate, pool, present)))
  }
  started.defer(() => closing.abort(new MeridianError('UNAVAILABLE', 'the server is shutting down')))
  const elections = started.use(new LoopScope(log, options.onFailure))
  // The nodes leave before the controller changes. A new one renews no lease of a node that is between two streams.
  started.defer(() => (serversOfRegion(config).length > 1 ? parts?.dismissNodes() : undefined))
  started.defer(() =>
    parts !== undefined && options.isStopPlanned?.() === true ? announceStop(parts, log) : undefined,
  )
  server.setServing(false)
  log.info({ address: server.address }, 'listening')
  scope.start('clock guard', (abort) => clocks.guard.run(abort))
  scope.start('start', async (signal) => {
    const progress = {
      isServing: () => parts !== undefined,
      waitFor: (what: string) => {
        waitingFor = what
        log.info({ waitingFor: what }, 'starting')
      },
    }
    parts = await open(options, clocks, gate, metrics, running, { scope, elections }, closing.signal, progress, signal)
    server.setServing(true)
    log.info({}, 'serving')
    options.onOpen?.(parts)
  })
  return started.move()
}

/** Opens the tiers and composes the parts of the server. @param closing aborts when the server begins to stop */
async function open(
  options: RegionServerOptions,
  clocks: ServerClocks,
  gate: FaultGate,
  metrics: OperationMetrics,
  running: AsyncDisposableStack,
  { scope, elections }: { readonly scope: LoopScope; readonly elections: LoopScope },
  closing: AbortSignal,
  progress: StartProgress,
  signal: AbortSignal,
): Promise<ServerParts> {
  const { config, place, ports, log } = options
  const { region, timing } = config
  const { clock, physical, random, fetchIssuerKeys } = ports
  const { guard, hlc } = clocks
  const address = place.advertise
  const wallMs = (): number => physical.nowMs()

  const sideDuties = new SideDuties({ clock, log, random, onThrow: options.onSideFailure })
  const pool = running.use(new ChannelPool({ hosts: config.hosts, transport: ports.transport, hlc }))
  const tiers = await openTiers(options, clocks, gate, running, progress, signal)
  const { globalStore, regionStore, globalView, regionView, agent, hearers, begunWith, settings } = tiers
  const distance = openDistance(options, tiers, pool, metrics)
  const { meter, voters } = distance
  const feed = await openFeed(options, tiers, pool, hlc, running)
  const { router, others } = feed

  const isLarge = (): boolean => isLargeRegion(regionView.nodes.size, options.limits)
  const questions = new NodeQuestions({ address, servers: serversOfRegion(config), view: regionView, pool, isLarge })
  const nodesOf: ServerParts['nodesOf'] = (of) => {
    if (of === region) return regionView.nodeRecords()
    return router.knownMap(of)?.nodes.values()
  }
  const sightOf = regionSights({ region, regionView, router })
  const ownership = new OwnershipService({
    heirObjection: (range, heir) => heirObjection({ pageOf: (id, of) => sightOf(of).page(id), nodesOf }, range, heir),
    shardsOf: (range) => currentPage(sightOf(range.owner), range)?.shards,
    store: globalStore,
    view: globalView,
    hlc,
    clock,
    log,
    random,
    meter: meter.global,
    leaderChanges: voters.onLeaderChange,
  })
  const ranges = ownedRanges(region, globalView, globalStore, ownership)
  const positions = nodePositions(pool)
  const startedWallMs = wallMs()
  const stopped = (): boolean =>
    // A database takes writes without its agent during a planned stop.
    agent.record?.plannedStops === undefined &&
    hasStopped({
      region,
      ranges: globalView.ranges.list(),
      pages: regionView.pages,
      nodes: regionView.nodeRecords(),
      wallMs: wallMs(),
      startedWallMs,
      failoverAfterMs: timing.failoverAfterMs,
    })
  hearers.hasStopped = stopped
  const writer = new MeteredWriter(regionStore, hlc, clock, meter.regional)
  const replaceAfterMs = timing.replaceAfterMs ?? REGION_TIMING.replaceAfterMs
  const controller = new RegionController({
    region,
    store: regionStore,
    view: regionView,
    ranges,
    others,
    writer,
    timing: {
      ...REGION_TIMING,
      ...options.limits,
      replaceAfterMs,
      balanceAfterMs: timing.balanceAfterMs ?? REGION_TIMING.balanceAfterMs,
      measureEveryMs: timing.measureEveryMs ?? REGION_TIMING.measureEveryMs,
    },
    nodeLeaseMs: () => settings().nodeLeaseMs,
    clock,
    log: log.child({ component: 'controller' }),
    onRenewals: (tookMs) => meter.regional('node-renewals', tookMs),
    onHandOver: (tookMs) => meter.regional(HAND_OVER, tookMs),
    random,
    positions,
    load: loadPorts(questions, () => parts),
    sideDuties,
    wallMs,
  })
  const still = begunWith.moratorium ? await openMoratorium(options, tiers, pool, signal) : undefined
  hearers.meter = meter.global
  if (still !== undefined) {
    running.use(still.promises)
    hearers.moratorium = still.moratorium
  }
  if (guard.status.kind === 'suspect') clocks.onSuspect('the clocks disagreed while the server started')
  const users = running.use(ports.openUsers?.())
  const confinement = new Confinement({ region, store: globalStore, view: globalView, users, clock, log })
  const candidate = { value: address, ttlMs: timing.electionTtlMs, clock, log, random }
  const aside: Aside = (name, duty) => (leadership, ended) =>
    sideDuties.run(name, (abort, report) => duty(leadership, abort, report), ended)
  const operations = composeOperations({
    ...tiers,
    ...feed,
    candidate,
    confinement,
    aside,
    region,
    address,
    ownership,
    pool,
    hlc,
    questions,
    ...(still === undefined ? {} : { gate: still.promises }),
    replaceAfterMs,
    nodesOf,
    runBackupTask: ports.runBackupTask,
    regionalAgeMs: distance.parts.regionalAgeMs,
    commitFloorMs: () => meter.commitFloorMs(),
    clock,
    wallMs,
    log,
  })
  const assignments = new Assignments({ view: regionView, region, ranges, others }, clock, timing.admissionsPerS)
  const reshaping = { ...tiers, region, ownership, sightOf, nodesOf, pool, clock, random, log }
  const bounds = new RangeBounds(reshaping)
  const merger = new ShardMerger({ ...reshaping, bounds })
  // One region does it: that of the leader, if it may. A witness has no server to do it.
  const makesRoom = () => {
    const able = [...globalView.regions.keys()].filter((each) => !confinement.has(each)).toSorted()
    return voters.leader === undefined ? undefined : (able.find((each) => each === voters.leader) ?? able[0])
  }
  const isFirst = serversOfRegion(config)[0] === address
  const space = new SpaceKeeper(
    [
      { tier: 'global', store: globalStore, isOurs: () => isFirst && makesRoom() === region },
      { tier: 'regional', store: regionStore, isOurs: () => isFirst },
    ],
    clock,
    log.child({ component: 'space' }),
  )

  const { audit, loops: auditLoops } = await openAudit(options, tiers, hlc)

  const onFailure = (error: unknown): void => log.warn({ err: error }, 'clock ceiling not raised')
  const duties: Duties = {
    globalDuties: [
      aside('leader placement', distance.placeLeader),
      aside('confinement', (_, ended) => confinement.keep(ended)),
    ],
    regionalDuties: [(...leading) => controller.lead(...leading), (_, ended) => feed.publish(ended)],
    loops: {
      'clock ceiling': (abort) => keepCeiling({ hlc, clock, onFailure }, abort),
      ...(still === undefined ? {} : { moratorium: (abort: AbortSignal) => still.moratorium.run(abort) }),
    },
    sideLoops: {
      'controller watch': (abort) => controller.watch(abort),
      'shard merges': (abort) => merger.run(abort),
      space: (abort) => space.run(abort),
      ...auditLoops,
    },
  }

  const parts: ServerParts = {
    region,
    server: place.id,
    clock,
    wallMs,
    hlc,
    globalStore,
    regionStore,
    globalView,
    fetchIssuerKeys,
    confinement,
    regionView,
    agent,
    ownership,
    bounds,
    merger,
    pool,
    audit,
    sideDuties,
    controller,
    others,
    regionWriter: writer,
    inventory: new Inventory({ region, globalView, regionView, router }),
    registry: new NodeRegistry({ region, store: regionStore, view: regionView, writer }),
    ...nodeParts({ controller, assignments, pool, clock, scope, closing }),
    isLarge,
    questions,
    clusterVersion: () => globalView.clusterVersion,
    copyProgress: (abort) => askCopyProgress({ view: regionView, positions, clock, log }, abort),
    isServed: (page, shard, abort) => leaderServes(positions, regionView.nodes, page, shard, abort),
    nodesOf,
    hasStopped: stopped,
    stores: () => space.seen,
    settingsComplaint: (wanted) => settingsComplaint(wanted, config),
    ...openViews({ globalView, regionView, sightOf, others, voters, clock, wallMs, closing }, running),
    ...distance.parts,
    ...feed.parts,
    closing,
    ...operations.parts,
    ...still,
  }
  const means = {
    options,
    tiers,
    feed,
    sightOf,
    pool,
    hlc,
    ownership,
    jobs: operations.jobs,
    sideDuties,
    aside,
    running,
    log,
  }
  const features = FEATURES.flatMap((each) => each.open?.(parts, means) ?? [])
  for (const opened of features) {
    Object.assign(parts, opened.parts)
    operations.addJobKinds(opened.jobKinds ?? [])
  }
  const dutyMeans = { ...tiers, candidate, confinement, sideDuties, metrics, scope, elections }
  startDuties([duties, distance, operations, ...features], dutyMeans)
  elections.start('membership', (abort) => whileMember(globalView, region, abort))
  return parts
}
