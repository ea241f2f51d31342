import { createProgram } from '@meridian/cli'
import { MeridianClient } from '@meridian/client'
import { MemoryBus } from '@meridian/feed/memory'
import { tempDir } from '@meridian/testkit'
import { RESTORE_KEY } from '@meridian/topology'
import { expect, test } from 'vitest'
import { recordedRun } from '../../../packages/cli/test/recorded-run.ts'
import { operationContext } from '../../../packages/cli/src/change/operation-context.ts'
import { lostWithHost } from '../../../packages/operations/src/membership/replaced-ranges.ts'
import { run } from '../../support/run-command.ts'
import { EAST, startRegions, WEST } from '../../support/two-regions.ts'

// Commands must say only what they have checked.

const { signal } = new AbortController()

test('--region names the region that is asked, also if --server is of another one', async () => {
  await using regions = await startRegions()
  const { json } = regions
  const shown = (region: string) => ({ region, status: { server: `${region}-s1` } })
  expect(await json(`status --region ${WEST}`)).toMatchObject({ exit: 0, regions: [shown(WEST)] })
  expect(await json(`status --region ${EAST}`)).toMatchObject({ exit: 0, regions: [shown(EAST)] })
  expect(await json('status')).toMatchObject({ exit: 0, regions: [shown(EAST), shown(WEST)] })
  for (const region of [EAST, WEST])
    expect((await json(`node undrain n1 --region ${region}`)).error.message).toContain(`${region} was asked`)
  for (const line of ['status', 'tax', 'node undrain n1'])
    expect(await json(`${line} --region nowhere`), line).toMatchObject({ error: { code: 'REGION_UNKNOWN' } })
})

test('a context whose region is lost reaches another one, or else blames its own servers', async () => {
  await using regions = await startRegions()
  await using home = await tempDir('contexts')
  const json = async (line: string) => {
    const { exit, stdout } = await recordedRun(`${line} --json --timeout 2s`.split(' '), { env: { HOME: home.path } })
    return { exit, ...JSON.parse(stdout) }
  }
  for (const name of ['used', 'new']) await json(`context add ${name} --server ${regions.east}`)
  await json(`context add both --server ${regions.east} --server ${regions.west}`)
  expect(await json('--context used range list')).toMatchObject({ exit: 0 })
  await regions.stopEast()

  const west = { region: WEST, status: { server: `${WEST}-s1` } }
  for (const name of ['used', 'both']) {
    expect(await json(`--context ${name} --region ${WEST} status`)).toMatchObject({ exit: 0, regions: [west] })
    expect(await json(`--context ${name} status`)).toMatchObject({
      exit: 6,
      regions: [west, { region: EAST, error: { code: 'UNAVAILABLE' } }],
    })
    expect((await json(`--context ${name} --region ${WEST} node undrain n1`)).error.message).toContain(
      `${WEST} was asked`,
    )
  }

  const { regions: told } = await json(`--context new --region ${WEST} status`)
  expect(told).toMatchObject([{ region: regions.east }])
  const { error } = await json(`--context new --region ${WEST} range list`)
  for (const { message } of [error, told[0].error]) {
    expect(message).toContain(`${regions.east} does not answer: nothing listens there`)
    const advice = /"meridian (.*) HOST:PORT"/.exec(message)?.[1]
    expect(await json(`${advice} ${regions.west} --region ${WEST} status`)).toMatchObject({ exit: 0, regions: [west] })
  }
})

test('without the map, status and wait say what they do not know', async () => {
  await using regions = await startRegions()
  regions.state.hasMap = false
  const [status, wait] = await Promise.all([regions.json('status'), regions.json('wait --range 1 --timeout 3s')])
  expect(wait.error).toMatchObject({ code: 'UNAVAILABLE' })
  expect(status).toMatchObject({
    exit: 6,
    regions: [{ region: EAST }, { region: 'other regions', error: { code: 'UNAVAILABLE' } }],
  })
})

test('a range that was lost with its region is shown as lost, and region replace ends with 6', async () => {
  await using regions = await startRegions()
  const { json, east } = regions
  expect(await json(`region replace ${WEST}`)).toMatchObject({ exit: 0, lost: [] })
  await regions.loseThin()
  expect(await json(`region replace ${WEST}`)).toMatchObject({ exit: 6, lost: [{ rangeId: 1, keyspace: 'thin' }] })
  expect((await json('range list')).ranges).toMatchObject([
    { status: 'active', lost: true },
    { status: 'active', lost: false },
  ])
  expect(await json('range lookup thin/a')).toMatchObject({ range: { lost: true } })
  expect((await json('keyspace list')).keyspaces).toMatchObject([
    { active: 0, vacant: 0, lost: 1 },
    { active: 1, lost: 0 },
  ])
  expect(await run(east, 'range list thin')).toMatchObject({
    stdout: expect.stringMatching(/thin.* lost\n/),
    stderr: expect.stringContaining('1 range lost'),
  })
})

test('a host takes those ranges with it that have no majority without it', async () => {
  await using regions = await startRegions()
  await using client = new MeridianClient({ servers: [regions.east], bus: new MemoryBus(), name: null })
  await client.synced(signal)
  const context = operationContext(createProgram({ version: '1.2.3', env: {} }).context(), client)
  expect(await lostWithHost(context, WEST, 'a')).toMatchObject([{ keyspace: 'thin' }])
  expect(await lostWithHost(context, WEST, 'b')).toEqual([])
})

test('during a restore, no command says that a keyspace does not exist', async () => {
  await using regions = await startRegions()
  const lines = [
    'range list k',
    'range lookup k/a',
    'route k/a',
    'shard list k',
    'replication show k',
    'explain range k/a',
  ]
  const codes = () => Promise.all(lines.map(async (line) => (await regions.json(line)).error.code))
  expect(await codes()).toEqual(lines.map(() => 'KEYSPACE_UNKNOWN'))
  await regions.commit('put', RESTORE_KEY)
  expect(await codes()).toEqual(lines.map(() => 'UNAVAILABLE'))
})

test('more replicas than nodes, and the restart of an only server, get a warning', async () => {
  await using regions = await startRegions()
  const { json } = regions
  expect(await json('replication set wide --replicas 5')).toMatchObject({
    exit: 0,
    warnings: [expect.stringContaining('eu-west has 3 nodes to place 5 replicas on')],
  })
  expect(await json('replication set wide --replicas 3')).toMatchObject({ exit: 0, warnings: [] })
  expect((await json(`region restart ${WEST} --dry-run`)).warnings).toEqual([
    expect.stringContaining('eu-west has one server'),
  ])
  expect((await json(`region restart ${WEST} --dry-run --before 1970-01-01`)).warnings).toEqual([])
})
