import { MeridianClient } from '@meridian/client'
import { DEFAULT_LEADER_SETTINGS, DEFAULT_TIMING } from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import { silentLogger, systemClock } from '@meridian/loop'
import { openEtcdStore } from '@meridian/store/etcd'
import { freePorts, startEtcd, startNats, tempDir, waitFor } from '@meridian/testkit'
import { isMeridianError, keyspaceName, nodeId, operationId, regionId, zoneId } from '@meridian/topology'
import { expect, it } from 'vitest'
import { startServerProcess } from '../../../packages/server/src/region-server.ts'
import { PROTO_DIR } from '../../../packages/server/src/paths.ts'

/** The same name as the only member of the global tier. So the server knows that it has to make room. */
const REGION = regionId('m1')
const QUOTA_BYTES = 16 * 2 ** 20

it('a full global store is reported with advice, and the server makes room in it', async () => {
  await using stack = new AsyncDisposableStack()
  const dir = stack.use(await tempDir('full'))
  const globalEtcd = stack.use(await startEtcd({ extraArgs: [`--quota-backend-bytes=${QUOTA_BYTES}`] }))
  const regionEtcd = stack.use(await startEtcd())
  const nats = stack.use(await startNats())
  const [port] = await freePorts(1)
  const listen = `127.0.0.1:${port}`
  const place = { id: nodeId('s1'), listen, advertise: listen }
  const server = await startServerProcess({
    config: {
      file: 'meridian.yaml',
      region: REGION,
      displayName: 'one',
      zones: [zoneId('a')],
      global: { endpoints: globalEtcd.endpoints },
      regional: { endpoints: regionEtcd.endpoints },
      nats: { servers: [nats.url] },
      hosts: {},
      regions: [{ id: REGION, displayName: 'one', servers: [listen] }],
      servers: [place],
      nodes: [],
      timing: DEFAULT_TIMING,
      moratorium: false,
      leader: DEFAULT_LEADER_SETTINGS,
    },
    place,
    dataDir: dir.path,
    protoDir: PROTO_DIR,
    log: silentLogger,
    onFailure: (loop, error) => expect.unreachable(`${loop}: ${String(error)}`),
  })
  stack.use(server)
  const bus = stack.use(await openNatsBus({ servers: [nats.url], name: 'test', log: silentLogger }))
  const client = stack.use(new MeridianClient({ servers: [listen], bus }))
  let names = 0
  const create = () =>
    client.control.createKeyspace(operationId(`op-${(names += 1)}`), keyspaceName(`k${names}`), REGION, [])
  await waitFor('a first change', () => create().then(() => true), { timeoutMs: 30_000 })

  const store = stack.use(
    await openEtcdStore({ endpoints: globalEtcd.endpoints, clock: systemClock, log: silentLogger }),
  )
  const value = Buffer.alloc(2 ** 18, 'x')
  await waitFor('a refusal for want of room', async () => {
    await store.txn({ guards: [], operations: [{ kind: 'put', key: '/fill', value }] }).catch(() => {})
    const refusal = await create().catch((error: unknown) => error)
    return isMeridianError(refusal, 'STORE_FULL')
  })
  const health = async () => (await client.operations.regions()).find(({ region }) => region === REGION)
  const told = await waitFor(
    'the health to tell',
    async () => (await health())?.impaired.find((each) => /FULL/.test(each)),
    {
      timeoutMs: 30_000,
    },
  )
  expect(told).toMatch(/etcd of the global tier is FULL .*raise etcd.global.quota/)
  await waitFor('changes again', () => create().then(() => true), { timeoutMs: 90_000, everyMs: 500 })
  await waitFor('health again', async () => (await health())?.works.includes('changes of owners and bounds'), {
    timeoutMs: 30_000,
  })
})
