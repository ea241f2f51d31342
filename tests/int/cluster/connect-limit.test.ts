import { connect, createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueClient, LOOPBACK_HOSTS } from '@meridian/deploy/certs'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { ChannelPool, isServing, limitConnects, serve } from '@meridian/rpc'
import { startHosts, tempDir, waitFor, whyNoHosts } from '@meridian/testkit'
import { expect, it } from 'vitest'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const forbidden = await whyNoHosts()
const MODULE = import.meta.resolve('@meridian/rpc')

/** Tries to connect until it succeeds, as gRPC does, and prints how each attempt ended. */
const connecting = (address: string) => `
const { connect } = await import('node:net')
const { limitConnects } = await import('${MODULE}')
limitConnects()
const attempt = () => {
  const socket = connect(7000, '${address}', () => { console.log('connected'); process.exit(0) })
  socket.on('error', (error) => { console.log(error.code); setTimeout(attempt, 100) })
}
attempt()`

/** Uses a channel as a library does, beside a connection of its own. Prints whose attempts were given up. */
const calling = (address: string) => `
const { subscribe } = await import('node:diagnostics_channel')
const { connect } = await import('node:net')
const { isServing, openChannel } = await import('${MODULE}')
const channel = openChannel('${address}:7000')
await isServing(channel, 100)
connect(7000, '${address}').on('error', () => console.log('own connection failed'))
subscribe('net.client.socket', () => console.log('channel tries again'))
for (;;) await Promise.all([isServing(channel, 500), new Promise((resolve) => setTimeout(resolve, 100))])`

const LISTENING = `require('node:net').createServer(() => {}).listen(7000, () => console.log('listening'))`

it.skipIf(forbidden !== '')(
  `a connection attempt is repeated if the link drops packets${forbidden}`,
  { concurrent: true },
  async () => {
    await using hosts = await startHosts(['client', 'server'])
    const [client, server] = hosts.list
    if (client === undefined || server === undefined) throw new Error('no hosts')
    await hosts.drop(server, client)
    let lines = ''
    const hear = (chunk: Buffer): void => void (lines += chunk.toString())
    server.spawn(process.execPath, ['-e', LISTENING]).stdout.on('data', hear)
    await waitFor('the server', () => lines.includes('listening'))
    client.spawn(process.execPath, ['--input-type=module', '-e', connecting(server.address)]).stdout.on('data', hear)
    client.spawn(process.execPath, ['--input-type=module', '-e', calling(server.address)]).stdout.on('data', hear)
    // Linux alone would give up after two minutes.
    await waitFor(
      'two attempts',
      () => ['ETIMEDOUT', 'channel tries again'].every((text) => lines.split(text).length > 2),
      {
        timeoutMs: 60_000,
        diagnose: () => lines,
      },
    )
    expect(lines).not.toMatch(/connected|own connection failed/)
    await hosts.heal()
    await waitFor('the connection', () => lines.includes('connected'), { timeoutMs: 60_000, diagnose: () => lines })
  },
)

it('a peer that accepts a connection and never answers with TLS is tried again', { concurrent: true }, async () => {
  limitConnects()
  await using folder = await tempDir('connect-limit-')
  const topology = await loadTopology(TOPOLOGY)
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(folder.path, topology, life.nowMs)
  const issued = await issueClient(
    folder.path,
    topology,
    { region: 'us-east', name: 'both', hosts: LOOPBACK_HOSTS },
    life,
  )
  using tls = await TlsIdentity.open(issued.folder, silentLogger)
  await using server = await serve({ listen: '127.0.0.1:0', log: silentLogger, services: [], tls })
  let connections = 0
  // Like a link that breaks right after the first TCP handshake.
  const link = createServer((socket) => {
    connections += 1
    socket.on('error', () => {})
    if (connections === 1) return
    const onward = connect(Number(server.address.split(':')[1]), '127.0.0.1').on('error', () => {})
    socket.pipe(onward).pipe(socket)
  })
  await new Promise<void>((resolve) => link.listen(0, '127.0.0.1', resolve))
  await using pool = new ChannelPool({ tls })
  const channel = pool.channel(`127.0.0.1:${(link.address() as AddressInfo).port}`)
  await expect.poll(() => isServing(channel, 500), { timeout: 90_000 }).toBe(true)
  link.close()
})
