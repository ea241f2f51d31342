import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { readPems } from '@meridian/loop'
import { startApiWorld } from '../../support/api-world.ts'
import type { ApiWorld } from '../../support/api-world.ts'
import { httpApi } from '../../support/http-api.ts'

const MANUAL = readFileSync(new URL('../../../docs/building/admin-api.md', import.meta.url), 'utf8')
const PATIENCE = { timeout: 60_000, interval: 200 }

/** Each `$` line, and the answer below it. This cluster has its own values for the variables. */
const EXAMPLES = [...MANUAL.matchAll(/^```console\n(.*?)^```/gms)]
  .flatMap(([, block = '']) => block.split(/^\$ /m).slice(1))
  .map((example) => {
    const [, command = '', answer = ''] = /^(.*?[^\\])\n(.*)$/s.exec(example) ?? []
    return { command, answer }
  })
  .filter(({ command }) => !/^(C|API)=/.test(command))

const shown = (answer: string) =>
  JSON.parse(answer, (_, value) =>
    typeof value === 'string' && value.endsWith('...') ? expect.stringContaining(value.slice(0, -3)) : value,
  )

let api: ApiWorld
beforeAll(async () => {
  api = await startApiWorld([4, 3, 3])
})
afterAll(() => api?.[Symbol.asyncDispose]())

it('the examples of the manual give the answers that it shows', async () => {
  expect(EXAMPLES.length).toBeGreaterThan(18)
  for (const { command, answer } of EXAMPLES) {
    const run = () => api.run('sh', ['-c', command])
    const ask = async () => JSON.parse(await run())
    const isChange = /--json|-X /.test(command) && !command.includes('validateOnly')
    if (answer === '') await run()
    else if (isChange) expect(await ask(), command).toMatchObject(shown(answer))
    else await expect.poll(ask, { ...PATIENCE, message: command }).toMatchObject(shown(answer))
  }
}, 300_000)

it('lists have pages, and every region answers the same', async () => {
  const all = async (path: string, name: string, region: string) => {
    const items = []
    for (let token = ''; ;) {
      const page = await api.curl(`${path}?page_size=2&page_token=${token}`, '-H', `Meridian-Region: ${region}`)
      expect(page[name].length).toBeLessThanOrEqual(2)
      items.push(...page[name])
      if ((token = page.next_page_token) === '') return items
    }
  }
  await api.curl('/v1/keyspaces', '--json', '{"keyspace": "towns", "owner": "ap-southeast"}')
  await api.curl('/v1/keyspaces/towns/ranges:open', '--json', '{"openings": [{"shardBounds": ["b", "c\\\\xff", "d"]}]}')
  for (const region of ['us-east', 'ap-southeast']) {
    const places = async () =>
      (await all('/shards', 'shards', region)).map(({ keyspace, start }) => `${keyspace}/${start}`)
    await expect.poll(places, PATIENCE).toEqual(['shop/', 'towns/', 'towns/b', 'towns/c\\xff', 'towns/d'])
    const nodes = await all('/cluster/nodes', 'nodes', region)
    expect(new Set(nodes.map((node) => node.node_id)).size).toBe(11)
    expect(nodes.slice(0, 3)).toMatchObject([1, 2, 3].map((n) => ({ node_id: `ap-southeast-n${n}`, shards: 4 })))
  }
})

it.each([
  ['POST /cluster/nodes/register', { node_id: 'n', host: 'a b', port: 1, zone: 'z' }, 400, 'host'],
  ['POST /cluster/nodes/register', { node_id: 'n', host: 'localhost', zone: 'z' }, 400, 'port'],
  ['POST /cluster/nodes/register', { node_id: 'eu-west-n1', host: 'localhost', port: 1, zone: 'z' }, 409, 'node_id'],
  ['POST /shards/1.0/move', {}, 400, 'target_node_id'],
  ['POST /shards/1.0/move', { target_node_id: 'eu-west-n1' }, 400, 'target_node_id'],
  ['POST /shards/1.0/move', { target_node_id: 'us-east-n4' }, 409, 'target_node_id'],
  ['POST /shards/1.0/leader', { new_leader_node_id: 'node-101' }, 400, 'new_leader_node_id'],
  ['POST /shards/shard-001/leader', { new_leader_node_id: 'us-east-n1' }, 400, 'shard_id'],
  ['POST /shards/99.0/leader', { new_leader_node_id: 'us-east-n1' }, 404, undefined],
  ['PUT /replication/config', { replication_factor: 8 }, 400, 'replication_factor'],
  ['PUT /replication/config', { replication_factor: 3, strategy: 'random' }, 400, 'strategy'],
  ['DELETE /cluster/nodes/us-east-n1', {}, 409, undefined],
  ['DELETE /cluster/nodes/nobody', {}, 404, undefined],
  ['GET /shards?page_token=x', {}, 400, 'page_token'],
])('refuses %s with %j', async (route, body, status, field) => {
  const [verb = '', path = ''] = route.split(' ')
  const problem = await api.curl(path, '-X', verb, '--json', JSON.stringify(body))
  expect([problem.status, problem.field], problem.detail).toEqual([status, field])
})

it('a dry run changes nothing, and a pending node can be taken off the list', async () => {
  const state = async () => [
    await api.curl('/cluster/nodes?status=PENDING', '-H', 'Meridian-Region: eu-west'),
    await api.curl('/replication/config?keyspace=shop'),
  ]
  const before = await state()
  const node = { node_id: 'node-102', host: '::1', port: 7000, zone: 'eu-west-a' }
  for (const [verb, path, body] of [
    ['POST', '/cluster/nodes/register', node],
    ['DELETE', '/cluster/nodes/node-101', {}],
    ['PUT', '/replication/config', { replication_factor: 1, strategy: 'rack-aware' }],
  ] as const) {
    const answer = await api.curl(`${path}?validateOnly=true`, '-X', verb, '--json', JSON.stringify(body))
    expect(answer).toMatchObject({ status: 'validated' })
  }
  expect(await state()).toEqual(before)
  expect(await api.curl('/cluster/nodes/node-101', '-X', 'DELETE')).toMatchObject({ status: 'success' })
  await expect.poll(() => api.curl('/cluster/nodes?status=PENDING'), PATIENCE).toMatchObject({ nodes: [] })
})

it('a transfer begins only if If-Match holds', async () => {
  const { call } = httpApi(api.server, await readPems(api.certificate))
  await call('POST /v1/keyspaces', { body: { keyspace: 'match', owner: 'us-east', standbys: ['eu-west'] } })
  const etagOf = async () => (await call('GET /v1/keyspaces/match/ranges:lookup?key=a')).headers.etag
  const other = '"99"'
  await call('POST /v1/keyspaces/match/ranges:open', { body: { openings: [{}] } })
  const transfer = (etag, query = '') =>
    call(`POST /v1/keyspaces/match/ranges:transfer${query}`, {
      body: { key: 'a', target: 'eu-west' },
      headers: { 'if-match': etag, 'idempotency-key': 'match' },
    })
  const etag = await etagOf()
  await expect
    .poll(() => transfer(etag, '?validateOnly=true'), PATIENCE)
    .toMatchObject({ body: { plan: { obstacles: [] } } })
  expect([(await transfer(other)).status, (await transfer(other, '?validateOnly=true')).status]).toEqual([412, 412])
  expect(await transfer(etag)).toMatchObject({ status: 202, headers: { location: '/v1/operations/match' } })
  expect((await call('GET /v1/operations/match?waitMs=60000')).body.operation).toMatchObject({ phase: 'done' })
  // The transfer has changed the generation, and a retry still finds it.
  expect(await transfer(etag)).toMatchObject({ status: 200, body: { operation: { phase: 'done' } } })
})

it('a move answers 202, with a location at which a server of another region waits for it', async () => {
  const { call } = httpApi(api.server, await readPems(api.certificate))
  await call('POST /v1/keyspaces', { body: { keyspace: 'single', owner: 'eu-west' } })
  const set = await call('PUT /replication/config', { body: { keyspace: 'single', replication_factor: 1 } })
  expect(set.body).toMatchObject({ status: 'success', ranges_changed: 1 })
  await call('POST /v1/keyspaces/single/ranges:open', { body: { openings: [{}] } })
  const shard = async () => (await call('GET /shards?keyspace=single')).body.shards[0]
  await expect.poll(shard, PATIENCE).toMatchObject({ leader: expect.stringContaining('eu-west') })
  const { shard_id: id, leader } = await shard()
  const other = leader === 'eu-west-n1' ? 'eu-west-n2' : 'eu-west-n1'
  for (const [key, line, body] of [
    ['there', `POST /shards/${id}/move`, { target_node_id: other }],
    ['back', `POST /v1/shards/${id}:moveReplica`, { from: other, to: leader }],
  ] as const) {
    const move = () => call(line, { body, headers: { 'idempotency-key': key } })
    const location = `/v1/regions/eu-west/moves/${key}`
    expect(await move()).toMatchObject({ status: 202, headers: { location } })
    expect((await call(`GET ${location}?waitMs=60000`)).body.move).toMatchObject({ phase: 'done' })
    expect(await move()).toMatchObject({ status: 200, headers: { location } })
    expect((await call(`POST ${location}:abort`)).body.code).not.toBe('OPERATION_UNKNOWN')
  }
})

it('calls no node healthy whose region is silent', async () => {
  const { world } = api
  await world.kill(world.processes().find(({ name }) => name.endsWith('ap-southeast-s1'))?.name ?? '')
  await expect
    .poll(() => api.curl('/cluster/nodes?region=ap-southeast'), PATIENCE)
    .toMatchObject({
      nodes: [{ status: 'UNKNOWN' }, { status: 'UNKNOWN' }, { status: 'UNKNOWN' }],
      silent_regions: ['ap-southeast'],
    })
})
