import { randomBytes } from 'node:crypto'
import { appendFile, mkdir, readdir, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { MeridianClient } from '@meridian/client'
import { childrenOf, isAlive } from '@meridian/deploy'
import { moveGlobalLeader } from '@meridian/lab'
import type { World } from '@meridian/lab'
import type { Route } from '@meridian/router'
import { ChannelPool } from '@meridian/rpc'
import { startS3, tempDir, waitFor, whyNoS3 } from '@meridian/testkit'
import type { S3Server } from '@meridian/testkit'
import { compareTokens, keyOfText, keyspaceName, operationId, regionId } from '@meridian/topology'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { meridian } from '../../support/meridian.ts'
import { regionIn, routeFrom, toldBy } from '../../support/operator.ts'
import { clientIn, dialling, killRegion, startRegion, startTestWorld } from '../../support/test-world.ts'
import { writeAt } from '../../support/write-at.ts'

// The etcd of a region comes back with an empty data folder: first while the rest of the region is stopped, then while
// its servers and nodes run. All tests share one world, so each begins where the one before ended.

const [EAST, WEST, ASIA] = ['us-east', 'eu-west', 'ap-southeast'] as const
const K = keyspaceName('k')

const noS3 = await whyNoS3()

let data: string
let secrets: string
let world: World
let client: MeridianClient
let pool: ChannelPool
const opened = new AsyncDisposableStack()

beforeAll(async () => {
  const folder = opened.use(await tempDir('lost-store'))
  data = join(folder.path, 'world')
  secrets = join(folder.path, 'backup-places')
  await mkdir(secrets)
  process.env['MERIDIAN_BACKUP_SECRETS'] = secrets
  world = opened.use(await startTestWorld(folder.path, { nodes: [3, 3, 3], moratorium: false }))
  pool = opened.use(new ChannelPool(dialling(regionOf(ASIA))))
  ;({ client } = opened.use(await clientIn(regionOf(ASIA))))
  const { control } = client
  // The other two regions are standbys of `a`. `m` and `t` have no standbys.
  await control.createKeyspace(operationId('keyspace'), K, regionId(EAST), [WEST, ASIA].map(regionId))
  await client.operations.setPolicy(operationId('policy'), { keyspace: K }, { maxLagMs: 'any' })
  await control.split(operationId('split'), K, ['m', 't'].map(keyOfText))
  const assign = (start: string, owner: string) => ({ start: keyOfText(start), owner: regionId(owner), standbys: [] })
  await control.assign(operationId('assign'), K, [assign('m', EAST), assign('t', WEST)])
  for (const start of ['', 'm', 't']) {
    await control.open(operationId(`open-${start}`), K, [{ start: keyOfText(start), shardBounds: [] }])
  }
  for (const key of ['a', 'm', 't']) await told(`put k/${key} kept`)
})

afterAll(async () => {
  await opened.disposeAsync()
})

const regionOf = (id: string) => regionIn(world, id)
const told = (line: string, exit?: number) => toldBy(data, line, exit)
const routed = (key: string, wanted?: (route: Route) => boolean) => routeFrom(client, K, key, wanted)

/** What a region reports about itself, once it is back and still owns ranges that no other region could take over. */
async function impairedOnceBack(region: string): Promise<string> {
  const look = async (): Promise<string[]> => {
    const { code, out } = await meridian(data, '--json', '--region', region, 'region', 'list')
    if (code !== 0) return []
    const { regions } = JSON.parse(out)
    return regions.find((each: { region: string }) => each.region === region).impaired
  }
  return waitFor(
    `${region} to say what it lost`,
    async () => (await look()).find((line) => line.includes('lost with its store')),
    { timeoutMs: 60_000, everyMs: 500, diagnose: async () => (await look()).join('; ') },
  )
}

/** An S3 server, and the file with which the servers reach it as this place. */
async function s3For(place: string): Promise<S3Server> {
  const s3 = opened.use(await startS3())
  const lines = Object.entries(s3.variables).map(([name, value]) => `${name}=${value}\n`)
  await writeFile(join(secrets, `${place}.env`), lines.join(''))
  return s3
}

/** A bucket for backups. Without Go there is no S3 server; then it is a folder. */
async function bucket(): Promise<string> {
  if (noS3 !== '') return join(data, '..', 'other-backups')
  const s3 = await s3For('last')
  Object.assign(process.env, s3.variables)
  return `s3://${s3.bucket}/world`
}

/** Waits until `range mark-lost` succeeds. It answers "try again" until earlier leaders can no longer write. */
function markedLost(range: string): Promise<{ readonly [field: string]: unknown }> {
  return waitFor(
    `${range} to be marked as lost`,
    async () => {
      const { code, out } = await meridian(data, '--json', 'range', 'mark-lost', range, '--yes')
      return code === 0 ? JSON.parse(out) : undefined
    },
    { timeoutMs: 30_000, everyMs: 500 },
  )
}

const emptied = (region: string): Promise<void> =>
  rm(join(data, 'state', region, `${region}-etcd-1`), { recursive: true })

it('a backup of a running world is complete, and replaces an interrupted one', async () => {
  const backups = join(data, '..', 'backups')
  const interrupted = join(backups, '2026-01-01T00-00-00-000Z')
  await mkdir(interrupted, { recursive: true })
  await writeFile(join(interrupted, 'begun'), '')
  expect(await told(`backup list ${backups}`)).toMatchObject({ backups: [{ complete: false }] })
  const made = await told(`backup create --to ${backups}`)
  expect(made).toMatchObject({ complete: true, regions: [ASIA, WEST, EAST], ranges: 3, shards: 3 })
  expect(await readdir(backups)).toEqual([made.backup])
  expect(await told(`backup verify ${join(backups, made.backup)}`)).toMatchObject({ problems: [] })
  await rm(join(backups, made.backup, 'range-1.data.0'))
  expect((await told(`backup verify ${join(backups, made.backup)}`, 6)).problems).toHaveLength(1)
  const next = await told(`backup create --to ${backups}`)
  expect(next.warnings.join()).toContain('range-1.data.0 is missing')
  expect(await told(`backup verify ${join(backups, next.backup)}`)).toMatchObject({ problems: [] })
  const partial = await told(`backup create --to ${backups} --without ${WEST}`, 6)
  expect(partial).toMatchObject({ ranges: 2, lostRanges: { length: 1 } })
  expect(await told(`backup prune ${backups} --keep 1`, 6)).toMatchObject({ removed: [made.backup] })
})

it.skipIf(noS3 !== '')(
  `a schedule backs up although its server is killed, and deletes only its own backups${noS3}`,
  async () => {
    const s3 = await s3For('main')
    Object.assign(process.env, s3.variables)
    const url = `s3://${s3.bucket}/jobs`
    await told(`backup place set main ${url} --in ${WEST}`)
    expect(await told('backup start main --dry-run')).toMatchObject({ url, job: null })
    const { backup: byHand } = await told(`backup create --to ${url}/scheduled`)
    const place = async () => (await told('backup schedule show')).places[0]
    const scheduled = async (meanwhile = async () => {}) => {
      const { lastJob: before } = (await told('backup schedule set main --every 720h --keep 1')).place
      await meanwhile()
      const { operation } = await waitFor('a job', async () => {
        const { lastJob } = await place()
        return (
          lastJob?.requester === 'the schedule' &&
          (before?.ended !== true || lastJob.operation !== before.operation) &&
          lastJob
        )
      })
      await told(`ops wait ${operation} --timeout 60s`)
      return await place()
    }

    s3.pause()
    const first = await scheduled(async () => {
      const { name, pid } = world.processes().find((each) => each.name.endsWith(`${WEST}-s1`))
      const task = await waitFor('the process of the backup', () => childrenOf(pid)[0], { timeoutMs: 30_000 })
      await world.kill(name)
      await world.restart(name)
      await waitFor('the end of that process', () => !isAlive({ pid: task }), { timeoutMs: 30_000 })
      s3.resume()
    })
    expect(first).toMatchObject({
      overdue: false,
      lastJob: { note: expect.stringContaining('0 older backups removed') },
    })

    await told('backup schedule remove main')
    const { lastGood, lastJob } = await scheduled()
    await told('backup schedule remove main')
    expect(lastJob.note).toContain('1 older backup removed')
    const { backups } = await told(`backup list ${url}/scheduled`)
    expect(backups.map(({ backup }) => `${url}/scheduled/${backup}`)).toEqual([
      `${url}/scheduled/${byHand}`,
      lastGood.backup,
    ])
    expect(await told(`backup verify ${lastGood.backup}`)).toMatchObject({
      problems: [],
      ranges: 3,
      checksum: lastGood.checksum,
    })

    const wrong = 'a-secret-that-is-wrong'
    await appendFile(join(secrets, 'main.env'), `AWS_SECRET_ACCESS_KEY=${wrong}\n`)
    expect((await told('backup start main', 4)).error.message).toContain('check AWS_SECRET_ACCESS_KEY')
    const shown = [await told('backup place list'), await told('audit log --since 1h')]
    expect(shown[0].places).toMatchObject([{ lastGood, lastJob: { phase: 'failed' } }])
    for (const secret of [wrong, s3.variables['AWS_SECRET_ACCESS_KEY']])
      expect(JSON.stringify(shown)).not.toContain(secret)
    // Includes the build of the S3 server.
  },
  300_000,
)

it('the audit log is exported to a bucket, and verified there', async () => {
  const place = `${await bucket()}-audit`
  const { files } = await told(`audit export ${place}`)
  expect(files).toContainEqual({ file: `${WEST}-s1.global.jsonl`, lines: expect.any(Number) })
  expect(await told(`audit verify ${place}`)).toMatchObject({ copies: { length: files.length }, findings: [] })
  expect((await told(`audit export ${place}`, 2)).error.message).toContain('has logs already')
})

it('a region whose store is empty opens no range as new, and standbys take over the ranges that they copied', async () => {
  const before = { a: await routed('a'), m: await routed('m') }
  await killRegion(world, EAST)
  await emptied(EAST)
  await startRegion(world, EAST)

  const after = await routed('a', ({ region }) => region === WEST)
  expect(compareTokens(after.token, before.a.token)).toBeGreaterThan(0)
  expect((await told('get k/a')).value).toBe('kept')

  expect(await impairedOnceBack(EAST)).toContain('k/m')
  expect((await told('range list k')).ranges).toMatchObject([{ lost: false }, { lost: true }, { lost: false }])
  // The answer must not be "no such key", because nobody knows that.
  expect(await told('get k/m --timeout 2s', 1)).toMatchObject({ error: { code: 'NO_ROUTE' } })
  expect(await writeAt(pool, before.m, keyOfText('m'), 'stale').catch(() => ({ code: 'refused' }))).not.toMatchObject({
    code: 'ok',
  })

  // The region is a standby again of what it lost, and it has the same nodes as before.
  const status = await told(`status --region ${EAST}`)
  expect(JSON.stringify(status)).toContain('us-east-n3')

  const given = await markedLost('k/m')
  expect(given.ranges).toMatchObject([
    { status: 'vacant', owner: EAST, generation: Number(before.m.token.generation + 1n) },
  ])
  await told('range open k/m')
  await told('put k/m anew')
  expect((await routed('m')).token.generation).toBeGreaterThan(before.m.token.generation)
})

it('servers stop when their store is emptied while they run, and then start again with the empty store', async () => {
  const before = await routed('a')
  expect(before.region).toBe(WEST)
  const [etcd] = regionOf(WEST).regionEtcd
  if (etcd === undefined) throw new Error('no etcd')
  await world.kill(etcd.processName)
  await emptied(WEST)
  await world.restart(etcd.processName)
  const after = await routed('a', ({ region }) => region === ASIA)
  expect(compareTokens(after.token, before.token)).toBeGreaterThan(0)
  expect((await told('get k/a')).value).toBe('kept')
  expect(await impairedOnceBack(WEST)).toContain('k/t')
  await told('put k/a more')
  // The nodes have registered with the new store, so they can lead another range.
  await markedLost('k/t')
  await told('range open k/t')
  await told('put k/t anew')
})

it('the global tier is recovered from one of its three voters, and the regions keep their data', async () => {
  const regions = [EAST, WEST, ASIA]
  const before = await routed('a')
  // Voters write their files in batches. A change of a range must not wait for one.
  await told(`keyspace create last --owner ${EAST} --standbys none --region ${EAST}`)
  await Promise.all(regions.map((region) => killRegion(world, region)))
  const voterOf = (region: string) => join(data, 'state', region, `${region}-etcd-global`)
  for (const region of [WEST, ASIA]) await rm(voterOf(region), { recursive: true })
  const file = join(data, '..', 'global.db')
  expect(await meridian(data, 'global', 'recover', voterOf(EAST), '--to', file)).toMatchObject({ code: 0 })
  for (const region of regions) {
    const args = ['global', 'seed', region, file, '--regions', join(data, 'regions')]
    const seeded = await meridian(join(data, 'state', region), ...args)
    expect(seeded).toMatchObject({ code: 0 })
  }
  await Promise.all(regions.map((region) => startRegion(world, region)))

  const after = await routed('a', ({ token }) => token.generation > before.token.generation)
  expect(after).toMatchObject({ region: before.region, shardId: before.shardId })
  expect((await told('get k/a')).value).toBe('more')
  expect((await told('range list last')).ranges).toHaveLength(1)
  await told('keyspace delete last --yes')
  await told('put k/a/after recovery')
  const { records } = await told('audit log --since 1h')
  const recovered = records.filter(({ call }: { call?: string }) => call === 'global recover')
  expect(recovered).toMatchObject([{ store: 'global', changes: [{ after: { source: voterOf(EAST) } }] }])
})

it('a backup restores all data after the loss of all regions, and running clients continue with it', async () => {
  const backups = await bucket()
  const key = (at: number) => keyOfText(`a/${at}`)
  const written: boolean[] = []
  const write = async (): Promise<void> => {
    const at = written.push(false) - 1
    const [outcome] = await client.write(K, [{ key: key(at), value: Buffer.from(`value ${at}`) }])
    written[at] = outcome?.status === 'ok'
  }
  for (let at = 0; at < 50; at += 1) await write()
  const surely = written.flatMap((isWritten, at) => (isWritten ? [at] : []))
  expect(surely.length).toBeGreaterThan(0)
  await told('access grant client:shop application')
  const making = new AbortController()
  const writing = (async () => {
    while (!making.signal.aborted) await write()
  })()
  const keyFile = join(secrets, 'last.key')
  await writeFile(keyFile, randomBytes(32))
  const byJob = async (): Promise<string> => {
    await told(`backup place set last ${backups} --in ${ASIA} --encrypted`)
    return (await told('backup start last')).made.backup
  }
  const byCommand = `${backups}/${(await told(`backup create --to ${backups} --key-file ${keyFile}`)).backup}`
  const backup = noS3 === '' ? await byJob() : byCommand
  making.abort()
  await writing
  const before = await routed('a')
  await told('put k/a/later lost')

  const regions = [EAST, WEST, ASIA]
  await Promise.all(regions.map((region) => killRegion(world, region)))
  for (const region of regions) {
    const state = join(data, 'state', region)
    // One region keeps the disks of its nodes, with logs that are newer than the backup.
    const kept = region === WEST ? /^logs$|-n\d$/ : /^logs$/
    for (const name of await readdir(state)) if (!kept.test(name)) await rm(join(state, name), { recursive: true })
  }
  await Promise.all(regions.map((region) => startRegion(world, region)))
  const restored = await told(`backup restore ${backup} --key-file ${keyFile}`)
  expect(restored).toMatchObject({ ranges: 3, vacant: [], roles: 'restored' })
  if (noS3 === '')
    expect(restored.leftOut).toContain(`meridian backup place set last ${backups} --in ${ASIA} --encrypted`)
  expect(JSON.stringify(await told('access show'))).toContain('client:shop')

  // This client has the map of the lost world, with higher revisions than the new one.
  const after = await routed('a', ({ rangeId }) => rangeId !== before.rangeId)
  expect(compareTokens(after.token, before.token)).toBeGreaterThan(0)
  const values = await Promise.all(surely.map((at) => client.get(K, key(at))))
  expect(values.map((row) => Buffer.from(row?.value ?? []).toString())).toEqual(surely.map((at) => `value ${at}`))
  expect(await client.get(K, keyOfText('a/later'))).toBeUndefined()
  expect(await writeAt(pool, before, keyOfText('a'), 'stale').catch(() => ({ code: 'refused' }))).not.toMatchObject({
    code: 'ok',
  })
  await write()
  expect(written.at(-1)).toBe(true)
  // Includes the build of the S3 server.
}, 300_000)

it('a backup that misses a region says how to leave it out, also if that region led the global tier', async () => {
  await moveGlobalLeader(world, WEST)
  await killRegion(world, WEST)
  const { code, err } = await meridian(data, 'backup', 'create', '--to', join(data, '..', 'in-an-outage'))
  expect(code).not.toBe(0)
  expect(err).toContain(`add --without ${WEST}`)
})
