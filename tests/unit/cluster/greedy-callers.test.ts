import type { EventEmitter } from 'node:events'
import { once } from 'node:events'
import { connect } from 'node:http2'
import type { ClientHttp2Session } from 'node:http2'
import { connect as connectTcp } from 'node:net'
import { join } from 'node:path'
import { connect as connectTls } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { loadTopology, splitHostPort } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient, LOOPBACK_HOSTS } from '@meridian/deploy/certs'
import { aborted, silentLogger, TlsIdentity } from '@meridian/loop'
import { MapServiceDefinition } from '@meridian/protocol'
import { clientOf, CONNECTION_LIMITS, GrpcChannel, implement, isServing, serve } from '@meridian/rpc'
import type { ConnectionLimits } from '@meridian/rpc'
import { freePort, tempDir, waitFor } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest'
import { serveMonitoring } from '../../../packages/server/src/monitoring/serve.ts'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const SNAPSHOT = '/meridian.control.v1.MapService/GetSnapshot'
const WATCH = '/grpc.health.v1.Health/Watch'
const EMPTY = Buffer.alloc(5)
const ANSWER_BYTES = 1024 * 1024
const { lookEveryMs, messageMs, idleMs, handshakesPerAddress } = CONNECTION_LIMITS

const certificates = new AsyncDisposableStack()
let opened = new AsyncDisposableStack()
let own: TlsIdentity
let alice: TlsIdentity
let thief: TlsIdentity

beforeAll(async () => {
  const { path } = certificates.use(await tempDir('greedy-callers-'))
  const topology = await loadTopology(TOPOLOGY)
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(path, topology, life.nowMs)
  const issue = async (name: string) => {
    await issueClient(path, topology, { region: 'us-east', name, hosts: LOOPBACK_HOSTS }, life)
    return certificates.use(await TlsIdentity.open(join(path, 'issued/clients', name), silentLogger))
  }
  await issueCerts(path, topology, 'us-east', life)
  own = certificates.use(await TlsIdentity.open(join(path, 'issued/us-east/us-east-s1'), silentLogger))
  alice = await issue('alice')
  thief = await issue('thief')
  // The tests decide when the server looks at its connections.
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
})
afterEach(async () => {
  await opened.disposeAsync()
  opened = new AsyncDisposableStack()
})
afterAll(async () => {
  vi.useRealTimers()
  await certificates.disposeAsync()
})

const closed = (connection: EventEmitter) => new Promise((resolve) => connection.once('close', resolve))

async function start(limits: Partial<ConnectionLimits> = {}, refusal?: string) {
  /** The limits at which the server has closed a connection. */
  const reached: unknown[] = []
  const map = implement(MapServiceDefinition, {
    reportPositions: () => Promise.resolve({}),
    getSnapshot: async function* (_, { signal }) {
      const records = [{ key: '/a', value: Buffer.alloc(ANSWER_BYTES) }]
      yield { position: undefined, records, digest: '', signed: undefined }
      await aborted(signal)
    },
  })
  const { address } = opened.use(
    await serve({
      listen: '127.0.0.1:0',
      services: [map],
      log: { ...silentLogger, warn: (fields) => void ('limit' in fields && reached.push(fields['limit'])) },
      tls: own,
      authorize: (caller) => refusal ?? caller,
      drainMs: 0,
      limits,
    }),
  )
  return {
    address,
    reached,
    refuse: (why: string) => void (refusal = why),
    servesAlice: () => isServing(opened.use(new GrpcChannel(address, { tls: alice })), 20_000),
    connectThief: () => {
      const session = connect(`https://${address}`, thief.pems).on('error', () => {})
      opened.defer(() => session.destroy())
      return session
    },
  }
}

const begin = (session: ClientHttp2Session, path: string) =>
  session.request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' }).on('error', () => {})

/** Afterwards the server has seen all calls that began before. */
const roundTrip = (session: ClientHttp2Session) =>
  closed(begin(session, '/grpc.health.v1.Health/Check').end(EMPTY).resume())

/** A connection that never begins with TLS. */
function stranger(address: string, localAddress = '127.0.0.2') {
  const socket = connectTcp({ ...splitHostPort(address), localAddress }).on('error', () => {})
  opened.defer(() => void socket.destroy())
  return socket.resume()
}

it('a stream of periodic calls may stay open, but each of them needs the role', async () => {
  const { address, reached, refuse } = await start()
  const map = clientOf(MapServiceDefinition, opened.use(new GrpcChannel(address, { tls: alice })))
  const request = { follower: 'alice', life: '1', positions: [], ended: false }
  const report = () => map.reportPositions(request, { timeoutMs: 20_000, isPeriodic: true })
  await report()
  vi.advanceTimersByTime(messageMs + lookEveryMs)
  expect(reached).toEqual([])
  refuse('the role was revoked')
  await expect(report(), 'on the open stream').rejects.toMatchObject({ code: 'FORBIDDEN' })
  await expect(report(), 'on a new one').rejects.toMatchObject({ code: 'FORBIDDEN' })
})

it('a stranger keeps only some connections, and others are served', async () => {
  const { address, servesAlice } = await start()
  const sockets = Array.from({ length: handshakesPerAddress + 50 }, () => stranger(address))
  const open = () => sockets.filter(({ destroyed }) => !destroyed).length
  await waitFor('closed connections', () => open() <= handshakesPerAddress)
  expect(await servesAlice()).toBe(true)
  expect(open()).toBe(handshakesPerAddress)
})

it('strangers from many addresses make room for the next caller', async () => {
  const { address, servesAlice } = await start({ handshakes: 2, handshakeMs: idleMs })
  const oldest = stranger(address)
  await once(oldest, 'connect')
  await once(stranger(address, '127.0.0.3'), 'connect')
  const [isServed] = await Promise.all([servesAlice(), closed(oldest)])
  expect(isServed).toBe(true)
})

it('callers that connect at once are all served, after their wait for a handshake', async () => {
  const { connectThief } = await start()
  const sessions = Array.from({ length: 100 }, connectThief)
  await Promise.all(sessions.map(roundTrip))
  expect(sessions.filter(({ destroyed }) => destroyed)).toEqual([])
})

it('a stranger who says nothing loses the connection', async () => {
  await closed(stranger((await start({ handshakeMs: 10 })).address))
})

it('a stranger cannot take all connections of the monitoring port', async () => {
  const metrics = `127.0.0.1:${await freePort()}`
  const monitored = { readiness: () => ({ isReady: true, notes: [] }), metrics: () => Promise.resolve(''), tls: alice }
  opened.use(await serveMonitoring({ id: nodeId('s1'), listen: '', advertise: 'localhost:1', metrics }, monitored))
  await Promise.any(Array.from({ length: 100 }, () => closed(stranger(metrics))))
  const socket = connectTls({ ...alice.pems, ...splitHostPort(metrics) })
  opened.defer(() => void socket.destroy())
  await once(socket, 'secureConnect')
})

it('one certificate keeps only some connections, and none that is idle for an hour', async () => {
  const { reached, connectThief, servesAlice } = await start({ connectionsPerCaller: 2 })
  const kept = [connectThief(), connectThief()]
  await Promise.all(kept.map((session) => once(session, 'remoteSettings')))
  await closed(connectThief())
  vi.advanceTimersByTime(idleMs)
  expect(reached).toEqual(['connectionsPerCaller'])
  expect(await servesAlice()).toBe(true)
  vi.advanceTimersByTime(lookEveryMs)
  await Promise.all(kept.map(closed))
  await once(connectThief(), 'remoteSettings')
})

it.each<[string, (session: ClientHttp2Session) => unknown]>([
  ['reads no answer', (session) => once(begin(session, SNAPSHOT).end(EMPTY), 'readable')],
  ['never ends its request', (session) => begin(session, SNAPSHOT).write(EMPTY.subarray(1))],
])('a caller that %s loses the connection after 30 s', async (_, attack) => {
  const { reached, connectThief } = await start()
  const session = connectThief()
  await attack(session)
  await once(begin(session, WATCH).end(EMPTY), 'response')
  vi.advanceTimersByTime(messageMs)
  expect(reached).toEqual([])
  vi.advanceTimersByTime(lookEveryMs)
  expect(reached).toEqual(['messageMs'])
  await waitFor('the end of the connection', () => session.destroyed || session.closed)
})

it.each([{ bytesPerCaller: 2.5 * ANSWER_BYTES }, { callsPerCaller: 2 }])(
  'all connections of a caller count for %o',
  async (limits) => {
    const { reached, connectThief } = await start(limits)
    for (let i = 0; i < 3; i += 1) await once(begin(connectThief(), SNAPSHOT).end(EMPTY), 'readable')
    vi.advanceTimersByTime(lookEveryMs)
    expect(reached).toEqual(Object.keys(limits))
  },
)

it.each([undefined, 'refused'])(
  'a caller that waits for news keeps its connection (other call: %s)',
  async (refusal) => {
    const { reached, connectThief } = await start({}, refusal)
    const session = connectThief()
    await once(begin(session, WATCH).end(EMPTY), 'data')
    let bytes = 0
    const other = begin(session, SNAPSHOT).on('data', ({ length }) => (bytes += length))
    other.end(EMPTY)
    await waitFor('the answer', () => other.closed || bytes > ANSWER_BYTES)
    await roundTrip(session)
    await roundTrip(session)
    vi.advanceTimersByTime(2 * idleMs)
    expect(reached).toEqual([])
  },
)
