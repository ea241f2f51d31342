// Assembles the process of `meridian postgres proxy`, which routes each session to the region that owns its tenant. It connects
// the proxy to the map (which region owns which tenants, kept current by `router`), to the roles that may log in, to its
// certificate, and to monitoring. Monitoring starts first. `serve` opens the port once the keyspace is known.
//
// `place` is this proxy's part of the configuration, and `reloaded.place` is that part after the latest reload. Its pool is the
// databases that it serves, one in each region, each managed by an agent. Peers are the region's other proxies for that pool,
// and siblings are the processes that share this proxy's port. A side duty is background work whose failure does not end the
// process. The `meter` reports to the region's servers how long sessions have waited, and which statements they have run.
import type { IncomingMessage } from 'node:http'
import { MeridianClient } from '@meridian/client'
import { certificateName, hostPort, privateFolder, serversOfRegion, splitHostPort } from '@meridian/deploy'
import type { ProxyPlace } from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import { holdersOf } from '@meridian/gateway'
import { aborted, LoopScope, SideDuties, systemClock } from '@meridian/loop'
import type { SideDuty } from '@meridian/loop'
import { fencedShards, parseAddress, passwordOf, tlsOf, withDatabase } from '@meridian/postgres'
import type { DatabaseAddress } from '@meridian/postgres'
import { SeenStatements } from '@meridian/postgres/forecast'
import { DEFAULT_LIMITS, PostgresProxy, routesOf } from '@meridian/postgres-proxy'
import type { ServedKeyspace } from '@meridian/postgres-proxy'
import { OwnershipServiceDefinition, UsageServiceDefinition } from '@meridian/protocol'
import type { Readiness } from '@meridian/region-server'
import { clientOf } from '@meridian/rpc'
import { hostOf, isLoopback, messageOf } from '@meridian/topology'
import { Registry } from 'prom-client'
import { AskedRoles } from '../asked-roles.ts'
import type { ProcessStart } from '../commands/run-process.ts'
import { countFeedRefusals } from '../monitoring/feed-refusals.ts'
import { ProcessMetrics } from '../monitoring/process-metrics.ts'
import { serveMonitoring } from '../monitoring/serve.ts'
import { routerReadiness } from '../router-process.ts'
import { PresentedCertificate } from './presented-certificate.ts'
import { HomeLogins } from './home-logins.ts'
import { ProxyAccess } from './proxy-access.ts'
import { learnKeyspace, usersOf } from './proxy-inputs.ts'
import { countCrossings, countProxyEvents, PROXY_GAUGES } from './proxy-metrics.ts'
import type { ProxyFacts } from './proxy-metrics.ts'
import { SharedPort } from './shared-port.ts'
import { countUsage } from './usage-metrics.ts'
import { UsageReporter } from './usage-reporter.ts'

/** The time limit of a usage report to a server, ms. It also bounds how long the last report delays a stop. */
const REPORT_MS_MAX = 2000
const ASK_MS_MAX = 3000

/**
 * Starts the process. It accepts sessions as soon as it has read its keyspace (the name and kind of its tenants) from the
 * database, and has its users and its certificate.
 *
 * @throws MeridianError PORT_IN_USE, CONFIG_INVALID
 */
export async function startProxyProcess(start: ProcessStart<ProxyPlace>): Promise<AsyncDisposable> {
  const { config, place, reloaded, dataDir, log, tls, onFailure } = start
  const { id, listen } = place
  const { region } = config
  const address = parseAddress(place.url)
  const users = usersOf(place, address)
  // The pool's databases: the local one, and those of the other regions, which the local agent's configuration calls its `peers`.
  const databases = (): DatabaseAddress[] => {
    const others = Object.values(config.agents?.find(({ pool }) => pool === place.pool)?.peers ?? {})
    return [address, ...others.map((url) => parseAddress(url))]
  }
  /** The database with this `host:port` in the map, and the role of its agent. */
  const databaseAt = (to: string): DatabaseAddress => {
    const dialled = reloaded.place.via?.[to] ?? to
    const listed = databases().find(({ hosts }) => hosts.some(({ host, port }) => hostPort(host, port) === dialled))
    return listed ?? { ...address, hosts: [splitHostPort(dialled)] }
  }
  const logins = new HomeLogins(dataDir, databases, () => {
    const home = proxy?.homeAddress
    return home === undefined ? undefined : databaseAt(home)
  })
  const folder = tls?.folder ?? place.certificate
  const certificate = folder === undefined ? undefined : new PresentedCertificate(() => reloaded.place, folder)
  const name = certificateName(id)
  let proxy: PostgresProxy | undefined
  let meter: UsageReporter | undefined
  // Counts the statements that a move of tenants could break, and those that were refused.
  const statements = new SeenStatements()

  await using started = new AsyncDisposableStack()
  const sideDuties = new SideDuties({ clock: systemClock, log })
  const metrics = started.use(
    new ProcessMetrics<ProxyFacts>({
      labels: { region, id },
      dataDir,
      tls,
      gauges: PROXY_GAUGES,
      facts: () => ({
        isReady: readiness().isReady,
        refusedStatements: statements.refused.list().length,
        sessions: proxy?.sessions ?? 0,
        reports: router.reports(),
        failingDuties: sideDuties.failing(),
      }),
    }),
  )
  const observer = countProxyEvents(metrics.registry)
  countCrossings(metrics.registry, () => statements.totals)
  const tenantMetrics = new Registry()
  tenantMetrics.setDefaultLabels({ region, id })
  const onRows = countUsage(metrics.registry, tenantMetrics)
  const onRefused = countFeedRefusals(metrics.registry)
  const bus = started.use(await openNatsBus({ servers: config.nats.servers, name: id, log, tls, onRefused }))
  // A reload changes these arrays in place, because their readers keep references to them. A host that joins adds to both.
  const [servers, peers]: [string[], string[]] = [[], []]
  reloaded.follow(() => {
    servers.splice(0, Infinity, ...serversOfRegion(config))
    peers.splice(0, Infinity, ...reloaded.place.peers)
  })
  const dialling = { hosts: config.hosts, tls }
  const { router, calls } = started.use(new MeridianClient({ servers, dialling, region, bus, name: id, log }))
  // Decides whether the proxy is ready. `ask` tests that a server answers it. Without one, `isOwnOpen` tests that the local
  // database still accepts writes.
  const access = new ProxyAccess({
    // The name in this proxy's certificate, by which the servers grant it access. Without TLS, it needs none.
    client: tls && name,
    mapReadiness: () => routerReadiness(router.reports()),
    ask: (signal) =>
      calls
        .of(OwnershipServiceDefinition, { signal, timeoutMs: ASK_MS_MAX })
        .lookupRange({ keyspace: place.pool, key: Buffer.of(), local: true }),
    isOwnOpen: async () => {
      const limits = { connectTimeoutMs: ASK_MS_MAX, statementTimeoutMs: ASK_MS_MAX }
      const shards = await withDatabase(address, fencedShards, limits)
      return shards.some(({ state, leaseLeftMs }) => state === 'open' && leaseLeftMs > 0)
    },
    clock: systemClock,
    log,
  })
  const readiness = (): Readiness => {
    const { isReady, notes } = access.readiness
    const unreported = meter?.failure === undefined ? [] : [`no server takes its counts: ${messageOf(meter.failure)}`]
    return {
      isReady: isReady && proxy?.server.listening === true,
      notes: [...notes, ...unreported, ...sideDuties.notes()],
    }
  }
  const roles =
    tls && started.use(new AskedRoles({ regionServers: servers, dial: { ...dialling, tls }, clock: systemClock, log }))
  const admit = tls && roles && holdersOf('status:read', tls, roles.authorize)
  const metricsFor = async (request: IncomingMessage): Promise<string> => {
    const maySeeTenants = (await admit?.(request).catch(() => false)) !== false
    return (await metrics.text()) + (maySeeTenants ? await tenantMetrics.metrics() : '')
  }
  started.use(await serveMonitoring(place, { readiness, metrics: metricsFor, tls }))

  const serve = async (keyspace: ServedKeyspace, signal: AbortSignal): Promise<void> => {
    // If the proxy has a certificate, clients must use TLS unless the port is reachable only from this machine.
    const isRequired = !isLoopback(hostOf(listen))
    // With this variable, an operator can switch the reports off.
    if (process.env['MERIDIAN_PROXY_COUNTS'] !== 'off')
      meter = new UsageReporter({
        region,
        // `instance` tells proxies with the same id apart.
        proxy: place.instance === undefined ? id : `${name}/${place.instance}`,
        // This proxy and its peers, times the number of processes on a port (`process.of`).
        get proxies() {
          return (peers.length + 1) * (reloaded.place.process?.of ?? 1)
        },
        keyspace,
        servers,
        send: (server, report) =>
          clientOf(UsageServiceDefinition, calls.pool.channel(server)).reportUsage(report, {
            timeoutMs: REPORT_MS_MAX,
            isPeriodic: true,
          }),
        onRows,
        statements: () => statements,
        refused: statements.refused,
        clock: systemClock,
      })
    // Disposal runs in reverse order, so this last report is sent after the proxy's last transaction has ended.
    await using last = new AsyncDisposableStack()
    last.defer(() => meter?.report())
    const ordinal = place.process?.ordinal ?? 1
    // Siblings find each other through the data folder of process 1. That of process 2 has the same name, with `-2` appended.
    const firstDataDir = ordinal === 1 ? dataDir : dataDir.replace(new RegExp(`-${ordinal}/?$`), '')
    await privateFolder(firstDataDir)
    using sharedPort = new SharedPort(listen, ordinal, firstDataDir)
    // `listed` are the configured users. `atHome` are the roles as the databases have them from the home, the region that writes
    // global rows. `following` lets those overrule the configured ones.
    const [listed, atHome] = await Promise.all([users.ready(signal), logins.ready(signal)])
    await using serving = new PostgresProxy({
      routes: routesOf(router, region),
      // `ownMembers` are the servers of the local database. Until the map arrives, the proxy asks them what they own.
      keyspace: { ...keyspace, ownMembers: address.hosts.map(({ host, port }) => hostPort(host, port)) },
      users: () => listed().following(atHome),
      awaitUsers: (isUnknown, stopped) => logins.catchUp(isUnknown, stopped),
      addressRules: () => logins.addressRules,
      clientTls: certificate && { context: await certificate.ready(signal), isRequired },
      // `to` is a database's `host:port` in the map. The configuration's `via` may name another address to connect to instead.
      wayTo: async (to) => ({
        via: reloaded.place.via?.[to],
        tls: (await tlsOf(address, splitHostPort(to).host)) || undefined,
      }),
      // The proxy's own connections to a database log in with the role of that database's agent.
      credentialsAt: async (to) => {
        const agent = databaseAt(to)
        return { user: agent.user, password: await passwordOf(agent) }
      },
      peers,
      // A client's cancel request may arrive at another process than its session, so it is passed on.
      cancelAtSiblings: sharedPort.cancelAtSiblings,
      // Counts the sessions and pending logins of the siblings, because `limits.connections` holds for all of them together.
      // After a reload, the processes of the former configuration may still run.
      placesAtSiblings: () =>
        sharedPort.placesAtSiblings(Math.max(place.process?.of ?? 1, reloaded.place.process?.of ?? 1)),
      limits: {
        connections: place.connectionsMax ?? DEFAULT_LIMITS.connections,
        // How long a transaction or a login waits for its tenant, as during a move.
        holdMs: place.holdMs ?? DEFAULT_LIMITS.holdMs,
      },
      observer,
      meter,
      statements,
      log,
    })
    await sharedPort.listen(serving)
    proxy = serving
    log.info({ listen, keyspace: keyspace.name, tls: certificate !== undefined }, 'serving')
    await (meter?.run(signal) ?? aborted(signal))
  }
  const loops = started.use(new LoopScope(log, onFailure))
  const run = (duty: string, work: SideDuty): void => loops.start(duty, (signal) => sideDuties.run(duty, work, signal))
  loops.start('proxy access', (signal) => access.run(signal))
  run('proxy users', users.run)
  run('proxy logins', logins.run)
  if (certificate !== undefined) run('proxy certificate', certificate.run)
  run('proxy keyspace', async (signal, report) => {
    const keyspace = await learnKeyspace(address, dataDir, report, signal, log)
    loops.start('proxy', (stopped) => serve(keyspace, stopped))
  })
  return started.move()
}
