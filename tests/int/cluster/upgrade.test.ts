import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { DataNode } from '@meridian/data-node'
import { loadProcessConfig } from '@meridian/deploy'
import { silentLogger, systemClock } from '@meridian/loop'
import { openEtcdStore } from '@meridian/store/etcd'
import { freePorts, startEtcd, startNats, tempDir, waitFor } from '@meridian/testkit'
import { decodeSettings, encodeSettings, RELEASE, SETTINGS_KEY } from '@meridian/topology'
import { expect, it } from 'vitest'
import { meridian } from '../../support/meridian.ts'
import { PROTO_DIR } from '../../../packages/server/src/paths.ts'
import { startServerProcess } from '../../../packages/server/src/region-server.ts'

const START_MS_MAX = 60_000

// `two-versions.test.ts` tests the rest of an upgrade.

/** One region with a server and a node that run in this process. */
async function startStores() {
  await using started = new AsyncDisposableStack()
  const dir = started.use(await tempDir('upgrade'))
  const [globalEtcd, regionEtcd, nats] = await Promise.all([startEtcd(), startEtcd(), startNats()])
  for (const each of [globalEtcd, regionEtcd, nats]) started.use(each)
  const [server = '', ...addresses] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
  const file = join(dir.path, 'meridian.yaml')
  const shared = {
    timing: {},
    moratorium: false,
    leader: { objective: 'mean' },
    regions: [{ id: 'eu', displayName: 'EU', servers: [server] }],
  }
  const local = {
    region: 'eu',
    displayName: 'EU',
    zones: ['a'],
    global: { endpoints: globalEtcd.endpoints },
    regional: { endpoints: regionEtcd.endpoints },
    nats: { servers: [nats.url] },
    hosts: {},
    servers: [{ id: 's1', listen: server, advertise: server }],
    nodes: addresses.map((at, i) => ({ id: `n${i + 1}`, zone: 'a', listen: at, advertise: at, capacity: 1 })),
  }
  // JSON is YAML.
  await writeFile(file, JSON.stringify({ shared, local }))
  const config = await loadProcessConfig(file)
  const [place] = config.servers
  const [nodePlace] = config.nodes
  if (place === undefined || nodePlace === undefined) throw new Error('no server or no node')
  const failures: unknown[] = []
  const onFailure = (_: string, error: unknown) => failures.push(error)
  const log = silentLogger
  started.use(await startServerProcess({ config, place, dataDir: dir.path, protoDir: PROTO_DIR, log, onFailure }))
  const node = await DataNode.start({
    ...nodePlace,
    nodeId: nodePlace.id,
    region: config.region,
    dataDir: join(dir.path, 'n1'),
    regionServers: [server],
    clock: systemClock,
    log,
    onBroken: (error) => onFailure('node', error),
  })
  started.use(node)
  const run = (...args: string[]) => meridian('', '--server', server, ...args)
  const store = started.use(await openEtcdStore({ endpoints: globalEtcd.endpoints, clock: systemClock, log }))
  const owned = started.move()
  return {
    run,
    store,
    failures,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

it('a node of the old version that registered during the upgrade ends at its next renewal', async () => {
  await using world = await startStores()
  await waitFor('the node', async () => (await world.run('status', '--json')).out.includes('"n1"'), {
    timeoutMs: START_MS_MAX,
  })
  const stored = await world.store.get(SETTINGS_KEY)
  if (stored === undefined) throw new Error('no settings')
  const value = encodeSettings({ ...decodeSettings(stored.value), clusterVersion: RELEASE.format + 1 })
  await world.store.txn({ guards: [], operations: [{ kind: 'put', key: SETTINGS_KEY, value }] })
  await waitFor('the node to end', () => world.failures.length > 0, { timeoutMs: START_MS_MAX })
  expect(world.failures[0]).toMatchObject({ code: 'VERSION_MISMATCH' })
}, 180_000)
