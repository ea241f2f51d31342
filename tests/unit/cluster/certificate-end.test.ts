import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { connect } from 'node:http2'
import { join } from 'node:path'
import { connect as connectTls, TLSSocket } from 'node:tls'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { readPems, silentLogger, TlsIdentity } from '@meridian/loop'
import { ProbeServiceDefinition } from '@meridian/protocol'
import { ChannelPool, clientOf, implement, serve } from '@meridian/rpc'
import { freePort, tempDir } from '@meridian/testkit'
import { nodeId } from '@meridian/topology'
import { expect, it, vi } from 'vitest'
import { serveMonitoring } from '../../../packages/server/src/monitoring/serve.ts'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
/** A certificate ends at a whole second, so up to a second earlier. */
const SOON_MS = 3000

it('a connection ends with the certificate of its caller, who is asked before to open another one', async () => {
  await using folder = await tempDir('certificate-end-')
  const topology = await loadTopology(TOPOLOGY)
  await initCerts(folder.path, topology, Date.now())
  await issueCerts(folder.path, topology, 'us-east', { nowMs: Date.now(), lifeMs: 3_600_000 })
  const issued = (path: string) => join(folder.path, 'issued', path)
  using tls = await TlsIdentity.open(issued('us-east/us-east-s1'), silentLogger)
  const services = [
    implement(ProbeServiceDefinition, { probe: () => Promise.resolve({ region: 'us-east', receivedUs: 0n }) }),
  ]
  await using server = await serve({ listen: '127.0.0.1:0', services, log: silentLogger, tls })
  const place = { id: nodeId('s1'), listen: '', advertise: 'localhost:1', metrics: `127.0.0.1:${await freePort()}` }
  const readiness = () => ({ isReady: true, notes: [] })
  await using _ = await serveMonitoring(place, { readiness, metrics: () => Promise.resolve(''), tls })
  const issue = (name: string, lifeMs: number) =>
    issueClient(folder.path, topology, { region: 'us-east', name }, { nowMs: Date.now(), lifeMs })

  await issue('thief', SOON_MS)
  const stolen = await readPems(issued('clients/thief'))
  const web = connectTls({ ...stolen, host: '127.0.0.1', port: Number(place.metrics.split(':')[1]) })
  const old = connectTls({
    ...stolen,
    maxVersion: 'TLSv1.2',
    host: '127.0.0.1',
    port: Number(place.metrics.split(':')[1]),
  })
  await expect(once(old, 'secureConnect')).rejects.toThrow('protocol version')
  const rpc = connect(`https://${server.address}`, stolen)
  const idle = connect(`https://${server.address}`, stolen)
  await once(idle, 'remoteSettings')
  const watch = rpc.request({
    ':method': 'POST',
    ':path': '/grpc.health.v1.Health/Watch',
    'content-type': 'application/grpc',
  })
  watch.end(Buffer.alloc(5))
  watch.on('error', () => {})
  await once(watch, 'response')
  // Whoever does not read does not notice the end.
  for (const each of [web, watch]) each.resume()

  const { untilMs } = await issue('alice', 3 * SOON_MS)
  using alice = await TlsIdentity.open(issued('clients/alice'), silentLogger, 50)
  await using pool = new ChannelPool({ tls: alice })
  const probe = () =>
    clientOf(ProbeServiceDefinition, pool.channel(server.address)).probe(
      { source: '', sentUs: 0n },
      { timeoutMs: 20_000 },
    )
  await probe()
  await issue('alice', 3_600_000)
  using connections = vi.spyOn(TLSSocket.prototype, 'getPeerCertificate')
  // At that moment, calls may be on their way. They are refused, so they can be sent again.
  const refused = (error: unknown) => expect(error).toMatchObject({ code: 'UNAVAILABLE' })
  while (connections.mock.calls.length === 0) await probe().catch(refused)
  expect(Date.now()).toBeLessThan(untilMs)

  await Promise.all([web, rpc].map(async (each) => each.destroyed || once(each, 'close')))
  expect(Date.now()).toBeGreaterThanOrEqual(new X509Certificate(stolen.cert).validToDate.getTime())

  // Its first call comes after the end of its certificate.
  const closed = once(idle, 'close')
  const late = idle
    .request({ ...watch.sentHeaders })
    .end(Buffer.alloc(5))
    .resume()
  expect(await once(late, 'response')).toContainEqual(
    expect.objectContaining({ 'grpc-message': expect.stringContaining('expired') }),
  )
  await closed
})
