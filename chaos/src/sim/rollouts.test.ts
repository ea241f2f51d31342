import {
  BackupServiceDefinition,
  NodeOperationServiceDefinition,
  OwnershipServiceDefinition,
  RegionServiceDefinition,
  RolloutServiceDefinition,
} from '@meridian/protocol'
import {
  EMPTY_KEY,
  encodeRange,
  JOURNAL_PREFIX,
  keyOfText,
  makeVersion,
  NO_VERSION,
  operationId,
  regionId,
  restoreFloor,
  subjectKey,
} from '@meridian/topology'
import { expect, it } from 'vitest'
import { KEYSPACE, PROFILES, SUBJECT } from './cluster/plan.ts'
import { SimCluster } from './cluster/sim-cluster.ts'
import { Processes } from './cluster/start.ts'
import { forgettableSignals } from './kernel/forgettable-signals.ts'
import { REGIONS } from './net/geography.ts'
import { runSeed } from './run-seed.ts'
import { complaintsOf } from './run-sim.ts'
import { waitsOf } from './waits.ts'

it('rollouts keep their invariants beside splits, transfers, takeovers and failing targets', async () => {
  // A run creates thousands of errors, and nobody reads their stack traces.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  const run = await runSeed(8, { ...PROFILES.rollouts, faultyMs: 28_000, healedMs: 12_000 }).finally(() => {
    Error.stackTraceLimit = stackTraceLimit
  })
  expect(complaintsOf(run)).toEqual([])
  const verdicts = run.verdicts.filter(({ invariant }) => /^I3[5-8]$/.test(invariant))
  expect(verdicts.map(({ verdict }) => verdict)).toEqual(['valid', 'valid', 'valid', 'valid'])
  for (const what of [
    'gates',
    'rollbacks',
    'rangeChangesInRollouts',
    'schemaRefusals',
    'cuts',
    'transfers',
    'regionTakeovers',
  ])
    expect(run.counts[what], what).toBeGreaterThan(0)
}, 300_000)

const [A, B, C] = REGIONS.slice(0, 3).map(regionId)
const NAMED = { kind: 'schema', name: KEYSPACE }
const M = keyOfText('m')
const { version, texts } = makeVersion({ subject: SUBJECT, parent: NO_VERSION, label: '1', texts: {} })
const nodesOf = (region) => [1, 2, 3].map((at) => `${region}-n${at}`)

/** A owns the first range, with C as its standby. C has the vacant second one. Nodes in `behind` fail every order. */
async function startCluster() {
  const behind = new Set()
  const target = ({ process: { name } }, handler) => ({
    ...handler,
    reach: (...order) => (behind.has(name) ? Promise.reject(new Error('not now')) : handler.reach(...order)),
  })
  const sim = new SimCluster(1, { ...PROFILES.rollouts, moratorium: false }, { target })
  const processes = new Processes(sim)
  processes.startAll()
  const client = processes.startClient(sim.plans[1], () => {})
  const { control, calls } = client
  const { pass, answer, eventually } = waitsOf(sim)
  let ids = 0
  const next = () => operationId(`op-${(ids += 1)}`)
  const once = (call, id = next()) => eventually(() => call(id))
  const write = async (options = {}) => {
    const writes = [{ key: keyOfText('a'), value: Buffer.from('a') }]
    const [outcome] = await client.write(KEYSPACE, writes, { timeoutMs: 2000, ...options })
    if (outcome.status !== 'ok') throw Object.assign(new Error(outcome.message), outcome)
  }
  const range = () => control.lookup(KEYSPACE, EMPTY_KEY, false)

  await once((id) => control.createKeyspace(id, KEYSPACE, A, [C], { maxLagMs: 'any' }))
  await once((id) => control.split(id, KEYSPACE, [M]))
  await once((id) => control.assign(id, KEYSPACE, [{ start: M, owner: C, standbys: [] }]))
  await once((id) => control.open(id, KEYSPACE, [{ start: EMPTY_KEY, shardBounds: [] }]))
  await eventually(write)

  const rollouts = calls.of(RolloutServiceDefinition)
  const until = (state) =>
    eventually(async () => {
      const { rollout } = await rollouts.getRollout({ ...NAMED, withRegions: false, local: false })
      expect(rollout.state).toBe(state)
      return rollout
    })
  const rollOut = async () => {
    await answer(rollouts.putTexts({ texts, validateOnly: false }))
    const policy = { soak: '100ms', patience: '3s', maxFailurePercent: 0, autoRollback: false, regions: [] }
    const flags = { oneStep: false, checkOnly: false, validateOnly: false, hints: {}, reason: '', requester: '' }
    await once((operation) => rollouts.startRollout({ ...NAMED, digest: version.digest, policy, ...flags, operation }))
  }
  return { sim, processes, client, behind, pass, answer, eventually, next, once, write, range, rollOut, until }
}

it('what has missed the gate leads nothing and gets no range, until it has caught up', async () => {
  using _ = forgettableSignals()
  const { sim, processes, client, behind, pass, answer, eventually, next, once, write, range, rollOut, until } =
    await startCluster()
  const { control, operations, calls } = client
  await pass(3000)
  for (const name of [`${A}-n3`, ...nodesOf(C)]) behind.add(name)
  for (const name of [...behind, `${A}-n2`]) processes.kill(name)
  const down = () =>
    [A, C]
      .flatMap((region) => [...client.router.map.region(region).nodes.values()])
      .filter(({ status }) => status === 'down')
  await eventually(async () => expect(down()).toHaveLength(behind.size + 1))
  await rollOut()
  // No target has failed, so only the coverage of the ranges keeps the gate shut.
  expect((await until('halted')).note).toMatch(/^the gate stays shut: sim.* in us-east: most replicas of 1 shard lack/)
  processes.start(`${A}-n2`)
  await eventually(async () => expect(down()).toHaveLength(behind.size))
  await answer(
    calls.of(RolloutServiceDefinition).retryRollout({ ...NAMED, rollout: '', validateOnly: false, reason: '' }),
  )
  await until('done')
  expect((await answer(range())).minSchema).toEqual({ version: 1, digest: version.digest })
  for (const name of behind) processes.start(name)
  await pass(3000)

  await answer(write({ schemaVersion: 1 }))
  await expect(answer(write({ schemaVersion: 2 }))).rejects.toMatchObject({ status: 'failed', code: 'SCHEMA_BEHIND' })
  const read = client.get(KEYSPACE, keyOfText('a'), { schemaVersion: 2, timeoutMs: 2000 })
  await expect(answer(read)).rejects.toThrow('needs schema version 2 of sim, and this node has 1')

  const lack = `lacks schema version 1 of ${KEYSPACE}`
  const { shardId } = client.router.route(KEYSPACE, EMPTY_KEY).route
  for (const refused of [
    () => control.handOver(next(), shardId, `${A}-n3`, A),
    () => operations.transfer(next(), { keyspace: KEYSPACE, key: EMPTY_KEY, target: C, reason: '' }),
    () => control.open(next(), KEYSPACE, [{ start: M, shardBounds: [] }]),
  ])
    await expect(answer(refused())).rejects.toMatchObject({
      code: 'SCHEMA_BEHIND',
      message: expect.stringContaining(lack),
    })
  const { findings } = await answer(
    calls.of(NodeOperationServiceDefinition, {}, A).explain({ shardId, nodeId: '', rangeId: 0 }),
  )
  expect(findings).toContainEqual({ about: 'schema', says: `node ${A}-n3 ${lack} (it has none)` })
  const loss = await answer(calls.of(RegionServiceDefinition).predictRegionLoss({ region: A }))
  expect(loss.ranges).toMatchObject([{ target: '', why: `${C} ${lack}` }])

  // A region that is behind may become a standby, and is passed over as an heir.
  const setStandbys = (standbys) =>
    once((id) => control.assign(id, KEYSPACE, [{ start: EMPTY_KEY, owner: A, standbys }]))
  await setStandbys([C, B])
  await eventually(async () =>
    expect((await calls.of(RegionServiceDefinition).predictRegionLoss({ region: A })).ranges).toMatchObject([
      { target: B },
    ]),
  )
  await setStandbys([C])
  await pass(3000)

  const [{ servers, nodes }] = sim.plans
  for (const name of [...servers, ...nodes]) processes.kill(name)
  const plans = () =>
    sim
      .store('g')
      .cluster.history.list(JOURNAL_PREFIX)
      .filter(({ value }) => Buffer.from(value).includes(`${C} ${lack}`))
  await eventually(async () => expect(plans()).toHaveLength(1))
  await answer(operations.failOver(A, { reason: 'test', poweredOff: true, evenStranded: true, dryRun: false }))
  await eventually(async () => expect(plans()).toHaveLength(2))
  expect((await answer(range())).owner).toBe(A)

  behind.clear()
  await eventually(() => write({ schemaVersion: 1 }))
  expect((await answer(range())).owner).toBe(C)
  expect(sim.failures).toEqual([])
}, 300_000)

it('a restored range has no leader until a node has the version of the backup, and a deleted keyspace leaves none', async () => {
  using _ = forgettableSignals()
  const { sim, client, behind, pass, answer, eventually, write, range, rollOut, until } = await startCluster()
  await rollOut()
  await until('done')
  const { cluster } = sim.store('g')
  const record = cluster.history.at(subjectKey(SUBJECT), cluster.revision).value
  const [incarnation, saved] = [2n, await answer(range())]
  const floor = restoreFloor(incarnation)
  const restored = { ...saved, end: EMPTY_KEY, rangeId: Number(floor) + 1, generation: floor + 1n }
  const holders = () => [...sim.disks.values()].filter(({ schemas }) => schemas.size > 0).length
  expect(holders()).toBe(9)

  const deletion = { operation: 'delete', keyspace: KEYSPACE, dryRun: false, reason: '', requester: 'test' }
  await eventually(() => client.calls.of(OwnershipServiceDefinition).deleteKeyspace(deletion))
  await eventually(async () => expect(holders()).toBe(0))

  for (const name of nodesOf(A)) behind.add(name)
  const backup = client.calls.of(BackupServiceDefinition)
  await eventually(() => backup.beginRestore({ incarnation, ranges: 1 }))
  await eventually(() => backup.restoreSubjects({ incarnation, texts, records: [record] }))
  await eventually(() =>
    backup.restoreRanges({ incarnation, ranges: [{ descriptor: encodeRange(restored), shardBounds: [] }] }),
  )
  await eventually(() => backup.endRestore({ incarnation }))
  const explain = { shardId: `${restored.rangeId}.0`, nodeId: '', rangeId: 0 }
  await eventually(async () => {
    const { findings } = await client.calls.of(NodeOperationServiceDefinition, {}, A).explain(explain)
    expect(findings).toContainEqual({ about: 'leader', says: 'none: no replica that is up has the schema version' })
  })
  await pass(3000)
  await expect(answer(write())).rejects.toThrow()

  behind.clear()
  await eventually(() => write({ schemaVersion: 1 }))
  expect(sim.failures).toEqual([])
}, 300_000)
