import { spawn } from 'node:child_process'
import { promises as dns } from 'node:dns'
import { once } from 'node:events'
import { get } from 'node:https'
import { join } from 'node:path'
import { firstTopology, loadRegionFolder, storeTopology } from '@meridian/deploy'
import { initCerts, issueCerts } from '@meridian/deploy/certs'
import { readPems, silentLogger } from '@meridian/loop'
import { isRunning, openChannel, serve } from '@meridian/rpc'
import { findBinary, freeBasePort, freePorts, tempDir, waitFor } from '@meridian/testkit'
import { afterEach, expect, it, vi } from 'vitest'
import { EtcdEndpoint } from '../../../packages/store/src/etcd/endpoint.ts'

afterEach(() => {
  vi.restoreAllMocks()
  vi.unstubAllEnvs()
})

it('a voter admits a peer that calls from another address than its own, and no other certificate', async () => {
  await using stack = new AsyncDisposableStack()
  const { path: dir } = stack.use(await tempDir('behind-nat-'))
  const settings = { basePort: await freeBasePort(), tls: { folder: 'tls/{process}' } }
  const database = { pool: 'shop', url: 'postgres://meridian@127.0.0.1/shop' }
  const topology = await storeTopology(
    dir,
    firstTopology({ region: 'a', host: { address: '127.0.0.1' }, database, settings }),
  )
  await initCerts(join(dir, 'ca'), topology, Date.now())
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await issueCerts(join(dir, 'ca'), topology, undefined, life, (_, name) => join(dir, 'tls', name))
  const { variables, peerUrl } = (await loadRegionFolder(join(dir, 'a/h1'))).globalVoter ?? {}
  const etcd = spawn(findBinary('etcd'), { env: { ...variables, ETCD_DATA_DIR: join(dir, 'data') }, stdio: 'ignore' })
  const ended = once(etcd, 'close')
  stack.defer(async () => void (etcd.kill('SIGKILL'), await ended))
  const answers = async (process: string, localAddress: string): Promise<boolean> => {
    const request = get(`${peerUrl}/members`, {
      ...(await readPems(join(dir, 'tls', process))),
      localAddress,
      agent: false,
    })
    return once(request, 'response').then(
      ([response]) => response.resume().statusCode === 200,
      () => false,
    )
  }
  await waitFor('the voter answers', () => answers('a-etcd-global', '127.0.0.1'), { timeoutMs: 60_000 })
  expect(await answers('a-etcd-global', '127.0.0.9')).toBe(true)
  expect(await answers('a-h1-s1', '127.0.0.9')).toBe(false)
})

it('callers look a name up again when its process has left the address', async () => {
  let address = '127.0.0.2'
  vi.spyOn(dns, 'lookup').mockImplementation(async () => [{ address, family: 4 }])
  vi.spyOn(dns, 'resolveTxt').mockResolvedValue([])
  vi.stubEnv('no_grpc_proxy', 'moved.test')
  const [port] = await freePorts(1)
  const start = () => serve({ listen: `${address}:${port}`, log: silentLogger, drainMs: 0, services: [] })
  await using channel = openChannel(`moved.test:${port}`)
  const member = new EtcdEndpoint(`http://moved.test:${port}`, undefined, true)
  using _closing = { [Symbol.dispose]: () => member.close() }
  const reached = () =>
    Promise.all([
      isRunning(channel, 2000),
      member.connect('KV', 2000).then(
        () => true,
        () => false,
      ),
    ])
  // gRPC's own pause between two look-ups is 30 s.
  const until = (what: string, wanted: boolean) =>
    waitFor(what, async () => (await reached()).every((each) => each === wanted), { timeoutMs: 15_000, everyMs: 100 })

  const old = await start()
  await until('both reach it', true)
  await old[Symbol.asyncDispose]()
  await until('both miss it', false)
  address = '127.0.0.3'
  await using _moved = await start()
  await until('both reach it at its new address', true)
  expect(await reached()).toEqual([true, true])
})
