import { once } from 'node:events'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { MeridianClient } from '@meridian/client'
import {
  checkPorts,
  folderPortUses,
  loadRegionFolder,
  logFolder,
  loadTopology,
  privateFolder,
  regionProcesses,
  render,
  Supervisor,
  writeRendered,
} from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import { silentLogger, systemClock } from '@meridian/loop'
import type { Logger } from '@meridian/loop'
import type { Store } from '@meridian/store'
import { openEtcdStore } from '@meridian/store/etcd'
import { encodePage, encodeRange, MeridianError, NEXT_RANGE_ID_KEY, pageKey, rangeKey } from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { regionBinaries } from '../../binaries.ts'
import { REGIONS } from '../../paths.ts'
import { pagesOf } from './layout.ts'
import { NODE_ADDRESS_END, SimulatedNode } from './nodes.ts'
import { NOTHING, Pipe } from './pipe.ts'
import type { ServerFigures } from './server.ts'

const SERVER = fileURLToPath(new URL('server.ts', import.meta.url))
const REGION = 'us-east'

export type LargeRegion = Awaited<ReturnType<typeof startLargeRegion>>

/** Starts a world of one region in plain text: etcd of both tiers, NATS, one server. Its nodes do not run yet. `open` stops it all. */
export async function startLargeRegion(
  size: { readonly nodes: number; readonly basePort: number },
  dataDir: string,
  open: AsyncDisposableStack,
  signal: AbortSignal,
) {
  const folder = await renderRegion(dataDir, size.basePort)
  await checkPorts(folderPortUses(folder))
  const [place] = folder.data?.config.servers ?? []
  if (folder.data?.nats === undefined || place === undefined) throw new Error('assertion: a region without a server')
  const { config, configPath, nats } = folder.data

  let newest: Pipe | undefined
  const pipe = (): Pipe => {
    if (newest === undefined) throw new MeridianError('UNAVAILABLE', 'the server has not started yet')
    return newest
  }
  const nodes = Array.from({ length: size.nodes }, (_, at) => new SimulatedNode(at, pipe))
  const byAddress = new Map(nodes.map((node) => [node.id + NODE_ADDRESS_END, node]))
  const socket = join(dataDir, 'nodes.socket')
  const listener = open.use(
    createServer((connection) => {
      newest = new Pipe(connection, (name, _, send) => {
        const [method = '', address = ''] = name.split(' ')
        return Promise.resolve(send(byAddress.get(address)?.answer(method) ?? NOTHING))
      })
    }),
  )
  await once(listener.listen(socket), 'listening')

  await privateFolder(logFolder(dataDir))
  const specs = regionProcesses({ folder, dataDir, binaries: regionBinaries() })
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
  const bus = open.use(await openNatsBus({ servers: config.nats.servers, name: 'bench', log: silentLogger }))
  const put = (store: Store, key: string, value: Uint8Array) =>
    store.txn({ guards: [], operations: [{ kind: 'put', key, value }] }, signal)

  return {
    id: config.region,
    address: place.advertise,
    nodes,
    regional,
    client: (log: Logger = silentLogger) => new MeridianClient({ servers: [place.advertise], bus, log }),
    figures: async () => JSON.parse(String(await pipe().unary('figures', NOTHING))) as ServerFigures,
    stopServer: () => supervisor.stop(place.id),
    startServer: () => supervisor.restart(place.id, signal),
    restartNats: () => supervisor.restart(nats.name, signal),
    /** Writes ranges and pages straight to the stores, while the server is stopped. */
    fill: async (shards: number): Promise<void> => {
      let last = 0
      for (const page of pagesOf(shards, nodes)) {
        const { rangeId, keyspace, start, end, generation } = page
        const range = rangeSample(rangeId, { keyspace, start, end, generation, owner: config.region, standbys: [] })
        await Promise.all([
          put(global, rangeKey(keyspace, start), encodeRange(range)),
          put(regional, pageKey(rangeId), encodePage(page)),
        ])
        last = rangeId
      }
      await put(global, NEXT_RANGE_ID_KEY, Buffer.from(String(last + 1)))
    },
  }
}

async function renderRegion(dataDir: string, basePort: number) {
  const topology = await loadTopology(join(REGIONS, 'topology.yaml'))
  const regions = topology.regions.filter(({ id }) => id === REGION)
  await writeRendered(join(dataDir, 'regions'), render({ ...topology, basePort, tls: undefined, regions }))
  return loadRegionFolder(join(dataDir, 'regions', REGION))
}
