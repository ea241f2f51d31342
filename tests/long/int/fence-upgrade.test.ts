import { join } from 'node:path'
import * as present from '@meridian/postgres'
import { startPostgres } from '@meridian/postgres/testing'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { outcome, write } from '../../../packages/postgres/src/testing/fenced-notes.ts'
import { previousRelease, RELEASE_0_4, whyNoPreviousRelease } from '../../support/previous-release.ts'

const SHARD = { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }
const HOUR = (): number => 3_600_000
const skipped = await whyNoPreviousRelease(RELEASE_0_4)

it.skipIf(skipped)(
  `the fence serves agents and proxies of both releases, and is converted under writes${skipped}`,
  async () => {
    const previous = (await import(
      join(await previousRelease(RELEASE_0_4), 'packages/postgres/src/index.ts')
    )) as typeof present
    const { READ_LEASE, value } = present
    await using server = await startPostgres()
    const database = await server.createDatabase(
      'shop',
      'create table notes (tenant bigint, id serial, primary key (tenant, id))',
    )
    const [agent, oldProxy, newProxy] = [
      await database.connect(),
      await database.connect('app'),
      await database.connect('app'),
    ]
    const [app, slow] = [await database.session(), await database.session()]
    const tables = present.tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['notes'] })
    const look = async (): Promise<unknown> =>
      present.mirrorFence(undefined, JSON.stringify(await value(newProxy, READ_LEASE.pollSql))).shards
    const openToken = (): Promise<unknown> => value(oldProxy, `select meridian.open_token('1')`)

    await previous.install(agent, tables, { keyType: 'bigint' })
    await previous.openShard(agent, SHARD, HOUR)
    for (const _ of ['upgrade', 'again']) await present.install(agent, tables, { keyType: 'bigint' })
    expect([await write(app, 1), await look()]).toMatchObject(['ok', [{ state: 'open' }]])
    await previous.freezeShard(agent, SHARD.id)
    expect([await write(app, 1), await look()]).toMatchObject(['RANGE_FROZEN', [{ state: 'frozen' }]])
    await previous.openShard(agent, SHARD, HOUR)

    for (const session of [app, slow]) await session.query('begin; insert into notes values (1)')
    await present.renewLeases(agent, () => undefined, 0)
    expect([await write(app, 2), await outcome(app, 'commit'), await write(app, 3)]).toEqual(['ok', 'ok', 'ok'])
    expect([await openToken(), await look()]).toMatchObject(['g1.e1', [{ state: 'open' }]])
    expect(await present.freezeShard(agent, SHARD.id, { graceMs: 1 })).toBe(1)
    expect([await write(app, 1), await openToken()]).toEqual(['RANGE_FROZEN', undefined])
    await present.uninstall(agent)
    expect(await write(app, 1)).toBe('ok')
  },
)
