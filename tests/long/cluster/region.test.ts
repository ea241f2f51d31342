import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { MeridianClient } from '@meridian/client'
import type { ClientEvent } from '@meridian/client'
import { DataNode } from '@meridian/data-node'
import { DEFAULT_LEADER_SETTINGS, DEFAULT_TIMING } from '@meridian/deploy'
import type { ProcessConfig } from '@meridian/deploy'
import { openNatsBus } from '@meridian/feed/nats'
import { silentLogger, systemClock } from '@meridian/loop'
import { NodeOperationServiceDefinition } from '@meridian/protocol'
import { openEtcdStore } from '@meridian/store/etcd'
import { freePorts, startEtcd, startNats, tempDir, waitFor } from '@meridian/testkit'
import {
  EVERY_KEY,
  formatToken,
  keyOfText,
  keyspaceName,
  nodeId,
  nodeKey,
  operationId,
  rangeKey,
  regionId,
  zoneId,
} from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { PROTO_DIR } from '../../../packages/server/src/paths.ts'
import { startServerProcess } from '../../../packages/server/src/region-server.ts'

// One region on real etcd and NATS. The server and the nodes run in this process, but talk over the network.

const EAST = regionId('us-east')
const K = keyspaceName('k')
const ZONES = ['a', 'b', 'c'].map(zoneId)
/**
 * Short leases, but long enough for the stalls of a busy machine. Their proportions are those that the waits require.
 */
const TIMING = { ...DEFAULT_TIMING, nodeLeaseMs: 3000, electionTtlMs: 4000, replaceAfterMs: 4000 }

let operations = 0
const next = () => operationId(`op-${(operations += 1)}`)
const key = keyOfText

async function startWorld() {
  await using started = new AsyncDisposableStack()
  const dir = started.use(await tempDir('region'))
  const [globalEtcd, regionEtcd, nats] = await Promise.all([startEtcd(), startEtcd(), startNats()])
  for (const each of [globalEtcd, regionEtcd, nats]) started.use(each)
  const ports = await freePorts(8)
  const address = (i: number) => `127.0.0.1:${ports[i]}`
  const place = { id: nodeId('s1'), listen: address(0), advertise: address(0) }
  const config: ProcessConfig = {
    file: 'meridian.yaml',
    region: EAST,
    displayName: 'US East',
    zones: ZONES,
    global: { endpoints: globalEtcd.endpoints },
    regional: { endpoints: regionEtcd.endpoints },
    nats: { servers: [nats.url] },
    hosts: {},
    regions: [{ id: EAST, displayName: 'US East', servers: [place.advertise] }],
    servers: [place],
    nodes: [],
    timing: TIMING,
    moratorium: false,
    leader: DEFAULT_LEADER_SETTINGS,
  }
  const failures: unknown[] = []
  const events: ClientEvent[] = []
  const startServer = (at: ProcessConfig['servers'][number], folder: string) =>
    startServerProcess({
      config,
      place: at,
      dataDir: folder,
      protoDir: PROTO_DIR,
      log: silentLogger,
      onFailure: (loop, error) => failures.push([loop, error]),
    })
  started.use(await startServer(place, dir.path))
  const startSecondServer = async () => {
    const folder = await tempDir('second-server')
    const second = { id: nodeId('s2'), listen: address(5), advertise: address(5) }
    return { server: await startServer(second, folder.path), folder, address: second.advertise }
  }
  /** Difference between each node's wall clock and the machine's, ms. */
  const wallOffMs = new Map<string, number>()
  const startNode = (i: number) =>
    DataNode.start({
      physical: { nowMs: () => Date.now() + (wallOffMs.get(`n${i}`) ?? 0) },
      nodeId: nodeId(`n${i}`),
      region: EAST,
      zone: ZONES[i - 1] ?? zoneId('a'),
      listen: address(i),
      capacity: 1,
      labels: { rack: `r${i}` },
      dataDir: join(dir.path, `n${i}`),
      regionServers: [place.advertise],
      deleteAfterMs: 3000,
      clock: systemClock,
      log: silentLogger,
    })
  const nodes = new Map<string, DataNode>()
  for (const i of [1, 2, 3]) nodes.set(`n${i}`, await startNode(i))
  started.defer(async () => {
    await Promise.all([...nodes.values()].map((node) => node[Symbol.asyncDispose]()))
  })
  const bus = started.use(await openNatsBus({ servers: [nats.url], name: 'test', log: silentLogger }))
  const client = started.use(
    new MeridianClient({ servers: [place.advertise], bus, observe: (event) => events.push(event) }),
  )
  const status = () => client.control.status(undefined, { timeoutMs: 5000 })
  await waitFor(
    'three nodes up',
    async () => (await status().catch(() => undefined))?.nodes.filter((node) => node.status === 'up').length === 3,
    {
      timeoutMs: 30_000,
    },
  )
  await client.synced(AbortSignal.timeout(30_000))
  const owned = started.move()
  return {
    client,
    nodes,
    startNode,
    nats,
    globalEtcd,
    regionEtcd,
    status,
    failures,
    events,
    wallOffMs,
    endpoints: { G: globalEtcd.endpoints, E: regionEtcd.endpoints },
    startSecondServer,
    bus,
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  }
}

describe('one region', () => {
  let world: Awaited<ReturnType<typeof startWorld>>
  beforeAll(async () => {
    world = await startWorld()
    await world.client.control.createKeyspace(next(), K, EAST, [])
    await world.client.control.open(next(), K, [{ start: key(''), shardBounds: ['f', 'm', 't'].map(key) }])
  })
  afterAll(async () => {
    await world[Symbol.asyncDispose]()
    expect(world.failures).toEqual([])
  })

  const route = (text: string) => {
    const result = world.client.router.route(K, key(text))
    return result.ok ? result.route : undefined
  }
  const told = (text: string) => {
    const found = route(text)
    return found && `${found.rangeId} ${formatToken(found.token)}`
  }
  const put = async (text: string, value: string) => {
    const [outcome] = await world.client.write(K, [{ key: key(text), value: Buffer.from(value) }])
    expect(outcome).toMatchObject({ status: 'ok' })
  }
  const get = async (text: string, mode: 'quorum' | 'lease' = 'quorum') => {
    const row = await world.client.get(K, key(text), { mode })
    return row === undefined ? undefined : Buffer.from(row.value).toString()
  }

  it('reports the members of both tiers by name', async () => {
    expect(await world.status()).toMatchObject({
      global: { leader: 'm1', member: 'm1' },
      regional: { leader: 'm1', member: 'm1' },
    })
  })

  it('writes, reads, scans and counts keys in all shards', async () => {
    await Promise.all(['a', 'g', 'n', 'z'].map((text) => put(text, `1${text}`)))
    expect(await Promise.all(['a', 'g', 'n', 'z', 'q'].map((text) => get(text)))).toEqual([
      '1a',
      '1g',
      '1n',
      '1z',
      undefined,
    ])
    await waitFor('a lease read', async () => (await get('g', 'lease')) === '1g')
    // Any of the three replicas may answer. Each has to ask the leader once.
    for (let reads = 0; reads < 10; reads++) {
      const row = await world.client.get(K, key('g'), { mode: 'stale', maxStalenessMs: 2_000 })
      expect(row).toMatchObject({ stalenessMs: expect.any(Number), index: expect.any(BigInt) })
      expect([row?.value.toString(), (row?.stalenessMs ?? Infinity) <= 2_000]).toEqual(['1g', true])
    }
    const rows = []
    for await (const row of world.client.scan(K, { start: key('b'), end: key('z') })) rows.push(row.key)
    expect({ rows, count: await world.client.count(K, EVERY_KEY) }).toEqual({ rows: ['g', 'n'], count: 4n })
  })

  it('splits an active range only at a bound of its shards, and keeps the data and the record of applied writes', async () => {
    await expect(world.client.control.split(next(), K, [key('h')])).rejects.toMatchObject({
      code: 'SPLIT_NOT_AT_SHARD_BOUND',
    })
    await world.client.control.split(next(), K, [key('m')])
    await put('n', '2n')
    expect(await Promise.all(['a', 'g', 'n', 'z'].map((text) => get(text)))).toEqual(['1a', '1g', '2n', '1z'])
    expect([told('a'), told('z')]).toEqual(['1 g2.e1', '2 g2.e1'])
    expect(route('z')?.shardId).toBe('1.3')
  })

  it('merges the two ranges again, with a generation above both', async () => {
    await world.client.control.merge(next(), K, key('m'))
    await put('z', '3z')
    expect(await Promise.all(['a', 'n', 'z'].map((text) => get(text)))).toEqual(['1a', '2n', '3z'])
    expect(told('z')).toBe('1 g3.e1')
  })

  it('hands a shard over to another node, and refuses to assign a range that may hold data', async () => {
    const before = route('a')
    const target = ['n1', 'n2', 'n3'].find((id) => id !== before?.leader) ?? ''
    if (before === undefined) throw new Error('no route')
    const shard = await world.client.control.handOver(next(), before.shardId, nodeId(target), EAST)
    expect(shard.leader).toBe(target)
    await put('a', '4a')
    expect(route('a')?.leader).toBe(target)
    await expect(
      world.client.control.assign(next(), K, [{ start: key(''), owner: EAST, standbys: [EAST] }]),
    ).rejects.toMatchObject({ code: expect.stringMatching(/RANGE_NOT_VACANT|INVALID_ARGUMENT/) })
  })

  it('refuses lease reads at a leader whose clock jumped, until the leader has renewed', async () => {
    await waitFor('a lease read', async () => (await get('g', 'lease')) === '1g')
    const leader = route('g')?.leader ?? ''
    const before = world.events.length
    world.wallOffMs.set(leader, 5000)
    // The leader refuses the read at the moment when it would rely on the lease. The client tries again until the lease
    // is renewed.
    expect(await get('g', 'lease')).toBe('1g')
    const refused = world.events.slice(before).flatMap((event) => (event.kind === 'refused' ? [event.code] : []))
    expect(refused).toContain('NO_NODE_LEASE')
    expect(await get('g')).toBe('1g')
    await put('g', '1g')
  })

  it('works although some records cannot be read, also on a server that starts later', async () => {
    const junk = {
      G: ['/journal/x', '/range/k2/', '/budget-hold/x', '/region/x', '/member/x', '/op/x'],
      E: ['/move/x'],
    }
    const readable = { G: ['/op/x'], E: [] }
    const put = async (tier: 'G' | 'E', value: Uint8Array | undefined) => {
      await using store = await openEtcdStore({
        endpoints: world.endpoints[tier],
        clock: systemClock,
        log: silentLogger,
      })
      const operations = junk[tier].map((name) =>
        value === undefined ? ({ kind: 'delete', key: name } as const) : ({ kind: 'put', key: name, value } as const),
      )
      await store.txn({ guards: [], operations })
    }
    const tiers = ['G', 'E'] as const
    for (const tier of tiers) await put(tier, Buffer.from('{"kind":"from a newer version"}'))
    const named = tiers.flatMap((tier) =>
      junk[tier].filter((name) => !(readable[tier] as string[]).includes(name)).map((name) => `${tier} ${name}`),
    )
    const second = await world.startSecondServer()
    await using _folder = second.folder
    await using _server = second.server
    const unreadable = async (client: MeridianClient) => {
      const status = await client.control.status(undefined, { timeoutMs: 5000 }).catch(() => undefined)
      return status?.unreadable
        .map(({ tier, key: name }) => `${tier} ${name}`)
        .toSorted()
        .join()
    }
    await using other = new MeridianClient({ servers: [second.address], bus: world.bus })
    for (const client of [world.client, other]) {
      await waitFor('the records to be named', async () => (await unreadable(client)) === named.toSorted().join(), {
        timeoutMs: 30_000,
        diagnose: async () => (await unreadable(client)) ?? 'no answer',
      })
    }
    await put('G', undefined)
    await put('E', undefined)
    await waitFor('the records to be gone', async () => (await unreadable(world.client)) === '')
  })

  it('moves a replica to a new node and decommissions a node during writes', async () => {
    const { client, nodes, startNode } = world
    nodes.set('n4', await startNode(4))
    await waitFor('the new node', async () => (await world.status()).nodes.length === 4)
    const shardId = route('g')?.shardId
    const leader = route('g')?.leader
    const from = ['n1', 'n2', 'n3'].find((id) => id !== leader)
    if (shardId === undefined || from === undefined) throw new Error('no route')
    let writes = 0
    let writing = true
    const written = (async () => {
      while (writing) {
        await put('g', `move-${writes}`)
        writes += 1
      }
    })()
    const moves = async () => (await client.operations.moves()).map((move) => `${move.to} ${move.phase} ${move.note}`)
    const move = { shard: shardId, from: nodeId(from), to: nodeId('n4') }
    await client.operations.moveReplica(next(), move)
    await waitFor('the move', async () => (await moves()).every((each) => each.includes(' done ')), {
      diagnose: async () => (await moves()).join('; '),
      timeoutMs: 30_000,
    })
    const leaves = nodeId(leader ?? '')
    const left = () =>
      client.calls.of(NodeOperationServiceDefinition).drainNode({ nodeId: leaves, decommission: true, force: false })
    await waitFor('the node to be gone for good', async () => (await left()).duty === 'decommissioned', {
      diagnose: async () => JSON.stringify([await left(), await moves()]),
      timeoutMs: 60_000,
    })
    writing = false
    await written
    expect(writes).toBeGreaterThan(0)
    expect(await get('g')).toBe(`move-${writes - 1}`)
    expect(await Promise.all(['a', 'n', 'z'].map((text) => get(text)))).toEqual(['4a', '2n', '3z'])
    const { nodes: known } = await world.status()
    expect(known.find(({ nodeId: id }) => id === leaves)).toMatchObject({ status: 'decommissioned', shardsHeld: 0 })
    await nodes.get(leaves)?.[Symbol.asyncDispose]()
    await put('g', '1g')
  })

  it('the replicas of a node that stays down move to another node, and it deletes its data when it returns', async () => {
    const { client, nodes, startNode } = world
    const held = async () =>
      new Map((await world.status()).nodes.map((node) => [String(node.nodeId), node.shardsHeld] as const))
    const health = async () => (await client.operations.regions()).flatMap(({ impaired }) => impaired).join('; ')
    await nodes.get('n4')?.[Symbol.asyncDispose]()
    await waitFor('the missing replicas', async () => (await health()).includes('3 replicas wanted, 2 there'), {
      diagnose: health,
    })
    expect(await health()).toMatch(/n4 is down: its \d replicas move to other nodes/)
    nodes.set('n6', await startNode(6))
    await waitFor('the new replicas', async () => (await held()).get('n4') === 0, {
      diagnose: health,
      timeoutMs: 60_000,
    })
    expect((await held()).get('n6')).toBeGreaterThan(0)
    expect(await health()).not.toContain('wanted')
    expect(client.router.map.region(EAST).nodes.get(nodeId('n1'))?.labels).toEqual({ rack: 'r1' })
    const back = await startNode(4)
    nodes.set('n4', back)
    const left = () => back.status().shards
    expect(left().length).toBeGreaterThan(0)
    await waitFor('the old data to be deleted', () => left().length === 0, { diagnose: () => JSON.stringify(left()) })
    await back[Symbol.asyncDispose]()
    // A node that is down would count in the tests below.
    const gone = { nodeId: 'n4', decommission: true, force: true }
    await client.calls.of(NodeOperationServiceDefinition).drainNode(gone)
    expect(await Promise.all(['a', 'g', 'n', 'z'].map((text) => get(text)))).toEqual(['4a', '1g', '2n', '3z'])
  })

  it('fills a node that is added', async () => {
    const { client, nodes, startNode } = world
    nodes.set('n7', await startNode(7))
    const region = client.calls.of(NodeOperationServiceDefinition)
    let left = await region.balanceRegion({ order: 'begin' })
    await waitFor(
      'an even load',
      async () => {
        left = await region.balanceRegion({ order: 'begin' })
        const held = (await world.status()).nodes.find(({ nodeId: id }) => id === 'n7')?.shardsHeld ?? 0
        return held > 0 && left.moving + (left.replicas?.toMove ?? 0) + (left.leaders?.toMove ?? 0) === 0
      },
      { diagnose: () => JSON.stringify(left), timeoutMs: 60_000 },
    )
    expect(await Promise.all(['a', 'g', 'n', 'z'].map((text) => get(text)))).toEqual(['4a', '1g', '2n', '3z'])
  })

  it('opens 40 ranges with the requested shards, although its store hangs for 11 s meanwhile', async () => {
    const { control, router } = world.client
    const many = keyspaceName('many')
    const names = Array.from({ length: 40 }, (_, at) => `r${String(at).padStart(2, '0')}`)
    const openings = names.map((name, at) => ({ start: key(at === 0 ? '' : name), shardBounds: [key(`${name}m`)] }))
    await control.createKeyspace(next(), many, EAST, [])
    await control.split(
      next(),
      many,
      openings.slice(1).map(({ start }) => start),
    )
    for (const member of world.regionEtcd.members) member.pause()
    // The caller gives up before the store answers again.
    const asked = control.open(next(), many, openings, { timeoutMs: 3000 })
    await Promise.all([expect(asked).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' }), delay(11_000)])
    for (const member of world.regionEtcd.members) member.resume()
    const shardOf = (text: string) => {
      const found = router.route(many, key(text))
      return found.ok ? found.route.shardId : undefined
    }
    await waitFor('forty ranges', () => names.every((name) => shardOf(name) !== undefined), { timeoutMs: 30_000 })
    expect(names.filter((name) => shardOf(name) === shardOf(`${name}z`))).toEqual([])
    // The nodes open 80 shards in this process. On a busy machine that delays the pings of the client's connection.
    await waitFor('a repeated request to be accepted', () => control.open(next(), many, openings))
    await expect(control.open(next(), many, [{ start: key(''), shardBounds: [] }])).rejects.toMatchObject({
      code: 'RANGE_NOT_VACANT',
      message: expect.stringContaining('2 shards that meet at r00m'),
    })
  })

  it('opens a range that an older version activated only after a second request', async () => {
    const { control, router } = world.client
    const old = keyspaceName('old')
    await control.createKeyspace(next(), old, EAST, [])
    // Older versions changed the status, and stored no shard bounds.
    const record = rangeKey(old, key(''))
    const vacant = await world.globalEtcd.etcdctl(['get', record, '--print-value-only'])
    expect(vacant).toContain('"status":"vacant"')
    await world.globalEtcd.etcdctl(['put', record, vacant.trim().replace('"status":"vacant"', '"status":"active"')])
    await control.open(next(), old, [{ start: key(''), shardBounds: [key('m')] }])
    await waitFor('two shards', () => {
      const [low, high] = ['a', 'z'].map((text) => router.route(old, key(text)))
      return low?.ok === true && high?.ok === true && low.route.shardId !== high.route.shardId
    })
  })

  it('accepts writes under a new epoch when the leader stops, without waiting for its lease', async () => {
    const before = route('a')
    const leader = world.nodes.get(before?.leader ?? '')
    if (before === undefined || leader === undefined) throw new Error('no leader')
    await leader[Symbol.asyncDispose]()
    // The node has ended its life in the store. The controller reacts to that, and elects others.
    expect(await world.regionEtcd.etcdctl(['get', nodeKey(before.leader)])).toContain('"status":"down"')
    const stopped = async () => (await world.status()).nodes.find(({ nodeId: id }) => id === before.leader)
    await expect.poll(stopped, { timeout: 30_000 }).toMatchObject({ shardsLed: 0 })
    await put('a', '5a')
    const after = route('a')
    expect(after?.leader).not.toBe(before.leader)
    expect(after?.token.epoch).toBeGreaterThan(before.token.epoch)
    expect(await Promise.all(['a', 'g', 'n', 'z'].map((text) => get(text)))).toEqual(['5a', '1g', '2n', '3z'])
  })

  it('routes, writes and updates its map without NATS', async () => {
    world.nats.pause()
    try {
      await world.client.control.createKeyspace(next(), keyspaceName('quiet'), EAST, [])
      const quiet = keyspaceName('quiet')
      // The bus is silent, so the follower polls. The map may be late, but never wrong.
      await waitFor(
        'the new keyspace',
        () => world.client.router.map.global.ranges.find(quiet, key('x')) !== undefined,
        {
          timeoutMs: 60_000,
          diagnose: () =>
            JSON.stringify(world.client.router.reports(), (_, value: unknown) =>
              typeof value === 'bigint' ? String(value) : value,
            ),
        },
      )
      await put('g', '6g')
    } finally {
      world.nats.resume()
    }
  })
})
