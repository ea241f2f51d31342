import { createServer, request as send } from 'node:http'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import type { AddressInfo } from 'node:net'
import { silentLogger, systemClock } from '@meridian/loop'
import { RouteServiceDefinition } from '@meridian/protocol'
import { RouteMap } from '@meridian/router'
import type { Router, StreamReport } from '@meridian/router'
import { ChannelPool, clientOf, serve } from '@meridian/rpc'
import {
  EMPTY_KEY,
  encodeNode,
  encodePage,
  encodeRange,
  encodeRegion,
  epoch,
  incarnation,
  revision,
  GLOBAL_STREAM,
  keyOfBytes,
  memberKey,
  nodeEpoch,
  nodeId,
  nodeKey,
  pageKey,
  rangeKey,
  regionId,
  shardId,
  START_POSITION,
  zoneId,
} from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { listenerOf } from '../http-app.ts'
import { Lookups } from './lookups.ts'
import { RouteApi } from './route-api.ts'
import { routeService } from './route-service.ts'
import { routerReadiness } from '../../../server/src/router-process.ts'

const US = regionId('us')
const SEEN = { incarnation: incarnation(1), revision: revision(7) }
const HIGH = keyOfBytes(Buffer.from([0xc3, 0x00]))

/** One range of `cities` with two shards, served over HTTP. */
class World implements AsyncDisposable {
  readonly map = new RouteMap()
  readonly outcomes: string[] = []
  readonly lookups: Lookups
  readonly api: RouteApi
  readonly ending = new AbortController()
  reports: StreamReport[] = [{ stream: GLOBAL_STREAM, position: SEEN, ageMs: 3 }]
  readonly #listeners = new Set<() => void>()
  readonly #server = createServer()

  constructor() {
    const node = { nodeId: nodeId('n1'), region: US, zone: zoneId('a'), address: 'h:7001', capacity: 1 }
    const life = { nodeEpoch: nodeEpoch(1), status: 'up', duty: 'serving' } as const
    this.map.region(US).put(nodeKey(node.nodeId), encodeNode({ ...node, ...life }))
    const range = rangeSample(1, { start: EMPTY_KEY, end: EMPTY_KEY })
    this.map.global.apply([
      { key: memberKey(US), value: encodeRegion({ region: US, displayName: 'US', servers: [] }) },
      { key: rangeKey(range.keyspace, range.start), value: encodeRange(range) },
    ])
    this.lead(1)
    const router: Pick<Router, 'map' | 'route' | 'reports' | 'subscribe'> = {
      map: this.map,
      route: (keyspace, key) => this.map.route(keyspace, key),
      reports: () => this.reports,
      subscribe: (listener) => {
        this.#listeners.add(listener)
        return () => this.#listeners.delete(listener)
      },
    }
    this.lookups = new Lookups(router, systemClock, (outcome) => this.outcomes.push(outcome))
    this.api = new RouteApi({
      router,
      lookups: this.lookups,
      clock: systemClock,
      ownName: 'localhost',
      signal: this.ending.signal,
    })
    this.#server.on('request', this.api.before(listenerOf(this.api.app)))
  }

  /** The second shard gets this epoch; the first has no leader. */
  lead(at: number): void {
    const range = rangeSample(1, { start: EMPTY_KEY, end: EMPTY_KEY })
    const replicas = [nodeId('n1')]
    const page = encodePage({
      ...range,
      role: 'owner',
      freeze: undefined,
      nextOrdinal: 2,
      shards: [
        { shardId: shardId(range.rangeId, 0), start: EMPTY_KEY, epoch: epoch(1), replicas, status: 'leaderless' },
        {
          shardId: shardId(range.rangeId, 1),
          start: HIGH,
          epoch: epoch(at),
          replicas,
          status: 'assigned',
          leader: nodeId('n1'),
          leaderNodeEpoch: nodeEpoch(1),
        },
      ],
    })
    this.map.region(US).put(pageKey(range.rangeId), page)
    for (const listener of this.#listeners) listener()
  }

  listen(): Promise<void> {
    return new Promise((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
  }

  /** Sends paths as they are, which `fetch` would not. */
  open(path: string, body?: string, headers: Readonly<Record<string, string>> = {}) {
    const { port } = this.#server.address() as AddressInfo
    const method = body === undefined ? 'GET' : 'POST'
    return new Promise<import('node:http').IncomingMessage>((resolve, reject) => {
      send({ port, path, method, headers: { 'content-type': 'application/json', ...headers } }, resolve)
        .on('error', reject)
        .end(body)
    })
  }

  async ask(path: string, body?: string, headers?: Readonly<Record<string, string>>) {
    const response = await this.open(path, body, headers)
    return { status: response.statusCode, body: JSON.parse(await text(response)) as unknown }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.ending.abort()
    await new Promise((resolve) => this.#server.close(resolve))
  }
}

const ROUTE = {
  region: 'us',
  rangeId: 1,
  shardId: '1.1',
  end: null,
  token: { generation: 4, epoch: 1 },
  leader: 'n1',
  address: 'h:7001',
}

describe('RouteApi', () => {
  let world: World
  beforeEach(async () => {
    world = new World()
    await world.listen()
  })
  afterEach(() => world[Symbol.asyncDispose]())

  it('reads a number as the key of an integer, and names the database of an agent', async () => {
    const range = rangeSample(1, { start: EMPTY_KEY, end: EMPTY_KEY, integerKeys: true })
    const node = { nodeId: nodeId('n1'), region: US, zone: zoneId('a'), address: 'h:7001', clientAddress: 'db:5432' }
    const life = { capacity: 1, nodeEpoch: nodeEpoch(1), status: 'up', duty: 'serving' } as const
    world.map.global.apply([{ key: rangeKey(range.keyspace, range.start), value: encodeRange(range) }])
    world.map.region(US).put(nodeKey(node.nodeId), encodeNode({ ...node, ...life }))
    expect(
      (await world.ask('/v1/routes', JSON.stringify({ keyspace: 'cities', keys: ['42', 'é'] }))).body,
    ).toMatchObject({
      routes: [{ key: '0000000000000000042' }, { clientAddress: 'db:5432' }],
    })
    expect((await world.ask('/v1/route/cities/42')).body).toMatchObject({ key: '0000000000000000042' })
    expect((await world.ask('/v1/route/cities/3432?keys=hex')).body).toMatchObject({ key: '3432' })
  })

  it('says who leads a key; keys are written as on the command line, or in hex', async () => {
    const start = String.raw`\xc3\x00`
    expect(await world.ask('/v1/route/cities/%C3%A9/..//x')).toEqual({
      status: 200,
      body: { keyspace: 'cities', key: String.raw`\xc3\xa9/..//x`, start, ...ROUTE },
    })
    expect(await world.ask('/v1/route/cities/%5Cxff')).toMatchObject({ status: 200, body: { key: String.raw`\xff` } })
    expect(await world.ask('/v1/route/cities/c3A9?keys=hex')).toEqual({
      status: 200,
      body: { keyspace: 'cities', key: 'c3a9', start: 'c300', ...ROUTE },
    })
    expect(world.outcomes).toEqual(['ok', 'ok', 'ok'])
  })

  it.each([
    [503, 'NO_ROUTE', '/v1/route/cities/a'],
    [404, 'KEYSPACE_UNKNOWN', '/v1/route/towns/a'],
    [400, 'INVALID_ARGUMENT', '/v1/route/Cities/a'],
    [400, 'INVALID_ARGUMENT', '/v1/route/cities/%ff'],
    [400, 'INVALID_ARGUMENT', '/v1/route/cities/fff?keys=hex'],
    [400, 'INVALID_ARGUMENT', '/v1/route/cities/ff?keys=octal'],
    [400, 'INVALID_ARGUMENT', '/v1/route/cities/a?after=7'],
    [400, 'INVALID_ARGUMENT', '/v1/nothing'],
  ])('answers %i and %s to %s', async (status, code, path) => {
    expect(await world.ask(path)).toMatchObject({ status, body: { error: { code, retry: expect.any(String) } } })
  })

  it.each([
    [String.raw`\xff`, String.raw`\xff`],
    ['%C3%A9/%2e%2e/%2E', String.raw`\xc3\xa9/../.`],
    ['%C3%A9%252e%2F/', String.raw`\xc3\xa9%2e//`],
    ['', ''],
  ])('takes the key %s as it was sent', async (sent, key) => {
    const { body } = await world.ask(`/v1/route/cities/${sent}`)
    expect(body).toMatchObject(key === '' ? { error: { code: 'NO_ROUTE' } } : { key })
  })

  it('refuses a key that is too large', async () => {
    const path = `/v1/route/cities/${'k'.repeat(1025)}`
    expect(await world.ask(path)).toMatchObject({ status: 400, body: { error: { code: 'KEY_TOO_LARGE' } } })
  })

  it('an error names the owner and the generation that is known', async () => {
    const { body } = await world.ask('/v1/route/cities/a')
    expect(body).toMatchObject({ error: { retry: 'retry', details: { region: 'us', generation: '4' } } })
  })

  it('answers many keys at once, in order, with an error only for those that have no route', async () => {
    const { status, body } = await world.ask('/v1/routes?keys=hex', '{"keyspace": "cities", "keys": ["ff", "00"]}')
    expect({ status, body }).toMatchObject({
      status: 200,
      body: {
        routes: [
          { key: 'ff', leader: 'n1' },
          { key: '00', error: { code: 'NO_ROUTE' } },
        ],
      },
    })
    const many = JSON.stringify({ keyspace: 'cities', keys: Array.from({ length: 1001 }, String) })
    expect(await world.ask('/v1/routes', many)).toMatchObject({ status: 413 })
    for (const bad of ['', '{}', '[]', 'null', '{"keyspace": "cities", "keys": [1]}'])
      expect(await world.ask('/v1/routes', bad)).toMatchObject({ status: 400 })
  })

  it('refuses web pages, and names that are not its own', async () => {
    const path = '/v1/route/cities/z'
    for (const headers of [{ origin: 'http://evil.example' }, { 'sec-fetch-site': 'cross-site' }, { host: 'evil' }])
      expect(await world.ask(path, undefined, headers)).toMatchObject({ status: 403 })
    const plain = await world.ask('/v1/routes', '{"keyspace": "cities", "keys": []}', { 'content-type': 'text/plain' })
    expect(plain).toMatchObject({ status: 400, body: { error: { message: expect.stringContaining('content-type') } } })
  })

  it('without a map it says so, and not that a keyspace is unknown', async () => {
    world.reports = [{ stream: GLOBAL_STREAM, position: START_POSITION, ageMs: Infinity }]
    expect(await world.ask('/v1/route/towns/a')).toMatchObject({
      status: 503,
      body: { error: { code: 'UNAVAILABLE' } },
    })
    expect(await world.ask('/v1/changes')).toMatchObject({ status: 503 })
  })

  it('after a refused token, it answers as soon as it knows a higher one', async () => {
    const late = await world.ask('/v1/route/cities/%C3%A9?after=g4.e1&wait=1ms')
    expect(late).toMatchObject({ status: 503, body: { error: { code: 'NO_ROUTE', retry: 'retry' } } })
    const asked = world.ask('/v1/route/cities/%C3%A9?after=g4.e1&wait=30s')
    // The answer to a later request proves that this one waits.
    await world.ask('/v1/route/cities/%C3%A9?after=g3.e9')
    world.lead(2)
    expect(await asked).toMatchObject({ status: 200, body: { token: { generation: 4, epoch: 2 } } })
  })

  it('answers the same over gRPC', async () => {
    const services = [routeService(world.map, world.lookups)]
    await using server = await serve({ listen: '127.0.0.1:0', log: silentLogger, services })
    await using pool = new ChannelPool()
    const ask = (key: string, after?: { generation: bigint; epoch: bigint }) => {
      const request = { keyspace: 'cities', key: Buffer.from(key, 'latin1'), after, waitMs: 1 }
      return clientOf(RouteServiceDefinition, pool.channel(server.address)).lookUpKey(request, { timeoutMs: 5000 })
    }
    const route = { shardId: '1.1', leader: 'n1', address: 'h:7001', token: { generation: 4n, epoch: 1n } }
    expect(await ask('\xff')).toMatchObject(route)
    await expect(ask('a')).rejects.toMatchObject({ code: 'NO_ROUTE', details: { region: 'us', generation: '4' } })
    await expect(ask('\xff', { generation: 4n, epoch: 1n })).rejects.toMatchObject({ code: 'NO_ROUTE' })
    expect(world.outcomes).toEqual(['ok', 'NO_ROUTE', 'NO_ROUTE'])
  })

  it('streams the whole map, then what changes, until the process ends', async () => {
    const response = await world.open('/v1/changes?keyspace=cities&keys=hex')
    const lines = createInterface(response)[Symbol.asyncIterator]()
    const next = async (): Promise<unknown> => {
      const { value, done } = await lines.next()
      return done === true ? undefined : JSON.parse(value)
    }
    const error = expect.objectContaining({ code: 'NO_ROUTE' })
    expect(await next()).toEqual({ keyspace: 'cities', start: '', end: 'c300', error })
    expect(await next()).toEqual({ keyspace: 'cities', start: 'c300', ...ROUTE })
    expect(await next()).toEqual({ beacon: { ageMs: 3 } })
    world.lead(2)
    expect(await next()).toMatchObject({ start: 'c300', token: { generation: 4, epoch: 2 } })
    expect(await next()).toEqual({ beacon: { ageMs: 3 } })
    expect(world.api.streams).toBe(1)
    world.ending.abort()
    expect(await next()).toBeUndefined()
  })
})

it('a router is ready with the global map and that of half of the regions, and says what is missing', () => {
  const report = (stream: string, has: boolean, ageMs = 1) =>
    ({ stream, position: has ? SEEN : START_POSITION, ageMs }) as StreamReport
  const of = (...has: boolean[]) => routerReadiness(has.map((each, at) => report(at === 0 ? 'g' : `e.r${at}`, each)))
  expect(of(true, true, true)).toEqual({ isReady: true, notes: [] })
  expect(of(true, true, false)).toEqual({ isReady: true, notes: ['the map of r2 has not arrived'] })
  expect(of(true, true, false, false).isReady).toBe(false)
  expect(of(false, true).isReady).toBe(false)
  expect(of(true).isReady).toBe(false)
  expect(routerReadiness([report('g', true, 9000), report('e.us', true)])).toEqual({
    isReady: true,
    notes: ['the map of global was last confirmed 9.0 s ago'],
  })
})
