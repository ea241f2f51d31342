// Tests two proxies that listen on one port, as the processes of one machine do.

import { once } from 'node:events'
import { mkdir, writeFile } from 'node:fs/promises'
import { createServer } from 'node:net'
import type { Socket } from 'node:net'
import { join } from 'node:path'
import { freePort, tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { sendCancel } from '../../../packages/postgres-proxy/src/dial.ts'
import { NEVER } from '../../../packages/postgres-proxy/src/testing/raw-client.ts'
import { one, TwoRegions } from '../../../packages/postgres-proxy/src/testing/two-regions.ts'
import { OPENING, packet } from '../../../packages/postgres-proxy/src/wire/messages.ts'
import { SharedPort } from '../../../packages/server/src/postgres-proxy/shared-port.ts'

let regions: TwoRegions
const folder = await tempDir('sockets-')
// The path is too long for the address of a socket.
const SOCKETS = join(folder.path, 'long'.repeat(30))
beforeAll(async () => {
  await mkdir(SOCKETS)
  regions = await TwoRegions.start()
  await regions.moveTo('east')
})
afterAll(() => regions[Symbol.asyncDispose]())
afterAll(() => folder[Symbol.asyncDispose]())

async function startProcess(port: number, ordinal: number, connections = 100) {
  await using started = new AsyncDisposableStack()
  const shared = started.use(new SharedPort(`127.0.0.1:${port}`, ordinal, SOCKETS))
  const running = started.use(
    await regions.startProxy({
      cancelAtSiblings: shared.cancelAtSiblings,
      placesAtSiblings: () => shared.placesAtSiblings(2),
      limits: { connections },
    }),
  )
  const { proxy } = running
  await once(proxy.server.close(), 'close')
  await shared.listen(proxy)
  return Object.assign(started.move(), { proxy, connect: () => running.connect({ port, application_name: 'shared' }) })
}

it('a cancel request of a client or of another host reaches its session through the other process', async () => {
  const port = await freePort()
  await using first = await startProcess(port, 1)
  const client = await first.connect()
  await using _ = await startProcess(port, 2)
  // All further connections now go to the second process.
  first.proxy.server.close()
  for (const code of [OPENING.cancel, OPENING.passedCancel]) {
    const slept = client.query('select pg_sleep(600)').catch((error: unknown) => error)
    await regions.activity('east', 'shared', `wait_event = 'PgSleep'`)
    await sendCancel(`127.0.0.1:${port}`, {}, packet(code, client.processID, client.secretKey), NEVER)
    expect(await slept).toMatchObject({ code: '57014' })
  }
})

it('the end of one process leaves the sessions of the other, and the port', async () => {
  const port = await freePort()
  await using first = await startProcess(port, 1)
  const client = await first.connect()
  await using second = await startProcess(port, 2)
  await waitFor('a session of the second process', () => first.connect().then(() => second.proxy.sessions > 0))
  await second.disposeAsync()
  for (const each of [client, await first.connect()]) expect(await one(each, 'select here()')).toBe('east')
  await using _ = await startProcess(port, 2)
  await expect(startProcess(port, 2)).rejects.toThrow('another proxy has the port')
})

it('the limit on connections holds for the whole port, however the sessions are spread', async () => {
  const port = await freePort()
  await using first = await startProcess(port, 1, 3)
  const [client] = [await first.connect(), await first.connect(), await first.connect()]
  await using second = await startProcess(port, 2, 3)
  first.proxy.server.close()
  await expect(second.connect()).rejects.toMatchObject({ code: '53300' })
  await client.end()
  await waitFor('a free place', () => first.proxy.sessions === 2)
  await Promise.allSettled(Array.from({ length: 4 }, second.connect))
  expect(second.proxy.sessions).toBe(1)
  await first.disposeAsync()
  await Promise.allSettled(Array.from({ length: 4 }, second.connect))
  expect(second.proxy.sessions).toBe(3)
})

it('a process that hangs keeps its last count, and is not asked again', async () => {
  const address = `127.0.0.1:${await freePort()}`
  const asked: Socket[] = []
  await using sibling = createServer((socket) => {
    if (asked.push(socket.resume()) === 1) socket.end(Buffer.of(0, 0, 0, 7))
  }).listen(join(folder.path, `${address}-2.sock`))
  using _ = { [Symbol.dispose]: () => asked.forEach((socket) => socket.destroy()) }
  await once(sibling, 'listening')
  using shared = new SharedPort(address, 1, folder.path)
  await waitFor('a request without a response', () => shared.placesAtSiblings(2).then(() => asked.length === 2))
  expect(await shared.placesAtSiblings(2)).toBe(7)
  expect(asked).toHaveLength(2)
})

it('starts after a crash has left its socket file', async () => {
  const port = await freePort()
  await writeFile(join(SOCKETS, `127.0.0.1:${port}-1.sock`), '')
  await using first = await startProcess(port, 1)
  expect(await one(await first.connect(), 'select here()')).toBe('east')
})

it.each([false, true])('the port of another program is refused (SO_REUSEPORT: %s)', async (reusePort) => {
  const port = await freePort()
  await using stranger = createServer((socket) => socket.destroy()).listen({ host: '127.0.0.1', port, reusePort })
  await once(stranger, 'listening')
  await expect(startProcess(port, 1)).rejects.toMatchObject({ code: 'PORT_IN_USE' })
})
