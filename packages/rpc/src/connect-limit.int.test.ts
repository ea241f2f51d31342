import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import tls from 'node:tls'
import { silentLogger } from '@meridian/loop'
import { expect, it } from 'vitest'
import { isServing, limitConnects, openChannel, serve } from './index.ts'

it('a peer that accepts a connection and stays silent is tried again', { concurrent: true }, async () => {
  limitConnects()
  await using server = await serve({ listen: '127.0.0.1:0', log: silentLogger, services: [] })
  const port = Number(server.address.split(':')[1])
  const sockets: Socket[] = []
  // Like a link that breaks right after the first TCP handshake: that connection never gets an answer.
  const link = createServer((socket) => {
    sockets.push(socket.on('error', () => {}))
    if (sockets.length === 1) return
    const onward = connect(port, '127.0.0.1').on('error', () => {})
    socket.pipe(onward).pipe(socket)
  })
  await new Promise<void>((resolve) => link.listen(0, '127.0.0.1', resolve))
  await using channel = openChannel(`127.0.0.1:${(link.address() as AddressInfo).port}`)
  await expect.poll(() => isServing(channel, 500), { timeout: 90_000 }).toBe(true)
  for (const socket of sockets) socket.destroy()
  link.close()
})

it('the end of a handshake that nobody waits for is no uncaught error', { concurrent: true }, async () => {
  limitConnects()
  const silent = createServer((socket) => socket.on('error', () => {}).resume())
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve))
  const plain = connect((silent.address() as AddressInfo).port, '127.0.0.1')
  await once(plain, 'connect')
  // So the NATS client gives up a connection.
  const socket = tls.connect({ socket: plain }).on('error', () => {})
  const closed = new Promise((resolve) => socket.on('close', () => resolve(socket.removeAllListeners())))
  plain.removeAllListeners().destroy()
  // vitest fails the run if an error has no listener.
  await closed
  expect(socket.errored).toMatchObject({ code: 'ETIMEDOUT' })
  silent.close()
})
