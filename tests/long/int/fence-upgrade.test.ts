import { join } from 'node:path'
import * as present from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { write } from '../../../packages/postgres/src/testing/fenced-notes.ts'
import { previousRelease, whyNoPreviousRelease } from '../../support/previous-release.ts'

const SHARD = { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }
const HOUR = (): number => 3_600_000
const skipped = await whyNoPreviousRelease()
const previousPackage = async (): Promise<typeof present> =>
  import(join(await previousRelease(), 'packages/postgres/src/index.ts'))

it.skipIf(skipped)(`the previous release goes on changing an upgraded fence${skipped}`, async () => {
  const previous = await previousPackage()
  await using server = await startPostgres()
  const schema = `create table people (id int primary key);
    create table notes (tenant bigint, id serial, author int references people, primary key (tenant, id))`
  const tables = present.tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'], global: ['people'] })
  const database = await server.createDatabase('shop', schema)
  const [agent, app] = [await database.connect(), await database.session()]
  await previous.install(agent, tables, { keyType: 'bigint' })
  await previous.openShard(agent, SHARD, HOUR)
  // This session keeps the coverage that it has computed before the upgrade.
  const coverage = (): Promise<unknown> => present.value(agent, 'select meridian.coverage()')
  expect(await coverage()).toMatchObject({ state: 'owner' })

  await present.install(agent, tables, { keyType: 'bigint' })
  expect(await coverage()).toMatchObject({ state: 'owner', versions: { log: expect.any(String) } })
  expect(await write(app, 1)).toBe('ok')
  await previous.freezeShard(agent, SHARD.id)
  expect(await write(app, 1)).toBe('RANGE_FROZEN')
  expect(await coverage()).toMatchObject({ state: 'coming', isAllOwned: true })
  await previous.removeShard(agent, SHARD.id)
  expect(await coverage()).toMatchObject({ state: 'absent', isAllOwned: false })
  await previous.openShard(agent, SHARD, HOUR)
  expect(await coverage()).toMatchObject({ state: 'owner', isAllOwned: true })
})

it.skipIf(skipped)(`an upgrade between two heartbeats puts no copy in doubt${skipped}`, async () => {
  const previous = await previousPackage()
  await using server = await startPostgres()
  const database = await server.createDatabase('shop', 'create table notes (tenant int primary key)')
  const agent = await database.connect()
  const tables = present.tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
  const isInDoubt = () => present.value(agent, `select meridian.look_for_changes() ? 'doubt'`)
  await previous.install(agent, tables, { keyType: 'bigint' })
  await isInDoubt()

  await present.install(agent, tables, { keyType: 'bigint' })
  expect(await isInDoubt()).toBe(false)

  // A later `install` is no upgrade, and must not hide a change by hand.
  await (
    await database.session('postgres')
  ).query('alter table notes disable trigger all; alter table notes enable trigger all')
  await present.install(agent, tables, { keyType: 'bigint' })
  expect(await isInDoubt()).toBe(true)
})
