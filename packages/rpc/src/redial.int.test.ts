import { once } from 'node:events'
import { createServer } from 'node:net'
import type { AddressInfo } from 'node:net'
import { NodeServiceDefinition } from '@meridian/protocol'
import { expect, it } from 'vitest'
import { clientOf, GrpcChannel } from './index.ts'

/** A channel whose first call has failed, to a port that closes each connection. */
async function refused(open: AsyncDisposableStack) {
  let dials = 0
  const server = open.use(createServer((socket) => socket.destroy()).listen(0, '127.0.0.1'))
  await once(
    server.on('connection', () => (dials += 1)),
    'listening',
  )
  const channel = open.use(new GrpcChannel(`127.0.0.1:${(server.address() as AddressInfo).port}`))
  const client = clientOf(NodeServiceDefinition, channel)
  const call = () =>
    expect(client.confirmRanges({ nodeId: 'n1', ranges: [] }, { timeoutMs: 30_000 })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    })
  await call()
  return { channel, call, dials: () => dials }
}

it('a channel that holds off dials for no call, until it may again', async () => {
  await using open = new AsyncDisposableStack()
  const held = await refused(open)
  held.channel.holdOff(Infinity)
  const before = held.dials()
  const other = await refused(open)
  await expect.poll(() => held.call().then(other.dials), { timeout: 30_000 }).toBeGreaterThan(5)
  const after = held.dials()
  // One attempt was due already.
  expect(after).toBeLessThanOrEqual(before + 1)
  expect(held.channel.isConnected()).toBe(false)
  held.channel.holdOff(0)
  await held.call()
  expect(held.dials()).toBeGreaterThan(after)
})

it('a channel dials a lost server without any call, unless it was told to stop', async () => {
  await using open = new AsyncDisposableStack()
  const told = await refused(open)
  told.channel.stopRedialling()
  const other = await refused(open)
  const before = told.dials()
  await expect.poll(other.dials, { timeout: 30_000 }).toBeGreaterThan(5)
  const after = told.dials()
  // One attempt was due already.
  expect(after).toBeLessThanOrEqual(before + 1)
  await told.call()
  await expect.poll(told.dials, { timeout: 30_000 }).toBeGreaterThan(after)
})
