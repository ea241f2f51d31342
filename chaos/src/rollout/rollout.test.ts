import type { SubjectHandler } from '@meridian/agent'
import { untilView } from '@meridian/global'
import { waitFor } from '@meridian/testkit'
import { digestOf, NO_VERSION, operationId, regionId, TEXT_PREFIX } from '@meridian/topology'
import { expect, test } from 'vitest'
import { failingShards } from './failing-shards.ts'
import { NAMED, playKeyspace, startRollout, STEERING, storeVersion, SUBJECT, untilStill } from './played-keyspace.ts'
import { openRolloutWorld } from './rollout-world.ts'

const [AP, EU, US] = [regionId('ap'), regionId('eu'), regionId('us')]
const SIZE = { nodesPerRegion: 2, rangesPerRegion: 1, shardsPerRange: 4 }
const refused = (code: string, text: string) => ({ code, message: expect.stringContaining(text) })

test('failures among many shards shut the gate, are named, retried and taken back', async () => {
  const findings = await Array.fromAsync(
    failingShards({ nodesPerRegion: 25, rangesPerRegion: 5, shardsPerRange: 50 }, 20),
  )
  expect(findings.filter(({ holds }) => !holds)).toEqual([])
  expect(findings).toHaveLength(5)
})

test('each version passes its own waves and gate, and every region keeps the texts', async () => {
  await using world = await openRolloutWorld([AP, EU, US])
  const { nodes } = await playKeyspace(world, SIZE)
  const first = await storeVersion(world, NO_VERSION)
  const second = await storeVersion(world, first, { contract: true })
  const steps: string[] = []
  world.view.subscribe(() => {
    const { stage, wave, active } = world.view.subjects.get(SUBJECT) ?? {}
    const step = `${stage}${stage === 'expand' ? wave : ''}@${active?.number}`
    if (steps.at(-1) !== step) steps.push(step)
  })
  await startRollout(world, second, { regions: ['us'] })
  await expect(startRollout(world, first)).rejects.toMatchObject(refused('REGION_BUSY', 'must end first'))
  expect(await untilStill(world)).toMatchObject({
    state: 'done',
    active: second,
    waves: [US, AP, EU],
    canary: 'us/us-n1',
  })
  const waves = (at: number) => `check@${at} expand0@${at} expand1@${at} expand2@${at} expand3@${at}`
  expect(steps.join(' ')).toBe(`${waves(0)} contract@1 ${waves(1)} active@2 contract@2`)
  for (const { orders } of nodes)
    expect(orders).toEqual(['check 1', 'expand 1', 'contract 1', 'check 2', 'expand 2', 'active 2', 'contract 2'])
  expect(await world.regionOf(EU).store.get(TEXT_PREFIX + digestOf('step 1'))).toBeDefined()
  expect((await startRollout(world, second)).operation).toBeUndefined()
  await expect(startRollout(world, first)).rejects.toMatchObject(refused('GENERATION_MISMATCH', 'a new version'))
  await expect(startRollout(world, { ...first, digest: digestOf('') })).rejects.toMatchObject(
    refused('INVALID_ARGUMENT', 'Store the texts'),
  )
})

test('a failed canary stops all others, and is taken back by itself; its texts go after a week', async () => {
  await using world = await openRolloutWorld([AP, EU])
  const { nodes, broken, touched } = await playKeyspace(world, SIZE)
  broken.set('1.0', 'no space')
  await startRollout(world, await storeVersion(world, NO_VERSION, { texts: { up: 'bad' } }), {
    autoRollback: true,
    maxFailurePercent: 100,
  })
  expect(await untilStill(world)).toMatchObject({
    state: 'aborted',
    note: expect.stringContaining('ap-n1: shard 1.0: no space'),
  })
  expect([...touched]).toEqual(nodes[0]?.shards)
  expect(nodes.map(({ applied }) => applied.size)).toEqual([0, 0, 0, 0])

  broken.clear()
  const stored = (text: string) => world.regionOf(EU).store.get(TEXT_PREFIX + digestOf(text))
  await startRollout(world, await storeVersion(world, NO_VERSION))
  await untilStill(world)
  expect(await stored('bad')).toBeDefined()
  world.time.aheadMs = 8 * 86_400_000
  await world.servers.get(EU)?.rollouts.texts.collect(world.signal)
  expect([await stored('bad'), await stored('step 1')]).toEqual([undefined, expect.anything()])
})

test('a rollout survives all servers; the gate waits for a leader that is down', async () => {
  await using world = await openRolloutWorld([AP, EU])
  const { nodes } = await playKeyspace(world, SIZE)
  nodes[3]?.stop()
  await startRollout(world, await storeVersion(world, NO_VERSION))
  await untilView(world.view, () => world.view.subjects.get(SUBJECT)?.wave === 2, world.signal)
  for (const region of [AP, EU]) world.stop(region)
  for (const region of [AP, EU]) world.start(region)
  const states = async () => {
    const page = await world.api.listRolloutTargets({ ...NAMED, state: '', pageSize: 0, pageToken: '' }, world.call)
    return page.targets.map(({ state }) => state).join()
  }
  await waitFor('the reports', async () => (await states()) === 'done,done,done,absent')
  expect(world.view.subjects.get(SUBJECT)).toMatchObject({ state: 'running', active: NO_VERSION })
  nodes[3]?.start()
  expect(await untilStill(world)).toMatchObject({ state: 'done' })
  expect(nodes[0]?.orders).toEqual(['check 1', 'expand 1', 'contract 1'])
})

test('a rollout goes on in another region when that of its driver is lost', async () => {
  await using world = await openRolloutWorld([AP, EU, US])
  const { nodes } = await playKeyspace(world, SIZE)
  // Only ap can drive it, and only ap is given the texts.
  for (const region of [EU, US]) world.stop(region)
  nodes[3]?.stop()
  await startRollout(world, await storeVersion(world, NO_VERSION))
  await waitFor('the checks of ap', () => nodes[1]?.orders.length === 1)
  for (const region of [EU, US]) world.start(region)
  await waitFor('the last wave', () => nodes[5]?.applied.size === 2)
  world.stop(AP)
  world.lost.add(AP)
  await untilView(world.view, () => world.view.subjects.get(SUBJECT)?.without.join() === AP, world.signal)
  nodes[3]?.start()
  expect(await untilStill(world)).toMatchObject({ state: 'done', active: { number: 1 }, without: [AP] })
  expect(nodes[5]?.orders).toEqual(['check 1', 'expand 1', 'contract 1'])
  expect(nodes[0]?.orders).toEqual(['check 1', 'expand 1'])
  world.start(AP)
  await waitFor('ap to catch up', () => nodes[0]?.orders.at(-1) === 'contract 1')
})

test('a pause holds the waves, and an abort takes them back', async () => {
  await using world = await openRolloutWorld([AP, EU])
  const { nodes } = await playKeyspace(world, SIZE)
  await startRollout(world, await storeVersion(world, NO_VERSION), { soak: '1h' })
  await waitFor('the canary', () => nodes[0]?.applied.size === 2)
  expect(await world.api.pauseRollout(STEERING, world.call)).toMatchObject({ changed: true })
  expect(world.view.jobs.get(operationId('rollout-1'))?.phase).toBe('paused')
  await world.servers.get(AP)?.jobs.abort(operationId('rollout-1'), 'not today', world.signal)
  expect(await untilStill(world)).toMatchObject({ state: 'aborted', note: 'version 1 is taken back: not today' })
  expect(nodes.map(({ applied }) => applied.size)).toEqual([0, 0, 0, 0])
})

test('a lost region is passed over, and its applications catch up when it returns', async () => {
  await using world = await openRolloutWorld([AP, EU])
  const subject = 'parameters/web'
  const has = new Map<string, typeof NO_VERSION>()
  for (const region of [AP, EU]) {
    const parameters: SubjectHandler = {
      check: () => Promise.resolve(),
      observe: () => Promise.resolve({ has: has.get(region) ?? NO_VERSION }),
      reach: async ({ version, versions }, signal) => {
        await versions.history(version.digest, 0, signal)
        has.set(region, version)
      },
    }
    world.follow(region, { application: 'web', subjects: [subject] }, { parameters })
  }
  await waitFor('the first orders', () => has.size === 2)
  world.stop(EU)
  const version = await storeVersion(world, NO_VERSION, { subject })
  await startRollout(world, version, { patience: '1s' }, { kind: 'parameters', name: 'web' })
  expect(await untilStill(world, subject)).toMatchObject({ state: 'done', without: [EU] })
  expect([...has.values()]).toEqual([version, NO_VERSION])
  world.start(EU)
  await waitFor('eu to catch up', () => has.get(EU)?.number === 1)
})
