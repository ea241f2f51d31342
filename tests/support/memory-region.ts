import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { DataNode } from '@meridian/data-node'
import { DEFAULT_LEADER_SETTINGS, DEFAULT_TIMING } from '@meridian/deploy'
import type { ProcessConfig } from '@meridian/deploy'
import { MemoryBus } from '@meridian/feed/memory'
import { silentLogger, systemClock } from '@meridian/loop'
import type { Logger, TlsIdentity } from '@meridian/loop'
import { startRegionServer } from '@meridian/region-server'
import type { MetricSources, RegionServerPorts } from '@meridian/region-server'
import { grpcTransport, openChannel } from '@meridian/rpc'
import type { Channel, Transport } from '@meridian/rpc'
import { MemoryCluster, MemoryStore } from '@meridian/store/memory'
import { freePort, tempDir, waitFor } from '@meridian/testkit'
import { MeridianError, messageOf, nodeId, regionId, zoneId } from '@meridian/topology'
import { fetchIssuerKeys } from '../../packages/server/src/issuer-keys.ts'
import { postWebhook } from '../../packages/server/src/post-webhook.ts'
import { systemPorts } from '../../packages/server/src/region-server.ts'

export const REGION = regionId('eu')
export const NODE = nodeId('eu-n1')
/** `host:port` of the receivers that tests have started. The server calls no other webhook or issuer. */
export const RECEIVERS = new Set<string>()

/** Yields to the event loop before each commit, as a real store does. Otherwise a loop of writes keeps the server from answering pings. */
class YieldingStore extends MemoryStore {
  override async txn(...args: Parameters<MemoryStore['txn']>): ReturnType<MemoryStore['txn']> {
    await nextTurn()
    return super.txn(...args)
  }
}

export interface MemoryRegion extends AsyncDisposable {
  readonly server: Channel
  readonly node: Channel
  readonly sources: MetricSources
  /** What would have ended a process. */
  readonly fatal: readonly string[]
  /** What was logged as an error. */
  readonly errors: readonly string[]
  /** The events that were logged as warnings. */
  readonly warnings: readonly string[]
  /** Starts the server again on the same stores, as its supervisor would. `sources` stay those of the first one. */
  restart(): Promise<void>
}

/**
 * One region server and one data node in this process, with real gRPC. The stores and the bus are in memory.
 *
 * @param bend changes the stores of the server
 * @param tls without it, connections are plain text
 */
export async function startMemoryRegion(
  bend = (store: MemoryStore): MemoryStore => store,
  tls?: Readonly<Record<'server' | 'node', TlsIdentity>>,
): Promise<MemoryRegion> {
  await using started = new AsyncDisposableStack()
  const { path } = started.use(await tempDir('memory-region-'))
  const listen = `127.0.0.1:${await freePort()}`
  const place = { id: nodeId('eu-s1'), listen, advertise: listen }
  const zone = zoneId('a')
  const config: ProcessConfig = {
    file: 'meridian.yaml',
    region: REGION,
    displayName: 'Europe',
    zones: [zone],
    global: { endpoints: [] },
    regional: { endpoints: [] },
    nats: { servers: [] },
    hosts: {},
    regions: [{ id: REGION, displayName: 'Europe', servers: [listen] }],
    servers: [place],
    nodes: [],
    timing: DEFAULT_TIMING,
    moratorium: false,
    leader: DEFAULT_LEADER_SETTINGS,
  }
  const fatal: string[] = []
  const errors: string[] = []
  const warnings: string[] = []
  const log: Logger = {
    ...silentLogger,
    warn: (_, event) => warnings.push(event),
    error: (fields, event) =>
      errors.push(`${event}: ${'err' in fields && fields.err instanceof Error ? fields.err.stack : ''}`),
    child: () => log,
  }
  const onFailure = (loop: string, error: unknown): void => void fatal.push(`${loop}: ${messageOf(error)}`)
  const tiers = {
    global: started.use(new MemoryCluster({ members: [REGION] })),
    regional: started.use(new MemoryCluster()),
  }
  const own = new Set([listen])
  const transportOf = (identity?: TlsIdentity): Transport => ({
    ...grpcTransport(identity),
    // Whatever address a call names, no connection leaves this process.
    connect: (address, via) => grpcTransport(identity).connect(own.has(address) ? address : listen, via),
  })
  const opened = Promise.withResolvers<MetricSources>()
  const options = { config, place, dataDir: path, protoDir: '', log, onFailure, tls: tls?.server }
  const system = systemPorts(options)
  const ports: RegionServerPorts = {
    ...system,
    transport: transportOf(tls?.server),
    openUsers: undefined,
    openStore: (tier) => Promise.resolve(bend(new YieldingStore(tiers[tier]))),
    openBus: () => Promise.resolve(new MemoryBus()),
    fetchIssuerKeys: (url, signal) =>
      RECEIVERS.has(URL.parse(url)?.host ?? '')
        ? fetchIssuerKeys(url, signal)
        : Promise.reject(new MeridianError('UNAVAILABLE', `no keys from the issuer ${url}`)),
    postWebhook: (request, signal) =>
      RECEIVERS.has(new URL(request.url).host)
        ? postWebhook(request, signal)
        : Promise.reject(new Error('no test has started this receiver')),
    openMetrics: (sources) => {
      opened.resolve(sources)
      return system.openMetrics(sources)
    },
  }
  const startServer = () => startRegionServer({ config, place, ports, log, onFailure })
  let server = await startServer()
  started.defer(() => server[Symbol.asyncDispose]())
  const restart = async (): Promise<void> => {
    await server[Symbol.asyncDispose]()
    server = await startServer()
  }
  const dataDir = join(path, NODE)
  await mkdir(dataDir)
  const node = started.use(
    await DataNode.start({
      nodeId: NODE,
      region: REGION,
      zone,
      listen: '127.0.0.1:0',
      capacity: 100,
      isTarget: true,
      transport: transportOf(tls?.node),
      dataDir,
      regionServers: [listen],
      clock: systemClock,
      log,
      onBroken: (error) => onFailure('node', error),
    }),
  )
  own.add(node.address)
  const sources = await opened.promise
  await waitFor(
    'the region to be ready',
    () => fatal.length > 0 || (sources.readiness().isReady && node.readiness().isReady),
    {
      timeoutMs: 60_000,
      diagnose: () => [...sources.readiness().notes, ...errors].join('\n'),
    },
  )
  const channels = { server: started.use(openChannel(listen)), node: started.use(openChannel(node.address)) }
  const owned = started.move()
  return { ...channels, sources, fatal, errors, warnings, restart, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}
