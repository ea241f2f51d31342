import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { waitFor } from '@meridian/testkit'
import { httpApi } from '../../support/http-api.ts'
import { startMemoryRegion } from '../../support/memory-region.ts'
import type { MemoryRegion } from '../../support/memory-region.ts'
import { run } from '../../support/run-command.ts'

let region: MemoryRegion
let api: ReturnType<typeof httpApi>

const NEW = { keyspace: 'new', owner: 'eu' }
const read = async (path) => {
  const { status, body } = await api.call(`GET ${path}`)
  expect(status).toBe(200)
  return body
}
const ranges = async (query = '') =>
  (await read(`/v1/ranges${query}`)).ranges.map(({ keyspace, start }) => `${keyspace}/${start}`)
const state = async () => [(await read('/v1/ranges')).ranges, (await read('/v1/settings')).revision]

beforeAll(async () => {
  region = await startMemoryRegion()
  api = httpApi(region.server.address)
  await api.call('POST /v1/keyspaces', { body: { keyspace: 'shop', owner: 'eu' } })
  await api.call('POST /v1/keyspaces/shop/ranges:split', { body: { at: ['1', 'b\\x00', 'c\\\\', 'ü'] } })
  await waitFor('the ranges', async () => (await ranges()).length === 5)
}, 90_000)
afterAll(async () => {
  const { errors, fatal } = region
  expect([...errors, ...fatal]).toEqual([])
  await region[Symbol.asyncDispose]()
})

describe('bad input', () => {
  const SPLIT = 'POST /v1/keyspaces/shop/ranges:split'
  it.each([
    ['owner', 400, 'POST /v1/keyspaces', { ...NEW, owner: 7 }],
    ['owner', 400, 'POST /v1/keyspaces', { keyspace: 'new' }],
    ['keyspace', 400, 'POST /v1/keyspaces', { ...NEW, keyspace: 'New' }],
    ['standbys[0]', 400, 'POST /v1/keyspaces', { ...NEW, standbys: ['A B'] }],
    ['shardId', 400, 'POST /v1/shards/one:moveReplica', { from: 'eu-n1' }],
    ['Meridian-Node', 400, 'POST /v1/keyspaces', NEW, { 'meridian-node': 'eu-n1' }],
    ['Meridian-Node', 404, 'GET /v1/audit/refusals', undefined, { 'meridian-node': 'eu-n9' }],
    ['standbyz', 400, 'POST /v1/keyspaces', { ...NEW, standbyz: [] }],
    ['standbys', 400, 'POST /v1/keyspaces', { ...NEW, standbys: 'eu' }],
    ['the body', 400, 'POST /v1/keyspaces', '{"keyspace":'],
    ['the body', 400, 'POST /v1/keyspaces', [NEW]],
    ['the body', 413, 'POST /v1/keyspaces', '{}', { 'content-length': '5000000' }],
    ['Content-Type', 415, 'POST /v1/keyspaces', NEW, { 'content-type': 'text/plain' }],
    ['validateOnly', 400, 'POST /v1/nodes:balance?validateOnly=true', {}],
    ['validateOnly', 400, 'POST /v1/nodes:balance', { validateOnly: true }],
    ['dryRun', 400, 'POST /v1/keyspaces?dryRun=true', NEW],
    ['operation', 400, 'POST /v1/keyspaces?validateOnly=true', { ...NEW, operation: {} }],
    ['Idempotency-Key', 400, 'POST /v1/keyspaces', NEW, { 'idempotency-key': 'a b' }],
    ['operation', 400, 'POST /v1/keyspaces', { ...NEW, operation: 'a' }, { 'idempotency-key': 'b' }],
    ['operation', 400, 'POST /v1/keyspaces', { ...NEW, operation: null }],
    ['If-Match', 400, 'POST /v1/keyspaces', NEW, { 'if-match': '"1"' }],
    ['Meridian-Timeout-Ms', 400, 'POST /v1/keyspaces', NEW, { 'meridian-timeout-ms': '0' }],
    ['Meridian-Reason', 400, 'POST /v1/keyspaces', NEW, { 'meridian-reason': 'x'.repeat(5000) }],
    ['Meridian-Region', 404, 'POST /v1/keyspaces', NEW, { 'meridian-region': 'mars' }],
    ['at[1]', 400, SPLIT, { at: ['x', 7] }],
    ['at[1]', 400, SPLIT, { at: ['x', '\\xZZ'] }],
    ['keyspace', 400, SPLIT, { keyspace: 'other', at: ['x'] }],
    ['keyspace', 400, 'DELETE /v1/keyspaces/sh%op'],
    ['validateOnly', 400, 'DELETE /v1/keyspaces/shop?validateOnly=yes'],
    ['validateOnly', 400, 'DELETE /v1/keyspaces/shop?validateOnly'],
    ['dryRun', 400, 'DELETE /v1/keyspaces/shop', { dryRun: true }],
    ['nodeLeaseMs', 400, 'PATCH /v1/settings', { nodeLeaseMs: -1 }],
    ['nodeLeaseMs', 400, 'PATCH /v1/settings', { nodeLeaseMs: 1 }],
    ['standbys', 400, 'POST /v1/keyspaces', { ...NEW, standbys: ['eu'] }],
    ['residency.regions', 400, 'POST /v1/keyspaces', { ...NEW, residency: {} }],
    ['maxLagMs', 400, 'POST /v1/keyspaces/shop/ranges:setPolicy', { maxLagMs: 30_000 }],
    ['budgetMs', 400, 'POST /v1/keyspaces/shop/ranges:setPolicy', { failover: 'auto', budgetMs: 5 }],
    ['replicas', 400, 'POST /v1/keyspaces/shop/ranges:setReplication', { starts: [''], replicas: 99 }],
    ['load', 400, 'POST /v1/keyspaces/shop/ranges:setReplication', { starts: [''], load: { splitBytes: 1 } }],
    ['texts[0]', 400, 'POST /v1/rollouts:putTexts', { texts: ['no Base64'] }],
    ['until', 400, 'POST /v1/takeovers:pause', { reason: 'cables', until: 'soon' }],
    ['shardIds[0]', 400, 'GET /v1/node/positions?shardIds=one', undefined, { 'meridian-node': 'eu-n1' }],
    ['If-Match', 400, 'PATCH /v1/settings', { nodeLeaseMs: 7000 }, { 'if-match': 'W/"1"' }],
    ['pageSize', 400, 'GET /v1/ranges?pageSize=-1'],
    ['pageToken', 400, 'GET /v1/ranges?pageToken=x'],
    ['keyspace', 400, 'GET /v1/ranges?keyspace=a&keyspace=b'],
  ])('names %s with %i and changes nothing: %s %j', async (field, status, line, body, headers) => {
    const before = await state()
    const answer = await api.call(line, { body, headers })
    expect(answer).toMatchObject({ status, headers: { 'content-type': 'application/problem+json' } })
    expect(answer.body).toMatchObject({ status, field })
    expect(await state()).toEqual(before)
  })

  it.each([
    ['DELETE /v1/settings', ['GET', 'PATCH']],
    ['GET /v1/nodes/eu-n1:drain', ['POST']],
    ['OPTIONS /v1/keyspaces', ['POST']],
    ['POST /v1/openapi.json', ['GET']],
  ])('%s is told which methods the route takes', async (line, allowed) => {
    const { status, headers } = await api.call(line)
    expect([status, headers.allow.split(', ').toSorted()]).toEqual([405, allowed])
  })

  it('an unknown route is told where the routes are listed', async () => {
    const { body } = await api.call('GET /v1/nothing')
    expect(body).toMatchObject({ status: 404, detail: expect.stringContaining('/v1/openapi.json') })
  })
})

describe('pages', () => {
  async function pagesOf(path, list, size) {
    const pages = []
    let token = ''
    do {
      const body = await read(`${path}?pageSize=${size}&pageToken=${token}`)
      pages.push(body[list])
      token = body.nextPageToken
    } while (token !== '' && pages.length < 20)
    return pages
  }

  it.each([1, 2, 5])('of %i ranges have each range once', async (size) => {
    const pages = await pagesOf('/v1/ranges', 'ranges', size)
    expect(pages).toHaveLength(Math.ceil(5 / size))
    expect(pages.flat().map(({ keyspace, start }) => `${keyspace}/${start}`)).toEqual(await ranges())
  })

  it('refuse the token of another list', async () => {
    const { nextPageToken } = await read('/v1/ranges?pageSize=1')
    const { body } = await api.call(`GET /v1/regions?pageToken=${nextPageToken}`)
    expect(body).toMatchObject({ status: 400, field: 'pageToken' })
  })
})

describe('changes', () => {
  it.each([
    ['POST /v1/keyspaces?validateOnly=true', NEW],
    ['POST /v1/keyspaces/shop/ranges:split', { at: ['x'], validateOnly: true }],
    ['POST /v1/keyspaces/shop/ranges:merge?validateOnly=true', { at: '1' }],
    ['POST /v1/keyspaces/shop/ranges:assign?validateOnly=true', { assignments: [{ start: '1', owner: 'eu' }] }],
    ['POST /v1/keyspaces/shop/ranges:setReplication?validateOnly=true', { starts: ['1'], replicas: 5 }],
    ['POST /v1/keyspaces/shop/ranges:setPolicy?validateOnly=true', { key: '1', failover: 'manual', budgetMs: '60000' }],
    ['DELETE /v1/keyspaces/shop?validateOnly=true'],
    ['DELETE /v1/keyspaces/shop?validateOnly=true&dryRun=false'],
    ['PATCH /v1/settings?validateOnly=true', { nodeLeaseMs: 7000 }],
    ['PATCH /v1/settings?validateOnly=false', { nodeLeaseMs: 7000, validateOnly: true }],
  ])('a dry run changes nothing: %s %j', async (line, body) => {
    const before = await state()
    expect(await api.call(line, { body })).toMatchObject({ status: 200 })
    expect(await state()).toEqual(before)
  })

  it('a dry run shows the ranges as they would be, or the refusal', async () => {
    const split = (at) => api.call('POST /v1/keyspaces/shop/ranges:split?validateOnly=true', { body: { at } })
    expect((await split(['x'])).body.ranges).toMatchObject([{ end: 'x' }, { start: 'x' }])
    expect((await split(['1'])).status).toBeGreaterThanOrEqual(400)
  })

  it('one Idempotency-Key has one effect', async () => {
    const create = (key) => api.call('POST /v1/keyspaces', { body: NEW, headers: { 'idempotency-key': key } })
    const first = await create('once')
    expect(first).toMatchObject({ status: 200, headers: { 'idempotency-key': 'once' } })
    expect(await create('"once"')).toMatchObject({ status: 200, body: { ranges: first.body.ranges } })
    expect(await create('another')).toMatchObject({ status: 409 })
    expect(await ranges('?keyspace=new')).toEqual(['new/'])
  })

  it('If-Match lets only the first of two changes of the settings through', async () => {
    const change = (nodeLeaseMs, etag, query = '') =>
      api.call(`PATCH /v1/settings${query}`, { body: { nodeLeaseMs }, headers: { 'if-match': etag } })
    const { etag } = (await api.call('GET /v1/settings')).headers
    const first = await change(7000, etag)
    expect(first).toMatchObject({ status: 200 })
    expect(await change(8000, etag)).toMatchObject({ status: 412 })
    expect(await change(8000, etag, '?validateOnly=true')).toMatchObject({ status: 412 })
    expect((await api.call('GET /v1/settings')).headers.etag).toBe(first.headers.etag)
  })

  it('the settings change without If-Match, and keep what the call does not name', async () => {
    const { settings } = await read('/v1/settings')
    expect(await api.call('PATCH /v1/settings', { body: { nodeLeaseMs: 7500 } })).toMatchObject({ status: 200 })
    expect((await read('/v1/settings')).settings).toEqual({ ...settings, nodeLeaseMs: 7500 })
  })

  it('If-Match compares the generation of a range', async () => {
    const { etag } = (await api.call('GET /v1/keyspaces/new/ranges:lookup?key=a')).headers
    const confine = (match) =>
      api.call('POST /v1/keyspaces/new:setResidency', {
        body: { key: 'a', regions: ['eu'] },
        headers: { 'if-match': match },
      })
    expect(await confine('"99999999999"')).toMatchObject({ status: 412 })
    expect(await confine(etag)).toMatchObject({ status: 200 })
  })
})

describe('web pages', () => {
  it.each([
    { origin: 'http://other.test' },
    { origin: 'null' },
    { origin: 'http://127.0.0.1' },
    { 'sec-fetch-site': 'same-site' },
    { host: 'other.test' },
    { host: 'other.test', origin: 'http://other.test' },
  ])('are refused with %j', async (headers) => {
    const before = await state()
    const answer = await api.call('POST /v1/keyspaces', { body: { keyspace: 'page', owner: 'eu' }, headers })
    expect(answer.body).toMatchObject({ status: 403, code: 'FORBIDDEN' })
    expect(answer.headers).not.toHaveProperty('access-control-allow-origin')
    expect(await state()).toEqual(before)
  })

  it('of the same origin may call, and a link may lead to the console', async () => {
    const own = { origin: api.url, 'sec-fetch-site': 'same-origin' }
    expect(await api.call('GET /v1/settings', { headers: own })).toMatchObject({ status: 200 })
    expect(await api.call('GET /', { headers: { 'sec-fetch-site': 'cross-site' } })).toMatchObject({ status: 302 })
  })

  it('are logged when they are refused, but cannot fill the log', async () => {
    const logged = () => region.warnings.filter((event) => event === 'caller refused').length
    const [before, beganMs] = [logged(), performance.now()]
    for (let i = 0; i < 100; i += 1) await api.call(`GET /v1/${i}`, { headers: { origin: 'http://other.test' } })
    expect(logged()).toBeGreaterThan(before)
    // One address has 20 records at once, and another every 5 s.
    expect(logged() - before).toBeLessThanOrEqual(21 + (performance.now() - beganMs) / 5000)
  })

  it('are shown by `audit refused`, which counts those without a record', async () => {
    const refused = (more = '') => run(region.server.address, `audit refused${more}`)
    const { calls, dropped, silent } = JSON.parse((await refused(' --json')).stdout)
    expect(calls[0]).toMatchObject({ region: 'eu', method: 'POST /v1/keyspaces', via: 'http', caller: null, count: 4 })
    expect([calls.reduce((sum, { count }) => sum + count, dropped), silent]).toEqual([106, []])
    expect(await refused()).toMatchObject({ exit: 0, stdout: expect.stringContaining('GET /v1/0') })
    expect(await refused(' --node eu-n1')).toMatchObject({ exit: 0, stdout: 'no refused calls\n' })
    expect((await refused(' --node eu-n9')).stderr).toContain('no node eu-n9')
  })
})
