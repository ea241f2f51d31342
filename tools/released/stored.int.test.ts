import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startWorld } from '../../packages/lab/src/index.ts'
import { worldDefaults } from '../../packages/server/src/world.ts'
import { RELEASE } from '../../packages/topology/src/index.ts'
import { meridian } from '../../tests/support/meridian.ts'
import { MAIN } from '../../tests/support/program.ts'
import { tempDir } from '../../packages/testkit/src/index.ts'
import { storedVersions, unpack } from './archive.ts'
import { commandFields, missingFields, routeFields } from './json-fields.ts'
import { pinnedNode } from './pinned-node.ts'
import { persistently } from './persistently.ts'
import { BASE_PORT, SAMPLE } from './sample-data.ts'
import type { Run } from './sample-data.ts'
import { readSnapshot } from './snapshots.ts'

/** The formats of the releases so far. That of this source is among them only once a release has recorded it. */
const FORMATS = storedVersions('format')
const NEWEST = FORMATS.at(-1)
const FIRST_WITH_BACKUP = 3
/** Its events are in the global tier, and move when it starts. */
const GLOBAL_EVENTS = 4
const SLOW = { timeout: 400_000 }

/** Starts the stored cluster with this source, and with the topology file of the release that wrote it. */
async function openStored(format: number, node = process.execPath) {
  await using opened = new AsyncDisposableStack()
  const folder = opened.use(await tempDir('stored-')).path
  unpack('format', format, folder)
  const data = join(folder, 'cluster')
  const defaults = worldDefaults(data)
  const topologyFile = join(folder, 'regions/topology.yaml')
  const options = {
    ...defaults,
    binaries: { ...defaults.binaries, main: MAIN, node },
    topologyFile,
    calibrationSamples: 5,
  }
  opened.use(await startWorld({ ...options, basePort: BASE_PORT, regions: 3, etcdMembers: 1, fresh: false }))
  const run = persistently((...args) => meridian(data, ...args))
  return Object.assign(opened.move(), { folder, data, run })
}

async function expectSample(run: Run) {
  expect(await run('scan', 'shop')).toMatchObject({ rows: SAMPLE.rows, more: false })
  expect(await run('range', 'list', 'shop')).toMatchObject({ ranges: SAMPLE.ranges })
}

it.each(FORMATS.filter((format) => format < FIRST_WITH_BACKUP))(
  'a cluster of format %i opens whole, takes writes, and can be finalized, on the oldest Node',
  SLOW,
  async (format) => {
    await using cluster = await openStored(format, await pinnedNode('node-floor'))
    const { run } = cluster
    await expectSample(run)
    expect(await run('shard', 'list', 'shop')).toMatchObject({ shards: SAMPLE.shards.map((start) => ({ start })) })
    expect(await run('upgrade', 'finalize')).toMatchObject({ after: RELEASE.format })
    await run('put', 'shop/new', 'row')
    expect(await run('get', 'shop/new')).toMatchObject({ value: 'row' })
  },
)

const WITH_BACKUP = FORMATS.filter((format) => format >= FIRST_WITH_BACKUP)

it.each(WITH_BACKUP)('a cluster and a backup of format %i open whole', SLOW, async (format) => {
  await using cluster = await openStored(format)
  const { run, folder, data } = cluster
  await expectSample(run)
  expect(await run('audit', 'verify')).toMatchObject({ findings: [] })

  if (format === NEWEST) {
    const present = [...(await routeFields([process.execPath, MAIN], data)), ...(await commandFields(run, folder))]
    expect(missingFields(readSnapshot('fields'), present), 'released JSON fields and routes').toEqual([])
  }

  const events = async () => ((await run('events', '--limit', '2000')) as { events: unknown[] }).events
  const earlier = format === GLOBAL_EVENTS ? await events() : []
  if (format === GLOBAL_EVENTS)
    expect(earlier).toContainEqual(expect.objectContaining({ id: expect.stringMatching(/^\d+-\d+-/) }))
  const before = Math.max(format, RELEASE.oldestFormat)
  expect(await run('upgrade', 'status')).toMatchObject({ clusterVersion: before })

  await run('put', 'shop/later', 'not in the backup')
  const [backup = ''] = readdirSync(join(folder, 'backup'))
  await run('backup', 'restore', join(folder, 'backup', backup), '--yes')
  await expectSample(run)
  expect((await events()).slice(0, earlier.length)).toEqual(earlier)
  expect(await run('upgrade', 'finalize')).toMatchObject({ after: RELEASE.format })
})
