import { OwnershipServiceDefinition, ViewServiceDefinition } from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { waitFor } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { NODE, REGION, startMemoryRegion } from '../../support/memory-region.ts'
import type { MemoryRegion } from '../../support/memory-region.ts'

const CALL = { timeoutMs: 30_000 }
const key = (text: string) => Buffer.from(text)
const keyspace = 'places'
const SEARCH = { keyspace, key: key(''), owner: '', pageSize: 0, pageToken: '' }
const AUDIT = {
  person: '',
  operation: '',
  rangeId: 0,
  text: '',
  peopleOnly: false,
  hours: 0,
  pageSize: 0,
  pageToken: '',
}

let region: MemoryRegion
const views = () => clientOf(ViewServiceDefinition, region.server)
const ownership = () => clientOf(OwnershipServiceDefinition, region.server)

const wantReplicas = (replicas: number) =>
  ownership().setReplication(
    {
      operation: `replicas-${replicas}`,
      keyspace,
      starts: [key('c')],
      replicas,
      leaderZones: undefined,
      spares: undefined,
      load: undefined,
      spread: undefined,
    },
    CALL,
  )

// Five ranges, of which the one from "c" is open, with three shards. It wants more replicas than there are nodes.
beforeAll(async () => {
  region = await startMemoryRegion()
  await ownership().createKeyspace({ operation: 'create', keyspace, owner: REGION, standbys: [] }, CALL)
  await ownership().splitRange({ operation: 'split', keyspace, at: ['b', 'c', 'd', 'e'].map(key), expected: [] }, CALL)
  await wantReplicas(1)
  // From here on, the counts follow changes.
  await views().getOverview({}, CALL)
  const openings = [{ start: key('c'), shardBounds: ['c1', 'c2'].map(key) }]
  await ownership().openRanges({ operation: 'open', keyspace, openings }, CALL)
  await wantReplicas(3)
  await waitFor(
    'three shards with leaders',
    async () => {
      const { regions = [], problems = [] } = (await views().getOverview({}, CALL)).overview ?? {}
      const counts = regions[0]?.counts
      return (
        counts?.shards === 3 &&
        counts.shardsLeaderless === 0 &&
        problems.some(({ kind }) => kind === 'replicas-missing')
      )
    },
    CALL,
  )
}, 120_000)

afterAll(async () => {
  expect({ fatal: region.fatal, errors: region.errors }).toEqual({ fatal: [], errors: [] })
  await region[Symbol.asyncDispose]()
})

it('the overview has the sums, and says what is wrong with its kind and runbook', async () => {
  const { overview } = await views().getOverview({}, CALL)
  expect(overview).toMatchObject({
    global: { reachable: true },
    regions: [{ region: REGION, state: 'impaired', rangesOwned: 5, counts: { nodes: 1, nodesUp: 1 } }],
    keyspaces: [{ keyspace, ranges: 5 }],
  })
  expect(overview?.problems).toContainEqual({
    kind: 'replicas-missing',
    severity: 'warning',
    region: REGION,
    text: expect.stringContaining('3 replicas wanted, 1 there'),
    runbook: 'operating/runbooks.md#meridianreplicasmissing',
  })
})

it('the strip has as many segments as were asked for, and covers the keyspace', async () => {
  const { segments } = await views().getKeyStrip({ keyspace, segments: 2 }, CALL)
  expect(segments.map(({ start, end, owners }) => [String(start), String(end), owners])).toEqual([
    ['', 'c', [{ region: REGION, ranges: 2 }]],
    ['c', '', [{ region: REGION, ranges: 3 }]],
  ])
})

it('a search begins with the range of the key, and goes on page by page', async () => {
  const first = await views().searchRanges({ ...SEARCH, key: key('c15'), pageSize: 2 }, CALL)
  const second = await views().searchRanges({ ...SEARCH, pageToken: first.nextPageToken }, CALL)
  expect([...first.ranges, ...second.ranges].map(({ range, shards }) => [String(range?.start), shards])).toEqual([
    ['c', 3],
    ['d', undefined],
    ['e', undefined],
  ])
  expect(second).toMatchObject({ nextPageToken: '', totalSize: 5 })
})

it('a range is described from the shard of the key on, and a region by its zones', async () => {
  const range = await views().describeRange({ keyspace, key: key('c15'), pageSize: 1, pageToken: '' }, CALL)
  expect(range).toMatchObject({
    shards: [{ start: key('c1'), hasKey: true, leader: NODE, replicas: [{ nodeId: NODE, zone: 'a', status: 'up' }] }],
    copies: [{ region: REGION, role: 'owner', current: true }],
  })
  expect(range.shards[0]?.createdWallMs).toBeGreaterThan(0)
  const { zones, loss } = await views().describeRegion({ region: REGION }, CALL)
  expect(zones).toMatchObject([{ zone: 'a', nodes: 1, shardsLed: 3, shardsHeld: 3 }])
  expect(loss).toMatchObject({ votersLeft: 0, brake: expect.stringContaining('no majority') })
})

it('the audit log is searched newest first, without what nodes and servers did by themselves', async () => {
  const wanted = { ...AUDIT, peopleOnly: true, text: 'OF PLACES' }
  const operations = async () => (await views().searchAudit(wanted, CALL)).records.map(({ operation }) => operation)
  await waitFor('the copy of the records', async () => (await operations()).includes('replicas-3'), CALL)
  expect(await operations()).toEqual(['replicas-3', 'open', 'replicas-1', 'split', 'create'])
  const { nextPageToken } = await views().searchAudit({ ...wanted, pageSize: 4 }, CALL)
  expect(await views().searchAudit({ ...wanted, pageToken: nextPageToken }, CALL)).toMatchObject({
    records: [{ operation: 'create', store: 'global' }],
    nextPageToken: '',
  })
}, 60_000)

it.each([
  [{ pageSize: 501 }, 'INVALID_ARGUMENT'],
  [{ pageToken: 'x' }, 'INVALID_ARGUMENT'],
  [{ keyspace: '', key: key('a') }, 'INVALID_ARGUMENT'],
  [{ keyspace: 'none' }, 'KEYSPACE_UNKNOWN'],
])('a search with %o is refused', async (change, code) => {
  await expect(views().searchRanges({ ...SEARCH, ...change }, CALL)).rejects.toMatchObject({ code })
})

it('the stream tells a change', async () => {
  const seen: number[] = []
  for await (const { overview } of views().watchOverview({}, { signal: AbortSignal.timeout(CALL.timeoutMs) })) {
    if (seen.push(overview?.keyspaceCount ?? 0) === 1)
      await ownership().createKeyspace({ operation: 'another', keyspace: 'zoo', owner: REGION, standbys: [] }, CALL)
    if (overview?.keyspaceCount === 2) break
  }
  expect([seen[0], seen.at(-1)]).toEqual([1, 2])
}, 60_000)
