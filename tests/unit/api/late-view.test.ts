import { setTimeout as delay } from 'node:timers/promises'
import { firstTopology } from '@meridian/deploy'
import {
  AccessServiceDefinition,
  BackupServiceDefinition,
  SettingsServiceDefinition,
  TopologyServiceDefinition,
} from '@meridian/protocol'
import { clientOf } from '@meridian/rpc'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { httpApi } from '../../support/http-api.ts'
import { startMemoryRegion } from '../../support/memory-region.ts'
import type { MemoryRegion } from '../../support/memory-region.ts'

/** By so much the watch is behind the changes of these tests, as on a busy machine. Several calls fit into it. */
const LATE_MS = 200

const CALL = { timeoutMs: 30_000 }

let region: MemoryRegion
let call: ReturnType<typeof httpApi>['call']

beforeAll(async () => {
  region = await startMemoryRegion((store) => {
    const watch = store.watch.bind(store)
    store.watch = async function* (options) {
      for await (const event of watch(options)) {
        if (event.kind === 'changes' && event.changes.some(({ key }) => /late-|^.(access|settings)$/.test(key)))
          await delay(LATE_MS)
        yield event
      }
    }
    return store
  })
  ;({ call } = httpApi(region.server.address))
}, 90_000)
afterAll(() => region[Symbol.asyncDispose]())

const create = async (keyspace: string) =>
  expect(await call('POST /v1/keyspaces', { body: { keyspace, owner: 'eu' } })).toMatchObject({ status: 200 })

it.each(['/replication/config', '/shards'])('GET %s knows a keyspace that was created just now', async (path) => {
  const keyspace = `late-${path.replaceAll('/', '')}`
  await create(keyspace)
  expect(await call(`GET ${path}?keyspace=${keyspace}`)).toMatchObject({ status: 200 })
})

it('a replication factor reaches ranges that were made just now, and the next call reads it', async () => {
  const keyspace = 'late-factor'
  await create(keyspace)
  for (const [at, factor, ranges] of [
    ['g', 1, 2],
    ['m', 3, 3],
  ] as const) {
    await call(`POST /v1/keyspaces/${keyspace}/ranges:split`, { body: { at: [at] } })
    const set = await call('PUT /replication/config', { body: { keyspace, replication_factor: factor } })
    expect(set.body).toMatchObject({ status: 'success', ranges_changed: ranges })
    const { body } = await call(`GET /replication/config?keyspace=${keyspace}`)
    expect(body).toMatchObject({ replication_factor: factor, ranges, ranges_differing: 0 })
  }
})

it('a topology is compared with a setting that was changed just now', async () => {
  const database = { pool: 'shop', url: 'postgres://meridian@db/shop' }
  const text = `timing: { regionLease: 20s }\n${firstTopology({ region: 'eu', host: { address: '10.0.0.1' }, database })}`
  const complaints = () =>
    clientOf(TopologyServiceDefinition, region.server)
      .changeTopology({ text, expectedRevision: 0n, dryRun: true }, CALL)
      .then(() => '', String)
  expect(await complaints()).toContain('config set regionLease 20s')
  const settings = clientOf(SettingsServiceDefinition, region.server)
  const { revision } = await settings.getSettings({}, CALL)
  await settings.changeSettings({ expectedRevision: revision, dryRun: false, regionLeaseMs: 20_000 }, CALL)
  expect(await complaints()).not.toContain('config set regionLease 20s')
})

it('restored roles hold for the next call', async () => {
  const grants = [{ subject: 'client:alice', roles: ['global-operator'] }]
  const record = Buffer.from(JSON.stringify({ grants, roles: [] }))
  await clientOf(BackupServiceDefinition, region.server).restoreAccess({ record }, CALL)
  expect((await clientOf(AccessServiceDefinition, region.server).getAccess({}, CALL)).grants).toHaveLength(1)
})
