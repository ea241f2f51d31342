import { join } from 'node:path'
import { systemClock, silentLogger } from '@meridian/loop'
import * as present from '@meridian/postgres'
import { EVERY_KEY, parseShardId, token } from '@meridian/topology'
import { expect, it } from 'vitest'
import { AssumptionWatch } from '../../../packages/postgres/src/assumptions/watch.ts'
import { repairClaims } from '../../../packages/postgres/src/claims/repair.ts'
import { Connections } from '../../../packages/postgres/src/db/connections.ts'
import { dropGuardsSql, hideColumnsSql, readHidden } from '../../../packages/postgres/src/schema/apply/target/hidden.ts'
import { refreshClaimed } from '../../../packages/postgres/src/setup/install/claims.ts'
import { recordBoot } from '../../../packages/postgres/src/streams/proof/boots.ts'
import { restoreScripts, shell } from '../../support/postgres-dumps.ts'
import { sharedServers } from '../../support/postgres-regions.ts'
import { previousRelease, RELEASE_0_7, whyNoPreviousRelease } from '../../support/previous-release.ts'

// Dumps of single databases without agents. `backups.test.ts` restores those of running regions.

const { CLAIMS_ON, install, rows, tablesFile, value } = present
const servers = sharedServers(1)
const skipped = await whyNoPreviousRelease(RELEASE_0_7)
const SHARD = { id: parseShardId('1.0'), range: EVERY_KEY, token: token(1, 1) }
const EMPTY_SHOP = 'dropdb --if-exists --force shop; createdb --owner meridian shop'

it.skipIf(skipped)(
  `the manual restores a dump of 0.7.0, and an upgrade keeps claims and exemptions${skipped}`,
  async () => {
    const [server] = servers
    const sources = join(await previousRelease(RELEASE_0_7), 'packages/postgres/src')
    const previous = await import(join(sources, 'index.ts'))
    const previousJob = await import(join(sources, 'setup/install/claims.ts'))
    const database = await server.createDatabase(
      'old',
      `create table plans (id int primary key);
     create table events (tenant bigint not null, slug text constraint slug unique, phone text constraint phone unique)`,
    )
    const [agent, app] = [await database.connect(), await database.session()]
    const tables = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables: ['events'], global: ['plans'] })
    await previous.install(agent, tables, { keyType: 'bigint', claims: { ...CLAIMS_ON, exempt: ['phone'] } })
    await previous.openShard(agent, SHARD, () => 3_600_000)
    await previousJob.refreshClaimed(agent)
    await agent.query(
      `insert into meridian.claim values ('', gen_random_uuid()); update meridian.claimed_index set is_filled = true`,
    )
    await app.query(`insert into events values (1, 'a', '1')`)
    const claimsOf = (db) => rows(db, 'table meridian.claim order by 1, 2')
    const claims = await claimsOf(agent)
    expect(claims).toHaveLength(2)

    const dump = 'pg_dump -Fc -f shop.dump old; pg_dump -f shop.sql old'
    const restore = `${EMPTY_SHOP}; pg_restore --single-transaction -d shop shop.dump`
    await expect(shell(server, `${dump}; ${restore}`)).rejects.toThrow(/relation "public.slug" does not exist/)
    for (const script of Object.values(await restoreScripts())) {
      await shell(server, `${EMPTY_SHOP}; ${script}`)
      const restored = await server.database('shop').connect()
      await install(restored, tables, { keyType: 'bigint' })
      await refreshClaimed(restored)
      expect(await repairClaims(restored, restored, 'slug'), script).toMatchObject({ changes: 0, duplicates: 0 })
      expect(await claimsOf(restored), script).toEqual(claims)
      expect(await value(restored, 'select array(select name from meridian.claimed_index)')).toEqual(['slug'])
      await restored.end()
    }

    // The session of the application and the agent of 0.7.0 go on across the upgrade.
    await install(agent, tables, { keyType: 'bigint' })
    await shell(server, `${dump}; ${restore}`)
    await agent.query('alter index public.phone rename to mobile')
    await previousJob.refreshClaimed(agent)
    expect(await previous.readClaimStates(agent)).toMatchObject([
      { index: 'mobile', state: 'exempt' },
      { index: 'slug', state: 'claimed' },
    ])
    expect(await claimsOf(agent)).toEqual(claims)
    await app.query(`insert into events values (1, 'b', '2')`)
    expect((await claimsOf(agent)).map(({ index_name }) => index_name)).toEqual(['', 'slug', 'slug'])
  },
)

it('no record refers to another table or column after a restore', async () => {
  const [server] = servers
  const database = await server.createDatabase(
    'numbered',
    `create table orders (gone int, id int primary key, tenant int not null); alter table orders drop gone;
     create table lines (gone int, id int primary key, of int references orders, n int); alter table lines drop gone;
     create table jobs ()`,
  )
  const agent = await database.connect()
  const tables = ['orders', { name: 'lines', via: 'of' }]
  const file = tablesFile.parse({ keyspace: 'shop', column: 'tenant', tables, local: ['jobs'] })
  await install(agent, file, { keyType: 'bigint', adopt: true })
  await recordBoot(agent)
  const watch = (db) => {
    const session = { forSteps: new Connections(() => db.connect()) }
    return new AssumptionWatch({ session, clock: systemClock, log: silentLogger }).poll(new AbortController().signal)
  }
  const orders = { schema: 'public', name: 'orders', oid: await value(agent, `select 'public.orders'::regclass::oid`) }
  const added = ['a', 'b'].map((name, at) => ({ name, number: 4 + at, type: 'int', fallback: 'null' }))
  await agent.query(`alter table public.orders add a int, add b int; ${hideColumnsSql(orders, added).join(';')};
    insert into meridian.mixed_count values ('1', ${Number(orders.oid)}, 1, 1, 1);
    drop table public.jobs; alter table public.lines rename of to parent`)
  await watch(database)
  await shell(server, `${EMPTY_SHOP}; pg_dump numbered | psql -Xq -v ON_ERROR_STOP=1 shop`)

  const restored = server.database('shop')
  const db = await restored.connect()
  await recordBoot(db)
  await watch(restored)
  expect([await rows(db, 'table meridian.local_table'), await rows(db, 'table meridian.mixed_count')]).toEqual([[], []])
  const hidden = `select array(select attname::text from meridian.hidden join pg_attribute on (attrelid, attnum) = (relation, number) order by 1)`
  expect(await value(db, hidden)).toEqual(['a', 'b'])
  await db.query((await readHidden(db)).flatMap(dropGuardsSql).join(';'))
  await db.query('alter table public.lines rename parent to renamed')
  await db.query('insert into public.orders values (1, 7, 1, 1); insert into public.lines values (1, 1)')
  expect(await value(db, 'select tenant::int from public.lines')).toBe(7)
})
