import { readdir } from 'node:fs/promises'
import { formatTimestamp } from '@meridian/hlc'
import { BalanceRegionResponse, ReadTierResponse, toWireRecord } from '@meridian/protocol'
import { tempDir } from '@meridian/testkit'
import {
  EMPTY_KEY,
  encodeSettings,
  SETTINGS_KEY,
  encodeRange,
  MeridianError,
  rangeKey,
  regionId,
  regionStream,
} from '@meridian/topology'
import { rangeSample } from '@meridian/topology/testing'
import { expect, test } from 'vitest'
import { FolderPlace } from '../../../packages/operations/src/backup/folder-place.ts'
import { NEW_MANIFEST, writeManifest } from '../../../packages/operations/src/backup/manifest.ts'
import { PartWriter } from '../../../packages/operations/src/backup/part.ts'
import { run } from '../../support/run-command.ts'
import { EAST, NODES, startRegions, WEST } from '../../support/two-regions.ts'

const [A, B, C] = NODES

test('node list counts the shards of each node, and says which region is missing', async () => {
  await using regions = await startRegions()
  const { json } = regions
  expect(await json('node list')).toMatchObject({
    exit: 0,
    nodes: [
      { node: A, region: WEST, status: 'up', duty: 'serving', shardsLed: 2, shardsHeld: 2 },
      { node: B, shardsLed: 0, shardsHeld: 1 },
      { node: C },
    ],
    silent: [],
  })
  expect((await run(regions.east, 'node list')).stdout).toMatch(/eu-west-b-n1 +eu-west +z +up +serving +0 +1/)
  expect(await json(`node list --region ${EAST}`)).toEqual({ exit: 0, nodes: [], silent: [] })
  regions.state.silent.add(regionStream(WEST))
  expect(await json('node list')).toEqual({ exit: 6, nodes: [], silent: [WEST] })
})

test('a command whose wish is true already succeeds, says so, and changes nothing', async () => {
  const refuse = () => Promise.reject(new MeridianError('INVALID_ARGUMENT', 'no replica'))
  await using regions = await startRegions(() => ({ moveReplica: refuse }))
  const { json, east } = regions
  for (const line of [
    `keyspace create k --owner ${EAST} --standbys ${WEST}`,
    'range split k/f k/m',
    'range merge k/m',
    `range assign k/g --to ${WEST}`,
  ]) {
    const first = await json(line)
    expect([first.exit, first.already], line).toEqual([0, undefined])
    const { ranges } = await json('range list')
    expect(await json(line), line).toMatchObject({ exit: 0, already: true, ranges: { 0: { keyspace: 'k' } } })
    expect((await run(east, line)).stdout, line).toContain('nothing to do: ')
    expect((await json('range list')).ranges, line).toEqual(ranges)
  }
  for (const line of [`range transfer thin/a --to ${WEST}`, `shard move 1.0 --from ${B} --to ${A}`])
    expect(await json(line), line).toMatchObject({ exit: 0, already: true })
  for (const [line, code] of [
    [`keyspace create k --owner ${EAST} --standbys ${WEST}`, 'KEYSPACE_EXISTS'],
    [`keyspace create thin --owner ${WEST} --standbys ${EAST}`, 'KEYSPACE_EXISTS'],
    ['range split k/f k/z', 'RANGE_EMPTY'],
    [`range transfer k/a --to ${WEST}`, 'RANGE_NOT_ACTIVE'],
    [`range transfer thin/a --to ${WEST} --expect-generation 9`, 'GENERATION_MISMATCH'],
    [`shard move 1.0 --from ${B} --to ${C}`, 'INVALID_ARGUMENT'],
    ['shard move 1.0 --from mistyped', 'INVALID_ARGUMENT'],
  ] as const)
    expect((await json(line)).error, line).toMatchObject({ code })
  // While it moves away, the range does not stay with its owner.
  expect(await json(`range transfer thin/a --to ${EAST} --no-wait`)).toMatchObject({ exit: 0 })
  expect((await json(`range transfer thin/a --to ${WEST}`)).error).toMatchObject({ code: 'RANGE_BUSY' })
})

test('the old spellings do what the documented ones do', async () => {
  await using regions = await startRegions()
  const after = async (keyspace: string, lines: readonly string[]) => {
    for (const line of lines) expect(await regions.json(line), line).toMatchObject({ exit: 0 })
    const ranges: Record<string, unknown>[] = (await regions.json(`range list ${keyspace}`)).ranges
    return ranges.map(({ start, owner, standbys }) => ({ start, owner, standbys }))
  }
  const old = await after('a', [
    `keyspace create a --owner ${EAST} --standby ${WEST}`,
    'range split a f/1 m t',
    'range merge a m',
    `range assign a/t --to ${WEST} --standby ${EAST}`,
    'range standbys a/g --set none',
  ])
  const documented = await after('b', [
    `keyspace create b --owner ${EAST} --standbys ${WEST}`,
    'range split b/f/1 b/m b/t',
    'range merge b/m',
    `range assign b/u --to ${WEST} --standbys ${EAST}`,
    'replication set b/g --standbys none',
  ])
  expect(old).toEqual(documented)
  expect(old).toEqual([
    { start: '', owner: EAST, standbys: [WEST] },
    { start: 'f/1', owner: EAST, standbys: [] },
    { start: 't', owner: WEST, standbys: [EAST] },
  ])
  for (const named of ['wide/a', '--range 2'])
    expect(await regions.json(`wait ${named} --timeout 2s`), named).toMatchObject({ rangeId: 2 })
  for (const line of ['range split a/x b/y', 'range merge a', 'wait', 'wait a/x --range 1'])
    expect(await regions.json(line), line).toMatchObject({ exit: 2 })
})

test('ops abort also aborts a replica move in any region, and a rebalancing', async () => {
  const asked: string[] = []
  const moveOf = (operation: string, phase: string) =>
    ({ operation, shardId: '1.0', from: A, to: B, phase, note: '', startedWallMs: 1n }) as const
  await using regions = await startRegions((region) => ({
    listMoves: async () => ({ moves: region === WEST ? [moveOf('m1', 'joining'), moveOf('m2', 'done')] : [] }),
    abortMove: async ({ operation }: { operation: string }) => {
      asked.push(`${region} ${operation}`)
      return { move: moveOf(operation, operation === 'm1' ? 'aborted' : 'done') }
    },
    balanceRegion: async ({ order }: { order: string }) => {
      asked.push(`${region} ${order}`)
      return { ...BalanceRegionResponse.decode(new Uint8Array()), paused: true }
    },
  }))
  const { json } = regions
  expect(await json('ops abort m1')).toMatchObject({ exit: 0, move: { phase: 'aborted' } })
  expect(await json('ops abort m2')).toMatchObject({ exit: 4, error: { code: 'TRANSFER_ENDED' } })
  expect(await json('ops abort m3')).toMatchObject({ exit: 3, error: { code: 'OPERATION_UNKNOWN' } })
  expect(await json(`ops abort rebalance:${WEST}`)).toEqual(await json(`rebalance ${WEST} --abort`))
  expect(asked).toEqual(['m1', 'm2', 'abort', 'abort'].map((what) => `${WEST} ${what}`))
})

/** A backup with one vacant range. */
async function writeBackup(folder: string, owner: typeof EAST, more: object = {}): Promise<void> {
  const files = { place: new FolderPlace(folder), id: owner, secret: undefined }
  const range = {
    ...rangeSample(1),
    start: EMPTY_KEY,
    end: EMPTY_KEY,
    owner,
    standbys: [],
    status: 'vacant',
    ...more,
  } as const
  const writer = new PartWriter(files, 'global.records', ReadTierResponse, new Map())
  await writer.write({ records: [toWireRecord(rangeKey(range.keyspace, range.start), encodeRange(range))] })
  const global = { incarnation: '1', revision: '9', records: await writer.end() }
  const stamp = formatTimestamp(range.stamp)
  await writeManifest(files, {
    ...NEW_MANIFEST,
    version: '0.4.0',
    encrypted: false,
    stamp,
    global,
    regions: {},
    data: [],
    lost: [],
  })
}

test('a keyspace that names no node pool gets the one of its own name, if there is one', async () => {
  const nodes = [undefined, 'shop'].map((pool) => ({ pool, status: 'up', duty: 'serving' }))
  await using regions = await startRegions(undefined, async () => ({ nodesOf: () => nodes as never }))
  const leases = { regionLeaseMs: 9000, nodeLeaseMs: 6000, maxClockOffsetMs: 500 }
  await regions.commit(
    'put',
    SETTINGS_KEY,
    encodeSettings({ ...leases, clusterVersion: 7, moratorium: false, earlier: [] }),
  )
  const create = (name: string) => regions.json(`keyspace create ${name} --owner ${EAST}`)
  expect(await create('shop')).toMatchObject({ exit: 0, ranges: [{ pool: 'shop' }] })
  expect(await create('shop')).toMatchObject({ exit: 0, already: true })
  const { ranges } = await create('other')
  expect(ranges.map(({ pool }) => pool ?? 'default')).toEqual(['default'])
})

test('a restore without a region that had a database needs the word that this is off', async () => {
  await using regions = await startRegions()
  await using folder = await tempDir('powered-off')
  const leases = { regionLeaseMs: 9000, nodeLeaseMs: 6000, maxClockOffsetMs: 500 }
  await regions.commit(
    'put',
    SETTINGS_KEY,
    encodeSettings({ ...leases, clusterVersion: 7, moratorium: false, earlier: [] }),
  )
  await writeBackup(folder.path, regionId('mars'), { pool: 'shop', standbys: [EAST] })
  const restore = `backup restore ${folder.path}/mars --dry-run --without mars`
  expect(await regions.json(restore)).toMatchObject({
    error: { code: 'REGION_BUSY', message: expect.stringContaining('--powered-off') },
  })
  expect(await regions.json(`${restore} --powered-off`)).toMatchObject({ exit: 0 })
})

test('a dry run tells the result or the refusal, and only reads', async () => {
  await using regions = await startRegions()
  await using folder = await tempDir('dry-run')
  const { json, called } = regions
  await json(`keyspace create k --owner ${EAST} --standbys ${WEST}`)
  await writeBackup(folder.path, EAST)
  await writeBackup(folder.path, regionId('mars'))
  const files = await readdir(folder.path, { recursive: true })
  const refused = (code: string) => ({ error: { code } })
  const [assign, set] = [`range assign k/a --to ${WEST}`, `replication set wide --replicas 5 --standbys ${EAST}`]
  const told = new Map<string, Record<string, unknown>>()
  called.length = 0
  for (const [line, expected] of [
    [assign, { exit: 0, already: false, ranges: [{ owner: WEST, standbys: [EAST], generation: 2 }] }],
    [`range assign k/a --to ${EAST}`, { exit: 0, already: true }],
    [`range assign thin/a --to ${EAST}`, refused('RANGE_NOT_VACANT')],
    ['range assign k/a --to mars', refused('REGION_UNKNOWN')],
    [`${assign} --expect-generation 9`, refused('GENERATION_MISMATCH')],
    [set, { exit: 0, changed: [{ replicas: 5, standbys: [EAST] }] }],
    [`replication set wide --replacements ${EAST}`, { exit: 0, changed: [{ spares: [EAST] }] }],
    ['replication set wide', refused('INVALID_ARGUMENT')],
    [`node drain ${A}`, { exit: 0, duty: 'serving', shardsLed: 2, shardsHeld: 2 }],
    ['node drain nobody', refused('NODE_UNKNOWN')],
    [`node decommission ${B} --force`, { exit: 0, shardsHeld: 1 }],
    [`shard move 1.0 --from ${A}`, { exit: 0, targets: [B], handsOver: true }],
    [`backup restore ${folder.path}/${EAST} --yes`, { exit: 0, deletes: 3, ranges: 0 }],
    [`backup restore ${folder.path}/mars --without mars`, refused('REGION_UNKNOWN')],
  ] as const) {
    const document = await json(`${line} --dry-run`)
    expect(document, line).toMatchObject(expected)
    told.set(line, document)
  }
  expect((await run(regions.east, `${set} --dry-run`)).stdout).toMatch(/1 of 1 range would change\ndry run: /)
  expect([...new Set(called)].toSorted()).toEqual([
    'getSnapshot',
    'listRanges',
    'lookupRange',
    'previewDrain',
    'previewMove',
    'previewRanges',
  ])
  expect(await readdir(folder.path, { recursive: true })).toEqual(files)

  const untimed = (ranges: unknown) => (ranges as object[]).map((range) => ({ ...range, operation: '', stamp: '' }))
  expect(untimed((await json(assign)).ranges)).toEqual(untimed(told.get(assign)?.['ranges']))
  expect(untimed((await json(set)).changed)).toEqual(untimed(told.get(set)?.['changed']))
})
