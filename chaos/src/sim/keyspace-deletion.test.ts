import type { MeridianClient } from '@meridian/client'
import { OwnershipServiceDefinition } from '@meridian/protocol'
import {
  EMPTY_KEY,
  EVERY_KEY,
  keyOfText,
  keyspaceName,
  operationId,
  PAGE_PREFIX,
  decodePage,
  regionId,
} from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { PROFILES } from './cluster/plan.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import { Processes } from './cluster/start.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { REGIONS } from './net/geography.ts'
import { waitsOf } from './waits.ts'

const [DOOMED, KEPT] = [keyspaceName('doomed'), keyspaceName('kept')]
const [A, B, C] = REGIONS.slice(0, 3).map(regionId) as [RegionId, RegionId, RegionId]
const M = keyOfText('m')
const DELETION = operationId('delete')

/** Three regions on the real classes. `doomed` has one range in A and one in C; `kept` is in B. Each has a standby, and data. */
async function startCluster(seed: number) {
  const sim = new SimCluster(seed, { ...PROFILES.small, moratorium: seed % 2 === 0 })
  const processes = new Processes(sim)
  processes.startAll()
  const [near, , far] = sim.plans.map((plan) => processes.startClient(plan, () => {})) as [
    MeridianClient,
    MeridianClient,
    MeridianClient,
  ]
  const { pass, answer, eventually } = waitsOf(sim)
  const write = async (client: MeridianClient, keyspace: KeyspaceName, key: string, timeoutMs = 1000) => {
    const [outcome] = await client.write(keyspace, [{ key: keyOfText(key), value: Buffer.from(key) }], { timeoutMs })
    if (outcome?.status !== 'ok') throw new Error(`${key} was not written: ${outcome?.message}`)
  }
  const { control, operations } = near
  let ids = 0
  const next = () => operationId(`op-${(ids += 1)}`)
  const once = <T>(call: (id: ReturnType<typeof next>) => Promise<T>, id = next()) => eventually(() => call(id))
  const open = (keyspace: KeyspaceName, start = EMPTY_KEY) =>
    once((id) => control.open(id, keyspace, [{ start, shardBounds: [] }]))
  await once((id) => control.createKeyspace(id, KEPT, B, [A], { maxLagMs: 'any' }))
  await once((id) => control.createKeyspace(id, DOOMED, A, [B], { maxLagMs: 'any' }))
  await once((id) => control.split(id, DOOMED, [M]))
  await once((id) => control.assign(id, DOOMED, [{ start: M, owner: C, standbys: [A] }]))
  await open(KEPT)
  await open(DOOMED)
  await open(DOOMED, M)
  for (const key of ['a', 'x']) for (const each of [DOOMED, KEPT]) await eventually(() => write(near, each, key))
  await pass(3000)

  const link = (change: 'cut' | 'heal'): void => {
    for (const other of [A, B]) {
      sim.links[change](C, other)
      sim.links[change](other, C)
    }
  }
  const request = { operation: DELETION, keyspace: DOOMED, dryRun: false, reason: '', requester: 'test' }
  return {
    sim,
    processes,
    near,
    far,
    pass,
    answer,
    eventually,
    once,
    open,
    write,
    link,
    remove: () => eventually(() => near.calls.of(OwnershipServiceDefinition).deleteKeyspace(request)),
    untilDone: () => eventually(async () => expect(await operations.get(DELETION)).toMatchObject({ phase: 'done' })),
    /** The shards of `doomed` with a log or lost writes on some disk, and those in some page. */
    remains: () => [
      ...new Set([
        ...[...sim.disks.values()].flatMap((disk) =>
          disk.shards.filter((shard) => {
            const { base, entries = [] } = disk.load(shard) ?? {}
            const rows = (base?.index ?? 0) + entries.length + disk.quarantine(shard).length
            return disk.keys.get(shard)?.keyspace !== KEPT && rows > 0
          }),
        ),
        ...[A, B, C]
          .flatMap((region) => sim.store(region).cluster.history.list(PAGE_PREFIX))
          .map(({ value }) => decodePage(value))
          .flatMap(({ keyspace, shards }) => (keyspace === DOOMED ? shards.map(({ shardId }) => shardId) : [])),
      ]),
    ],
    quarantined: () => [...sim.disks.values()].flatMap((disk) => disk.shards.flatMap((id) => disk.quarantine(id))),
  }
}

test('an owner that is cut off stops before the name is free, and its data never enters a new keyspace of the name', async () => {
  using _ = forgettableSignals()
  const cluster = await startCluster(1)
  const { sim, processes, near, far, pass, answer, eventually, once, write } = cluster
  const policy = { failover: 'manual', budgetMs: 20_000 } as const
  const old = await once((id) => near.operations.setPolicy(id, { keyspace: DOOMED, key: M }, policy))
  await pass(5000)
  const oldShards = cluster.remains()
  cluster.link('cut')
  const cutMs = sim.nowMs
  let ackedMs = 0
  let writes = true
  void (async () => {
    while (writes) {
      await write(far, DOOMED, 'x-late').then(() => (ackedMs = sim.nowMs), String)
      await sim.process(`${C}-c1`).life?.clock.sleep(300)
    }
  })()

  expect(await cluster.remove()).toMatchObject({ ranges: 2, owners: [A, C].toSorted() })
  await pass(2000)
  await expect(answer(write(near, DOOMED, 'a'))).rejects.toThrow('not written')
  const create = (id: string) => near.control.createKeyspace(operationId(id), DOOMED, C, [A])
  await expect(answer(create('early'))).rejects.toThrow('is being deleted')
  // One of them runs the job.
  for (const server of [`${A}-s1`, `${B}-s1`]) {
    processes.kill(server)
    processes.start(server)
    await pass(2000)
  }
  await cluster.untilDone()
  const doneMs = sim.nowMs
  const { ranges } = await eventually(() => create('again'))
  expect(ranges[0]?.generation).toBeGreaterThan(old.generation)
  await pass(3000)
  writes = false
  await pass(2000)
  expect(ackedMs - cutMs, 'the budget has let it serve beyond its lease').toBeGreaterThan(12_000)
  expect(ackedMs).toBeLessThan(doneMs)
  expect(cluster.remains()).not.toEqual([])

  cluster.link('heal')
  await cluster.open(DOOMED)
  await eventually(() => write(far, DOOMED, 'new'))
  await pass(12_000)
  for (const client of [near, far]) expect(await answer(client.count(DOOMED, EVERY_KEY))).toBe(1n)
  expect(cluster.remains().filter((shard) => oldShards.includes(shard))).toEqual([])
  expect(cluster.quarantined()).toEqual([])
  expect(await answer(near.count(KEPT, EVERY_KEY))).toBe(2n)
  expect(sim.failures).toEqual([])
}, 120_000)

test('lost writes go with their keyspace', async () => {
  using _ = forgettableSignals()
  const cluster = await startCluster(3)
  const { sim, near, far, pass, answer, eventually, write } = cluster
  cluster.link('cut')
  await answer(write(far, DOOMED, 'x-lost'))
  await eventually(() => write(near, DOOMED, 'x-after'))
  cluster.link('heal')
  await eventually(() => Promise.resolve().then(() => expect(cluster.quarantined()).not.toEqual([])))
  await cluster.remove()
  await cluster.untilDone()
  await pass(8000)
  expect([...cluster.remains(), ...cluster.quarantined(), ...sim.failures]).toEqual([])
}, 120_000)

type Cluster = Awaited<ReturnType<typeof startCluster>>
const transfer = ({ near }: Cluster) =>
  near.operations.transfer(operationId('move'), { keyspace: DOOMED, key: M, target: B, reason: '' })

test.each<[string, number, (cluster: Cluster) => Promise<unknown>]>([
  ['a transfer', 300, transfer],
  ['a split', 0, ({ near }) => near.control.splitShard(operationId('cut'), DOOMED, keyOfText('c'), false)],
  [
    'an evacuation',
    600,
    ({ near }) =>
      near.operations.beginEvacuation(operationId('out'), {
        region: A,
        verb: 'evacuate',
        concurrency: 1,
        reason: '',
        requester: '',
      }),
  ],
  ['a takeover', 9500, (cluster) => Promise.resolve(cluster.link('cut'))],
])(
  '%s in flight ends, and nothing of the keyspace remains',
  async (name, afterMs, begin) => {
    using _ = forgettableSignals()
    const cluster = await startCluster(2)
    const { sim, near, pass, answer } = cluster
    const begun = begin(cluster).catch(String)
    await pass(afterMs)
    await cluster.remove()
    await answer(begun)
    await cluster.untilDone()
    if (name === 'a takeover') cluster.link('heal')
    await cluster.eventually(async () => {
      expect(await near.operations.list(false)).toEqual([])
      expect(cluster.remains()).toEqual([])
    })
    expect(near.router.route(DOOMED, M)).toMatchObject({ ok: false, reason: 'keyspace-unknown' })
    expect(await answer(near.count(KEPT, EVERY_KEY))).toBe(2n)
    expect(sim.failures).toEqual([])
  },
  120_000,
)
