import { EventServiceDefinition, WebhookServiceDefinition } from '@meridian/protocol'
import type { ClusterEvent } from '@meridian/protocol'
import type { Operation } from '@meridian/store'
import { EMPTY_KEY, keyspaceName, operationId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { storeAsOld } from './cluster/old-cluster.ts'
import { PROFILES } from './cluster/plan.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import { Processes } from './cluster/start.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { waitsOf } from './waits.ts'

const nth = <T>(list: readonly T[], at: number): T => list[at] ?? expect.unreachable(`no item ${at}`)

const bySource = (events: readonly ClusterEvent[]) => Object.groupBy(events, ({ id }) => /^.*_/.exec(id)?.[0] ?? 'old')
const byId = (events: readonly ClusterEvent[]) => events.toSorted((a, b) => a.id.localeCompare(b.id))

/** Three regions with a keyspace each, and a webhook for all types. */
async function start() {
  const sim = new SimCluster(1, PROFILES.small)
  /** Of the global tier. */
  const commits: (readonly Operation[])[] = []
  sim.storeTap = {
    sent: () => {},
    answered: () => {},
    read: () => {},
    decided: (store, { operations }, { committed }) => {
      if (store === 'g' && committed) commits.push(operations)
    },
  }
  const processes = new Processes(sim)
  const got: ClusterEvent[] = []
  const pager = { isUp: true, sender: '' }
  processes.postWebhook =
    (life) =>
    async ({ body }) => {
      pager.sender = life.process.name
      if (pager.isUp) got.push(JSON.parse(body))
      return { status: pager.isUp ? 200 : 503 }
    }
  processes.startAll()
  const clients = sim.plans.map((plan) => processes.startClient(plan, () => {}))
  const { pass, eventually: answer } = waitsOf(sim)
  const heard = async (type: string) => {
    await pass(90_000, () => got.some((event) => event.type === type))
    return got.find((event) => event.type === type)?.data
  }
  const { calls, control } = nth(clients, 0)
  const flags = { allowHttp: false, skipPending: false, validateOnly: false }
  const webhook = { name: 'pager', url: 'http://127.0.0.1:1', types: [], secret: '', operation: 'set', ...flags }
  await answer(() => calls.of(WebhookServiceDefinition).setWebhook(webhook))
  await answer(() => calls.of(WebhookServiceDefinition).testWebhook({ name: 'pager' }))
  got.length = 0
  await pass(5000)
  for (const [at, { region }] of sim.plans.entries()) {
    const [keyspace, standby] = [keyspaceName(`k${at}`), nth(sim.plans, (at + 1) % 3).region]
    await answer(() =>
      control.createKeyspace(operationId(`create-${at}`), keyspace, region, [standby], { maxLagMs: 'any' }),
    )
    await answer(() => control.open(operationId(`open-${at}`), keyspace, [{ start: EMPTY_KEY, shardBounds: [] }]))
  }
  await pass(8000)
  const list = (at: number) =>
    answer(() =>
      nth(clients, at).calls.of(EventServiceDefinition).listEvents({ types: [], pageSize: 1000, pageToken: '' }),
    )
  /** What a stream of that region sends at once. */
  const resume = async (at: number, lastEventId: string) => {
    const [{ calls: own }, service, stop] = [nth(clients, at), EventServiceDefinition, new AbortController()]
    const read = { events: [] as ClusterEvent[], cursors: [] as string[] }
    const follow = async (address: string) => {
      const stream = own.pool
        .channel(address)
        .stream(service, service.methods.streamEvents, { types: [], lastEventId }, { signal: stop.signal })
      for await (const { id, event } of stream) {
        if (event === undefined) continue
        read.events.push(event)
        read.cursors.push(id)
      }
    }
    let failure: unknown
    own.call({ signal: stop.signal }, follow).catch((error: unknown) => (failure = error))
    await pass(300)
    expect(failure).toBeUndefined()
    stop.abort()
    return read
  }
  /** All regions have one list. The webhook has had each event once, and those of one source in that order. */
  const expectAllDelivered = async () => {
    const { events } = await list(0)
    for (const at of [1, 2]) expect((await list(at)).events).toEqual(events)
    expect(bySource(got)).toEqual(bySource(events.toReversed()))
    expect(sim.failures).toEqual([])
  }
  const sending = () =>
    nth(
      sim.plans,
      sim.plans.findIndex(({ servers }) => servers.includes(pager.sender)),
    )
  return { sim, processes, calls, got, pager, commits, pass, answer, heard, list, resume, sending, expectAllDelivered }
}

test('a webhook hears of a dead node, and of the loss of the region that was delivering', async () => {
  using _ = forgettableSignals()
  const { sim, processes, got, pager, pass, heard, expectAllDelivered } = await start()
  const node = nth(nth(sim.plans, 2).nodes, 0)
  processes.kill(node)
  expect(await heard('node.dead')).toMatchObject({ region: nth(sim.plans, 2).region, nodes: [node] })
  pager.isUp = false
  processes.start(node)
  await pass(5000)

  const at = sim.plans.findIndex(({ servers }) => servers.includes(pager.sender))
  const { region, servers, nodes } = nth(sim.plans, at)
  for (const name of [...servers, ...nodes]) processes.kill(name)
  pager.isUp = true
  expect(await heard('node.returned')).toMatchObject({ nodes: [node] })
  expect(await heard('takeover.ended')).toMatchObject({ region, phase: 'done', count: 1, left: 0 })
  expect(await heard('region.lost')).toMatchObject({ region })
  expect(await heard('owner.changed')).toMatchObject({
    from: region,
    kind: 'takeover',
    ranges: [{ keyspace: `k${at}` }],
  })
  for (const name of [...servers, ...nodes]) processes.start(name)
  expect(await heard('region.returned')).toMatchObject({ region })
  await pass(10_000)
  expect(got.map(({ type }) => type)).toContain('leader.changed')
  expect(got.filter(({ type }) => type.startsWith('region.'))).toHaveLength(2)
  await expectAllDelivered()
}, 120_000)

test('while a cluster only delivers events, the global tier commits nothing but region leases', async () => {
  using _ = forgettableSignals()
  const { sim, processes, got, pager, commits, pass, expectAllDelivered } = await start()
  const [delivered, committed] = [got.length, commits.length]
  pager.isUp = false
  for (const { nodes } of sim.plans) processes.kill(nth(nodes, 0))
  await pass(12_000)
  pager.isUp = true
  for (const { nodes } of sim.plans) processes.start(nth(nodes, 0))
  await pass(40_000)
  expect(got.length - delivered).toBeGreaterThanOrEqual(6)
  await expectAllDelivered()
  const keys = commits.slice(committed).flatMap((operations) => operations.map(({ key }) => key))
  expect(new Set(keys)).toEqual(new Set(sim.plans.map(({ region }) => `/region/${region}`)))
}, 120_000)

test('without the global tier, each region says so, events go on, and another sender follows a dead one', async () => {
  using _ = forgettableSignals()
  const { sim, processes, got, pass, heard, sending, expectAllDelivered } = await start()
  const told = (wanted: string) => got.flatMap(({ type, data }) => (type === wanted ? [data?.region] : []))
  const all = new Set(sim.plans.map(({ region }) => region))
  const global = sim.store('g')
  for (const member of global.members.slice(1)) global.stopMember(member)
  await pass(16_000)
  expect(new Set(told('region.global_lost'))).toEqual(all)

  const { servers } = sending()
  const node = nth(
    nth(
      sim.plans.filter((plan) => plan !== sending()),
      0,
    ).nodes,
    0,
  )
  for (const name of [...servers, node]) processes.kill(name)
  expect(await heard('node.dead')).toMatchObject({ nodes: [node] })

  for (const member of global.members.slice(1)) global.startMember(member)
  for (const name of servers) processes.start(name)
  await pass(40_000)
  expect(new Set(told('region.global_returned'))).toEqual(all)
  expect(told('region.global_lost')).toHaveLength(3)
  await expectAllDelivered()
}, 120_000)

test('both sides of a partition call the webhook, and a reader of either resumes on the other', async () => {
  using _ = forgettableSignals()
  const { sim, processes, pass, heard, list, resume, sending, expectAllDelivered } = await start()
  for (const { nodes } of sim.plans) processes.stop(nth(nodes, 0))
  await pass(8000)
  const [{ region }, cut] = [sending(), sim.plans.indexOf(sending())]
  const ways = [
    [region, '*'],
    ['*', region],
  ] as const
  for (const [from, to] of ways) sim.links.cut(from, to)
  expect(await heard('region.global_lost')).toMatchObject({ region })
  expect(await heard('takeover.ended')).toMatchObject({ region })
  await pass(5000)
  const other = (cut + 1) % 3
  const readers = [
    { ...(await resume(cut, '0')), next: other },
    { ...(await resume(other, '0')), next: cut },
  ]
  for (const [from, to] of ways) sim.links.heal(from, to)
  await heard('region.global_returned')
  await pass(10_000)
  await expectAllDelivered()

  const all = (await list(0)).events
  for (const { events, cursors, next } of readers)
    for (const [at, { id }] of events.entries()) {
      const had = events.slice(0, at + 1)
      expect(byId([...had, ...(await resume(next, nth(cursors, at))).events])).toEqual(byId(all))
      const later = (await resume(next, id)).events
      expect([...had, ...later]).toEqual(expect.arrayContaining(all))
      expect(later.map((event) => event.id)).not.toContain(id)
    }
}, 120_000)

test('the sender loses its store: another region tells it, and it gets all events back', async () => {
  using _ = forgettableSignals()
  const { sim, processes, pass, heard, sending, expectAllDelivered } = await start()
  processes.kill(nth(nth(sim.plans, 0).nodes, 0))
  await heard('node.dead')
  const { region, nodes } = sending()
  processes.stop(nth(nodes, 1))
  await heard('node.returned')
  await pass(3000)
  sim.store(region).empty()
  expect(await heard('region.lost')).toMatchObject({ region })
  expect(await heard('events.lost')).toMatchObject({ region })
  await pass(20_000)
  await expectAllDelivered()
}, 120_000)

test('the events of cluster version 4 leave the global tier; their ids resume, and pending ones are delivered', async () => {
  using _ = forgettableSignals()
  const { sim, processes, got, commits, pass, answer, list, resume } = await start()
  const names = sim.plans.flatMap(({ servers, nodes }) => [...servers, ...nodes])
  for (const name of names) processes.kill(name)
  const stored = [0, 1, 2].map((number) => {
    const event = { number, type: 'operation.ended', wallMs: 1000 + number, operation: `old-${number}` }
    return { kind: 'put', key: `/events/global/${400 + number}`, value: Buffer.from(JSON.stringify(event)) } as const
  })
  await answer(() => storeAsOld(sim, 4, stored))
  got.length = 0
  for (const name of names) processes.start(name)
  const deleted = () =>
    commits.flat().flatMap(({ kind, key }) => (kind === 'delete' && key.startsWith('/events/') ? key : []))
  await pass(90_000, () => deleted().length === stored.length && bySource(got)['old']?.length === stored.length)
  await pass(10_000)

  expect(deleted()).toEqual(stored.map(({ key }) => key))
  const all = (await list(1)).events.toReversed()
  const old = all.slice(0, stored.length)
  expect(old).toMatchObject(
    [0, 1, 2].map((at) => ({ id: expect.stringMatching(/^\d+-\d+-\w+$/), data: { operation: `old-${at}` } })),
  )
  expect(bySource(got)['old']).toEqual(old)
  for (const [at, { id }] of old.entries()) expect((await resume(2, id)).events).toEqual(all.slice(at + 1))
  expect(sim.failures).toEqual([])
}, 120_000)
