import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { afterEach, expect, it, onTestFinished, vi } from 'vitest'
import { queueHandshakes } from './handshake-queue.ts'

afterEach(() => void vi.restoreAllMocks())

/** A server whose clock and load the test sets. Its first 32 connections have begun. */
async function crowded() {
  const state = { nowMs: 0, utilization: 1, hellos: [] as string[] }
  vi.spyOn(performance, 'now').mockImplementation(() => state.nowMs)
  const looks = vi
    .spyOn(performance, 'eventLoopUtilization')
    .mockImplementation(() => ({ idle: 0, active: 0, utilization: state.utilization }))
  const server = createServer((socket) => void state.hellos.push(String(socket.read())))
  queueHandshakes(server)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const dial = async (hello?: string): Promise<{ client: Socket; accepted: Socket }> => {
    const client = connect((server.address() as AddressInfo).port, '127.0.0.1')
    const [accepted] = (await once(server, 'connection')) as [Socket]
    onTestFinished(() => [client, accepted].forEach((socket) => socket.destroy()))
    if (hello !== undefined) {
      client.write(hello)
      await once(accepted, 'data')
    }
    return { client, accepted }
  }
  for (let count = 0; count < 32; count += 1) await dial()
  expect(state.hellos.splice(0)).toHaveLength(32)
  /** The first bytes of the connections that have begun, after the queue has looked at its load twice more. */
  const begun = async (): Promise<string[]> => {
    const before = looks.mock.calls.length
    await expect.poll(() => looks.mock.calls.length, { timeout: 30_000 }).toBeGreaterThan(before + 2)
    return state.hellos
  }
  return { state, dial, begun }
}

it('a busy server begins one handshake in 10 ms, in order, and the rest once it has time', async () => {
  const { state, dial, begun } = await crowded()
  for (const hello of 'abcde') await dial(hello)
  expect(await begun()).toEqual([])
  state.nowMs += 20
  expect(await begun()).toEqual(['a', 'b'])
  state.utilization = 0.5
  await expect.poll(() => state.hellos.join(''), { timeout: 30_000 }).toBe('abcde')
})

it('the newest go first once the oldest will soon give up', async () => {
  const { state, dial, begun } = await crowded()
  for (const hello of 'abcdefghij') await dial(hello)
  state.nowMs += 6000
  expect((await begun()).join('')).toBe('cdefghij')
})

it('a client that says nothing, says too much or gives up takes no turn', async () => {
  const { state, dial, begun } = await crowded()
  await dial()
  const [gone, greedy] = [await dial('gone'), await dial('greedy')]
  gone.client.destroy()
  greedy.client.on('error', () => {}).write(Buffer.alloc(40_000))
  await Promise.all([once(gone.accepted, 'close'), once(greedy.accepted, 'close')])
  for (const hello of 'ab') await dial(hello)
  state.nowMs += 10
  expect(await begun()).toEqual(['a'])
})
