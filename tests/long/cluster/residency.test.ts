import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { startS3, tempDir, whyNoS3 } from '@meridian/testkit'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { meridian } from '../../support/meridian.ts'
import { toldBy } from '../../support/operator.ts'
import { startTestWorld } from '../../support/test-world.ts'

// Residency and desired state in a real cluster. Each test begins where the one before ended.

const PATIENCE = { timeout: 120_000, interval: 500 }
const noS3 = await whyNoS3()
const opened = new AsyncDisposableStack()
let folder, world

const told = (line, exit) => toldBy(world.dataDir, line, exit)
const printed = async (line) => JSON.parse((await meridian(world.dataDir, '--json', ...line.split(' '))).out)
const keyspace = (name, rest) => `{ name: ${name}, ranges: [{ start: '', owner: eu-west, open: true, ${rest} }] }`
const OPEN = keyspace('open', 'standbys: [us-east]')

async function apply(keyspaces, options = '') {
  const file = join(folder, 'cluster.yaml')
  await writeFile(file, `keyspaces: [${keyspaces.join()}]`)
  return told(`apply -f ${file}${options}`)
}

beforeAll(async () => {
  folder = opened.use(await tempDir('residency-')).path
  await mkdir(join(folder, 'places'))
  vi.stubEnv('MERIDIAN_BACKUP_SECRETS', join(folder, 'places'))
  world = opened.use(await startTestWorld(folder, { nodes: [3, 3, 3], moratorium: false }))
  vi.unstubAllEnvs()
  await apply([OPEN, keyspace('kept', 'standbys: []')])
  for (const name of ['open', 'kept']) await told(`put ${name}/a value --timeout 60s`)
}, 600_000)
afterAll(() => opened.disposeAsync())

it.skipIf(noS3 !== '')(
  `the report finds a backup in a region that was forbidden later, and new backups keep the rule${noS3}`,
  async () => {
    const s3 = opened.use(await startS3())
    const lines = Object.entries(s3.variables).map(([name, value]) => `${name}=${value}\n`)
    await writeFile(join(folder, 'places/main.env'), lines.join(''))
    const place = (prefix) => `backup place set main s3://${s3.bucket}/${prefix} --in us-east`
    await told(place('old'))
    await told('backup start main --timeout 120s')
    await told('residency set kept --regions eu-west')
    const report = () => printed('residency report kept')
    await expect.poll(report, PATIENCE).toMatchObject({ violated: 1, unasked: [] })
    expect((await report()).ranges[0].copies.filter(({ forbidden }) => forbidden)).toMatchObject([
      { region: 'us-east', kind: 'backup', holders: [expect.stringContaining(`s3://${s3.bucket}/old/`)] },
    ])

    await told(place('new'))
    expect((await printed('backup start main --timeout 120s')).error.message).toContain('may not hold 1 range of kept')
    await told(`${place('new')} --leave-out-restricted`)
    await told('backup start main --timeout 120s')
    await expect.poll(report, PATIENCE).toMatchObject({ met: 1, unasked: [] })
    expect((await printed('residency report open')).ranges[0].copies).toContainEqual(
      expect.objectContaining({ region: 'us-east', kind: 'backup', forbidden: false }),
    )
  },
  600_000,
)

/** The installed program has no labs, so it checks what it checks for a deployment. */
async function obstaclesOf(drill) {
  const { obstacles, error } = await printed(`drill check ${drill} --set region=eu-west`)
  return obstacles ?? [error.message]
}

it('no drill begins in a region that a range may not leave, and its removal says what to do', async () => {
  await told('residency set kept --regions eu-west')
  await told('config set drills on')
  expect(await obstaclesOf('silence-region')).toContainEqual(expect.stringContaining('1 range would not be taken over'))
  expect(await obstaclesOf('evacuate-region')).toContainEqual(expect.stringContaining('1 range could not leave'))
  expect((await printed('region remove eu-west --dry-run')).error.message).toContain(
    'no other region for 1 range (kept/)',
  )
})

it('apply --prune deletes the keyspace that the file does not name, and no other', async () => {
  const deletion = { steps: [{ kind: 'delete-keyspace', keyspace: 'kept' }] }
  expect(await apply([OPEN], ' --prune --dry-run')).toMatchObject(deletion)
  await told('get kept/a')
  expect(await apply([OPEN], ' --prune --yes')).toMatchObject(deletion)
  expect((await told('export')).keyspaces.map(({ name }) => name)).toEqual(['open'])
  expect(await apply([OPEN], ' --prune')).toMatchObject({ steps: [], unlisted: [] })
  await told('get open/a')
  expect(await obstaclesOf('evacuate-region')).not.toContainEqual(expect.stringContaining('could not leave'))
}, 300_000)
