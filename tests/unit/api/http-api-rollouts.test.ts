import { once } from 'node:events'
import { createServer } from 'node:http'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { connect } from '@meridian/client'
import { loadTopology } from '@meridian/deploy'
import { initCerts, issueCerts, issueClient } from '@meridian/deploy/certs'
import { silentLogger, TlsIdentity } from '@meridian/loop'
import { tempDir, waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { httpApi } from '../../support/http-api.ts'
import { RECEIVERS, REGION, startMemoryRegion } from '../../support/memory-region.ts'
import { shopVersion } from '../../support/schema-versions.ts'

const TOPOLOGY = fileURLToPath(new URL('../../../regions/topology.yaml', import.meta.url))
const ROLES = { olga: 'global-operator', viewer: 'viewer', web: 'application', other: 'application' }
const WAIT = { timeout: 60_000, interval: 50 }
const policy = { soak: '0s' }
const stack = new AsyncDisposableStack()
const apis = {}
let region, folder

const call = (line, body, name = 'olga') => apis[name].call(line, { body })
const get = async (path, name) => (await call(`GET ${path}`, undefined, name)).body
const until = (subject, state) =>
  expect.poll(async () => (await get(`/v1/rollouts/${subject}`)).rollout, WAIT).toMatchObject({ state })
const setOf = (values, more = {}) => ({ set: { audience: 'application', values, ...more }, policy })

beforeAll(async () => {
  folder = stack.use(await tempDir('http-rollouts-')).path
  const committed = await loadTopology(TOPOLOGY)
  const topology = { ...committed, regions: [{ ...committed.regions[0], id: REGION }] }
  const life = { nowMs: Date.now(), lifeMs: 3_600_000 }
  await initCerts(folder, topology, life.nowMs)
  await issueCerts(folder, topology, REGION, life)
  const open = async (name) => stack.use(await TlsIdentity.open(join(folder, 'issued', name), silentLogger))
  region = stack.use(
    await startMemoryRegion(undefined, { server: await open('eu/eu-s1'), node: await open('eu/eu-n1') }),
  )
  for (const name of ['admin', ...Object.keys(ROLES)]) {
    await issueClient(folder, topology, { region: REGION, name }, life)
    apis[name] = httpApi(region.server.address, (await open(`clients/${name}`)).pems)
  }
  for (const [name, role] of Object.entries(ROLES)) {
    await call('POST /v1/access:grant', { subject: `client:${name}`, roles: [role] }, 'admin')
    await waitFor('the role', async () => (await get('/v1/identity', name)).roles.includes(role))
  }
}, 90_000)
afterAll(() => stack.disposeAsync())

/** A process with this certificate. It fails to apply a value `bad` that is its name. */
async function watch(name) {
  const tls = join(folder, 'issued/clients', name)
  const client = stack.use(await connect({ servers: [region.server.address], tls, timeoutMs: WAIT.timeout }))
  const apply = ({ bad }) => (bad === name ? Promise.reject(new Error('it does not start')) : undefined)
  return client.watchParameters('web', { process: name, apply, timeoutMs: WAIT.timeout })
}

it('only a named application halts parameters; events, webhooks, operations and the audit log tell it', async () => {
  const received = []
  await using receiver = createServer((request, response) => {
    void json(request).then((event) => (received.push(event), response.setHeader('connection', 'close').end()))
  })
  await once(receiver.listen(0, '127.0.0.1'), 'listening')
  const host = `127.0.0.1:${receiver.address().port}`
  RECEIVERS.add(host)
  await call('PUT /v1/webhooks/halts', { url: `http://${host}/`, types: ['rollout.halted'] })
  const [web, other] = await Promise.all([watch('web'), watch('other')])
  const apply = (body) => call('POST /v1/parameters/web:apply', body)
  const targets = async () =>
    (await get('/v1/parameters/web/targets')).targets.map((each) => `${each.target} ${each.state} ${each.error}`.trim())

  const dry = await apply({ ...setOf({ size: '1' }), validateOnly: true })
  expect(dry).toMatchObject({ status: 200, body: { version: 1, changes: [{ key: 'size', to: '1' }] } })
  expect(await get('/v1/parameters')).toMatchObject({ rollouts: [] })

  expect(await apply(setOf({ bad: 'other' }))).toMatchObject({ status: 202 })
  await until('parameters/web', 'done')
  await expect.poll(targets, WAIT).toEqual(['app:other reading it does not start', 'app:web done'])
  expect([web.version, other.version]).toEqual([1, 0])

  await apply({ ...setOf({ size: '2' }), operation: 'plan', checkOnly: true })
  expect((await get('/v1/operations/plan?waitMs=30000')).operation).toMatchObject({ ended: true })

  const second = { ...setOf({ bad: 'web' }), operation: 'second', reason: 'a try' }
  await apply(second)
  await until('parameters/web', 'halted')
  expect((await apply(second)).body).toMatchObject({ version: 2, operation: { operation: 'second' } })
  expect((await apply({ ...second, ...setOf({}) })).body).toMatchObject({ code: 'OPERATION_REUSED' })
  expect((await apply(setOf({}))).body).toMatchObject({ code: 'REGION_BUSY' })
  expect((await get('/v1/operations/second')).operation).toMatchObject({
    phase: 'halted',
    requester: 'olga',
    reason: 'a try',
  })
  const event = { type: 'rollout.halted', data: { operation: 'second' } }
  await expect.poll(() => received, WAIT).toMatchObject([event])
  expect((await get('/v1/events?types=rollout.halted')).events).toMatchObject([{ type: event.type }])
  expect((await get('/v1/events')).events.map(({ data }) => data.operation)).not.toContain('plan')

  for (const line of ['rollouts/parameters/web:retry', 'rollouts/parameters/web:rollback', 'parameters/web:rollback'])
    expect(await call(`POST /v1/${line}`, { validateOnly: true }), line).toMatchObject({ status: 200 })
  expect((await get('/v1/rollouts/parameters/web')).rollout).toMatchObject({ state: 'halted', attempt: 1 })
  await call('POST /v1/parameters/web:rollback', { reason: 'it was wrong' })
  await until('parameters/web', 'aborted')
  const calls = async () =>
    (await get('/v1/views/audit?person=olga&operation=second', 'admin')).records?.map((record) => record.call)
  await expect
    .poll(calls, WAIT)
    .toEqual([expect.stringMatching(/RollBackParameters/i), expect.stringMatching(/ApplyParameters/i)])

  // It has failed at the active version, and can take the one that mends it.
  await apply(setOf({ size: '2' }, { clients: ['other'] }))
  await until('parameters/web', 'done')
  await expect.poll(targets, WAIT).toEqual(['app:other done', 'app:web reading'])
  await expect.poll(() => web.values, WAIT).toEqual({ size: '2' })
  await call('POST /v1/parameters/web:rollback', { toVersion: 0, policy })
  await until('parameters/web', 'done')
  expect(await get('/v1/parameters/web', 'web')).toMatchObject({ version: { number: 3 }, set: { clients: ['other'] } })
  expect((await get('/v1/parameters/web/diff')).changes).toMatchObject([{ key: 'size', from: '2' }])
  expect((await get('/v1/parameters/web/versions?pageSize=2')).versions).toMatchObject([{ restores: 0 }, { number: 2 }])
}, 120_000)

const { version, texts } = shopVersion('orders')
const start = { digest: version.digest, policy }

it('a schema is stored, rolled out, paused and read', async () => {
  await call('POST /v1/keyspaces', { keyspace: 'shop', owner: 'eu' })
  const stored = { texts: texts.map((each) => each.toString('base64')) }
  const begin = (more) => call('POST /v1/rollouts/schema/shop:start', { ...start, ...more })
  expect((await call('POST /v1/rollouts:putTexts', { ...stored, validateOnly: true })).body.digests).toContain(
    version.digest,
  )
  expect((await begin()).body).toMatchObject({ status: 400, field: 'digest' })
  await call('POST /v1/rollouts:putTexts', stored)
  expect(await begin({ validateOnly: true })).toMatchObject({ status: 200 })
  expect((await get('/v1/rollouts?kind=schema')).rollouts).toEqual([])

  expect(await begin({ operation: 'slow', policy: { soak: '1h' } })).toMatchObject({ status: 202 })
  for (const [verb, state] of Object.entries({ pause: 'paused', resume: 'running' }))
    expect((await call(`POST /v1/rollouts/schema/shop:${verb}`)).body).toMatchObject({
      changed: true,
      rollout: { state },
    })
  await call('POST /v1/operations/slow:abort')
  await until('schema/shop', 'aborted')
  await begin()
  const waited = async () => (await get('/v1/schemas/shop:wait?version=1.0&waitMs=5000', 'web')).version
  await expect.poll(waited, WAIT).toMatchObject({ number: 1, state: 'applied' })
  await until('schema/shop', 'done')
  expect((await get('/v1/schemas/shop/versions', 'web')).versions).toMatchObject([{ label: '1.0' }])
  expect((await get('/v1/schemas/shop/tables', 'web')).tables).toMatchObject([{ name: 'orders' }])
  expect((await get('/v1/schemas/shop/tables/orders', 'web')).table).toMatchObject({ name: 'orders' })
  expect((await get('/v1/rollouts/schema/shop/targets', 'viewer')).targets).toMatchObject([
    { target: 'eu-n1', state: 'done' },
  ])
  expect(await get('/v1/rollouts/schema/shop/ranges', 'viewer')).toMatchObject({ unreachable: [] })
}, 120_000)

it('a viewer and an application change nothing, and an application sees no other target', async () => {
  const verbs = ['start', 'pause', 'resume', 'retry', 'rollback'].map((verb) => `rollouts/schema/shop:${verb}`)
  for (const name of ['viewer', 'web'])
    for (const path of [...verbs, 'rollouts:putTexts', 'parameters/web:apply', 'parameters/web:rollback'])
      expect(await call(`POST /v1/${path}`, {}, name), path).toMatchObject({ status: 403 })
  for (const path of ['parameters/web/targets', 'rollouts/schema/shop/targets'])
    expect(await get(`/v1/${path}`, 'web'), path).toMatchObject({ status: 403 })
})

const [START, APPLY] = ['POST /v1/rollouts/schema/shop:start', 'POST /v1/parameters/web:apply']
it.each([
  ['GET /v1/rollouts/table/shop', undefined, 'kind'],
  ['GET /v1/rollouts/schema/Shop', undefined, 'name'],
  ['GET /v1/rollouts?kind=table', undefined, 'kind'],
  ['GET /v1/rollouts?pageSize=1001', undefined, 'pageSize'],
  ['GET /v1/rollouts?pageToken=x', undefined, 'pageToken'],
  ['GET /v1/rollouts/schema/shop/targets?state=bad', undefined, 'state'],
  ['GET /v1/rollouts/parameters/web/ranges', undefined, 'kind'],
  ['GET /v1/parameters/Web', undefined, 'name'],
  ['GET /v1/parameters/web/versions?pageToken=x', undefined, 'pageToken'],
  ['GET /v1/schemas/Shop/tables', undefined, 'keyspace'],
  ['GET /v1/schemas/shop/tables?version=@0', undefined, 'version'],
  ['GET /v1/schemas/shop/versions?pageToken=x', undefined, 'pageToken'],
  ['GET /v1/schemas/shop:wait', undefined, 'version'],
  ['GET /v1/schemas/shop:wait?version=1&waitMs=20001', undefined, 'waitMs'],
  [START, { digest: 'x' }, 'digest'],
  [START, { digest: Object.values(shopVersion('orders').manifest.texts)[0] }, 'digest'],
  [START, { ...start, policy: { soak: 'soon' } }, 'policy.soak'],
  [START, { ...start, policy: { patience: '5ms' } }, 'policy.patience'],
  [START, { ...start, policy: { maxFailurePercent: 101 } }, 'policy.maxFailurePercent'],
  [START, { ...start, policy: { regions: ['E U'] } }, 'policy.regions'],
  [START, { ...start, hints: { a: 'x'.repeat(129) } }, 'hints'],
  [START, { ...start, operation: 'a b' }, 'operation'],
  [APPLY, {}, 'set.audience'],
  [APPLY, setOf({ '1': 'x' }), 'set.values'],
  [APPLY, setOf({}, { regions: [{ region: 'eu', unset: ['a'] }] }), 'set.regions'],
  [APPLY, setOf({}, { clients: ['client:web'] }), 'set.clients'],
  [APPLY, setOf({}, { audience: 'pool' }), 'set.audience'],
])('%s with %j gets 400 for %s', async (line, body, field) => {
  expect((await call(line, body)).body).toMatchObject({ status: 400, field })
})

it.each([
  ['GET /v1/parameters/none', 404],
  ['GET /v1/schemas/none:wait?version=1', 404],
  ['GET /v1/parameters/web?version=9', 404],
  ['GET /v1/schemas/shop/tables/none', 404],
  ['POST /v1/rollouts/schema/none:retry', 404],
  ['POST /v1/rollouts/schema/shop:rollback', 409],
  ['POST /v1/parameters/web:rollback', 409],
])('%s gets %i', async (line, status) => {
  expect((await call(line)).body).toMatchObject({ status })
  expect([...region.fatal, ...region.errors]).toEqual([])
})
