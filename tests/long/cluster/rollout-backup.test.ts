import { readdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from '@meridian/client'
import { systemClock } from '@meridian/loop'
import { backupAt, readManifest, restoreBackup } from '@meridian/operations'
import { TenantDataServiceDefinition } from '@meridian/protocol'
import type { MemoryStore } from '@meridian/store/memory'
import { tempDir } from '@meridian/testkit'
import { subjectCodec, subjectKey, TEXT_PREFIX } from '@meridian/topology'
import { expect, test } from 'vitest'
import { httpApi } from '../../support/http-api.ts'
import { startMemoryRegion } from '../../support/memory-region.ts'
import { run } from '../../support/run-command.ts'
import { shopVersion } from '../../support/schema-versions.ts'

const WAIT = { timeout: 60_000, interval: 50 }

test('a restore brings back the active versions, their texts and erasures; an abort behind the gate shows', async () => {
  const stores: MemoryStore[] = []
  await using region = await startMemoryRegion((store) => (stores.push(store), store))
  await using folder = await tempDir('rollout-backup-')
  const { address } = region.server
  const api = httpApi(address)
  const command = async (line: string, exit = 0) => {
    const done = await run(address, line)
    expect(done.exit, `${line}: ${done.stderr}`).toBe(exit)
    return done.stdout
  }
  const file = join(folder.path, 'web.yaml')
  const apply = async (lines: string, exit = 0) => {
    await writeFile(file, `application: web\n${lines}`)
    return command(`parameters apply ${file} --soak 0s`, exit)
  }
  const first = shopVersion('orders')
  const second = shopVersion('items', first.version, true)
  const store = ({ texts }, more = {}) =>
    api.call('POST /v1/rollouts:putTexts', { body: { texts: texts.map((each) => each.toString('base64')), ...more } })

  await command('keyspace create shop --owner eu')

  await using client = await connect({ servers: [address], timeoutMs: WAIT.timeout })
  const web = await client.watchParameters('web', {
    apply: ({ size }) => (size === 'bad' ? Promise.reject(new Error('no')) : undefined),
    timeoutMs: WAIT.timeout,
  })
  await store(first)
  await command(`rollout start schema/shop ${first.version.digest} --soak 0s`)
  await apply('clients: [shop]\nvalues: { size: 1 }')
  await writeFile(file, 'application: web\nvalues: {}')
  await command(`parameters plan ${file}`)
  await command('rollout start parameters/web', 4)
  await apply('values: { size: bad }', 4)
  const backups = join(folder.path, 'backups')
  const tenants = client.calls.of(TenantDataServiceDefinition, { timeoutMs: WAIT.timeout })
  const erasures = ['1', '2'].map((tenant) => ({ keyspace: 'shop', tenant, erasedMs: 5 }))
  await tenants.restoreErasures({ erasures: erasures.slice(0, 1) })
  await command(`backup create --to ${backups}`)
  // Only the backup has the first erasure, and only the cluster has the second.
  const [erased] = (await stores[0].list('/erased/')).records
  await stores[0].txn({ guards: [], operations: [{ kind: 'delete', key: erased.key }] })
  await tenants.restoreErasures({ erasures: erasures.slice(1) })

  await command('parameters rollback web')
  await apply('values: { size: 2 }')
  await store(second)
  await command(`rollout start schema/shop ${second.version.digest} --soak 0s`)
  expect(web.values).toEqual({ size: '2' })

  const [id] = (await readdir(backups)).filter((name) => /^\d/.test(name))
  const files = backupAt(join(backups, id), { env: {} })
  const restoring = restoreBackup({
    client,
    // The wait for old leases is not what is tested here.
    clock: { nowMs: () => systemClock.nowMs(), sleep: (ms, signal) => systemClock.sleep(Math.min(ms, 100), signal) },
    files,
    manifest: await readManifest(files.place, id),
    without: [],
    timeoutMs: WAIT.timeout,
    signal: new AbortController().signal,
    onProgress: () => {},
  })
  await Promise.race([restoring, expect.poll(() => region.fatal, WAIT).not.toEqual([])])
  await region.restart()
  await restoring

  expect(await tenants.listErasures({ keyspace: 'shop', pageToken: '' })).toMatchObject({ erasures })
  expect(JSON.parse(await command('rollout list --json')).rollouts).toMatchObject([
    { subject: 'parameters/web', state: 'aborted', active: { number: 1 }, wanted: { number: 1 } },
    { subject: 'schema/shop', state: 'done', active: first.version },
  ])
  expect(await command('parameters show web')).toMatch(/clients:\s+- "shop"\s+values:\s+size: "1"/)
  expect((await api.call('GET /v1/schemas/shop/tables')).body.tables).toMatchObject([{ name: 'orders' }])
  expect(await stores.at(-1).get(TEXT_PREFIX + second.version.digest)).toBeUndefined()
  await expect.poll(() => web.values, WAIT).toEqual({ size: '1' })
  const targets = async () => (await api.call('GET /v1/rollouts/schema/shop/targets')).body.targets
  await expect.poll(targets, WAIT).toMatchObject([{ state: 'done', has: { number: 1 } }])
  await store(second)
  await command(`rollout start schema/shop ${second.version.digest} --soak 0s`)

  const third = shopVersion('rest', second.version, true)
  await store(third)
  await command(`rollout start schema/shop ${third.version.digest} --soak 1h --no-wait --operation third`)
  await command('rollout pause schema/shop')
  // No reference node fails in its contract, so the record is set to such a halt.
  const [key, global] = [subjectKey('schema/shop'), stores.at(-2)]
  const halt = { state: 'halted', stage: 'contract', active: third.version, next: third.version }
  const value = subjectCodec.encode({ ...subjectCodec.decode((await global.get(key)).value), ...halt })
  await global.txn({ guards: [], operations: [{ kind: 'put', key, value }] })
  expect((await api.call('POST /v1/rollouts/schema/shop:rollback')).body).toMatchObject({ status: 409 })
  await api.call('POST /v1/operations/third:abort')
  const seen = async () => [
    (await api.call('GET /v1/schemas/shop:wait?version=@3')).body.version?.state,
    JSON.parse(await command('status --json')).haltedRollouts,
  ]
  await expect.poll(seen, WAIT).toEqual([undefined, [expect.stringContaining('is unfinished')]])
  await command('rollout status schema/shop', 6)
  await command('rollout start schema/shop --soak 0s')
  await expect.poll(seen, WAIT).toEqual(['applied', []])
}, 180_000)
