import { MemoryCluster } from '@meridian/store/memory'
import {
  DELETED_PREFIX,
  encodeSettings,
  followedKey,
  GlobalMap,
  incarnation,
  JOB_PREFIX,
  keyOfText,
  keyspaceName,
  OPENING_PREFIX,
  operationId,
  RANGE_PREFIX,
  SETTINGS_KEY,
} from '@meridian/topology'
import type { NodeRecord, OwnershipCommand } from '@meridian/topology'
import { expect, test } from 'vitest'
import { CITIES, EAST, nextOperation, openGlobalServer, WEST } from '../../test/world.ts'
import type { JobStep } from '../job/job-kind.ts'
import { Jobs } from '../job/jobs.ts'
import { registerRegion } from '../region-lease/region-registry.ts'
import { beginRestore } from '../restore/restore.ts'
import { keyspaceDeletion } from './delete-keyspace.ts'
import { deletionHandlers } from './handlers.ts'

const CREATE = { kind: 'create-keyspace', keyspace: CITIES, owner: EAST, standbys: [] } as const
const DELETION = operationId('delete')

/** `cities` has 121 ranges. The job is run by hand, and its waits take no time. */
async function startServer(cluster: MemoryCluster) {
  const server = await openGlobalServer(cluster, 'a')
  const { store, view, service: ownership, hlc, signal } = server
  await registerRegion(store, { region: EAST, displayName: 'East', servers: ['a.test:1'] }, signal)
  const setVersion = (clusterVersion: number) => {
    const value = encodeSettings({
      regionLeaseMs: 9000,
      nodeLeaseMs: 6000,
      maxClockOffsetMs: 500,
      clusterVersion,
      moratorium: false,
      earlier: [],
    })
    return store.txn({ guards: [], operations: [{ kind: 'put', key: SETTINGS_KEY, value }] }, signal)
  }
  await setVersion(7)
  const mutate = (command: OwnershipCommand) => ownership.mutate(nextOperation(), command, signal)
  await mutate(CREATE)
  for (const letter of 'abc') {
    const at = Array.from({ length: 40 }, (_, place) => keyOfText(`${letter}${place}`))
    await mutate({ kind: 'split', keyspace: CITIES, at })
  }
  await mutate({ kind: 'activate', keyspace: CITIES, openings: [{ start: keyOfText('a1'), bounds: [] }] })
  await mutate({ kind: 'set-policy', keyspace: CITIES, start: keyOfText('a1'), failover: 'manual', budgetMs: 100_000 })

  const events: string[] = []
  let promises = 2
  const time = { nowMs: 0 }
  const nodes: NodeRecord[] = []
  const kind = keyspaceDeletion({
    store,
    view,
    promised: () => Promise.resolve((promises -= 1) >= 0 ? 'promised' : undefined),
    nodesOf: () => [...nodes],
    clock: { nowMs: () => time.nowMs, sleep: (ms) => Promise.resolve(void (time.nowMs += ms)) },
  })
  const jobs = new Jobs({ store, view, ownership, kinds: [kind], hlc, wallMs: () => 1 })
  const { deleteKeyspace } = deletionHandlers(() => ({ globalView: view, ownership, jobs }))
  return {
    ...server,
    events,
    time,
    nodes,
    mutate,
    keys: async (prefix: string) => (await store.list(prefix)).records.map(({ key }) => key),
    remove: (operation: string = DELETION, keyspace: string = CITIES) =>
      deleteKeyspace({ operation, keyspace, dryRun: false, reason: '', requester: '' }, { signal, caller: undefined }),
    /** @param steps the server dies after so many */
    run: (steps = Infinity) => {
      const record = view.jobs.get(DELETION)
      if (record === undefined) throw new Error('there is no job')
      const commit = async (step: JobStep): Promise<void> => {
        if ((steps -= 1) < 0) throw new Error('died')
        expect(await jobs.commit(record, step, undefined, signal)).toBeDefined()
        events.push(step.phase)
      }
      return kind.run({ record, commit, signal })
    },
  }
}

test('a keyspace goes at one commit, and a later run waits for the budget of a range that an earlier one removed', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  const { view, store, remove, mutate, keys } = server
  await expect(remove('typo', 'city')).rejects.toMatchObject({ code: 'KEYSPACE_UNKNOWN' })

  expect(await remove()).toMatchObject({ ranges: 121, openRanges: 1, fenceMs: 102_271n, job: { phase: 'remove' } })
  expect(view.ranges.size).toBe(0)
  await expect(server.run(1)).rejects.toThrow('died')
  expect(await keys(RANGE_PREFIX)).toHaveLength(71)
  // As a backup reads it.
  const map = new GlobalMap()
  map.reset((await store.list('')).records.toReversed().map(({ key, value }) => [key, value]))
  expect(map.ranges.size).toBe(0)
  await expect(mutate(CREATE)).rejects.toThrow(`meridian ops wait ${DELETION}`)
  expect(await remove('second')).toMatchObject({ ranges: 0, job: { operation: DELETION } })

  await server.run()
  expect(server.events).toEqual(['remove', 'remove', 'remove', 'fence', 'done'])
  // The budget, and two looks at a promise.
  expect(server.time.nowMs).toBeGreaterThanOrEqual(102_271 + 1000)
  expect([await keys(RANGE_PREFIX), await keys(OPENING_PREFIX)]).toEqual([[], []])
  expect((await mutate(CREATE)).ranges).toMatchObject([{ generation: 5n, rangeId: 122 }])
})

test('a deletion does not wait for the budget of an owner whose nodes have shortened their leases', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  server.nodes.push({ duty: 'serving', shortenedTo: 1_000_000n } as NodeRecord)
  await server.remove()
  await server.run()
  expect([server.events.at(-1), server.time.nowMs]).toEqual(['done', 250 + 1000])
})

test('the moves of the policy that follows demand are forgotten, also if it records them late', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  const [own, other] = [followedKey(CITIES), followedKey(keyspaceName(`${CITIES}2`))]
  await server.remove()
  const operations = [own, other].map((key) => ({ kind: 'put', key, value: Buffer.from('{}') }) as const)
  await server.store.txn({ guards: [], operations }, server.signal)
  await server.run()
  expect(await server.keys(own)).toEqual([other])
})

test('an operation id of a deleted keyspace reports no success for the next one of its name', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  const split = () =>
    server.service.mutate(
      operationId('split'),
      { kind: 'split', keyspace: CITIES, at: [keyOfText('z')] },
      server.signal,
    )
  await split()
  await server.remove()
  await server.run()
  await expect(split()).rejects.toMatchObject({ code: 'OPERATION_REUSED' })
  await server.mutate(CREATE)
  await expect(split()).rejects.toMatchObject({ code: 'OPERATION_REUSED' })
  await expect(server.remove()).rejects.toMatchObject({ code: 'OPERATION_REUSED' })
  expect(server.view.ranges.size).toBe(1)
})

test('a change that was decided before the deletion is refused after it', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  await using late = await openGlobalServer(cluster, 'late')
  const txn = late.store.txn.bind(late.store)
  late.store.txn = async (...args) => {
    await server.remove()
    return txn(...args)
  }
  const assignments = [{ start: keyOfText('a2'), owner: WEST, standbys: [] }]
  await expect(
    late.service.mutate(nextOperation(), { kind: 'assign', keyspace: CITIES, assignments }, late.signal),
  ).rejects.toMatchObject({ code: 'KEYSPACE_UNKNOWN' })
})

test('a restore leaves no tombstone and no job that could delete what it brings back', async () => {
  await using cluster = new MemoryCluster()
  await using server = await startServer(cluster)
  await server.remove()
  await beginRestore(server.store, server.hlc, incarnation(2n), 1, 0, server.signal)
  for (const prefix of [RANGE_PREFIX, DELETED_PREFIX, JOB_PREFIX]) expect(await server.keys(prefix)).toEqual([])
})
