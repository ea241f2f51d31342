import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:https'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts } from '@meridian/deploy/certs'
import { readPems } from '@meridian/loop'
import { tempDir } from '@meridian/testkit'
import { encodeRegion, httpAddressOf, memberKey, OWNERSHIP_BATCH_MAX } from '@meridian/topology'
import { Webhook } from 'standardwebhooks'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { startApiWorld } from '../../support/api-world.ts'
import { httpApi } from '../../support/http-api.ts'
import { startMemoryRegion } from '../../support/memory-region.ts'
import { copiedTo, killRegion } from '../../support/test-world.ts'

// Events as programs outside get them: curl, and receivers with TLS.

const TOPOLOGY = new URL('../../../regions/topology.yaml', import.meta.url).pathname
const PATIENCE = { timeout: 120_000, interval: 200 }
const stack = new AsyncDisposableStack()
let api, trusted, untrusted

/** A certificate for 127.0.0.1, of a CA of its own. */
async function certificateIn(folder) {
  const [topology, nowMs] = [await loadTopology(TOPOLOGY), Date.now()]
  await initCerts(folder, topology, nowMs)
  await issueCerts(folder, topology, 'us-east', { nowMs, lifeMs: 3_600_000 })
  return join(folder, 'issued/us-east/us-east-s1')
}

beforeAll(async () => {
  const folder = async () => stack.use(await tempDir('receiver-')).path
  trusted = await certificateIn(await folder())
  untrusted = await certificateIn(await folder())
  vi.stubEnv('NODE_EXTRA_CA_CERTS', join(trusted, 'ca.crt'))
  api = stack.use(await startApiWorld([3, 3, 3]))
  vi.unstubAllEnvs()
}, 600_000)
afterAll(() => stack.disposeAsync())

const post = (path, body, verb = 'POST') => api.curl(path, '-X', verb, '--json', JSON.stringify(body))

async function webhook(name, certificate, answer) {
  const got = []
  const server = createServer(await readPems(certificate), (request, response) => {
    void text(request).then((body) => answer(response, got.push(new Webhook(secret).verify(body, request.headers))))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  stack.defer(() => {
    server.close()
    server.closeAllConnections()
  })
  const url = `https://127.0.0.1:${server.address().port}/hook`
  const { secret } = await post(`/v1/webhooks/${name}`, { url, types: ['region.*', 'takeover.*', 'owner.*'] }, 'PUT')
  return got
}

/** @returns the events so far, each with the id that curl showed for it */
function follow(server, ...args) {
  const url = `https://${httpAddressOf(server)}/v1/events:stream?types=region.*&types=takeover.*&types=owner.*`
  const curl = stack.use(spawn('curl', ['-sN', ...api.tls, url, ...args], { env: { PATH: process.env['PATH'] } }))
  const seen = { id: '', events: [], ended: once(curl, 'close') }
  createInterface(curl.stdout).on('line', (line) => {
    if (line.startsWith('id: ')) seen.id = line.slice(4)
    const { event } = line.startsWith('data: ') ? JSON.parse(line.slice(6)) : {}
    if (event !== undefined) seen.events.push(event)
  })
  return seen
}

it('curl resumes on another server when its region is lost, and a slow receiver delays no other', async () => {
  const [east, west] = api.servers
  const held = []
  const quick = await webhook('quick', trusted, (response) => response.end())
  const slow = await webhook('slow', trusted, (response) => (held.length > 1 ? response.end() : held.push(response)))
  const stranger = await webhook('stranger', untrusted, (response) => response.end())
  const first = follow(west)
  await expect.poll(() => first.id, PATIENCE).not.toBe('')
  await post('/v1/keyspaces', { keyspace: 'shop', owner: 'us-east' })
  await post('/v1/keyspaces/shop/ranges:assign', { assignments: [{ owner: 'eu-west', standbys: ['us-east'] }] })
  await post('/v1/keyspaces/shop/ranges:setPolicy', { failover: 'auto', maxLagMs: 0 })
  await post('/v1/keyspaces/shop/ranges:open', { openings: [{}] })
  await expect.poll(() => first.events, PATIENCE).toMatchObject([{ type: 'owner.changed', data: { to: 'eu-west' } }])
  await expect.poll(() => api.curl('/v1/regions/eu-west:predictLoss'), PATIENCE).toMatchObject(copiedTo('us-east'))

  await killRegion(api.world, 'eu-west')
  await first.ended
  const types = (events) => [...new Map(events.map(({ id, type }) => [id, type])).values()]
  const all = ['owner.changed', 'region.lost', 'owner.changed', 'takeover.ended']
  await expect.poll(() => types(quick), PATIENCE).toEqual(all)
  const second = follow(east, '-H', `Last-Event-ID: ${first.id}`)
  await expect.poll(() => [...first.events, ...second.events].map(({ type }) => type), PATIENCE).toEqual(all)
  expect(second.events.at(-1)).toEqual(quick.at(-1))

  // It has let two attempts run out of time.
  await expect.poll(() => types(slow), PATIENCE).toEqual(all)
  expect(slow.slice(0, 3).map(({ id }) => id)).toEqual([1, 2, 3].map(() => quick[0].id))
  expect(stranger).toEqual([])
  const { webhooks } = await api.curl('/v1/webhooks')
  expect(webhooks[2]).toMatchObject({ state: 'failing', pending: 4, error: expect.stringContaining('certificate') })

  // With a second region, the global tier loses its majority.
  await killRegion(api.world, 'ap-southeast')
  const alone = { type: 'region.global_lost', data: { region: 'us-east' } }
  await expect.poll(() => [quick.at(-1), second.events.at(-1)], PATIENCE).toMatchObject([alone, alone])
}, 600_000)

it('40,000 ranges that change their owner are a few small events, which count each', async () => {
  await api[Symbol.asyncDispose]()
  const stores = []
  await using region = await startMemoryRegion((store) => (stores.push(store), store))
  const value = encodeRegion({ region: 'us', displayName: 'us', servers: [region.server.address] })
  await stores[0].txn({ guards: [], operations: [{ kind: 'put', key: memberKey('us'), value }] })
  const http = httpApi(region.server.address)
  const change = async (path, body) => expect((await http.call(`POST ${path}`, { body })).body).toHaveProperty('ranges')
  await change('/v1/keyspaces', { keyspace: 'many', owner: 'eu' })
  const batches = Array.from({ length: 40_000 / OWNERSHIP_BATCH_MAX }, (_, batch) =>
    Array.from({ length: OWNERSHIP_BATCH_MAX }, (__, at) => `r${100_000 + batch * OWNERSHIP_BATCH_MAX + at}`),
  )
  for (const at of batches) await change('/v1/keyspaces/many/ranges:split', { at })
  const { lastEventId } = (await http.call('GET /v1/events')).body
  for (const starts of batches)
    await change('/v1/keyspaces/many/ranges:assign', { assignments: starts.map((start) => ({ start, owner: 'us' })) })
  const sizes = []
  let count = 0
  for await (const { data } of http.events(`GET /v1/events:stream?types=owner.changed&lastEventId=${lastEventId}`)) {
    if (data.event === undefined) continue
    expect(data.event).toMatchObject({ type: 'owner.changed', data: { from: 'eu', to: 'us' } })
    sizes.push(JSON.stringify(data).length)
    if ((count += data.event.data.count) >= 40_000) break
  }
  expect(count).toBe(40_000)
  expect(sizes.length).toBeLessThan(100)
  expect(Math.max(...sizes)).toBeLessThan(4000)
}, 600_000)
