import { once } from 'node:events'
import { createServer, get } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { ManualClock } from '@meridian/loop/testing'
import { HTTP_PORT_OFFSET } from '@meridian/topology'
import { expect, it } from 'vitest'
import { startRelay } from './relay.ts'
import { ApiServer, firstAnswering } from './servers.ts'

/** Both the time limit of a probe and the pause between probes. */
const PROBE_MS = 3000

/** Advances the clocks until `promise` has settled. */
async function whileTimePasses(clocks, promise) {
  const settled = promise.then(
    () => true,
    () => true,
  )
  while (!(await Promise.race([settled, delay(10)]))) for (const clock of clocks) await clock.advance(PROBE_MS)
  return promise
}

/** Answers with its name and with what it got. The time limits of its probes expire only when its `clock` advances. */
async function startServer(stack, name) {
  const state = { seen: [], isSilent: false, dropsChanges: false, reachable: true, overviews: 0, identities: 0 }
  const answer = async (request, response) => {
    if (state.isSilent) return
    if (request.url === '/v1/identity') {
      state.identities += 1
      while (state.isSlow?.()) await delay(50)
      return void response.end('{}')
    }
    if (request.url === '/v1/overview') {
      state.overviews += 1
      return void response.end(JSON.stringify({ overview: { global: { reachable: state.reachable } } }))
    }
    if (request.url === '/v1/stream') return void response.write('first')
    state.seen.push({ method: request.method, headers: request.headers, body: await text(request) })
    if (state.dropsChanges && request.method === 'POST') response.destroy()
    else response.end(name)
  }
  const server = createServer((request, response) => void answer(request, response)).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const stop = () => server.close().closeAllConnections()
  stack.defer(stop)
  const clock = new ManualClock()
  const api = new ApiServer(`127.0.0.1:${server.address().port - HTTP_PORT_OFFSET}`, {}, clock)
  return Object.assign(state, { stop, clock, api })
}

async function open(stack) {
  const [a, b] = [await startServer(stack, 'a'), await startServer(stack, 'b')]
  const links = []
  const signal = new AbortController().signal
  const clock = new ManualClock()
  const onLink = (link) => links.push(link)
  stack.use(await startRelay({ servers: [a.api, b.api], port: 0, clock, signal, onLink, onServer: () => {} }))
  const { headers } = await fetch(links[0], { redirect: 'manual' })
  expect(headers.has('set-cookie')).toBe(false)
  const [, key] = headers.get('location').split('#key=')
  const call = (path, init = {}) => fetch(new URL(`/${key}${path}`, links[0]), init)
  return { a, b, clock, links, key, call }
}

it('admits a browser once for each link, and no page of another origin', async () => {
  await using stack = new AsyncDisposableStack()
  const { a, links, key, call } = await open(stack)
  expect((await fetch(links[0], { redirect: 'manual' })).status).toBe(401)
  expect((await fetch(links[1], { redirect: 'manual' })).status).toBe(303)
  for (const path of ['/v1/x', '/wrong/v1/x', '/console/../v1/x', '/console/%2e%2e/v1/x']) {
    const [answer] = await once(get({ host: '127.0.0.1', port: new URL(links[0]).port, path }), 'response')
    expect(answer.resume().statusCode).toBe(401)
  }
  expect((await call('/v1/x', { method: 'POST', headers: { origin: 'http://127.0.0.1:1' } })).status).toBe(403)
  expect((await call('/v1/x', { headers: { 'sec-fetch-site': 'same-site' } })).status).toBe(403)
  const rebound = get(new URL(`/${key}/v1/x`, links[0]), { headers: { host: 'example.org' } })
  expect((await once(rebound, 'response'))[0].resume().statusCode).toBe(403)
  expect(a.seen).toEqual([])

  const headers = {
    origin: new URL(links[0]).origin,
    authorization: 'Bearer x',
    cookie: 'a=b',
    'meridian-reason': 'why',
  }
  await call('/v1/x', { method: 'POST', body: '{}', headers })
  expect(a.seen).toMatchObject([{ body: '{}', headers: { 'meridian-reason': 'why', host: a.api.address } }])
  for (const name of ['cookie', 'origin', 'authorization']) expect(a.seen[0].headers).not.toHaveProperty(name)
})

it('takes the preferred server although the next one answers sooner', async () => {
  await using stack = new AsyncDisposableStack()
  const [a, b, c] = await Promise.all(['a', 'b', 'c'].map((name) => startServer(stack, name)))
  a.isSlow = () => c.identities === 0
  expect(await firstAnswering([a.api, b.api, c.api], new AbortController().signal)).toBe(a.api)
})

it('asks a second time at its start, and then says that the server is silent', async () => {
  await using stack = new AsyncDisposableStack()
  const a = await startServer(stack, 'a')
  const start = () =>
    startRelay({
      servers: [a.api],
      port: 0,
      clock: new ManualClock(),
      signal: new AbortController().signal,
      onLink: () => {},
    })
  a.isSlow = () => a.identities < 2
  const starting = start()
  await expect.poll(() => a.identities).toBe(1)
  await a.clock.advance(PROBE_MS)
  stack.use(await starting)
  a.isSilent = true
  await expect(whileTimePasses([a.clock], start())).rejects.toThrow(`${a.api.address}: no answer within 3 s`)
})

it('repeats a read at another server, and never a change', async () => {
  await using stack = new AsyncDisposableStack()
  const { a, b, call } = await open(stack)
  a.stop()
  expect(await (await call('/v1/x')).text()).toBe('b')
  b.dropsChanges = true
  const answer = await call('/v1/x', { method: 'POST', body: '{}' })
  expect((await answer.json()).detail).toContain('may have been made')
  expect(b.seen.map(({ method }) => method)).toEqual(['GET', 'POST'])
})

it('ends the stream of a server that has become silent', async () => {
  await using stack = new AsyncDisposableStack()
  const { a, clock, call } = await open(stack)
  const stream = await call('/v1/stream')
  a.isSilent = true
  await expect(whileTimePasses([clock, a.clock], stream.text())).rejects.toThrow()
  expect(await (await whileTimePasses([a.clock], call('/v1/x'))).text()).toBe('b')
})

it('leaves a server that is cut off, but only for one that is not', async () => {
  await using stack = new AsyncDisposableStack()
  const { a, b, clock, call } = await open(stack)
  const stream = await call('/v1/stream')
  a.reachable = b.reachable = false
  await expect.poll(() => clock.advance(PROBE_MS).then(() => b.overviews)).toBeGreaterThan(0)
  expect(await (await call('/v1/x')).text()).toBe('a')
  b.reachable = true
  await expect(whileTimePasses([clock], stream.text())).rejects.toThrow()
  expect(await (await call('/v1/x')).text()).toBe('b')
})
