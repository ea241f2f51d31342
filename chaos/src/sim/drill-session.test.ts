import { createProgram } from '@meridian/cli'
import type { CommandContext } from '@meridian/cli'
import { abandonDrills, allowDrills, beginDrill, whyNoDrill } from '@meridian/drill/faults/session'
import type { DrillOrder } from '@meridian/drill/faults/session'
import type { RegionPlace } from '@meridian/drill/workload/workload'
import { DrillServiceDefinition, RegionServiceDefinition } from '@meridian/protocol'
import { EMPTY_KEY, keyOfText, keyspaceName, operationId, regionId } from '@meridian/topology'
import type { KeyspaceName, RegionId } from '@meridian/topology'
import { expect, test } from 'vitest'
import { addressOf, PROFILES } from './cluster/plan.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import { Processes } from './cluster/start.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { REGIONS } from './net/geography.ts'
import { transportOf } from './net/transport.ts'
import { waitsOf } from './waits.ts'

const [A, B, C] = REGIONS.slice(0, 3).map(regionId) as [RegionId, RegionId, RegionId]
const [SHOP, ID] = [keyspaceName('shop'), keyspaceName('drill-0000000a')]
const ORDER: DrillOrder = {
  id: ID,
  name: 'lose-region',
  region: C,
  digest: 'ab'.repeat(32),
  faults: ['silence'],
  acceptLoss: false,
}

/** Three regions on the real classes. `shop` is in C. The runner is in B, and an operator in A. */
async function startCluster(seed: number) {
  const sim = new SimCluster(seed, PROFILES.small)
  const processes = new Processes(sim)
  processes.startAll()
  const [home] = sim.plans
  if (home === undefined) throw new Error('assertion: no region')
  const operator = processes.startClient(home, () => {})
  const life = sim.process(`${B}-c1`).begin()
  const context: CommandContext = createProgram({ version: '0', env: {}, clock: life.clock }).context()
  const places = sim.plans.map(({ region, servers }): RegionPlace => {
    const dialling = { transport: transportOf(sim.network, life) }
    return { label: region, displayName: '', region, servers: servers.map(addressOf), nats: [], dialling }
  })
  const { pass, answer, eventually } = waitsOf(sim)
  const { control, operations, calls } = operator
  const create = async (keyspace: KeyspaceName): Promise<void> => {
    await eventually(() =>
      control.createKeyspace(operationId(`create-${keyspace}`), keyspace, C, [A], { maxLagMs: 'any' }),
    )
    const openings = [{ start: EMPTY_KEY, shardBounds: [] }]
    await eventually(() => control.open(operationId(`open-${keyspace}`), keyspace, openings))
    await eventually(async () => {
      const [outcome] = await operator.write(keyspace, [{ key: keyOfText('k'), value: Buffer.from('v') }])
      expect(outcome?.status).toBe('ok')
    })
  }
  await create(SHOP)
  const link = (change: 'cut' | 'heal', region: RegionId): void => {
    for (const other of [A, B, C].filter((each) => each !== region)) {
      sim.links[change](region, other)
      sim.links[change](other, region)
    }
  }
  const ownerOf = (keyspace: KeyspaceName) => operator.router.map.global.ranges.list(keyspace)[0]?.owner
  return {
    sim,
    processes,
    context,
    places,
    control,
    operations,
    drills: calls.of(DrillServiceDefinition),
    pass,
    answer,
    eventually,
    create,
    link,
    ownerOf,
    allow: () => eventually(() => allowDrills(context, places[0] as RegionPlace)),
    begin: (change: Partial<DrillOrder> = {}) => answer(beginDrill(context, places, { ...ORDER, ...change })),
    killRunner: () => life.end(),
    until: (owner: RegionId) => eventually(() => expect(ownerOf(SHOP)).toBe(owner)),
    ended: (id: string = ID) =>
      eventually(async () => {
        const job = await operations.get(operationId(id))
        expect(job).toMatchObject({ ended: true })
        return job
      }),
    region: async () => (await answer(operations.regions())).find(({ region }) => region === C),
    evacuate: (operation: string) => {
      const order = { operation, region: C, verb: 'evacuate', target: '', concurrency: 1, reason: '', requester: '' }
      return answer(calls.of(RegionServiceDefinition).beginEvacuation(order))
    },
  }
}

test('when the runner dies, the servers end the drill, return the ranges and delete its keyspace', async () => {
  using _ = forgettableSignals()
  const cluster = await startCluster(1)
  const { sim, context, places, answer, pass, operations } = cluster
  expect(await answer(whyNoDrill(context, places))).toContain('meridian config set drills on')
  await expect(cluster.begin()).rejects.toMatchObject({ code: 'FORBIDDEN' })
  await cluster.allow()
  await cluster.begin()
  await cluster.create(ID)
  await pass(3000)
  expect(await answer(whyNoDrill(context, places))).toContain(`meridian ops abort ${ID}`)
  cluster.link('cut', C)
  await cluster.until(A)
  cluster.killRunner()
  await pass(35_000)
  expect(await answer(operations.get(operationId(ID)))).toMatchObject({
    phase: 'heal',
    note: expect.stringContaining(`waits until ${C} has its ranges back`),
  })
  // One of them runs the job.
  for (const server of [`${A}-s1`, `${B}-s1`]) {
    cluster.processes.kill(server)
    cluster.processes.start(server)
  }
  cluster.link('heal', C)
  expect(await cluster.ended()).toMatchObject({ phase: 'aborted', note: expect.stringContaining('has not renewed') })
  await cluster.until(C)
  expect(cluster.ownerOf(ID)).toBeUndefined()
  expect((await cluster.region())?.lastDrill).toMatchObject({ verdict: 'abandoned', name: 'lose-region' })
  expect(sim.failures).toEqual([])
}, 120_000)

test('a drill outlasts a minute without the global tier, and a later result keeps the time of the rehearsal', async () => {
  using _ = forgettableSignals()
  const cluster = await startCluster(2)
  const { sim, answer, pass } = cluster
  await cluster.allow()
  const begun = await answer(
    Promise.allSettled(
      [ID, keyspaceName('drill-0000000b')].map((id, at) =>
        beginDrill(cluster.context, cluster.places.slice(at), { ...ORDER, id }),
      ),
    ),
  )
  expect(begun.map(({ status }) => status).toSorted()).toEqual(['fulfilled', 'rejected'])
  const session = begun.find((each) => each.status === 'fulfilled')?.value
  if (session === undefined) throw new Error('assertion: none has begun')
  await pass(5000)
  for (const region of [A, C]) cluster.link('cut', region)
  await pass(60_000)
  for (const region of [A, C]) cluster.link('heal', region)
  await pass(35_000)
  expect(session.lost.aborted).toBe(false)
  await answer(session.end({ verdict: 'passed', recoveryMs: 9876.5, rehearsed: true }))
  const passed = (await cluster.region())?.lastDrill
  expect(passed).toMatchObject({ verdict: 'passed', recoveryMs: 9877, rehearsed: passed?.ended })

  const next = await cluster.begin({ id: keyspaceName('drill-0000000c'), name: 'other' })
  await answer(cluster.drills.allowDrills({ allowed: false }))
  await cluster.eventually(() => expect(String(next.lost.reason)).toContain('drills were turned off'))
  await answer(next.end({ verdict: 'passed', recoveryMs: 1, rehearsed: true }))
  expect((await cluster.region())?.lastDrill).toMatchObject({
    name: 'other',
    verdict: 'aborted',
    rehearsed: passed?.ended,
  })
  expect(sim.failures).toEqual([])
}, 120_000)

test('healing ends the drain of its own drill only', async () => {
  using _ = forgettableSignals()
  const cluster = await startCluster(3)
  const { sim, context, places, answer, operations } = cluster
  await cluster.allow()
  await cluster.pass(3000)
  const own = await cluster.begin({ faults: ['evacuate'] })
  await cluster.evacuate('first')
  await cluster.until(A)
  await answer(operations.abort(operationId(ID), 'enough'))
  expect(await cluster.ended()).toMatchObject({ phase: 'aborted' })
  await cluster.eventually(() => expect(own.lost.reason).toMatchObject({ code: 'INTERRUPTED' }))
  await cluster.until(C)
  expect(await cluster.region()).toMatchObject({ drained: false })

  await cluster.begin({ id: keyspaceName('drill-0000000b') })
  await cluster.evacuate('second')
  await cluster.until(A)
  await expect(answer(abandonDrills(context, places))).rejects.toThrow(`somebody else has drained ${C}`)

  await cluster.begin({ id: keyspaceName('drill-0000000c'), faults: ['evacuate'] })
  expect(await answer(abandonDrills(context, places))).toEqual([expect.stringContaining('has ended as abandoned')])
  expect(await cluster.region()).toMatchObject({ drained: true, rangesOwned: 0 })
  expect(await answer(abandonDrills(context, places))).toEqual([])

  const taken = keyspaceName('drill-0000000d')
  await answer(cluster.control.createKeyspace(operationId('users'), taken, A, []))
  await expect(cluster.begin({ id: taken })).rejects.toThrow('which this drill would delete')
  expect(sim.failures).toEqual([])
}, 120_000)

test.each(['failed', 'void'] as const)(
  'a drill with the verdict %s is a failed operation',
  async (verdict) => {
    using _ = forgettableSignals()
    const cluster = await startCluster(3)
    await cluster.allow()
    await cluster.pass(3000)
    const session = await cluster.begin({})
    await cluster.answer(session.end({ verdict, recoveryMs: null, rehearsed: false }))
    // The cluster is healed, so this is no failure of the cleanup.
    await cluster.answer(abandonDrills(cluster.context, cluster.places))
    expect(await cluster.ended()).toMatchObject({ phase: 'failed', note: verdict })
  },
  120_000,
)
