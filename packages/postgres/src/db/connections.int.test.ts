import { getEventListeners, once } from 'node:events'
import { createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { parseAddress } from './address.ts'
import { connectUntil } from './connections.ts'

/** The messages AuthenticationOk and ReadyForQuery. */
const WELCOME = Buffer.from('R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I', 'latin1')
const PATIENT = { connectTimeoutMs: 3_600_000 }

/** A server that answers no query, and an address that names it `hosts` times. */
async function silentServer(hosts) {
  const server = createServer((socket) => socket.on('error', () => {}))
  onTestFinished(() => void server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const places = Array(hosts).fill(`127.0.0.1:${server.address().port}`).join(',')
  return { server, address: parseAddress(`postgres://agent@${places}/shop?sslmode=disable`) }
}

it.each([
  { during: 'the login', hosts: 1, logsIn: false },
  { during: 'the question whether one of several hosts is the primary', hosts: 2, logsIn: true },
  { during: 'the first statement', hosts: 1, logsIn: true },
])('closes the connection to a server that is silent during $during as soon as its signal aborts', async (row) => {
  const { server, address } = await silentServer(row.hosts)
  const stopping = new AbortController()

  const connecting = connectUntil(address, PATIENT, stopping.signal)
  const [socket] = await once(server, 'connection')
  await once(socket, 'data')
  if (row.logsIn) {
    socket.write(WELCOME)
    await once(socket, 'data')
  }
  const closed = once(socket, 'close')
  stopping.abort()
  await expect(connecting).rejects.toThrow(row.logsIn && row.hosts === 1 ? 'terminated' : stopping.signal.reason)
  await closed
})

it.each([false, true])('leaves no listener on its signal when the server hangs up (logged in: %s)', async (logsIn) => {
  const { server, address } = await silentServer(1)
  const { signal } = new AbortController()

  const connecting = connectUntil(address, PATIENT, signal)
  const [socket] = await once(server, 'connection')
  await once(socket, 'data')
  if (logsIn) {
    socket.write(WELCOME)
    await once(socket, 'data')
  }
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  socket.destroy()
  await expect(connecting).rejects.toThrow('terminated')
  await expect.poll(() => getEventListeners(signal, 'abort')).toEqual([])
})
