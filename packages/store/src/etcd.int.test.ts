import { silentLogger, systemClock } from '@meridian/loop'
import type { EtcdCluster, Link, TcpCutter, Toxiproxy } from '@meridian/testkit'
import { freePort, startEtcd, startTcpCutter, startToxiproxy, waitFor } from '@meridian/testkit'
import { isMeridianError } from '@meridian/topology'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { after, NEVER, put, settled, text, write } from '../test/conformance/context.ts'
import type { StoreTestbed, TestbedClient } from '../test/conformance/index.ts'
import { campaign } from './campaign.ts'
import { storeConformance } from '../test/conformance/index.ts'
import { WatchRecorder } from '../test/conformance/watch-recorder.ts'
import { EtcdEndpoint } from './etcd/endpoint.ts'
import { openEtcdStore } from './etcd/index.ts'
import { observeLeader } from './observe-leader.ts'
import type { Store, Txn } from './store.ts'

/**
 * For clients of servers that are silent on purpose. All others use the normal time limit, because machines can stall.
 */
const IMPATIENT_MS = 1500

function open(endpoints: readonly string[], requestTimeoutMs?: number): Promise<Store> {
  return openEtcdStore({
    endpoints,
    clock: systemClock,
    log: silentLogger,
    listPageRecords: 100,
    ...(requestTimeoutMs === undefined ? {} : { requestTimeoutMs }),
  })
}

/** Creates the key. Retries without an answer, but creates it only once. */
async function create(store: Store, key: string, value: string): Promise<void> {
  const txn: Txn = { guards: [{ kind: 'create-revision', key, equals: NEVER }], operations: [put(key, value)] }
  await waitFor(`creation of ${key}`, () => store.txn(txn), { timeoutMs: 30_000 })
  expect(text((await store.get(key))?.value)).toBe(value)
}

/** A client behind a cutter and a Toxiproxy link. The cutter examines the data; the link loses it. */
interface FaultyClient extends TestbedClient {
  readonly cutter: TcpCutter
  readonly link: Link
}

async function faultyClient(stack: AsyncDisposableStack, proxy: Toxiproxy, upstream: string): Promise<FaultyClient> {
  const link = stack.use(await proxy.proxy('client', upstream))
  const cutter = stack.use(await startTcpCutter(link.address))
  const store = stack.use(await open([`http://${cutter.address}`]))
  return {
    store,
    cutter,
    link,
    isolate: () => link.cut(),
    heal: () => link.heal(),
    cut: async () => cutter.cutAll(),
    async losingAnswer(call, mention, arrived) {
      cutter.onBytes('upstream', (_total, chunk) => {
        if (chunk.includes(mention)) cutter.dropResponses(true)
        return 'pass'
      })
      const answer = settled(call())
      await waitFor(`${mention} arrived`, arrived)
      cutter.onBytes('upstream', undefined)
      cutter.cutAll()
      cutter.dropResponses(false)
      const outcome = await answer
      if ('error' in outcome) throw outcome.error
      return outcome.value
    },
  }
}

async function createTestbed(): Promise<StoreTestbed> {
  const stack = new AsyncDisposableStack()
  const cluster = stack.use(await startEtcd())
  const proxy = stack.use(await startToxiproxy())
  const [upstream = ''] = cluster.endpoints
  return {
    clock: systemClock,
    leaseTtlMs: 3000,
    client: () => faultyClient(stack, proxy, upstream),
    async compact(revision) {
      await cluster.etcdctl(['compact', String(revision)])
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  }
}

storeConformance('etcd', createTestbed)

describe('one etcd member', () => {
  const stack = new AsyncDisposableStack()
  let cluster: EtcdCluster
  let proxy: Toxiproxy
  let store: Store
  let url: string

  beforeAll(async () => {
    cluster = stack.use(await startEtcd())
    proxy = stack.use(await startToxiproxy())
    url = cluster.endpoints[0] ?? ''
    store = stack.use(await open([url]))
  })
  afterAll(() => stack.disposeAsync())

  it('lets other work run between the large commits of a backlog', async () => {
    const puts = Array.from({ length: 100 }, (_, at) => put(`/backlog/${at}`, 'v'))
    const fromRevision = await write(store, ...puts)
    for (let more = 0; more < 2; more++) await write(store, ...puts)
    const seen = []
    for await (const _ of store.watch({
      fromRevision,
      prefixes: ['/backlog/'],
      signal: new AbortController().signal,
    })) {
      if (seen.push('commit') >= 3) break
      setImmediate(() => seen.push('other'))
    }
    expect(seen).toEqual(['commit', 'other', 'commit'])
  })

  it('loses nothing if the connection is cut between the confirmation of a watch and its backlog', async () => {
    await using far = new AsyncDisposableStack()
    const client = await faultyClient(far, proxy, url)
    const first = await write(store, put('/e1/a', 'v0'))
    const watch = far.use(new WatchRecorder(client.store, first, '/e1/'))
    await watch.until('v0', () => watch.lines.length === 1)
    await client.link.refuse()
    await watch.until('lost', () => watch.connections.at(-1) === 'lost')
    for (let i = 1; i <= 5; i++) await write(store, put('/e1/a', `v${i}`))
    let cuts = 0
    client.cutter.onBytes('downstream', (_total, chunk) => {
      // The backlog mentions the key first. The confirmation came before it.
      if (cuts === 3 || !chunk.includes('/e1/a')) return 'pass'
      cuts += 1
      return 'cut'
    })
    await client.link.accept()
    await watch.until('v5', () => watch.lines.length >= 6)
    expect(cuts).toBe(3)
    expect(watch.lines).toEqual([0, 1, 2, 3, 4, 5].map((i) => `/e1/a=v${i}`))
  })

  it('reports progress to a watch that starts above the last revision, without a new connection', async () => {
    const last = await write(store, put('/idle/a', 'old'))
    await using watch = new WatchRecorder(store, after(last), '/idle/')
    await watch.until('progress', () => watch.events.length > 0)
    expect([watch.events[0], watch.connections]).toEqual([{ kind: 'progress', revision: last }, ['connected']])
  })

  it('delivers a backlog far above 4 MiB, with complete revisions', async () => {
    // etcd splits messages at 2 MiB, which is inside one of these revisions.
    const value = 'x'.repeat(400 * 1024)
    const from = after((await store.list('/e2/')).revision)
    const count = 8
    for (let i = 0; i < count; i++) await write(store, put('/e2/a', value), put('/e2/b', value), put('/e2/c', value))
    await using watch = new WatchRecorder(store, from, '/e2/')
    await watch.until('all', () => watch.revisions.length >= count)
    expect(watch.revisions).toEqual(Array.from({ length: count }, (_, i) => from + BigInt(i)))
    for (const event of watch.events) {
      if (event.kind === 'changes')
        expect(event.changes.map(({ value: v }) => v?.length)).toEqual([409600, 409600, 409600])
    }
    expect((await store.list('/e2/')).records).toHaveLength(3)
  })

  it('reports that a write had no effect if no server listens, and keeps its deadline if no server answers', async () => {
    await using nobody = await open([`http://127.0.0.1:${await freePort()}`])
    await expect(write(nobody, put('/e4/a', 'x'))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await expect(nobody.get('/e4/a')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await using far = new AsyncDisposableStack()
    const client = await faultyClient(far, proxy, url)
    const impatient = far.use(await open([`http://${client.cutter.address}`], IMPATIENT_MS))
    await waitFor('a connection', () => impatient.get('/e4/a').then(() => true))
    await client.isolate()
    // The deadline ended the call, not a detected dead connection.
    await expect(impatient.txn({ guards: [], operations: [] })).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      details: { grpc: expect.stringContaining('DEADLINE_EXCEEDED') },
    })
  })

  it('returns the TTL that the server granted', async () => {
    const lease = await store.grantLease(10)
    expect(lease.ttlMs).toBe(1000)
    expect(await store.renewLease(lease.id)).toBe(1000)
    await store.revokeLease(lease.id)
    await store.revokeLease(lease.id)
    expect(await store.renewLease(lease.id)).toBeUndefined()
  })

  it('renews leases on one open stream, and gives each renewal its own answer', async () => {
    const leases = await Promise.all([store.grantLease(60_000), store.grantLease(70_000)])
    expect(await Promise.all(leases.map(({ id }) => store.renewLease(id)))).toEqual([60_000, 70_000])
    using opened = vi.spyOn(EtcdEndpoint.prototype, 'stream')
    for (const { id, ttlMs } of leases) expect(await store.renewLease(id)).toBe(ttlMs)
    expect(opened).not.toHaveBeenCalledWith('Lease', 'leaseKeepAlive')
  })

  it('continues after a restart of the member', async () => {
    const [member] = cluster.members
    const from = after((await store.list('/restart/')).revision)
    await using watch = new WatchRecorder(store, from, '/restart/')
    await write(store, put('/restart/a', '1'))
    await watch.until('the first', () => watch.lines.length === 1)
    await member?.kill()
    await expect(store.get('/restart/a')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await member?.start()
    await create(store, '/restart/b', '2')
    await watch.until('the second', () => watch.lines.length === 2)
    expect(watch.lines).toEqual(['/restart/a=1', '/restart/b=2'])
  })
})

describe('three etcd members', () => {
  const stack = new AsyncDisposableStack()
  let cluster: EtcdCluster
  beforeAll(async () => {
    cluster = stack.use(await startEtcd({ members: 3, heartbeatMs: 100 }))
  })
  afterAll(() => stack.disposeAsync())

  it('uses the nearest server that answers, and returns to it', async () => {
    const [near, far] = cluster.members
    if (near === undefined || far === undefined) throw new Error('no members')
    await using store = await open([near.clientUrl, far.clientUrl])
    expect((await store.status()).endpoint).toBe(near.clientUrl)
    await near.kill()
    expect((await store.status()).endpoint).toBe(far.clientUrl)
    await create(store, '/near/a', '1')
    await near.start()
    await waitFor('the nearest answers again', async () => (await store.status()).endpoint === near.clientUrl)
    await cluster.ready()
  })

  it('transfers the leadership to a given member during writes', async () => {
    await using store = await open(
      cluster.members.map(({ clientUrl }) => clientUrl),
      IMPATIENT_MS,
    )
    const members = await store.members()
    for (const { status, roundTripMs = 0 } of members) expect(roundTripMs > 0).toBe(status !== undefined)
    expect(members.map(({ name }) => name).toSorted()).toEqual(cluster.members.map(({ name }) => name).toSorted())
    const acknowledged: string[] = []
    let unknown = 0
    for (const { memberId, name } of members) {
      const enough = acknowledged.length + 3
      let [arrived, refusal] = [false, '']
      // If a leader that was just replaced refused, or did not answer, the caller must ask again.
      const lawful = (error: unknown) => {
        if (!isMeridianError(error, 'OUTCOME_UNKNOWN') && !isMeridianError(error, 'UNAVAILABLE'))
          refusal = String(error)
      }
      const bounds = {
        timeoutMs: 60_000,
        giveUp: () => refusal || undefined,
        diagnose: () => `${acknowledged.length} writes acknowledged, ${unknown} not; arrived: ${arrived}`,
      }
      const moving = waitFor(
        `${name} leads, in the eyes of all`,
        async () => {
          const asked = await settled(store.moveLeader(memberId))
          if ('error' in asked) lawful(asked.error)
          arrived = (await store.members()).every((member) => member.status?.leader === memberId)
          return arrived
        },
        bounds,
      )
      const writing = waitFor(
        'writes before, during and after',
        async () => {
          const key = `/move/${acknowledged.length + unknown}`
          const outcome = await settled(write(store, put(key, name)))
          if ('value' in outcome) acknowledged.push(key)
          else {
            unknown += 1
            lawful(outcome.error)
          }
          return arrived && acknowledged.length >= enough
        },
        bounds,
      )
      await Promise.all([moving, writing])
    }
    // The outcome of writes during a leader transfer is unknown to the writer. Acknowledged writes must exist.
    const { records } = await store.list('/move/')
    expect(records.map(({ key }) => key)).toEqual(expect.arrayContaining(acknowledged))
  })

  it('adds a learner, which counts for nothing until it runs and has caught up, and removes it', async () => {
    await using store = await open(cluster.members.map(({ clientUrl }) => clientUrl))
    const known = await store.members()
    const peerUrl = 'http://127.0.0.1:1'
    // etcd refuses to change its members in the first seconds after an election.
    await waitFor('a learner', () => store.changeMembers({ kind: 'add-learner', peerUrl }).then(() => true), {
      timeoutMs: 30_000,
    })
    const added = (await store.members()).find(({ peerUrls }) => peerUrls.includes(peerUrl))
    expect(added).toMatchObject({ name: '', learner: true, status: undefined })
    const memberId = added?.memberId ?? ''
    await expect(store.changeMembers({ kind: 'promote', memberId })).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await store.changeMembers({ kind: 'remove', memberId })
    expect((await store.members()).map((member) => member.memberId)).toEqual(known.map((member) => member.memberId))
    await expect(store.changeMembers({ kind: 'remove', memberId })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  it('returns a watch to the nearest server, without loss', async () => {
    const [near, far] = cluster.members
    if (near === undefined || far === undefined) throw new Error('no members')
    await using doors = new AsyncDisposableStack()
    const nearDoor = doors.use(await startTcpCutter(near.clientUrl))
    const farDoor = doors.use(await startTcpCutter(far.clientUrl))
    const store = doors.use(
      await openEtcdStore({
        endpoints: [nearDoor, farDoor].map(({ address }) => `http://${address}`),
        // The test checks every 2.5 s instead of every 10 s. The time limit for silence is unchanged.
        clock: { nowMs: () => systemClock.nowMs() * 4, sleep: (ms, signal) => systemClock.sleep(ms, signal) },
        log: silentLogger,
      }),
    )
    const writer = doors.use(await open([far.clientUrl]))
    const from = after((await writer.list('/home/')).revision)
    const watch = doors.use(new WatchRecorder(store, from, '/home/'))
    const written: string[] = []
    const delivered = async (): Promise<void> => {
      const key = `/home/${written.length}`
      await create(writer, key, 'x')
      written.push(`${key}=x`)
      await watch.until('what was written', () => watch.lines.length >= written.length, 30_000)
    }
    const bounds = { timeoutMs: 30_000, diagnose: () => watch.connections.join() }
    const sides = () => [nearDoor.connections > 0, farDoor.connections > 0].join()
    await delivered()
    await waitFor('at the nearest', () => sides() === 'true,false', bounds)
    let silent = false
    // A slow machine loses watches too, and reports it. The test then repeats this part.
    for (let journeys = 0; journeys < 5 && !silent; journeys++) {
      await near.kill()
      await waitFor('far', () => watch.connections.at(-1) === 'connected' && sides() === 'false,true', bounds)
      await delivered()
      const before = watch.connections.length
      await near.start()
      await waitFor('home', () => sides() === 'true,false', bounds)
      await delivered()
      silent = watch.connections.length === before
    }
    expect(watch.lines).toEqual(written)
    expect(silent, watch.connections.join()).toBe(true)
    expect(watch.connections).toContain('lost')
  })

  it('keeps a leadership while the nearest server is silent and another answers', async () => {
    const [near, far] = cluster.members
    if (near === undefined || far === undefined) throw new Error('no members')
    await using doors = new AsyncDisposableStack()
    const proxy = doors.use(await startToxiproxy())
    const link = doors.use(await proxy.proxy('near', near.clientUrl))
    const store = doors.use(
      await openEtcdStore({
        endpoints: [`http://${link.address}`, far.clientUrl],
        clock: systemClock,
        log: silentLogger,
      }),
    )
    // Long enough that only a silent server can miss the renewals, not a slow machine.
    const ttlMs = 10_000
    const stop = new AbortController()
    const options = { role: 'r', value: 'v', ttlMs, clock: systemClock, log: silentLogger, signal: stop.signal }
    const leadership = await campaign(store, options)
    await link.cut()
    const untilMs = systemClock.nowMs() + 1.25 * ttlMs
    await waitFor('more than a TTL', () => systemClock.nowMs() > untilMs, {
      timeoutMs: 4 * ttlMs,
      giveUp: () => (leadership.lost.aborted ? String(leadership.lost.reason) : undefined),
    })
    await using writer = await open([far.clientUrl])
    expect(await observeLeader(writer, 'r')).toEqual({ token: leadership.token, value: 'v' })
    await leadership.resign()
  })

  it('notices the loss of its quorum, also in watches, and loses nothing', async () => {
    const [left, ...killed] = cluster.members
    if (left === undefined) throw new Error('no members')
    await using store = await open([left.clientUrl], IMPATIENT_MS)
    const from = after((await store.list('/e8/')).revision)
    await using watch = new WatchRecorder(store, from, '/e8/')
    await create(store, '/e8/a', '1')
    await watch.until('the first', () => watch.lines.length === 1)
    await Promise.all(killed.map((member) => member.kill()))
    await watch.until('the silence noticed', () => watch.connections.at(-1) === 'lost', 30_000)
    await expect(store.get('/e8/a')).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    expect(text((await store.get('/e8/a', { consistency: 'local' }))?.value)).toBe('1')
    // A member without a leader refuses before it proposes, so there is surely no effect.
    await expect(write(store, put('/e8/lost', 'lost'))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
    await Promise.all(killed.map((member) => member.start()))
    await create(store, '/e8/b', '2')
    await watch.until('the second', () => watch.lines.length >= 2, 30_000)
    expect(watch.lines).toEqual(['/e8/a=1', '/e8/b=2'])
  })
})
