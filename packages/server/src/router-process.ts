import { silentBus } from '@meridian/cli'
import type { Place } from '@meridian/cli'
import { MeridianClient } from '@meridian/client'
import { openNatsBus } from '@meridian/feed/nats'
import {
  hasArrived,
  listenerOf,
  Lookups,
  MapFile,
  holdersOf,
  monitoringApp,
  RouteApi,
  routeService,
} from '@meridian/gateway'
import { LoopScope, SideDuties, systemClock } from '@meridian/loop'
import type { FailingDuty, Logger, SideDuty } from '@meridian/loop'
import type { Readiness } from '@meridian/region-server'
import type { StreamReport } from '@meridian/router'
import { serve, withLimits } from '@meridian/rpc'
import { cutText, formatMs, streamRegion } from '@meridian/topology'
import { Counter } from 'prom-client'
import { AskedRoles } from './asked-roles.ts'
import { countFeedRefusals } from './monitoring/feed-refusals.ts'
import { FAILING_DUTIES, ProcessMetrics } from './monitoring/process-metrics.ts'
import type { GaugeRow } from './monitoring/process-metrics.ts'
import { listening, serverFor } from './monitoring/serve.ts'
import { PROTO_DIR } from './paths.ts'

const CONNECTIONS_MAX = 1024
/** Servers refuse the reports of a follower with a longer name. */
const NAME_CHARS_MAX = 64
/** A map that was not confirmed for longer is named in `/readyz`, ms. */
const MAP_OLD_MS = 5000
/** How long readers of streams may take for what was already sent, when the process ends, ms. */
const DRAIN_MS_MAX = 1000

interface RouterFacts {
  readonly isReady: boolean
  readonly streams: number
  readonly reports: readonly StreamReport[]
  readonly failingDuties: readonly FailingDuty[]
}

export const FEED_AGE: GaugeRow<Pick<RouterFacts, 'reports'>> = {
  name: 'meridian_feed_age_seconds',
  help: 'Time since the feed of a region, or of the global tier, proved to this router that nothing is missing.',
  labels: ['source'],
  read: ({ reports }) => reports.map(({ stream, ageMs }) => [{ source: sourceOf(stream) }, ageMs / 1000]),
}

export const ROUTER_GAUGES: readonly GaugeRow<RouterFacts>[] = [
  {
    name: 'meridian_router_ready',
    help: '1 if this router has the map; /readyz says what is missing.',
    read: ({ isReady }) => (isReady ? 1 : 0),
  },
  {
    name: 'meridian_router_streams',
    help: 'Clients that follow the changes of the map.',
    read: ({ streams }) => streams,
  },
  FEED_AGE,
  FAILING_DUTIES,
]

export interface RouterProcessOptions {
  readonly place: Place
  /** `host:port` */
  readonly listen: string
  /** `host:port` for look-ups over gRPC; undefined: none. */
  readonly grpc: string | undefined
  /** The host name that clients use, besides the IP address. */
  readonly ownName: string
  /** Plain text, also in a world with TLS. */
  readonly insecure: boolean
  /** Under this name the region sees how far this router is. */
  readonly id: string
  /** Where the last map is kept; undefined: nowhere. */
  readonly mapFile?: string | undefined
  /** The limit for each caller with a certificate; undefined: the default. */
  readonly callsPerSecond?: number | undefined
  readonly log: Logger
}

/** Follows the map and answers look-ups over HTTP. @throws MeridianError PORT_IN_USE, CONFIG_INVALID */
export async function startRouterProcess(options: RouterProcessOptions): Promise<AsyncDisposable> {
  const { place, listen, grpc, ownName, insecure, id, mapFile, log } = options
  await using started = new AsyncDisposableStack()
  const sideDuties = new SideDuties({ clock: systemClock, log })
  const metrics = started.use(
    new ProcessMetrics<RouterFacts>({
      labels: { region: place.label, id },
      dataDir: undefined,
      tls: place.dialling.tls,
      gauges: ROUTER_GAUGES,
      facts: () => ({
        isReady: readiness().isReady,
        streams: api.streams,
        reports: router.reports(),
        failingDuties: sideDuties.failing(),
      }),
    }),
  )
  const onRefused = countFeedRefusals(metrics.registry)
  const bus =
    place.nats.length === 0
      ? silentBus
      : started.use(await openNatsBus({ servers: place.nats, name: id, log, tls: place.dialling.tls, onRefused }))
  if (place.nats.length === 0) log.warn({}, 'no NATS server is known: changes are seen with a delay')
  const { servers, dialling, region } = place
  const named = region === undefined ? {} : { region }
  const { router } = started.use(
    new MeridianClient({ servers, dialling, ...named, bus, name: cutText(id, NAME_CHARS_MAX), log }),
  )
  if (mapFile !== undefined) {
    const file = new MapFile(mapFile, router, log)
    await file.load()
    const keep: SideDuty = (signal, report) => file.run(systemClock, signal, report)
    started.use(new LoopScope(log)).start('map file', (signal) => sideDuties.run('map file', keep, signal))
  }

  const counter = new Counter({
    name: 'meridian_router_lookups_total',
    help: 'Look-ups of keys by outcome: ok, or an error code.',
    labelNames: ['outcome'],
    registers: [metrics.registry],
  })
  const tls = insecure ? undefined : place.dialling.tls
  const roles =
    tls && started.use(new AskedRoles({ regionServers: servers, dial: { ...dialling, tls }, clock: systemClock, log }))
  const readiness = (): Readiness => {
    const { isReady, notes } =
      roles?.areKnown === false
        ? { isReady: false, notes: ['the roles have not arrived; to get them, its certificate needs the role router'] }
        : routerReadiness(router.reports())
    return { isReady, notes: [...notes, ...sideDuties.notes()] }
  }
  const lookups = new Lookups(router, systemClock, (outcome) => counter.inc({ outcome }))
  const authorize =
    roles &&
    withLimits(roles.authorize, () => systemClock.nowMs(), 'calls to a router', { router: options.callsPerSecond })
  const ending = new AbortController()
  const api = new RouteApi({
    router,
    lookups,
    clock: systemClock,
    ownName,
    signal: ending.signal,
    admit: tls && authorize && holdersOf('map:read', tls, authorize),
  })
  const monitoring = monitoringApp({ readiness, metrics: () => metrics.text() }, ownName)
  const server = serverFor(tls, CONNECTIONS_MAX, api.before(listenerOf(api.app, monitoring)))
  if (grpc !== undefined) {
    const services = [routeService(router.map, lookups)]
    started.use(
      await serve({
        listen: grpc,
        log,
        services,
        protoDir: PROTO_DIR,
        tls,
        ...(authorize && { authorize }),
      }),
    )
  }
  await listening(server, listen, 'the router')
  started.defer(async () => {
    ending.abort()
    const overdue = setTimeout(() => server.closeAllConnections(), DRAIN_MS_MAX)
    await new Promise((resolve) => server.close(resolve))
    clearTimeout(overdue)
  })
  log.info({ listen, grpc, tls: tls !== undefined, servers, nats: place.nats }, 'serving')
  return started.move()
}

/** Ready with the global map and the shards of at least half of the regions: one may be lost. */
export function routerReadiness(reports: readonly StreamReport[]): Readiness {
  const missing = reports.filter((report) => !hasArrived(report))
  const regions = reports.filter(({ stream }) => streamRegion(stream) !== undefined)
  const lost = missing.filter(({ stream }) => streamRegion(stream) !== undefined)
  const old = reports.filter((report) => !missing.includes(report) && report.ageMs > MAP_OLD_MS)
  return {
    isReady: missing.length === lost.length && regions.length > 0 && lost.length * 2 <= regions.length,
    notes: [
      ...missing.map(
        ({ stream, isPreloaded }) =>
          `the map of ${sourceOf(stream)} has not arrived${isPreloaded ? '; answers come from --map-file' : ''}`,
      ),
      ...old.map(({ stream, ageMs }) => `the map of ${sourceOf(stream)} was last confirmed ${formatMs(ageMs)} ago`),
    ],
  }
}

const sourceOf = (stream: StreamReport['stream']): string => streamRegion(stream) ?? 'global'
