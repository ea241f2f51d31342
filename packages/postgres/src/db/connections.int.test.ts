import { once } from 'node:events'
import { createServer } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { parseAddress } from './address.ts'
import { connectUntil } from './connections.ts'

it('gives up the login to a silent server as soon as its signal aborts', async () => {
  const silent = createServer((socket) => socket.resume().on('error', () => {}))
  onTestFinished(() => void silent.close())
  await once(silent.listen(0, '127.0.0.1'), 'listening')
  const address = parseAddress(`postgres://agent@127.0.0.1:${silent.address().port}/shop?sslmode=disable`)
  const [stopping, reason] = [new AbortController(), new Error('the agent stops')]

  const login = connectUntil(address, { connectTimeoutMs: 3_600_000 }, stopping.signal)
  const [socket] = await once(silent, 'connection')
  const closed = once(socket, 'close')
  stopping.abort(reason)
  await expect(login).rejects.toBe(reason)
  await closed
})
