import { mkdtemp, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { REGIONS } from '@meridian/cli'
import { MeridianClient } from '@meridian/client'
import type { ClientOptions } from '@meridian/client'
import {
  checkPorts,
  folderPortUses,
  loadRegionFolder,
  loadTopology,
  logFolder,
  nodeName,
  privateFolder,
  regionProcesses,
  render,
  Supervisor,
  tlsFolder,
  writeRendered,
} from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import { certificatesIn, worldCertificates } from '@meridian/lab'
import { silentLogger, systemClock, TlsIdentity } from '@meridian/loop'
import { MapServiceDefinition } from '@meridian/protocol'
import { clientOf, openChannel } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { openEtcdStore } from '@meridian/store/etcd'
import {
  encodeNode,
  encodePage,
  encodeRange,
  isMeridianError,
  NEXT_RANGE_ID_KEY,
  nodeKey,
  pageKey,
  rangeKey,
  regionStream,
} from '@meridian/topology'
import type { NodeRecord, Page } from '@meridian/topology'
import { measuredBinaries } from '../measured.ts'
import { rangeOf } from './layout.ts'
import { SimulatedNode } from './nodes.ts'
import type { ServerFigures } from './server-figures.ts'

const FIGURES = fileURLToPath(new URL('./server-figures.ts', import.meta.url))
const REGION = 'us-east'
/** So the server plans the repair of dead nodes within a run. No move ends, because the nodes have no data. */
const REPLACE_AFTER_MS = 20_000
/** As the manual advises for a large region. */
const NODE_LEASE_MS = 9000
const PUTS_AT_ONCE = 100
/** A full page has some tens of KB. */
const PAGES_PER_TXN = 16
const TXNS_AT_ONCE = 8
const READY_MS_MAX = 60_000
/** The certificates of the nodes do not change during a run. */
const NEVER_MS = 2 ** 30

export type LargeRegion = Awaited<ReturnType<typeof startLargeRegion>>

export interface LargeRegionShape {
  /** In this process. */
  readonly nodes: number
  /** So many nodes get a certificate. Default: `nodes`. */
  readonly certifiedNodes?: number
  readonly basePort: number
  /** Default: 1. */
  readonly servers?: number
  /** Default: plain text. */
  readonly hasTls?: boolean
}

/** Starts a world of one region: etcd of both tiers, NATS, servers. Its nodes do not run yet. `open` stops it all. */
export async function startLargeRegion(shape: LargeRegionShape, open: AsyncDisposableStack, signal: AbortSignal) {
  const dataDir = open.adopt(await mkdtemp(resolve(tmpdir(), 'meridian-scale-')), (made) =>
    rm(made, { recursive: true }),
  )
  const { folder, tls } = await renderRegion(dataDir, shape)
  open.use(tls)
  await checkPorts(folderPortUses(folder))
  const [place] = folder.data?.config.servers ?? []
  if (folder.data?.nats === undefined || place === undefined) throw new Error('assertion: a region without a server')
  const { config, nats } = folder.data
  const [ids, addresses] = [
    config.servers.map(({ id }): string => id),
    config.servers.map(({ advertise }) => advertise),
  ]

  const nodes: SimulatedNode[] = []
  for (let at = 0; at < shape.nodes; at += 1) {
    const id = nodeName(config.region, at + 1)
    const own = config.tls && (await TlsIdentity.open(tlsFolder(config.tls, id), silentLogger, NEVER_MS))
    nodes.push(new SimulatedNode(id, at, addresses, open.use(own || undefined)))
  }

  await privateFolder(logFolder(dataDir))
  const specs = regionProcesses({ folder, dataDir, binaries: measuredBinaries() })
    .filter(({ name }) => !config.nodes.some(({ id }) => id === name))
    .map((spec) => (ids.includes(spec.name) ? { ...spec, args: ['--import', FIGURES, ...spec.args] } : spec))
  const supervisor = open.use(new Supervisor())
  await supervisor.start(specs, signal)
  open.defer(async () => void (await Promise.all(nodes.map((node) => node.die()))))
  const storeOf = async (tier: 'global' | 'regional') =>
    open.use(await openEtcdStore({ endpoints: config[tier].endpoints, clock: systemClock, log: silentLogger, tls }))
  const [global, regional] = [await storeOf('global'), await storeOf('regional')]
  // It connects now. Later, the nodes may keep this thread too busy for a handshake in time.
  await global.get(NEXT_RANGE_ID_KEY, { signal })
  const openBus = () => openNatsBus({ servers: config.nats.servers, name: 'bench', log: silentLogger, tls })
  const bus = open.use(await openBus())
  /** Undefined while that server is stopped. */
  const figuresOf = (id: string): Promise<ServerFigures | undefined> =>
    json(connect(join(dataDir, `${id}.socket`))).then(
      (told) => told as ServerFigures,
      () => undefined,
    )
  const putAll = (store: Store, records: readonly (readonly [key: string, value: Uint8Array])[]) =>
    store.txn({ guards: [], operations: records.map(([key, value]) => ({ kind: 'put', key, value })) }, signal)
  const put = (store: Store, key: string, value: Uint8Array) => putAll(store, [[key, value]])

  return {
    id: config.region,
    address: place.advertise,
    metrics: place.metrics,
    servers: ids,
    addresses,
    /** The folder of the certificate of a server or a node. Empty without TLS. */
    certificateOf: (id: string): string => (config.tls === undefined ? '' : tlsFolder(config.tls, id)),
    tls,
    nodes,
    regional,
    regionalEndpoints: config.regional.endpoints,
    bus,
    openBus,
    client: (options: Partial<ClientOptions> = {}) =>
      new MeridianClient({ servers: addresses, bus, dialling: { tls }, ...options }),
    /** Of all servers that run: the highest of each figure, and some sums. */
    figures: async () => {
      const all = await Promise.all(ids.map(figuresOf))
      const most = (name: keyof ServerFigures): number => Math.max(...all.map((each) => each?.[name] ?? 0))
      const sum = (name: keyof ServerFigures): number => all.reduce((total, each) => total + (each?.[name] ?? 0), 0)
      return {
        cpuMs: most('cpuMs'),
        loopP999Ms: most('loopP999Ms'),
        loopMaxMs: most('loopMaxMs'),
        memoryBytes: most('memoryBytes'),
        connections: most('connections'),
        allCpuMs: sum('cpuMs'),
        allConnections: sum('connections'),
        handshakes: sum('handshakes'),
        lightHandshakes: sum('lightHandshakes'),
      }
    },
    /** These take the ids of servers. Default: all. */
    stopServer: (some = ids) => Promise.all(some.map((id) => supervisor.stop(id))),
    startServer: (some = ids) => Promise.all(some.map((id) => supervisor.restart(id, signal))),
    /** Resolves once the server answers. Its port opens earlier. */
    ready: async (server: string = place.id): Promise<void> => {
      await using channel = openChannel(addresses[ids.indexOf(server)] ?? '', tls)
      const lookUp = () =>
        clientOf(MapServiceDefinition, channel).getSnapshot(
          { stream: regionStream(config.region), readsZstd: true },
          { signal },
        )
      for (const endMs = performance.now() + READY_MS_MAX; ; await systemClock.sleep(20, signal)) {
        try {
          for await (const _ of lookUp()) return
        } catch (error) {
          if (!isMeridianError(error) || performance.now() > endMs) throw error
        }
      }
    },
    restartNats: () => supervisor.restart(nats.name, signal),
    /** Writes ranges, pages and nodes straight to the stores, while the servers are stopped. */
    fill: async (pages: Iterable<Page>, records: readonly NodeRecord[] = []): Promise<void> => {
      for (let at = 0; at < records.length; at += PUTS_AT_ONCE)
        await Promise.all(
          records.slice(at, at + PUTS_AT_ONCE).map((node) => put(regional, nodeKey(node.nodeId), encodeNode(node))),
        )
      let last = 0
      const waiting = Iterator.from(pages)
      const putPages = async (): Promise<void> => {
        for (const first of waiting) {
          // Not `take`, which would close the iterator.
          const part = [first, ...Array.from({ length: PAGES_PER_TXN - 1 }, () => waiting.next().value ?? []).flat()]
          last = Math.max(last, ...part.map(({ rangeId }) => rangeId))
          await Promise.all([
            putAll(
              global,
              part.map((page) => [rangeKey(page.keyspace, page.start), encodeRange(rangeOf(page, config.region))]),
            ),
            putAll(
              regional,
              part.map((page) => [pageKey(page.rangeId), encodePage(page)]),
            ),
          ])
        }
      }
      await Promise.all(Array.from({ length: TXNS_AT_ONCE }, putPages))
      await put(global, NEXT_RANGE_ID_KEY, Buffer.from(String(last + 1)))
    },
  }
}

async function renderRegion(dataDir: string, shape: LargeRegionShape) {
  const { certifiedNodes: nodes = shape.nodes, basePort, servers = 1, hasTls = false } = shape
  const source = await loadTopology(join(REGIONS, 'topology.yaml'))
  const certs = join(dataDir, 'certs')
  const topology = {
    ...source,
    timing: { ...source.timing, nodeLeaseMs: NODE_LEASE_MS, replaceAfterMs: REPLACE_AFTER_MS },
    basePort,
    tls: hasTls ? certificatesIn(certs) : undefined,
    regions: source.regions.filter(({ id }) => id === REGION).map((region) => ({ ...region, servers })),
  }
  await writeRendered(join(dataDir, 'regions'), render(topology))
  const withNodes = { ...topology, regions: topology.regions.map((region) => ({ ...region, nodes })) }
  return {
    folder: await loadRegionFolder(join(dataDir, 'regions', REGION)),
    tls: await worldCertificates(certs, withNodes),
  }
}
