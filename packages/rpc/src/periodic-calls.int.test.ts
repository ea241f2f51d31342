import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { ClientHttp2Session } from 'node:http2'
import { promisify } from 'node:util'
import { Server, ServerCredentials } from '@grpc/grpc-js'
import { aborted, silentLogger } from '@meridian/loop'
import { ProbeServiceDefinition } from '@meridian/protocol'
import { MeridianError } from '@meridian/topology'
import { expect, it, onTestFinished } from 'vitest'
import { methodPath } from './definition.ts'
import { clientOf, implement, openChannel, serve } from './index.ts'

const CREATED = 'http2.client.stream.created'

/** `ask` returns the region in the answer. `requests` counts the gRPC requests of this process. */
function connect(address: string) {
  const channel = openChannel(address)
  let requests = 0
  let session: ClientHttp2Session | undefined
  const count = ({ stream }): void => {
    requests += 1
    session = stream.session
  }
  subscribe(CREATED, count)
  onTestFinished(() => (unsubscribe(CREATED, count), channel[Symbol.asyncDispose]()))
  const ask = async (source: string, options: { timeoutMs?: number; signal?: AbortSignal } = {}): Promise<string> => {
    const call = { timeoutMs: 20_000, isPeriodic: true, ...options }
    return (await clientOf(ProbeServiceDefinition, channel).probe({ source, sentUs: 0n }, call)).region
  }
  return { ask, channel, requests: () => requests, session: () => session }
}

/** The server repeats the source of a request. It answers "held" only when that is cancelled or released. */
async function start() {
  const [held, released] = [Promise.withResolvers<AbortSignal>(), Promise.withResolvers<void>()]
  const service = implement(ProbeServiceDefinition, {
    probe: async ({ source }, { signal }) => {
      if (source === 'refused') throw new MeridianError('NOT_CONTROLLER', 'ask s2', { details: { server: 's2' } })
      if (source === 'held') {
        held.resolve(signal)
        await Promise.race([aborted(signal), released.promise])
      }
      return { region: source, sentUs: 0n, receivedUs: 0n }
    },
  })
  const server = await serve({ listen: '127.0.0.1:0', log: silentLogger, drainMs: 3_600_000, services: [service] })
  const stop = async (): Promise<void> => server[Symbol.asyncDispose]()
  onTestFinished(stop)
  return { ...connect(server.address), stop, held: held.promise, release: released.resolve }
}

it('periodic calls share one gRPC request, and an error keeps its details', async () => {
  const { ask, requests } = await start()
  for (const name of ['a', '', 'c']) expect(await ask(name)).toBe(name)
  await expect(ask('refused')).rejects.toMatchObject({ code: 'NOT_CONTROLLER', details: { server: 's2' } })
  expect(requests()).toBe(1)
  expect(await ask('d')).toBe('d')
})

it('a stream does not last for ever, and no call is lost at its end', async () => {
  const { ask, requests } = await start()
  for (let at = 0; at < 250; at += 1) expect(await ask(String(at))).toBe(String(at))
  // A call that meets the end of a stream is sent again by itself.
  expect(requests()).toBeOneOf([3, 4, 5])
})

it('a channel that spares pings sends one only after a silence', async () => {
  const { ask, channel, session } = await start()
  /** As grpc-js does when its keepalive is due. */
  const isSent = async (): Promise<boolean> => {
    const { bytesWritten } = session().socket
    await promisify(session().ping.bind(session()))()
    return session().socket.bytesWritten > bytesWritten
  }
  await ask('a')
  expect(await isSent()).toBe(true)
  channel.sparePings()
  await ask('b')
  expect([await isSent(), await isSent()]).toEqual([false, true])
})

it('a slow call delays no other, and its late answer reaches no other', async () => {
  const { ask, held } = await start()
  const cancel = new AbortController()
  const slow = ask('held', { signal: cancel.signal })
  const handler = await held
  expect(await ask('a')).toBe('a')
  cancel.abort()
  await expect(slow).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await aborted(handler)
  expect(await ask('b')).toBe('b')
  await expect(ask('held', { timeoutMs: 10 })).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  expect(await ask('c')).toBe('c')
})

it('a server that stops does not wait for an idle stream', async () => {
  const { ask, stop } = await start()
  await ask('a')
  await stop()
  await expect(ask('b')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
})

it('a server that stops answers the running call', async () => {
  const { ask, stop, held, release } = await start()
  const running = ask('held')
  await held
  const stopped = stop()
  release()
  expect(await running).toBe('held')
  await stopped
})

it('a server without such streams, like another data plane, gets unary calls', async () => {
  const server = new Server()
  onTestFinished(() => server.forceShutdown())
  const same = (bytes: Buffer): Buffer => bytes
  const answer = (_: unknown, reply: (error: null, bytes: Buffer) => void): void => reply(null, Buffer.alloc(0))
  server.register(methodPath(ProbeServiceDefinition, ProbeServiceDefinition.methods.probe), answer, same, same, 'unary')
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', ServerCredentials.createInsecure())
  const { ask, requests } = connect(`127.0.0.1:${port}`)
  for (const name of ['a', 'b', 'c']) expect(await ask(name)).toBe('')
  expect(requests()).toBe(4)
})
