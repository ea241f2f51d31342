import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { loadTopology, splitHostPort } from '@meridian/deploy'
import { initCerts, issueCerts } from '@meridian/deploy/certs'
import { aborted, silentLogger, TlsIdentity } from '@meridian/loop'
import { TargetServiceDefinition } from '@meridian/protocol'
import { clientOf, GrpcChannel, implement, serve } from '@meridian/rpc'
import { tempDir } from '@meridian/testkit'
import { expect, it } from 'vitest'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const NODE = 'us-east-n1'
/** With the usual pings, every 5 s with 2 s to answer, this pause would end the connection. */
const PAUSE = { afterMs: 4000, forMs: 3500 }

it('a node keeps its connection while its server stands still, and closes it if the server stays silent', async () => {
  await using open = new AsyncDisposableStack()
  const { path } = open.use(await tempDir('paused-server-'))
  const topology = await loadTopology(TOPOLOGY)
  await initCerts(path, topology, Date.now())
  await issueCerts(path, topology, 'us-east', { nowMs: Date.now(), lifeMs: 3_600_000 })
  const identityOf = async (name: string): Promise<TlsIdentity> =>
    open.use(await TlsIdentity.open(join(path, 'issued/us-east', name), silentLogger))
  const service = implement(TargetServiceDefinition, {
    sendReports: () => Promise.resolve({}),
    watchOrders: async function* (_, { signal }) {
      yield { session: '1', region: 'us-east', orders: [], unconfirmed: false }
      await aborted(signal)
    },
  })
  const listening = { listen: '127.0.0.1:0', services: [service], log: silentLogger, drainMs: 0 }
  const server = open.use(await serve({ ...listening, tls: await identityOf('us-east-s1') }))
  const sockets: Socket[] = []
  const front = createServer((socket) => {
    const back = connect(splitHostPort(server.address))
    socket.pipe(back).pipe(socket)
    for (const end of [socket, back]) open.defer(() => void end.destroy())
    for (const end of [socket, back]) end.on('error', () => {})
    sockets.push(socket)
  })
  open.defer(() => void front.close())
  await once(front.listen(0, '127.0.0.1'), 'listening')
  const address = `127.0.0.1:${(front.address() as AddressInfo).port}`
  const client = clientOf(TargetServiceDefinition, open.use(new GrpcChannel(address, { tls: await identityOf(NODE) })))
  const names = { nodeId: NODE, application: '' }
  const stream = client.watchOrders({ ...names, kinds: [], subjects: [] }, { signal: new AbortController().signal })
  const orders = stream[Symbol.asyncIterator]()
  await orders.next()
  const ended = orders.next().catch((error: unknown) => error)

  await sleep(PAUSE.afterMs)
  sockets[0]?.cork()
  await sleep(PAUSE.forMs)
  sockets[0]?.uncork()
  await client.sendReports({ ...names, session: '1', reports: [], leaving: false }, { timeoutMs: 30_000 })
  expect(sockets).toHaveLength(1)

  sockets[0]?.cork()
  expect(await ended).toMatchObject({ code: 'OUTCOME_UNKNOWN' })
}, 60_000)
