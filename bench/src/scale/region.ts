import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { regionBinaries, REGIONS } from '@meridian/cli'
import { MeridianClient } from '@meridian/client'
import type { ClientOptions } from '@meridian/client'
import {
  checkPorts,
  folderPortUses,
  loadRegionFolder,
  loadTopology,
  logFolder,
  privateFolder,
  regionProcesses,
  render,
  Supervisor,
  writeRendered,
} from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import { silentLogger, systemClock } from '@meridian/loop'
import { MapServiceDefinition } from '@meridian/protocol'
import { clientOf, openChannel } from '@meridian/rpc'
import type { Store } from '@meridian/store'
import { openEtcdStore } from '@meridian/store/etcd'
import {
  encodeNode,
  encodePage,
  encodeRange,
  isMeridianError,
  MeridianError,
  NEXT_RANGE_ID_KEY,
  nodeKey,
  pageKey,
  rangeKey,
  regionStream,
} from '@meridian/topology'
import type { NodeRecord, Page } from '@meridian/topology'
import { MAIN } from '@meridian/server'
import { NODE_ADDRESS_END, rangeOf } from './layout.ts'
import { SimulatedNode } from './nodes.ts'
import { NOTHING, Pipe } from './pipe.ts'
import type { PipeKind } from './pipe.ts'
import type { ServerFigures } from './server.ts'

const SERVER = fileURLToPath(new URL('./server.ts', import.meta.url))
const REGION = 'us-east'
/** So the server plans the repair of dead nodes within a run. No move ends, because the nodes have no data. */
const REPLACE_AFTER_MS = 20_000
const PUTS_AT_ONCE = 100
/** A full page has some tens of KB. */
const PAGES_PER_TXN = 16
const TXNS_AT_ONCE = 8
const READY_MS_MAX = 60_000

export type LargeRegion = Awaited<ReturnType<typeof startLargeRegion>>

/** Starts a world of one region in plain text: etcd of both tiers, NATS, one server. Its nodes do not run yet. `open` stops it all. */
export async function startLargeRegion(
  size: { readonly nodes: number; readonly basePort: number },
  open: AsyncDisposableStack,
  signal: AbortSignal,
) {
  const dataDir = open.adopt(await mkdtemp(join(tmpdir(), 'meridian-scale-')), (made) => rm(made, { recursive: true }))
  const folder = await renderRegion(dataDir, size.basePort)
  await checkPorts(folderPortUses(folder))
  const [place] = folder.data?.config.servers ?? []
  if (folder.data?.nats === undefined || place === undefined) throw new Error('assertion: a region without a server')
  const { config, configPath, nats } = folder.data

  /** Each process of the server opens two: for calls, then for streams. */
  const pipes: Pipe[] = []
  const pipe = (kind: PipeKind): Pipe => {
    const newest = pipes.findLast((_, at) => at % 2 === (kind === 'calls' ? 0 : 1))
    if (newest === undefined) throw new MeridianError('UNAVAILABLE', 'the server has not started yet')
    return newest
  }
  const nodes = Array.from({ length: size.nodes }, (_, at) => new SimulatedNode(at, pipe))
  const byAddress = new Map(nodes.map((node) => [node.id + NODE_ADDRESS_END, node]))
  const socket = join(dataDir, 'nodes.socket')
  const listener = open.use(
    createServer((connection) => {
      const opened = new Pipe(connection, (name, _, send) => {
        const [method = '', address = ''] = name.split(' ')
        return Promise.resolve(send(byAddress.get(address)?.answer(method) ?? NOTHING))
      })
      pipes.push(opened)
    }),
  )
  await once(listener.listen(socket), 'listening')

  await privateFolder(logFolder(dataDir))
  const specs = regionProcesses({ folder, dataDir, binaries: regionBinaries(MAIN) })
    .filter(({ name }) => !config.nodes.some(({ id }) => id === name))
    .map((spec) =>
      spec.name === place.id ? { ...spec, args: [SERVER, configPath, join(dataDir, place.id), socket] } : spec,
    )
  const supervisor = open.use(new Supervisor())
  await supervisor.start(specs, signal)
  open.defer(() => nodes.forEach((node) => node.die()))
  const storeOf = async (tier: 'global' | 'regional') =>
    open.use(await openEtcdStore({ endpoints: config[tier].endpoints, clock: systemClock, log: silentLogger }))
  const [global, regional] = [await storeOf('global'), await storeOf('regional')]
  const openBus = () => openNatsBus({ servers: config.nats.servers, name: 'bench', log: silentLogger })
  const bus = open.use(await openBus())
  const putAll = (store: Store, records: readonly (readonly [key: string, value: Uint8Array])[]) =>
    store.txn({ guards: [], operations: records.map(([key, value]) => ({ kind: 'put', key, value })) }, signal)
  const put = (store: Store, key: string, value: Uint8Array) => putAll(store, [[key, value]])

  return {
    id: config.region,
    address: place.advertise,
    metrics: place.metrics,
    nodes,
    regional,
    regionalEndpoints: config.regional.endpoints,
    bus,
    openBus,
    client: (options: Partial<ClientOptions> = {}) =>
      new MeridianClient({ servers: [place.advertise], bus, ...options }),
    figures: async () => JSON.parse(String(await pipe('calls').unary('figures', NOTHING))) as ServerFigures,
    stopServer: () => supervisor.stop(place.id),
    startServer: () => supervisor.restart(place.id, signal),
    /** Resolves once the server answers. Its port opens earlier. */
    ready: async (): Promise<void> => {
      await using channel = openChannel(place.advertise)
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
    /** Writes ranges, pages and nodes straight to the stores, while the server is stopped. */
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

async function renderRegion(dataDir: string, basePort: number) {
  const topology = await loadTopology(join(REGIONS, 'topology.yaml'))
  const regions = topology.regions.filter(({ id }) => id === REGION)
  const timing = { ...topology.timing, replaceAfterMs: REPLACE_AFTER_MS }
  await writeRendered(join(dataDir, 'regions'), render({ ...topology, timing, basePort, tls: undefined, regions }))
  return loadRegionFolder(join(dataDir, 'regions', REGION))
}
